{{- /* The Prometheus Operator's monitors for servers, gateways and injected pods. */ -}}
{{- include "hanse.normalizeValues" . }}
{{- define "hanse.monitorMetadata" -}}
{{- $root := last . -}}
name: {{ include "hanse.name" $root }}-{{ first . }}
namespace: {{ $root.Release.Namespace }}
{{- /* The user's labels win, because Prometheus often selects monitors by the label "release". */}}
labels: {{ include "hanse.mergedStrings" (list $root.Values.global.metrics.serviceMonitor.labels (include "hanse.labels" $root | fromYaml) (dict "component" "metrics") $root) }}
{{- end }}
{{- $name := include "hanse.name" . }}
{{- $global := .Values.global }}
{{- $monitor := $global.metrics.serviceMonitor }}
{{- if include "hanse.monitorsServers" . }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "hanse.monitorMetadata" (list "server" .) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "hanse.selector" (dict "root" . "component" "server") | nindent 6 }}
  endpoints:
    - port: {{ include "hanse.apiScheme" . }}
      scheme: {{ include "hanse.apiScheme" . }}
      path: /v1/agent/metrics
      params: { format: [prometheus] }
      {{- with $monitor.interval }}
      interval: {{ quote . }}
      {{- end }}
      {{- if $global.tls.enabled }}
      tlsConfig:
        serverName: {{ $name }}-server.{{ .Release.Namespace }}.svc
        ca:
          secret: { name: {{ include "hanse.caCertSecret" . }}, key: {{ include "hanse.caCertKey" . }} }
      {{- end }}
      {{- if $global.acls.manageSystemACLs }}
      authorization:
        credentials: { name: {{ $name }}-metrics-acl-token, key: token }
      {{- end }}
      relabelings:
        # The Service that exposes the servers has the same labels.
        - { action: keep, sourceLabels: [__meta_kubernetes_service_name], regex: {{ regexQuoteMeta (print $name "-server") | quote }} }
{{- end }}
{{- if and $monitor.enabled (include "hanse.hasMetrics" (list "enableGatewayMetrics" .)) }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "hanse.monitorMetadata" (list "gateways" .) | nindent 2 }}
spec:
  {{- if .Values.connectInject.apiGateway.allNamespaces }}
  namespaceSelector: { any: true }
  {{- end }}
  selector:
    matchLabels: { app: consul, release: {{ quote .Release.Name }} }
    matchExpressions:
      - { key: component, operator: In, values: [mesh-gateway, ingress-gateway, terminating-gateway, api-gateway] }
  podTargetLabels: [component, gateway]
  podMetricsEndpoints:
    {{- range list "metrics" (and (include "hanse.tunnelRole" .) "tunnel-metrics") | compact }}
    - port: {{ . }}
      path: /metrics
      {{- with $monitor.interval }}
      interval: {{ quote . }}
      {{- end }}
    {{- end }}
{{- end }}
{{- if and $monitor.enabled .Values.connectInject.enabled }}
{{- $annotation := "__meta_kubernetes_pod_annotation_prometheus_io" }}
---
# The injector points a pod's prometheus.io annotations at the sidecar. If that merges the application's metrics with its own, the
# application's port can stay behind mTLS.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "hanse.monitorMetadata" (list "sidecars" .) | nindent 2 }}
spec:
  namespaceSelector: { any: true }
  selector:
    matchLabels: { consul.hashicorp.com/connect-inject-status: injected }
  podMetricsEndpoints:
    - relabelings:
        - { action: keep, sourceLabels: [{{ $annotation }}_scrape, {{ $annotation }}_port], regex: 'true;\d+' }
        - { action: drop, sourceLabels: [{{ $annotation }}_scheme], regex: https }
        - { action: replace, sourceLabels: [__meta_kubernetes_pod_ip, {{ $annotation }}_port], regex: '([^:]+);(\d+)', replacement: '$1:$2', targetLabel: __address__ }
        - { action: replace, sourceLabels: [__meta_kubernetes_pod_ip, {{ $annotation }}_port], regex: '(.*:.*);(\d+)', replacement: '[$1]:$2', targetLabel: __address__ }
        - { action: replace, sourceLabels: [{{ $annotation }}_path], regex: '(.+)', targetLabel: __metrics_path__ }
        # Prometheus discovers a target for each container and port, and scrapes those with equal labels once.
        - { action: labeldrop, regex: container }
      {{- with $monitor.interval }}
      interval: {{ quote . }}
      {{- end }}
{{- end }}
