{{/*
Versioned defaults. defaults.json has the values and the options of each generation; "npm run chart" generates it from
src/k8s-commands/helm/chart-defaults.ts and src/base/defaults.ts. Templates read named options, and compare no generation with a number.
*/}}

{{/*
Gives each value of defaults.json that is null or "auto" the value of the generation, in place and once. values.yaml uses null where it can,
because earlier charts and readers of "helm get values --all" take null for false. Records the outcome in .Defaults:
- "generation": global.defaults, or the oldest generation if that is unset
- "options": the generation's result of resolveChartOptions()
- "followed": the paths of the values that were replaced
- "overridden": the paths of the values that are set, and differ from the generation's
This runs before the values are validated, so it must expect any type.
*/}}
{{- define "hanse.resolveDefaults" -}}
{{- if and (not .Defaults) (kindIs "map" .Values.global) -}}
{{- $table := .Files.Get "defaults.json" | fromJson -}}
{{- /* A parent chart shares "global" with all of its subcharts, and may have a section of the same name. */ -}}
{{- if and (contains "/charts/" .Template.BasePath) (has (kindOf .Values.global.defaults) (list "map" "slice")) -}}{{- $_ := unset .Values.global "defaults" -}}{{- end -}}
{{- $given := ternary "" (toString .Values.global.defaults) (kindIs "invalid" .Values.global.defaults) -}}
{{- $generation := $given | default (first $table.generations) -}}
{{- if not (has $generation $table.generations) -}}
{{- fail (printf "\n\nglobal.defaults is %q: it must be %s, or unset\n" $given (join " or " $table.generations)) -}}
{{- end -}}
{{- $followed := list -}}{{- $overridden := list -}}
{{- range $path, $default := get $table.values $generation -}}
{{- $section := $.Values.AsMap -}}{{- $key := splitList "." $path | last -}}
{{- range splitList "." $path | initial -}}{{- $section = ternary (get $section .) dict (kindIs "map" (get $section .)) -}}{{- end -}}
{{- $value := index $section $key -}}
{{- /* "hanse.restoreDefault" rejects a null global.tls.enabled. */ -}}
{{- if or (eq (toString $value) "auto") (and (kindIs "invalid" $value) (ne $path "global.tls.enabled")) -}}
{{- $_ := set $section $key $default -}}{{- $followed = append $followed $path -}}
{{- else if ne (toString $value | lower) (toString $default | lower) -}}{{- $overridden = append $overridden $path -}}{{- end -}}
{{- end -}}
{{- $gossip := "global.gossipEncryption.autoGenerate" -}}
{{- if and $given (include "hanse.hasOwnGossipKey" .) -}}
{{- if has $gossip $followed -}}{{- $_ := set .Values.global.gossipEncryption "autoGenerate" false -}}{{- end -}}
{{- $followed = without $followed $gossip -}}{{- $overridden = without $overridden $gossip -}}
{{- end -}}
{{- $_ := set . "Defaults" (dict "generation" $generation "options" (get $table.options $generation) "followed" $followed "overridden" $overridden) -}}
{{- end -}}
{{- end -}}

{{/* Whether the first generation is older than the second. Either may be that of a later chart. @param list: two generations */}}
{{- define "hanse.isOlderGeneration" -}}{{- if semverCompare (print "<" (last .)) (first .) -}}true{{- end -}}{{- end -}}

{{/* Whether the generation has a feature. @param list: root context, the key in global.optIn */}}
{{- define "hanse.generationOffers" -}}{{- if dig "options" "offers" (last .) false ((first .).Defaults | default dict) -}}true{{- end -}}{{- end -}}

{{/* Whether a feature is available, through the generation or global.optIn. @param list: root context, the key in global.optIn */}}
{{- define "hanse.offers" -}}
{{- if or (include "hanse.generationOffers" .) (include "hanse.optsIn" .) -}}true{{- end -}}
{{- end -}}

{{/* Whether only global.optIn makes the feature available. This can run before the values are validated, so it must expect any type. */}}
{{- define "hanse.optsIn" -}}
{{- $root := first . -}}{{- $global := $root.Values.global -}}
{{- if and (not (include "hanse.generationOffers" .)) (kindIs "map" $global) (kindIs "map" $global.optIn) -}}
{{- if eq (get $global.optIn (last .) | toString | lower) "true" -}}true{{- end -}}
{{- end -}}
{{- end -}}

{{/* One line if global.defaults is unset. The notes of an installation show it, and the release's record passes it to the CLI. */}}
{{- define "hanse.unsetDefaultsWarning" -}}
{{- $global := .Values.global -}}
{{- if not $global.defaults -}}
{{- $generations := (.Files.Get "defaults.json" | fromJson).generations -}}{{- $off := list -}}
{{- range list
      (list "TLS" $global.tls.enabled) (list "ACLs" $global.acls.manageSystemACLs)
      (list "gossip encryption" (or (include "hanse.gossipSecret" .) (include "hanse.hasOwnGossipKey" .) (include "hanse.hasExternalServers" .)))
      (list "namespaces" $global.enableConsulNamespaces) (list "sidecar injection" .Values.connectInject.enabled) (list "metrics" $global.metrics.enabled) -}}
{{- if not (last .) -}}{{- $off = append $off (first .) -}}{{- end -}}
{{- end -}}
global.defaults is not set, which means "{{ first $generations }}", the oldest generation. These are off: {{ append $off "the stricter checks and newer proxy behavior of later generations" | join ", " }}.
{{- "" }} For a new installation, add --set global.defaults={{ last $generations }}. For one in use, first run "hanse k8s preflight -defaults {{ last $generations }}"; see docs/upgrading/generations.md
{{- end -}}
{{- end -}}

