{{/*
Client agents on the nodes. The section's values are checked only if agents run. Each template takes the root context.
"-" is the default of client.enabled, so it starts no agent, whatever global.enabled is.
*/}}
{{- define "hanse.runsClients" -}}
{{- if eq (toString .Values.client.enabled | lower) "true" -}}
{{- $tls := .Values.global.tls -}}
{{- /* Values for external servers often enable client agents only to reach them, and then lack the CA that agents need. */ -}}
{{- if not (and (include "hanse.hasExternalServers" .) $tls.enabled (not $tls.caCert.secretName)) -}}true{{- end -}}
{{- end -}}
{{- end -}}

{{/* The coerced "values", which are empty unless agents run, the "errors", and the lines for "ignored" values, as JSON. */}}
{{- define "hanse.clientValues" -}}
{{- $client := dict -}}{{- $errors := list -}}{{- $ignored := list -}}
{{- $enabled := .Values.client.enabled | default false | toString | lower -}}
{{- if include "hanse.runsClients" . -}}
{{- $client = omit .Values.client "enabled" | deepCopy -}}
{{- $known := dict "join" "list" "extraVolumes" "list" "serviceAccount" (dict "annotations" "text") -}}
{{- range $type, $keys := dict
      "boolean" (list "grpc" "exposeGossipPorts" "hostNetwork")
      "string" (list "image" "dataDirectoryHostPath" "dnsPolicy" "logLevel" "priorityClassName")
      "object" (list "nodeMeta" "extraEnvironmentVars" "readinessProbe")
      "text" (list "updateStrategy" "resources" "extraConfig" "nodeSelector" "tolerations" "affinity" "annotations" "extraLabels" "securityContext") -}}
{{- range $keys -}}{{- $_ := set $known . $type -}}{{- end -}}
{{- end -}}
{{- $consul := dict "containerSecurityContext" dict "extraContainers" dict "snapshotAgent" dict -}}
{{- $found := dict "refused" list "unused" list "unread" list "ranges" list "root" . -}}
{{- include "hanse.checkKeys" (dict "values" $client "known" $known "consul" $consul "path" "client." "found" $found) -}}
{{- range $found.unread -}}{{- $ignored = append $ignored (printf "%s: unknown value" .) -}}{{- end -}}
{{- range $found.unused -}}{{- $ignored = append $ignored (printf "%s: only Consul's chart supports it" .) -}}{{- end -}}
{{- if $found.refused -}}
{{- $errors = $found.refused -}}{{- $client = dict -}}
{{- else -}}
{{- if include "hanse.isConsulImage" (dict "Values" (dict "global" $client)) -}}
{{- $ignored = append $ignored "client.image: looks like a Consul image, so the agents use the servers' image" -}}{{- $_ := unset $client "image" -}}
{{- end -}}
{{- $extra := $client.extraConfig | default dict -}}
{{- if kindIs "string" $extra -}}{{- $extra = tpl $extra . | trim | default "{}" | fromJson -}}{{- end -}}
{{- if or (not (kindIs "map" $extra)) (hasKey $extra "Error") -}}{{- $errors = append $errors "client.extraConfig must be a JSON object" -}}{{- $extra = dict -}}{{- end -}}
{{- $_ := set $client "extraConfig" $extra -}}
{{- $hasKey := or (include "hanse.clientGossip" . | fromJson).secretName $extra.encrypt -}}
{{- range $client.extraVolumes -}}{{- if kindIs "map" . -}}{{- $hasKey = or $hasKey (eq (toString .load) "true") -}}{{- end -}}{{- end -}}
{{- if and (include "hanse.hasOwnGossipKey" .) (not $hasKey) -}}
{{- $_ := set $client "extraConfig" (set (deepCopy $extra) "encrypt" (regexFind "\"encrypt\"\\s*:\\s*\"[^\"]*" (include "hanse.extraConfig" .) | splitList "\"" | last)) -}}
{{- end -}}
{{- range $key := list "hostNetwork" "exposeGossipPorts" -}}
{{- if and (get $client $key) $.Values.server.exposeGossipAndRPCPorts (eq (include "hanse.serfLanPort" $) "8301") -}}
{{- $ignored = append $ignored (printf "client.%s: server.exposeGossipAndRPCPorts needs host port 8301 too; set server.ports.serflan.port to another, such as 9301" $key) -}}
{{- $_ := set $client $key false -}}
{{- end -}}
{{- end -}}
{{- $ignored = concat $ignored (include "hanse.overriddenClientSettings" (list . $client) | fromJsonArray) -}}
{{- $errors = concat $errors (include "hanse.clientErrors" $client | fromJsonArray) -}}
{{- end -}}
{{- else if eq $enabled "true" -}}
{{- $ignored = append $ignored "client.enabled: with external servers and TLS, requires global.tls.caCert.secretName, for the CA of the servers' RPC port" -}}
{{- else if not (has $enabled (list "false" "-")) -}}
{{- $errors = append $errors "client.enabled must be true or false" -}}
{{- end -}}
{{- toJson (dict "values" $client "errors" (default list $errors) "ignored" (default list $ignored)) -}}
{{- end -}}

