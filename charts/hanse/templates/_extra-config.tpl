{{/*
Settings of server.extraConfig that lose against those of the chart. They are named and not made to win: an upgrade would then move the
data of whoever has had a data_dir or datacenter there.
*/}}

{{/* Adds the settings in .of to .into by their paths. Lists are left out: servers join them, so none is lost. */}}
{{- define "hanse.settingsByPath" -}}
{{- range $key, $value := .of -}}
{{- if kindIs "map" $value -}}{{- include "hanse.settingsByPath" (dict "of" $value "into" $.into "path" (printf "%s%s." $.path $key)) -}}
{{- else if not (or (kindIs "slice" $value) (kindIs "invalid" $value)) -}}{{- $_ := set $.into (printf "%s%s" $.path $key) $value -}}{{- end -}}
{{- end -}}
{{- end -}}

{{/* The value of the chart that decides a setting of the servers, where one does. */}}
{{- define "hanse.valueOfSetting" -}}
{{- get (dict
      "datacenter" "global.datacenter" "domain" "global.domain" "bootstrap_expect" "server.bootstrapExpect"
      "log_level" "global.logLevel" "log_json" "global.logJSON" "ui_config.enabled" "ui.enabled"
      "ports.http" "global.tls.httpsOnly" "ports.https" "global.tls.enabled" "ports.grpc" "global.tls.enabled" "ports.grpc_tls" "global.tls.enabled"
      "telemetry.prometheus_retention_time" "global.metrics.agentMetricsRetentionTime"
      "tls.internal_rpc.verify_incoming" "global.tls.verify" "tls.internal_rpc.verify_server_hostname" "global.tls.verify"
      "tls.defaults.verify_outgoing" "global.tls.enabled" "auto_encrypt.allow_tls" "global.tls.enableAutoEncrypt"
      "connect.enable_mesh_gateway_wan_federation" "global.federation.enabled" "primary_datacenter" "global.federation.primaryDatacenter"
      "advertise_addr" "server.exposeGossipAndRPCPorts" "encrypt" "global.gossipEncryption"
      "acl.tokens.agent" "global.acls.replicationToken" "acl.tokens.replication" "global.acls.replicationToken") . -}}
{{- end -}}

{{/* One line for each such setting, as a list in JSON. What it is set to is not said, because that may be a secret. */}}
{{- define "hanse.overriddenSettings" -}}
{{- $extra := dict -}}{{- $own := dict -}}{{- $lines := list -}}
{{- include "hanse.settingsByPath" (dict "of" (include "hanse.extraConfig" . | fromJson) "into" $extra "path" "") -}}
{{- /* Servers read the files by name, and the later one wins. */ -}}
{{- range $file, $text := (include (print .Template.BasePath "/server-config-configmap.yaml") . | fromYaml).data -}}
{{- if gt $file "extra-from-values.json" -}}{{- include "hanse.settingsByPath" (dict "of" (fromJson $text) "into" $own "path" "") -}}{{- end -}}
{{- end -}}
{{- /* The arguments in server.yaml win against all files. */ -}}
{{- $flags := list "node_name" "bind_addr" "client_addr" "advertise_addr" -}}
{{- if gt (int .Values.server.replicas) 1 -}}{{- $flags = append $flags "store.etcd.advertise_host" -}}{{- end -}}
{{- if include "hanse.gossipSecret" . -}}{{- $flags = append $flags "encrypt" -}}{{- end -}}
{{- if and .Values.global.acls.manageSystemACLs (include "hanse.secondary" .) -}}{{- $flags = concat $flags (list "acl.tokens.agent" "acl.tokens.replication") -}}{{- end -}}
{{- /* These count only where the setting beside them is not made. */ -}}
{{- $yieldsTo := dict "ui" "ui_config.enabled" "ca_file" "tls.defaults.ca_file" "cert_file" "tls.defaults.cert_file" "key_file" "tls.defaults.key_file"
      "verify_outgoing" "tls.defaults.verify_outgoing" "verify_incoming_rpc" "tls.internal_rpc.verify_incoming"
      "verify_server_hostname" "tls.internal_rpc.verify_server_hostname" "tls.defaults.verify_server_hostname" "tls.internal_rpc.verify_server_hostname" -}}
{{- range $path, $value := $extra -}}
{{- $setting := get $yieldsTo $path | default $path -}}
{{- if or (has $setting $flags) (and (hasKey $own $setting) (ne (toString $value | lower) (get $own $setting | toString | lower))) -}}
{{- $lines = append $lines (printf "%s in server.extraConfig: %s sets it" $path (include "hanse.valueOfSetting" $setting | default "the chart")) -}}
{{- end -}}
{{- end -}}
{{- toJson $lines -}}
{{- end -}}
