{{/*
Finds the settings in server.extraConfig that the chart overrides. They are reported instead of honored, because honoring an existing
data_dir or datacenter there would move the servers' data on upgrade.
*/}}

{{/* Flattens the settings in .of into .into, keyed by dotted path. Skips lists, which servers concatenate instead of overriding. */}}
{{- define "hanse.settingsByPath" -}}
{{- range $key, $value := .of -}}
{{- if kindIs "map" $value -}}{{- include "hanse.settingsByPath" (dict "of" $value "into" $.into "path" (printf "%s%s." $.path $key)) -}}
{{- else if not (or (kindIs "slice" $value) (kindIs "invalid" $value)) -}}{{- $_ := set $.into (printf "%s%s" $.path $key) $value -}}{{- end -}}
{{- end -}}
{{- end -}}

{{/* The Helm value that controls a server setting, if any. */}}
{{- define "hanse.valueOfSetting" -}}
{{- get (dict
      "datacenter" "global.datacenter" "domain" "global.domain" "bootstrap_expect" "server.bootstrapExpect"
      "log_level" "global.logLevel" "log_json" "global.logJSON" "ui_config.enabled" "ui.enabled"
      "ports.http" "global.tls.httpsOnly" "ports.https" "global.tls.enabled" "ports.grpc" "global.tls.enabled" "ports.grpc_tls" "global.tls.enabled"
      "ports.serf_lan" "server.ports.serflan.port"
      "traffic.enabled" "global.traffic.enabled" "traffic.access_logs" "global.traffic.accessLogs"
      "traffic.tracing.otlp_endpoint" "global.traffic.tracing.otlpEndpoint" "traffic.tracing.sampling_percent" "global.traffic.tracing.samplingPercent"
      "telemetry.prometheus_retention_time" "global.metrics.agentMetricsRetentionTime"
      "tls.internal_rpc.verify_incoming" "global.tls.verify" "tls.internal_rpc.verify_server_hostname" "global.tls.verify"
      "tls.defaults.verify_outgoing" "global.tls.enabled" "auto_encrypt.allow_tls" "global.tls.enableAutoEncrypt"
      "connect.enable_mesh_gateway_wan_federation" "global.federation.enabled" "primary_datacenter" "global.federation.primaryDatacenter"
      "advertise_addr" "server.exposeGossipAndRPCPorts" "encrypt" "global.gossipEncryption"
      "acl.tokens.agent" "global.acls.replicationToken" "acl.tokens.replication" "global.acls.replicationToken") . -}}
{{- end -}}

{{/* One message per overridden setting, as a JSON list. Messages omit the value, which may be a secret. */}}
{{- define "hanse.overriddenSettings" -}}
{{- $extra := dict -}}{{- $own := dict -}}{{- $lines := list -}}
{{- include "hanse.settingsByPath" (dict "of" (include "hanse.extraConfig" . | fromJson) "into" $extra "path" "") -}}
{{- /* Servers load config files in alphabetical order, and later files win. */ -}}
{{- range $file, $text := (include (print .Template.BasePath "/server-config-configmap.yaml") . | fromYaml).data -}}
{{- if gt $file "extra-from-values.json" -}}{{- include "hanse.settingsByPath" (dict "of" (fromJson $text) "into" $own "path" "") -}}{{- end -}}
{{- end -}}
{{- /* The command-line flags in server.yaml override all files. */ -}}
{{- $flags := list "node_name" "bind_addr" "client_addr" "advertise_addr" "pod_ips" -}}
{{- if gt (int .Values.server.replicas) 1 -}}{{- $flags = append $flags "store.etcd.advertise_host" -}}{{- end -}}
{{- if include "hanse.gossipSecret" . -}}{{- $flags = append $flags "encrypt" -}}{{- end -}}
{{- if and .Values.global.acls.manageSystemACLs (include "hanse.secondary" .) -}}
{{- $flags = append $flags (ternary "acl.tokens.agent" "acl.tokens.local_management" (empty .Values.global.federation.invitation.secretName)) -}}
{{- if .Values.global.acls.replicationToken.secretName -}}{{- $flags = append $flags "acl.tokens.replication" -}}{{- end -}}
{{- end -}}
{{- /* Each of these settings applies only if the setting that it maps to is unset. */ -}}
{{- $yieldsTo := dict "ui" "ui_config.enabled" "ca_file" "tls.defaults.ca_file" "cert_file" "tls.defaults.cert_file" "key_file" "tls.defaults.key_file"
      "verify_outgoing" "tls.defaults.verify_outgoing" "verify_incoming_rpc" "tls.internal_rpc.verify_incoming"
      "verify_server_hostname" "tls.internal_rpc.verify_server_hostname" "tls.defaults.verify_server_hostname" "tls.internal_rpc.verify_server_hostname" -}}
{{- range $path, $value := $extra -}}
{{- $setting := get $yieldsTo $path | default $path -}}
{{- if or (has $setting $flags) (and (hasKey $own $setting) (ne (toString $value | lower) (get $own $setting | toString | lower))) -}}
{{- $lines = append $lines (printf "%s in server.extraConfig: overridden by %s" $path (include "hanse.valueOfSetting" $setting | default "the chart")) -}}
{{- end -}}
{{- end -}}
{{- toJson $lines -}}
{{- end -}}
