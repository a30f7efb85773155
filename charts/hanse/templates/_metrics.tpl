{{/*
Which components serve Prometheus metrics, and where.
*/}}

{{/* Whether a value under global.metrics is on. @param list: key, root context */}}
{{- define "hanse.hasMetrics" -}}
{{- $metrics := (last .).Values.global.metrics -}}
{{- if and $metrics.enabled (get $metrics (first .)) -}}true{{- end -}}
{{- end -}}

{{/* The port on which a gateway serves metrics. Empty if it serves none, as when a listener has the port. @param workload, with .ports */}}
{{- define "hanse.gatewayMetricsPort" -}}
{{- $port := include "hanse.metricsPort" . -}}
{{- /* In the host network, the port could be reachable from outside the cluster. */ -}}
{{- $isUnasked := and .of.hostNetwork (not .of.hostNetworkMetrics) -}}
{{- if and (include "hanse.hasMetrics" (list "enableGatewayMetrics" .root)) (ne (toString .of.proxy) "BuiltIn") (not $isUnasked) (not (has $port (toStrings .ports))) -}}
{{- $port -}}
{{- end -}}
{{- end -}}
{{- define "hanse.metricsPort" -}}20200{{- end -}}

{{/* The annotations by which Prometheus finds a gateway pod, as JSON. @param workload */}}
{{- define "hanse.gatewayScraping" -}}
{{- with include "hanse.gatewayMetricsPort" . -}}
{{- dict "prometheus.io/scrape" "true" "prometheus.io/path" "/metrics" "prometheus.io/port" . | toJson -}}
{{- else -}}{}{{- end -}}
{{- end -}}

{{/* Whether the chart has a ServiceMonitor for the servers. @param root context */}}
{{- define "hanse.monitorsServers" -}}
{{- if and .Values.global.metrics.serviceMonitor.enabled (not (include "hanse.hasExternalServers" .)) -}}{{- include "hanse.hasMetrics" (list "enableAgentMetrics" .) -}}{{- end -}}
{{- end -}}
