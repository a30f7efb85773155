{{/*
Validates the values before anything is installed or changed. Rejects misspelled keys (with a suggestion), wrong types and conflicting
settings.
*/}}

{{/* Similarity of two words: the length of their common prefix plus the length of their common suffix. */}}
{{- define "hanse.similarity" -}}
{{- $a := lower (index . 0) -}}{{- $b := lower (index . 1) -}}
{{- $same := 0 -}}{{- $going := true -}}
{{- range $at := until (min (len $a) (len $b) | int) -}}
{{- if and $going (eq (substr $at (add1 $at | int) $a) (substr $at (add1 $at | int) $b)) -}}{{- $same = add1 $same -}}{{- else -}}{{- $going = false -}}{{- end -}}
{{- end -}}
{{- $end := 0 -}}{{- $going = true -}}
{{- range $at := until (sub (min (len $a) (len $b)) $same | int) -}}
{{- $left := sub (len $a) $at -}}{{- $right := sub (len $b) $at -}}
{{- if and $going (eq (substr (sub $left 1 | int) (int $left) $a) (substr (sub $right 1 | int) (int $right) $b)) -}}{{- $end = add1 $end -}}{{- else -}}{{- $going = false -}}{{- end -}}
{{- end -}}
{{- add $same $end -}}
{{- end -}}

