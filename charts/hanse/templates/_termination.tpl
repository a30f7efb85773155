{{/*
How the chart's pods leave a node: disruption budgets, and the preStop hook of Envoy gateways.
*/}}

{{/* A budget that allows one eviction at a time, also for a single replica. @param list: name, pod labels, root context */}}
{{- define "hanse.disruptionBudget" -}}
{{- $selector := index . 1 -}}{{- $root := index . 2 -}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ first . }}
  namespace: {{ $root.Release.Namespace }}
  labels:
    {{- include "hanse.labels" $root | nindent 4 }}
    component: {{ $selector.component }}
spec:
  maxUnavailable: 1
  {{- if semverCompare ">=1.27-0" $root.Capabilities.KubeVersion.Version }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector:
    matchLabels:
      app: consul
      release: {{ $root.Release.Name }}
      {{- toYaml $selector | nindent 6 }}
{{- end -}}

{{/*
The preStop hook of an Envoy gateway. Envoy closes all connections when it exits, so the hook asks HTTP clients to reconnect, accepts
connections for .accepts seconds, and then waits for running calls until .ends seconds have passed. With .stopsListening, the gateway
refuses new connections while it waits. An image that may lack bash only sleeps.
*/}}
{{- define "hanse.gatewayPreStop" -}}
{{- if regexMatch "(^|/)envoyproxy/envoy(-contrib)?:(contrib-)?v" (include "hanse.envoyImage" .root) -}}
preStop:
  exec:
    command:
      - bash
      - -c
      - |
        admin() ( exec 3<>/dev/tcp/127.0.0.1/19000 && printf '%s HTTP/1.1\r\nHost: pod\r\nContent-Length: 0\r\nConnection: close\r\n\r\n' "$1" >&3 && cat <&3 )
        admin 'POST /drain_listeners?graceful&skip_exit'
        sleep {{ .accepts }}
        {{- if .stopsListening }}
        admin 'POST /drain_listeners'
        {{- end }}
        while (( SECONDS < {{ .ends }} )) && [[ $(admin 'GET /stats?usedonly&filter=internal.*upstream_rq_active') == *'_active: '[1-9]* ]]; do sleep 0.5; done
{{- else if semverCompare ">=1.30-0" .root.Capabilities.KubeVersion.Version -}}
preStop: { sleep: { seconds: {{ .sleeps }} } }
{{- else -}}
preStop: { exec: { command: [sleep, "{{ .sleeps }}"] } }
{{- end -}}
{{- end -}}