{{/* Errors in values of the right types, as a JSON list. @param the coerced values */}}
{{- define "hanse.clientErrors" -}}
{{- $client := . -}}{{- $errors := list -}}
{{- with $client.dataDirectoryHostPath -}}
{{- /* The init container changes the directory's owner on every node. */ -}}
{{- $shared := "^/(bin|boot|dev|etc|home|lib|mnt|opt|proc|root|run|sbin|srv|sys|tmp|usr(/local)?|var(/(lib|log|run|tmp))?)/?$" -}}
{{- if or (not (regexMatch "^(/[^/.][^/]*)+/?$" .)) (regexMatch $shared .) -}}
{{- $errors = append $errors "client.dataDirectoryHostPath must be the absolute path of a directory that only the agent uses, such as /var/lib/hanse" -}}
{{- end -}}
{{- end -}}
{{- if not (has (lower (default "" $client.logLevel)) (list "" "trace" "debug" "info" "warn" "warning" "err" "error")) -}}
{{- $errors = append $errors (printf "client.logLevel is %q: it must be trace, debug, info, warn or error" $client.logLevel) -}}
{{- end -}}
{{- range $at, $volume := $client.extraVolumes -}}
{{- if not (and (kindIs "map" $volume) (has $volume.type (list "secret" "configMap")) $volume.name) -}}
{{- $errors = append $errors (printf "client.extraVolumes[%d] must have a name, and the type secret or configMap" $at) -}}
{{- /* Other templates render before the errors are reported. */ -}}
{{- $_ := unset $client "extraVolumes" -}}
{{- end -}}
{{- end -}}
{{- toJson $errors -}}
{{- end -}}

{{/* The name and key of the Secret with the agents' gossip key, as JSON. With external servers, no other pod gets that key. */}}
{{- define "hanse.clientGossip" -}}
{{- .ClientGossip | default (dict "secretName" (include "hanse.gossipSecret" .) "secretKey" (include "hanse.gossipKey" .)) | toJson -}}
{{- end -}}

{{/* The agents' API ports by name, as JSON. Each is also a host port. */}}
{{- define "hanse.clientPorts" -}}
{{- $tls := .Values.global.tls -}}{{- $ports := dict -}}
{{- if not (and $tls.enabled $tls.httpsOnly) -}}{{- $_ := set $ports "http" 8500 -}}{{- end -}}
{{- if $tls.enabled -}}{{- $_ := set $ports "https" 8501 -}}{{- end -}}
{{- if ne (toString .Values.client.grpc | lower) "false" -}}{{- $_ := set $ports "grpc" 8502 -}}{{- end -}}
{{- toJson $ports -}}
{{- end -}}

{{/* The settings that client.extraConfig cannot change, because the pod depends on them, as JSON. */}}
{{- define "hanse.fixedClientConfig" -}}
{{- $global := .Values.global -}}{{- $ports := include "hanse.clientPorts" . | fromJson -}}
{{- $listen := dict "http" ($ports.http | default -1) "https" ($ports.https | default -1) "grpc" -1 "grpc_tls" -1 "serf_lan" 8301 -}}
{{- with $ports.grpc -}}{{- $_ := set $listen (ternary "grpc_tls" "grpc" $global.tls.enabled) . -}}{{- end -}}
{{- /* A keyring file would take precedence over the Secret, even after a rotation that the node missed. */ -}}
{{- $config := dict "server" false "datacenter" $global.datacenter "domain" $global.domain "data_dir" "/consul/data" "ports" $listen "disable_keyring_file" true -}}
{{- if $global.tls.enabled -}}
{{- $_ := set $config "auto_encrypt" (dict "tls" true) -}}
{{- $_ := set $config "tls" (dict "defaults" (dict "ca_file" "/consul/tls/ca/tls.crt" "verify_outgoing" true) "internal_rpc" (dict "verify_server_hostname" $global.tls.verify)) -}}
{{- end -}}
{{- toPrettyJson $config -}}
{{- end -}}

{{/* One message for each setting of client.extraConfig that the chart overrides, as a JSON list. @param list: root context, the coerced values */}}
{{- define "hanse.overriddenClientSettings" -}}
{{- $root := first . -}}{{- $extra := dict -}}{{- $own := dict -}}{{- $lines := list -}}
{{- include "hanse.settingsByPath" (dict "of" (last .).extraConfig "into" $extra "path" "") -}}
{{- include "hanse.settingsByPath" (dict "of" (include "hanse.fixedClientConfig" $root | fromJson) "into" $own "path" "") -}}
{{- $flags := list "node_name" "node_id" "bind_addr" "client_addr" "advertise_addr" -}}
{{- if (include "hanse.clientGossip" $root | fromJson).secretName -}}{{- $flags = append $flags "encrypt" -}}{{- end -}}
{{- if $root.Values.global.acls.manageSystemACLs -}}{{- $flags = append $flags "acl.tokens.agent" -}}{{- end -}}
{{- range $path, $value := $extra -}}
{{- if or (has $path $flags) (and (hasKey $own $path) (ne (toString $value | lower) (get $own $path | toString | lower))) -}}
{{- $lines = append $lines (printf "%s in client.extraConfig: overridden by the chart" $path) -}}
{{- end -}}
{{- end -}}
{{- toJson $lines -}}
{{- end -}}