{{/*
Recursively checks the keys of .values, and appends to four lists in .found:
- "refused": validation errors
- "unused": values from Consul's chart that enable a feature this chart lacks
- "unread": any other unknown values
- "ranges": those of "unread" that list the source ranges of a load balancer
With .isPart, sections may be missing. Like Consul's chart, this chart accepts unknown keys, unless they look like a misspelling.
*/}}
{{- define "hanse.checkKeys" -}}
{{- $values := .values -}}{{- $known := .known -}}{{- $consul := .consul -}}{{- $path := .path -}}{{- $found := .found -}}{{- $isPart := .isPart -}}
{{- range $key, $below := $known -}}
{{- if not $isPart -}}{{- include "hanse.restoreDefault" (dict "values" $values "key" $key "takes" $below "name" (printf "%s%s" $path $key) "found" $found) -}}{{- end -}}
{{- /* A section whose lines are all commented out is null in YAML, and Helm then drops its defaults. */ -}}
{{- if and (kindIs "map" $below) (ne $key "*") (not (kindIs "map" (get $values $key))) (or (hasKey $values $key) (not $isPart)) -}}
{{- $_ := set $found "refused" (append $found.refused (printf "Value \"%s%s\" is empty: remove the key to use the defaults" $path $key)) -}}
{{- end -}}
{{- end -}}
{{- range $key, $value := $values -}}
{{- if hasKey $known $key -}}
{{- $below := get $known $key -}}
{{- if not (kindIs "map" $below) -}}
{{- include "hanse.coerceValue" (dict "values" $values "key" $key "takes" $below "name" (printf "%s%s" $path $key) "found" $found) -}}
{{- else if kindIs "map" $value -}}
{{- include "hanse.checkKeys" (dict "values" $value "known" $below "consul" (default dict (get $consul $key)) "path" (printf "%s%s." $path $key) "found" $found "isPart" $isPart) -}}
{{- end -}}
{{- else if hasKey $known "*" -}}
{{- else if hasKey $consul $key -}}
{{- if include "hanse.enablesAnything" (dict "value" $value) -}}{{- $_ := set $found "unused" (append $found.unused (printf "%s%s" $path $key)) -}}{{- end -}}
{{- else -}}
{{- $nearest := "" -}}{{- $most := 2 -}}{{- $isMisspelt := false -}}
{{- range $name := concat (keys $known) (keys $consul) | sortAlpha -}}
{{- $alike := include "hanse.similarity" (list $key $name) | int -}}
{{- if gt $alike $most -}}{{- $nearest = $name -}}{{- $most = $alike -}}{{- $isMisspelt = le (sub (max (len $key) (len $name)) $alike) 2 -}}{{- end -}}
{{- end -}}
{{- if $isMisspelt -}}
{{- $_ := set $found "refused" (append $found.refused (printf "Value \"%s%s\" is unknown: did you mean \"%s%s\"?" $path $key $path $nearest)) -}}
{{- else if include "hanse.enablesAnything" (dict "value" $value) -}}
{{- $_ := set $found "unread" (append $found.unread (printf "%s%s" $path $key)) -}}
{{- if regexMatch "(?i)sourceRanges.*[0-9:]/[1-9]" (dict $key $value | toJson) -}}{{- $_ := set $found "ranges" (append $found.ranges (printf "%s%s" $path $key)) -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
Restores the default of a null value, so that an accidental blank neither disables a default feature nor widens access.
Helm drops a null key together with its default, and templates cannot read values.yaml, so the defaults other than false are repeated here.
ui.enabled and dns.enabled stay off when null, because their defaults would expose a Service.
An empty string counts as true (see "hanse.coerceValue"), and existing releases may rely on that for TLS or ACLs. It is reset to the default
only where true would widen access.
*/}}
{{- define "hanse.restoreDefault" -}}
{{- $value := get .values .key -}}
{{- $isNull := or (not (hasKey .values .key)) (kindIs "invalid" $value) -}}
{{- if eq (toString .takes) "boolean" -}}
{{- if and $isNull (eq .name "global.tls.enabled") -}}
{{- $_ := set .found "refused" (append .found.refused "Value \"global.tls.enabled\" is empty: set it to true or false") -}}
{{- end -}}
{{- $opening := list "global.tls.enableAutoEncrypt" "server.exposeGossipAndRPCPorts" "meshGateway.hostNetwork" "connectInject.hostNetwork" "connectInject.cni.enabled"
      "meshGateway.acceptTunnels" "global.federation.outboundOnly" "externalServers.useSystemRoots" "client.hostNetwork" "client.exposeGossipPorts" -}}
{{- if or $isNull (and (eq (toString $value | trim) "") (has .name $opening)) -}}
{{- $on := list "global.enabled" "global.tls.httpsOnly" "global.tls.verify" "global.traffic.enabled" "server.disruptionBudget.enabled" "controller.enabled"
      "meshGateway.service.enabled" "connectInject.transparentProxy.defaultEnabled" "connectInject.transparentProxy.defaultOverwriteProbes"
      "connectInject.transparentProxy.defaultRedirectIPv6" "ui.service.enabled" "server.connect" "connectInject.consulNamespaces.mirroringK8S" "client.grpc" -}}
{{- $_ := set .values .key (has .name $on) -}}
{{- end -}}
{{- else if $isNull -}}
{{- $defaults := dict "server.enabled" "-" "connectInject.aclBindingRuleSelector" "serviceaccount.name!=default" -}}
{{- if hasKey $defaults .name -}}{{- $_ := set .values .key (get $defaults .name) -}}{{- end -}}
{{- end -}}
{{- end -}}

