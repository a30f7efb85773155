{{- include "hanse.normalizeValues" . }}
{{- if not (include "hanse.hasExternalServers" .) }}
{{- $name := include "hanse.name" . }}
{{- $global := .Values.global }}
{{- $secondary := include "hanse.secondary" . }}
{{- $replicas := int .Values.server.replicas }}
{{- $serfPort := include "hanse.serfLanPort" . | int }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-server-config
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
    component: server
data:
  server.json: |
    {{- $join := list }}
    {{- range $number := until $replicas }}
    {{- $join = append $join (printf "%s-server-%d.%s-server.%s.svc:%d" $name $number $name $.Release.Namespace $serfPort) }}
    {{- end }}
    {{- $config := dict
          "server" true
          "datacenter" $global.datacenter
          "domain" $global.domain
          "data_dir" "/consul/data"
          "bootstrap_expect" (int (.Values.server.bootstrapExpect | default $replicas))
          "log_level" $global.logLevel
          "log_json" $global.logJSON
          "leave_on_terminate" false
          "auto_reload_config" true
          "recursors" $global.recursors
          "connect" (dict "enabled" (eq (include "hanse.hasMesh" .) "true"))
          "ui_config" (dict "enabled" (eq (include "hanse.isOn" (list .Values.ui.enabled .)) "true"))
          "ports" (dict "dns" 8600 "http" (ternary -1 8500 (and $global.tls.enabled $global.tls.httpsOnly)) "https" (ternary 8501 -1 $global.tls.enabled)
            "grpc" (ternary -1 8502 $global.tls.enabled) "grpc_tls" (ternary 8502 -1 $global.tls.enabled))
    }}
    {{- if ne $serfPort 8301 }}{{- $_ := set $config.ports "serf_lan" $serfPort }}{{- end }}
    {{- if $global.meshCA.secretName }}
    {{- $_ := set $config "connect" (dict "enabled" true "ca_cert_file" "/consul/tls/mesh-ca/tls.crt" "ca_key_file" "/consul/tls/mesh-ca/tls.key") }}
    {{- end }}
    {{- if gt $replicas 1 }}{{- $_ := set $config "retry_join" $join }}{{- end }}
    {{- /* A default must not override server.extraConfig. */}}
    {{- $hasOwnRetention := and (has "global.metrics.enableAgentMetrics" .Defaults.followed) (contains "prometheus_retention_time" (include "hanse.extraConfig" .)) }}
    {{- if and (include "hanse.hasMetrics" (list "enableAgentMetrics" .)) (not $hasOwnRetention) }}
    {{- $_ := set $config "telemetry" (dict "prometheus_retention_time" $global.metrics.agentMetricsRetentionTime) }}
    {{- end }}
    {{- with include "hanse.trafficConfig" . | fromJson }}{{- $_ := set $config "traffic" . }}{{- end }}
    {{- toPrettyJson $config | nindent 4 }}
  {{- if include "hanse.serverCertificates" . }}
  tls-config.json: |
    {{- $files := dict "ca_file" "/consul/tls/ca/tls.crt" "cert_file" "/consul/tls/server/tls.crt" "key_file" "/consul/tls/server/tls.key" }}
    {{- if $global.tls.enabled }}
    {{- $rpc := dict "verify_incoming" $global.tls.verify "verify_server_hostname" $global.tls.verify }}
    {{- $tls := dict "tls" (dict "defaults" (merge $files (dict "verify_outgoing" true)) "internal_rpc" $rpc) }}
    {{- if $global.tls.enableAutoEncrypt }}{{- $_ := set $tls "auto_encrypt" (dict "allow_tls" true) }}{{- end }}
    {{- toPrettyJson $tls | nindent 4 }}
    {{- else }}
    {{- dict "tls" (dict "internal_rpc" $files) | toPrettyJson | nindent 4 }}
    {{- end }}
  {{- end }}
  {{- if $global.acls.manageSystemACLs }}
  acl-config.json: |
    {{- $acl := dict "enabled" true "default_policy" "deny" "down_policy" "extend-cache" "enable_token_persistence" true }}
    {{- if $secondary }}{{- $_ := set $acl "enable_token_replication" true }}{{- end }}
    {{- dict "acl" $acl | toPrettyJson | nindent 4 }}
  {{- end }}
  {{- if $global.federation.enabled }}
  federation-config.json: |
    {{- $federation := dict "connect" (dict "enabled" true "enable_mesh_gateway_wan_federation" true) "primary_datacenter" ($global.federation.primaryDatacenter | default $global.datacenter) }}
    {{- $trust := dict }}
    {{- if $global.federation.invitation.secretName }}
    {{- $_ := set $trust "invitation_file" "/consul/secrets/invitation/invitation" }}
    {{- if not $global.federation.primaryDatacenter }}{{- $_ := unset $federation "primary_datacenter" }}{{- end }}
    {{- end }}
    {{- if $global.federation.serverCA.secretName }}
    {{- $_ := set $trust "server_ca" (dict "cert_file" "/consul/tls/server-ca/tls.crt" "key_file" "/consul/tls/server-ca/tls.key") }}
    {{- end }}
    {{- if $global.federation.outboundOnly }}{{- $_ := set $trust "outbound_only" true }}{{- end }}
    {{- with $trust }}{{- $_ := set $federation "federation" . }}{{- end }}
    {{- with $global.federation.primaryGateways }}{{- $_ := set $federation "primary_gateways" . }}{{- end }}
    {{- toPrettyJson $federation | nindent 4 }}
  {{- end }}
  {{- if include "hanse.backupConfig" . | fromJson }}
  scheduled-backup-and-audit.json: |
    {{- include "hanse.backupConfig" . | nindent 4 }}
  {{- end }}
  defaults.json: |
    {{- include "hanse.agentDefaults" (list . (include "hanse.extraConfig" .) .Values.server.extraVolumes) | nindent 4 }}
  {{- with (include "hanse.vaultCA" . | fromJson).config }}
  vault-ca.json: |
    {{- toPrettyJson . | nindent 4 }}
  {{- end }}
  extra-from-values.json: |
    {{- include "hanse.extraConfig" . | nindent 4 }}
{{- end }}
