{{- include "hanse.normalizeValues" . }}
{{- range $section, $kind := include "hanse.listedGateways" . | fromJson }}
{{- $listed := get $.Values $section }}
{{- range $gateway := ternary $listed.gateways list $listed.enabled }}
{{ include "hanse.edgeGateway" (list $kind $gateway $listed.defaults $) }}
{{- end }}
{{- end }}