{{/* Coerces a value to its declared type in place, for example "3" to 3. Appends an error to .found.refused if that is impossible. */}}
{{- define "hanse.coerceValue" -}}
{{- $values := .values -}}{{- $key := .key -}}{{- $takes := .takes -}}{{- $value := get $values $key -}}
{{- $text := toString $value | trim -}}{{- $must := "" -}}
{{- if kindIs "invalid" $value -}}
{{- else if kindIs "slice" $takes -}}
{{- if eq $text "" -}}{{- $_ := unset $values $key -}}
{{- else if not (has $text $takes) -}}{{- $must = printf "%s or %s" (initial $takes | join ", ") (last $takes) -}}{{- end -}}
{{- else if or (eq $takes "boolean") (eq $takes "switch") -}}
{{- if kindIs "bool" $value -}}
{{- else if has (lower $text) (list "true" "false") -}}{{- $_ := set $values $key (eq (lower $text) "true") -}}
{{- else if has $text (list "" "-") -}}{{- $_ := set $values $key (ternary "-" (ne (toString .found.root.Values.global.enabled) "false") (eq $takes "switch")) -}}
{{- else -}}{{- $must = "true or false" -}}{{- end -}}
{{- else if eq $takes "integer" -}}
{{- if kindIs "string" $value -}}
{{- if eq $text "" -}}{{- $_ := unset $values $key -}}
{{- else if regexMatch "^[0-9]{1,9}$" $text -}}{{- $_ := set $values $key (int $text) -}}
{{- else -}}{{- $must = "an integer" -}}{{- end -}}
{{- else if or (kindIs "bool" $value) (kindIs "map" $value) (kindIs "slice" $value) -}}{{- $must = "an integer" -}}
{{- else if ne (float64 $value) (floor $value) -}}{{- $must = "an integer" -}}{{- end -}}
{{- else if eq $takes "string" -}}
{{- if or (kindIs "map" $value) (kindIs "slice" $value) -}}{{- $must = "a string" -}}
{{- else if not (kindIs "string" $value) -}}{{- $_ := set $values $key $text -}}{{- end -}}
{{- else if eq $takes "list" -}}
{{- if kindIs "string" $value -}}
{{- $list := fromYamlArray (default "[]" $text) -}}
{{- if and (eq (len $list) 1) (regexMatch "^error " (first $list | toString)) -}}{{- $must = "a list" -}}{{- else -}}{{- $_ := set $values $key $list -}}{{- end -}}
{{- else if not (kindIs "slice" $value) -}}{{- if $value -}}{{- $must = "a list" -}}{{- else -}}{{- $_ := set $values $key list -}}{{- end -}}{{- end -}}
{{- else if eq $takes "object" -}}
{{- if not (kindIs "map" $value) -}}{{- if $value -}}{{- $must = "a map" -}}{{- else -}}{{- $_ := set $values $key dict -}}{{- end -}}{{- end -}}
{{- else if kindIs "string" $value -}}
{{- /* Strings may include named templates. _helpers.tpl defines the supported ones from Consul's chart. */ -}}
{{- range regexFindAll "(?:template|include)\\s+[\"`][^\"`]+" $value -1 -}}
{{- $template := regexReplaceAll "^.*[\"`]" . "" -}}
{{- if not (has $template (list "consul.name" "consul.fullname" "consul.chart")) -}}
{{- $_ := set $.found "refused" (append $.found.refused (printf "%s uses the template %q, which this chart does not define: replace it with its value" $.name $template)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- /* Values written for Consul may give these another type. */ -}}
{{- if and $must (has .name (list "server.connect" "server.auditLogs" "server.securityContext" "server.containerSecurityContext" "global.podSecurityContext")) -}}
{{- $_ := set $values $key (ternary true (omit (fromYaml $text) "Error") (eq $key "connect")) -}}
{{- else if $must -}}{{- $_ := set .found "refused" (append .found.refused (printf "%s is %q: it must be %s" .name $text $must)) -}}{{- end -}}
{{- end -}}

{{/* Whether a value enables anything. False, null, empty values and sections that contain only those do not. */}}
{{- define "hanse.enablesAnything" -}}
{{- if kindIs "map" .value -}}{{- if hasKey .value "enabled" -}}{{- include "hanse.enablesAnything" (dict "value" .value.enabled) -}}{{- else -}}{{- range .value -}}{{- include "hanse.enablesAnything" (dict "value" .) -}}{{- end -}}{{- end -}}
{{- else if and .value (ne (toString .value | lower) "false") -}}yes{{- end -}}
{{- end -}}

{{/* Runs "hanse.checkKeys" on all values, and returns the result as JSON. consul-values.json lists the keys that only Consul's chart has. */}}
{{- define "hanse.keys" -}}
{{- /* Every template gets here, and a pass is slow. Once a pass leaves the values as they were, its result stays valid. */ -}}
{{- $input := toJson .Values -}}
{{- if or (not $input) (ne $input (.CheckedValues | default "")) -}}
{{- include "hanse.resolveApiGateway" . -}}
{{- include "hanse.addMissingValues" (dict "values" .Values "new" (include "hanse.missingValues" . | fromJson)) -}}
{{- include "hanse.resolveDefaults" . -}}
{{- $found := dict "refused" list "unused" list "unread" list "ranges" list "root" . -}}
{{- $known := .Files.Get "known-values.json" | fromJson -}}{{- $consul := .Files.Get "consul-values.json" | fromJson -}}
{{- include "hanse.skipUnusedSections" (list . $known) -}}
{{- include "hanse.checkKeys" (dict "values" .Values "known" $known "consul" $consul "path" "" "found" $found) -}}
{{- include "hanse.normalizeGateways" (dict "values" .Values "known" $known "consul" $consul "found" $found) -}}
{{- include "hanse.forgiveTuning" (dict "root" . "found" $found) -}}
{{- $_ := unset $found "root" -}}
{{- $_ := set . "CheckedValues" $input -}}{{- $_ := set . "CheckedKeys" (toJson $found) -}}
{{- end -}}
{{- .CheckedKeys -}}
{{- end -}}

{{/*
Normalizes the values in place: coerces types, lowercases datacenter names as the servers do, enables what an invitation implies, and takes
the primary datacenter from server.extraConfig if it is set only there. Every template calls this first.
*/}}
{{- define "hanse.normalizeValues" -}}
{{- if not (include "hanse.keys" . | fromJson).refused -}}
{{- $global := .Values.global -}}{{- $federation := $global.federation -}}
{{- if not $global.name -}}{{- $_ := set $global "name" .Values.fullnameOverride -}}{{- end -}}
{{- if eq (toString (.Values.server.auditLogs).enabled | lower) "true" -}}{{- $_ := set .Values.server.auditLog "enabled" true -}}{{- end -}}
{{- if $global.bootstrapACLs -}}{{- $_ := set $global.acls "manageSystemACLs" true -}}{{- end -}}
{{- include "hanse.normalizeExternalServers" . -}}
{{- if $federation.invitation.secretName -}}
{{- range $section := list $federation $global.tls .Values.meshGateway -}}{{- $_ := set $section "enabled" true -}}{{- end -}}
{{- end -}}
{{- if and $global.tls.enabled (include "hanse.runsClients" .) (not (include "hanse.hasExternalServers" .)) -}}{{- $_ := set $global.tls "enableAutoEncrypt" true -}}{{- end -}}
{{- if $federation.outboundOnly -}}{{- $_ := set .Values.meshGateway.service "enabled" false -}}{{- end -}}
{{- $_ := set $global "datacenter" (lower $global.datacenter) -}}
{{- $named := include "hanse.primaryInExtraConfig" . -}}
{{- if $federation.primaryDatacenter -}}{{- $_ := set $federation "primaryDatacenter" (lower $federation.primaryDatacenter) -}}
{{- else if and $named (ne $named $global.datacenter) -}}{{- $_ := set $federation "primaryDatacenter" $named -}}{{- end -}}
{{- end -}}
{{- end -}}

{{- define "hanse.validate" -}}
{{- /* Fail early: the checks below assume that all sections exist and have the right types. */ -}}
{{- with (include "hanse.keys" . | fromJson).refused -}}{{- fail (printf "\n\n%s\n" (join "\n" .)) -}}{{- end -}}
{{- include "hanse.normalizeValues" . -}}
{{- $global := .Values.global -}}
{{- $federation := $global.federation -}}
{{- $errors := include "hanse.externalServerErrors" . | fromJsonArray -}}
{{- $named := include "hanse.primaryInExtraConfig" . -}}
{{- if and $named (ne $named (default $global.datacenter $federation.primaryDatacenter)) -}}{{- $errors = append $errors (printf "server.extraConfig sets primary_datacenter to %q, but global.federation.primaryDatacenter is %q: remove primary_datacenter from server.extraConfig" $named (default "" $federation.primaryDatacenter)) -}}{{- end -}}
{{- if and $named (ne $named $global.datacenter) (not $federation.enabled) -}}{{- $errors = append $errors (printf "server.extraConfig sets primary_datacenter to another datacenter (%q), which requires global.federation.enabled: the chart connects datacenters only through mesh gateways" $named) -}}{{- end -}}
{{- if $federation.enabled -}}
{{- if not $global.tls.enabled -}}{{- $errors = append $errors "global.federation.enabled requires global.tls.enabled: datacenters authenticate each other with certificates" -}}{{- end -}}
{{- if not .Values.meshGateway.enabled -}}{{- $errors = append $errors "global.federation.enabled requires meshGateway.enabled: the chart connects datacenters only through mesh gateways" -}}{{- end -}}
{{- end -}}
{{- if and $federation.createFederationSecret (not $federation.enabled) -}}{{- $errors = append $errors "global.federation.createFederationSecret requires global.federation.enabled" -}}{{- end -}}
{{- if and $federation.createFederationSecret $global.acls.manageSystemACLs (not $global.acls.createReplicationToken) -}}{{- $errors = append $errors "global.federation.createFederationSecret requires global.acls.createReplicationToken when global.acls.manageSystemACLs is enabled: secondaries use that token to replicate ACLs" -}}{{- end -}}
{{- if and (eq (toString $global.acls.accessRoles) "true") (not (include "hanse.hasAccessRoles" .)) -}}{{- $errors = append $errors "global.acls.accessRoles requires global.acls.manageSystemACLs and global.tls.enabled" -}}{{- end -}}
{{- if and $federation.serverCA.secretName (not $federation.enabled) -}}{{- $errors = append $errors "global.federation.serverCA requires global.federation.enabled" -}}{{- end -}}
{{- if and $federation.invitation.secretKey (not $federation.invitation.secretName) -}}{{- $errors = append $errors "global.federation.invitation.secretKey requires secretName" -}}{{- end -}}
{{- if $federation.invitation.secretName -}}
{{- if $federation.createFederationSecret -}}{{- $errors = append $errors "global.federation.createFederationSecret is only valid in the primary, but global.federation.invitation makes this datacenter a secondary" -}}{{- end -}}
{{- if eq (toString $federation.primaryDatacenter) $global.datacenter -}}{{- $errors = append $errors (printf "global.federation.invitation makes this datacenter a secondary, but global.federation.primaryDatacenter is its own name, %q" $global.datacenter) -}}{{- end -}}
{{- else if include "hanse.secondary" . -}}
{{- if $federation.createFederationSecret -}}{{- $errors = append $errors "global.federation.createFederationSecret is only valid in the primary, but global.federation.primaryDatacenter names another datacenter" -}}{{- end -}}
{{- if not (and $global.tls.caCert.secretName (or $global.tls.caKey.secretName (include "hanse.ownServerCert" .))) -}}{{- $errors = append $errors "a secondary requires global.tls.caCert and global.tls.caKey: point them to the primary's CA in the federation secret" -}}{{- end -}}
{{- if $global.acls.manageSystemACLs -}}
{{- if not $global.acls.replicationToken.secretName -}}{{- $errors = append $errors "a secondary with global.acls.manageSystemACLs requires global.acls.replicationToken: point it to the token in the federation secret" -}}{{- end -}}
{{- if not $federation.k8sAuthMethodHost -}}{{- $errors = append $errors "a secondary with global.acls.manageSystemACLs requires global.federation.k8sAuthMethodHost: set it to a URL of this cluster's Kubernetes API that the primary can reach" -}}
{{- else if not (hasPrefix "https://" $federation.k8sAuthMethodHost) -}}{{- $errors = append $errors (printf "global.federation.k8sAuthMethodHost must start with https://, not %q" $federation.k8sAuthMethodHost) -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- if include "hanse.hasFederationSecret" . -}}
{{- if not (include "hanse.secondary" .) -}}{{- $errors = append $errors (printf "server.extraVolumes loads a federation secret, which only secondaries use, but this datacenter is configured as the primary: global.datacenter is %q, global.federation.primaryDatacenter is %q; give each datacenter a unique name" $global.datacenter (default "" $federation.primaryDatacenter)) -}}
{{- else if not (or $federation.primaryDatacenter $federation.invitation.secretName) -}}{{- $errors = append $errors "server.extraVolumes loads a federation secret, so this datacenter is a secondary: set global.federation.primaryDatacenter to the name of the primary" -}}{{- end -}}
{{- end -}}
{{- if and $global.gossipEncryption.autoGenerate $global.gossipEncryption.secretName -}}{{- $errors = append $errors "global.gossipEncryption: autoGenerate and secretName are mutually exclusive" -}}{{- end -}}
{{- if and $global.gossipEncryption.secretName (not $global.gossipEncryption.secretKey) -}}{{- $errors = append $errors "global.gossipEncryption.secretName requires secretKey" -}}{{- end -}}
{{- $gateway := .Values.meshGateway -}}
{{- if and $gateway.enabled (not $federation.outboundOnly) (eq $gateway.wanAddress.source "Service") -}}
{{- if not $gateway.service.enabled -}}{{- $errors = append $errors "meshGateway.wanAddress.source \"Service\" requires meshGateway.service.enabled" -}}{{- end -}}
{{- if and (eq $gateway.service.type "NodePort") (not $gateway.service.nodePort) -}}{{- $errors = append $errors "meshGateway.service.type \"NodePort\" requires meshGateway.service.nodePort" -}}{{- end -}}
{{- end -}}
{{- if and (eq $gateway.wanAddress.source "Static") (not $gateway.wanAddress.static) -}}{{- $errors = append $errors "meshGateway.wanAddress.source \"Static\" requires meshGateway.wanAddress.static" -}}{{- end -}}
{{- if not (has $gateway.wanAddress.source (list "Service" "NodeIP" "NodeName" "Static")) -}}{{- $errors = append $errors (printf "meshGateway.wanAddress.source is %q: it must be Service, NodeIP, NodeName or Static" $gateway.wanAddress.source) -}}{{- end -}}
{{- with $gateway.drainSeconds -}}
{{- if or (lt (int .) 55) (gt (int .) 86400) -}}{{- $errors = append $errors (printf "meshGateway.drainSeconds is %d: it must be from 55 to 86400. Callers need that long to leave a stopping gateway" (int .)) -}}{{- end -}}
{{- end -}}
{{- $webhookPort := int .Values.controller.webhookPort -}}
{{- if or (lt $webhookPort 1024) (gt $webhookPort 65535) -}}{{- $errors = append $errors (printf "controller.webhookPort is %d: it must be from 1024 to 65535, because the controller does not run as root" $webhookPort) -}}{{- end -}}
{{- with .Values.server.claimPrefix -}}
{{- if not (regexMatch "^data-[-a-z0-9]{0,57}[a-z0-9]$" .) -}}{{- $errors = append $errors (printf "server.claimPrefix is %q: it must be a DNS label that starts with \"data-\", such as \"data-hanse\"" .) -}}{{- end -}}
{{- end -}}
{{- $errors = concat $errors (include "hanse.hostWebhookErrors" . | fromJsonArray) (include "hanse.tunnelErrors" . | fromJsonArray) (include "hanse.declaredMembers" . | fromJson).errors -}}
{{- $errors = concat $errors (include "hanse.clientValues" . | fromJson).errors -}}
{{- $replicas := int .Values.server.replicas -}}
{{- if or (lt $replicas 1) (gt $replicas 7) (and (gt $replicas 1) (eq (mod $replicas 2) 0)) -}}{{- $errors = append $errors (printf "server.replicas is %d: it must be 1, 3, 5 or 7, because the servers need a majority for quorum" $replicas) -}}{{- end -}}
{{- /* bootstrap_expect applies only to empty data directories, so it is harmless if the servers already form a cluster or share an external etcd. */ -}}
{{- if and (gt $replicas 1) (eq (int .Values.server.bootstrapExpect) 1) -}}
{{- $extra := include "hanse.extraConfig" . | fromJson -}}
{{- $sharesEtcd := dig "store" "etcd" "endpoints" list $extra -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-server" (include "hanse.name" .)) -}}
{{- $runTogether := and (gt (dig "status" "readyReplicas" 0 $set | int) 1) (le $replicas (dig "spec" "replicas" 0 $set | int)) -}}
{{- if not (or $sharesEtcd $runTogether) -}}{{- $errors = append $errors (printf "server.bootstrapExpect is 1 and server.replicas is %d: each server would bootstrap a separate datacenter, and all but one would then stop. Unset server.bootstrapExpect, even when scaling up from one server" $replicas) -}}{{- end -}}
{{- end -}}
{{- if not (regexMatch "^[a-z0-9]([a-z0-9_-]*[a-z0-9])?$" $global.datacenter) -}}{{- $errors = append $errors (printf "global.datacenter is %q: it must consist of lowercase letters, digits, - and _, and start and end with a letter or digit" $global.datacenter) -}}{{- end -}}
{{- range $key, $level := dict "global.logLevel" $global.logLevel "controller.logLevel" .Values.controller.logLevel -}}
{{- if not (has (lower (default "" $level)) (list "" "trace" "debug" "info" "warn" "warning" "err" "error")) -}}{{- $errors = append $errors (printf "%s is %q: it must be trace, debug, info, warn or error" $key $level) -}}{{- end -}}
{{- end -}}
{{- $errors = concat $errors (include "hanse.vaultErrors" . | fromJsonArray) (include "hanse.serverCertErrors" . | fromJsonArray) -}}
{{- /* Reject multi-tenancy settings: ignoring them would silently remove the isolation between tenants. */ -}}
{{- $errors = concat $errors (include "hanse.namespaceErrors" . | fromJsonArray) -}}
{{- if (default dict $global.adminPartitions).enabled -}}{{- $errors = append $errors "global.adminPartitions.enabled: admin partitions are not supported; use a separate datacenter for each tenant" -}}{{- end -}}
{{- $errors = concat $errors (include "hanse.gatewayErrors" . | fromJsonArray) (include "hanse.restrictionErrors" . | fromJsonArray) (include "hanse.catalogSyncValues" . | fromJson).errors -}}
{{- with .Values.connectInject.apiGateway.className -}}
{{- if not (regexMatch "^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$" .) -}}{{- $errors = append $errors (printf "connectInject.apiGateway.className is %q: it must be a lowercase DNS name" .) -}}{{- end -}}
{{- end -}}
{{- if not (has (.Values.controller.routingScope | default "federation") (list "federation" "cluster")) -}}{{- $errors = append $errors "controller.routingScope must be \"federation\" or \"cluster\"" -}}{{- end -}}
{{- $errors = concat $errors (include "hanse.missingProtectionErrors" . | fromJsonArray) (include "hanse.switchErrors" . | fromJsonArray) (include "hanse.upgradeErrors" . | fromJsonArray) -}}
{{- with $errors -}}{{- fail (printf "\n\n%s\n" (join "\n" .)) -}}{{- end -}}
{{- end -}}