{{/* The sidecar's resources with the generation's CPU request, as JSON under the key "resources". */}}
{{- define "hanse.sidecarResources" -}}
{{- include "hanse.resolveDefaults" . -}}
{{- $resources := .Values.connectInject.sidecarProxy.resources -}}
{{- if and (kindIs "map" $resources) (kindIs "map" $resources.requests) (kindIs "invalid" $resources.requests.cpu) -}}
{{- $_ := set $resources.requests "cpu" .Defaults.options.sidecarCpuRequest -}}
{{- end -}}
{{- toJson (dict "resources" $resources) -}}
{{- end -}}

{{/* Whether the user supplies a gossip key, in a Secret or in server.extraConfig. A generated key would override it. */}}
{{- define "hanse.hasOwnGossipKey" -}}
{{- if and (kindIs "map" .Values.global.gossipEncryption) (kindIs "map" .Values.server) -}}
{{- $extra := .Values.server.extraConfig -}}
{{- $text := ternary (toString $extra) (toJson $extra) (kindIs "string" $extra) -}}
{{- if or .Values.global.gossipEncryption.secretName (regexMatch "\"encrypt\"\\s*:\\s*(\"[^\"]|\\{)" $text) -}}true{{- end -}}
{{- end -}}
{{- end -}}

{{/* The values that make no difference, because namespaces imply their features, as a JSON list. */}}
{{- define "hanse.impliedValues" -}}
{{- ternary (list "connectInject.namespaceLabel" "connectInject.sidecarProxy.beforeInitContainers") list (eq (include "hanse.qualifiedNames" .) "true") | toJson -}}
{{- end -}}

{{/* Errors in the use of global.defaults, as a JSON list. */}}
{{- define "hanse.defaultsErrors" -}}
{{- $errors := list -}}{{- $global := .Values.global -}}{{- $generation := .Defaults.generation -}}
{{- $table := .Files.Get "defaults.json" | fromJson -}}
{{- /* With the oldest defaults, a denied caller's sidecar falls back to plaintext, which these features would admit. */ -}}
{{- if and (or .Values.connectInject.allowAuditMode .Values.connectInject.allowPortExceptions) (or (not .Defaults.options.meshAddresses) (ne (include "hanse.qualifiedNames" .) "true") .Values.connectInject.consulNamespaces.migration) -}}
{{- $errors = append $errors "connectInject.allowAuditMode and allowPortExceptions require global.defaults 0.3 or later, global.enableConsulNamespaces, and no running migration of names" -}}
{{- end -}}
{{- $routingScope := .Values.controller.routingScope | default "federation" | toString -}}
{{- if not (has $routingScope (list "federation" "cluster")) -}}
{{- $errors = append $errors "controller.routingScope must be \"federation\" or \"cluster\"" -}}
{{- else if and (eq $routingScope "cluster") (not .Defaults.options.localEntries) -}}
{{- $errors = append $errors "controller.routingScope \"cluster\" requires global.defaults 0.5 or later" -}}
{{- end -}}
{{- $overridden := .Defaults.overridden -}}
{{- range include "hanse.impliedValues" . | fromJsonArray -}}{{- $overridden = without $overridden . -}}{{- end -}}
{{- /* An earlier chart leaves unset what its own newest generation changes, so there the user has set the value. */ -}}
{{- $reused := .Values.valuesGeneration | default (first $table.generations) -}}
{{- range $path, $default := get $table.values $reused | default dict -}}
{{- if eq $default (get (get $table.values $generation) $path) -}}{{- $overridden = without $overridden $path -}}{{- end -}}
{{- end -}}
{{- if and $overridden (include "hanse.isOlderGeneration" (list $reused $generation)) -}}
{{- $errors = append $errors (printf "global.defaults %q cannot change %s: --reuse-values carries over the defaults of an earlier chart, as if you had set them. Use --reset-then-reuse-values, or pass your values files" $generation (join ", " $overridden)) -}}
{{- end -}}
{{- if and (include "hanse.secondary" .) (not $global.federation.invitation.secretName) $global.gossipEncryption.autoGenerate (has "global.gossipEncryption.autoGenerate" .Defaults.followed) -}}
{{- $errors = append $errors "global.defaults encrypts gossip, so a secondary without an invitation requires the primary's key: point global.gossipEncryption.secretName and secretKey to it in the federation secret. If the primary has no key, set global.gossipEncryption.autoGenerate to false" -}}
{{- end -}}
{{- toJson $errors -}}
{{- end -}}

{{/* The servers' generation. It has secure defaults of its own, so a feature that the values disable must be disabled there too. */}}
{{- define "hanse.serverDefaults" -}}
{{- $global := .Values.global -}}
{{- $config := dict "defaults" $global.defaults -}}
{{- /* server.extraConfig must still win: acl_datacenter enables ACLs only if acl.enabled is unset, and these TLS keys yield to all others. */ -}}
{{- if not (or $global.acls.manageSystemACLs (contains "acl_datacenter" (include "hanse.extraConfig" .))) -}}{{- $_ := set $config "acl" (dict "enabled" false) -}}{{- end -}}
{{- if not $global.tls.enabled -}}{{- range list "verify_incoming" "verify_outgoing" -}}{{- $_ := set $config . false -}}{{- end -}}{{- end -}}
{{- if not (include "hanse.gossipSecret" .) -}}{{- $_ := set $config "encrypt" "" -}}{{- end -}}
{{- /* Pods whose IPv6 traffic bypasses Envoy cannot reach the IPv6 form of a virtual IP. */ -}}
{{- if not .Values.connectInject.transparentProxy.defaultRedirectIPv6 -}}{{- $_ := set $config "dns_config" (dict "ipv6_virtual_ips" false) -}}{{- end -}}
{{- toPrettyJson $config -}}
{{- end -}}
