{{- include "hanse.normalizeValues" . }}
{{- with include "hanse.priorityClass" . }}
# Above applications, which depend on these pods, and below Kubernetes' own components.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: {{ . }}
  labels:
    {{- include "hanse.labels" $ | nindent 4 }}
value: 1000000
description: Hanse's servers, controller and gateways
{{- end }}
