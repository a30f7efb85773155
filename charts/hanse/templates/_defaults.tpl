{{/*
The defaults that values.yaml cannot hold.
*/}}

{{/* Whether the shorthand turns the omitted switches on. No other template reads it. This runs before the values are validated. */}}
{{- define "hanse.isShorthandOn" -}}
{{- $global := .Values.global -}}
{{- /* A parent chart shares "global" with all of its subcharts, and may have a section of the same name. */ -}}
{{- if and (contains "/charts/" .Template.BasePath) (has (kindOf $global.defaults) (list "map" "slice")) -}}{{- $_ := unset $global "defaults" -}}{{- end -}}
{{- $given := ternary "" (toString $global.defaults) (kindIs "invalid" $global.defaults) -}}
{{- if has $given (list "0.3" "0.4" "0.5" "0.6") -}}true
{{- else if not (has $given (list "" "0.2")) -}}
{{- fail (printf "\n\nglobal.defaults is %q: use \"0.6\", which turns on the omitted switches for TLS, ACLs, gossip encryption and namespaces, or set the switches instead\n" $given) -}}
{{- end -}}
{{- end -}}

{{/*
Gives each value of the table that is null or "auto" its default, in place and once. values.yaml leaves a value unset if the chart must know
whether the user has set it. The others are unset in the values that "helm upgrade --reuse-values" carries over from 0.6.0.
.Defaults.followed lists the paths of the values that were replaced. This runs before the values are validated, so it must expect any type.
*/}}
{{- define "hanse.resolveDefaults" -}}
{{- if and (not .Defaults) (kindIs "map" .Values.global) -}}
{{- $isOn := eq (include "hanse.isShorthandOn" .) "true" -}}{{- $followed := list -}}
{{- range $path, $default := dict
      "global.tls.enabled" $isOn "global.acls.manageSystemACLs" $isOn "global.enableConsulNamespaces" $isOn
      "global.gossipEncryption.autoGenerate" (and $isOn (not (include "hanse.hasOwnGossipKey" .)))
      "connectInject.enabled" true "connectInject.namespaceLabel" true "connectInject.sidecarProxy.beforeInitContainers" true
      "global.disruptionBudgets" true "global.metrics.enabled" true "global.metrics.enableAgentMetrics" true "global.metrics.enableGatewayMetrics" true -}}
{{- $section := $.Values.AsMap -}}{{- $key := splitList "." $path | last -}}
{{- range splitList "." $path | initial -}}{{- $section = ternary (get $section .) dict (kindIs "map" (get $section .)) -}}{{- end -}}
{{- $value := index $section $key -}}
{{- /* "hanse.restoreDefault" rejects a null global.tls.enabled. */ -}}
{{- if or (eq (toString $value) "auto") (and (kindIs "invalid" $value) (ne $path "global.tls.enabled")) -}}
{{- $_ := set $section $key $default -}}{{- $followed = append $followed $path -}}
{{- end -}}
{{- end -}}
{{- $_ := set . "Defaults" (dict "followed" $followed) -}}
{{- end -}}
{{- end -}}

{{/* The sidecar's resources, as JSON under the key "resources". A null CPU request gets its default. */}}
{{- define "hanse.sidecarResources" -}}
{{- $resources := .Values.connectInject.sidecarProxy.resources -}}
{{- if and (kindIs "map" $resources) (kindIs "map" $resources.requests) (kindIs "invalid" $resources.requests.cpu) -}}
{{- $_ := set $resources.requests "cpu" "100m" -}}
{{- end -}}
{{- toJson (dict "resources" $resources) -}}
{{- end -}}
