{{/*
The servers' "traffic" section, as JSON. Validated here, so that a bad value cannot stop a server. Defaults are omitted.
*/}}
{{- define "hanse.trafficConfig" -}}
{{- $values := .Values.global.traffic -}}
{{- $config := dict -}}
{{- if not $values.enabled -}}{{- $_ := set $config "enabled" false -}}{{- end -}}
{{- if $values.accessLogs -}}{{- $_ := set $config "access_logs" true -}}{{- end -}}
{{- with $values.tracing.otlpEndpoint -}}
{{- $address := regexReplaceAll "^http://(.*?)/?$" (toString .) "${1}" -}}
{{- $port := regexFind ":[0-9]+$" $address | trimPrefix ":" | default "4317" | atoi -}}
{{- if or (not (regexMatch "^([\\w.-]{1,253}|\\[[0-9a-fA-F]*(:[0-9a-fA-F]*){2,7}\\])(:[0-9]{1,5})?$" $address)) (lt $port 1) (gt $port 65535) -}}
{{- fail "global.traffic.tracing.otlpEndpoint must be the HOST:PORT of an OTLP/gRPC receiver without TLS, such as otel-collector.observability:4317" -}}
{{- end -}}
{{- $percent := $values.tracing.samplingPercent -}}
{{- $percent = ternary "10" (toString $percent) (or (kindIs "invalid" $percent) (eq (toString $percent) "")) -}}
{{- if or (not (regexMatch "^[0-9]+(\\.[0-9]+)?$" $percent)) (gt (float64 $percent) 100.0) -}}
{{- fail "global.traffic.tracing.samplingPercent must be a number from 0 to 100" -}}
{{- end -}}
{{- $_ := set $config "tracing" (dict "otlp_endpoint" $address "sampling_percent" (float64 $percent)) -}}
{{- end -}}
{{- toJson $config -}}
{{- end -}}
