{{/*
Tunnels between outbound-only datacenters and hubs (docs/decisions/0042-tunnels.md). Each template takes the root context, unless noted.
*/}}

{{/* "outbound", "accept", or empty if the mesh gateways have no tunnel agent. */}}
{{- define "hanse.tunnelRole" -}}
{{- if .Values.global.federation.outboundOnly -}}outbound{{- else if .Values.meshGateway.acceptTunnels -}}accept{{- end -}}
{{- end -}}

{{/* The agent's port on loopback, which the controller knows as TUNNEL_AGENT_PORT, and its port for probes and metrics. */}}
{{- define "hanse.tunnelPort" -}}20750{{- end -}}
{{- define "hanse.tunnelReadyPort" -}}20751{{- end -}}

{{/* Validation errors, as a JSON list. They never quote the proxy's URL, which may contain a password. */}}
{{- define "hanse.tunnelErrors" -}}
{{- $errors := list -}}{{- $federation := .Values.global.federation -}}{{- $gateway := .Values.meshGateway -}}{{- $proxy := $federation.httpsProxy -}}
{{- if include "hanse.tunnelRole" . -}}
{{- $value := ternary "global.federation.outboundOnly" "meshGateway.acceptTunnels" $federation.outboundOnly -}}
{{- if ne $gateway.proxy "Envoy" -}}{{- $errors = append $errors (printf "%s requires meshGateway.proxy \"Envoy\": the built-in gateway has no tunnels" $value) -}}{{- end -}}
{{- if has (toString $gateway.containerPort) (list (include "hanse.tunnelPort" .) (include "hanse.tunnelReadyPort" .)) -}}{{- $errors = append $errors (printf "meshGateway.containerPort is %v, which the tunnel agent uses: choose another port" $gateway.containerPort) -}}{{- end -}}
{{- end -}}
{{- if $federation.outboundOnly -}}
{{- if and $federation.enabled (not (include "hanse.secondary" .)) -}}{{- $errors = append $errors "global.federation.outboundOnly is not valid in the primary, which all members must reach: set meshGateway.acceptTunnels there. A secondary needs global.federation.invitation" -}}
{{- else if not $federation.invitation.secretName -}}{{- $errors = append $errors "global.federation.outboundOnly requires global.federation.invitation: create one with \"hanse federation invite -outbound-only\"" -}}{{- end -}}
{{- if $gateway.acceptTunnels -}}{{- $errors = append $errors "global.federation.outboundOnly and meshGateway.acceptTunnels are mutually exclusive: only a reachable datacenter can accept tunnels" -}}{{- end -}}
{{- else -}}
{{- if and $gateway.acceptTunnels (not $federation.enabled) -}}{{- $errors = append $errors "meshGateway.acceptTunnels requires global.federation.enabled" -}}{{- end -}}
{{- if or $proxy.url $proxy.secretName -}}{{- $errors = append $errors "global.federation.httpsProxy requires global.federation.outboundOnly: other datacenters connect directly" -}}{{- end -}}
{{- end -}}
{{- if and $proxy.url $proxy.secretName -}}{{- $errors = append $errors "global.federation.httpsProxy: url and secretName are mutually exclusive" -}}{{- end -}}
{{- with $proxy.url -}}
{{- if not (regexMatch "^https?://[^/@?#\\s]+/?$" .) -}}{{- $errors = append $errors "global.federation.httpsProxy.url must have the form http://HOST:PORT: put a URL with credentials in a Secret, and set secretName" -}}{{- end -}}
{{- end -}}
{{- toJson $errors -}}
{{- end -}}

{{/* The environment variables of the containers that dial other datacenters. Empty without a proxy. */}}
{{- define "hanse.httpsProxyEnv" -}}
{{- $proxy := .Values.global.federation.httpsProxy -}}
{{- if or $proxy.url $proxy.secretName -}}
- name: HTTPS_PROXY
  {{- if $proxy.secretName }}
  valueFrom: { secretKeyRef: { name: {{ quote $proxy.secretName }}, key: {{ $proxy.secretKey | default "url" | quote }} } }
  {{- else }}
  value: {{ quote $proxy.url }}
  {{- end }}
{{- with $proxy.noProxy }}
- name: NO_PROXY
  value: {{ quote . }}
{{- end }}
{{- end -}}
{{- end -}}

{{/* The agent's container in a mesh gateway pod. @param list: root context, the seconds for which it may wait, and those for which it drains */}}
{{- define "hanse.tunnelContainer" -}}
{{- $root := first . -}}{{- $global := $root.Values.global -}}{{- $gateway := $root.Values.meshGateway -}}
{{- /* The port also serves metrics, which in the host network could be reachable from outside the cluster. */ -}}
{{- $isLocal := and $gateway.hostNetwork (not $gateway.hostNetworkMetrics) -}}
{{- $port := include "hanse.tunnelReadyPort" $root | int -}}
- name: tunnel
  image: {{ include "hanse.image" $root | quote }}
  imagePullPolicy: {{ $global.imagePullPolicy | default "IfNotPresent" }}
  securityContext:
    {{- include "hanse.containerSecurity" $root | nindent 4 }}
  env:
    - name: POD_NAME
      valueFrom: { fieldRef: { fieldPath: metadata.name } }
    - name: POD_UID
      valueFrom: { fieldRef: { fieldPath: metadata.uid } }
    {{- /* The controller deletes the tokens of pods that are gone. */}}
    {{- include "hanse.gatewayClientEnv" (list $root (printf "pod=%s/$(POD_NAME),uid=$(POD_UID)" $root.Release.Namespace)) | nindent 4 }}
    {{- include "hanse.httpsProxyEnv" $root | nindent 4 }}
  args:
    - connect
    - tunnel
    - -service={{ $gateway.consulServiceName }}
    - -address=[$(POD_IP)]:{{ $gateway.containerPort }}
    - -port={{ include "hanse.tunnelPort" $root }}
    - -ready-bind={{ ternary "127.0.0.1" "[::]" $isLocal }}:{{ $port }}
    - -log-level={{ $global.logLevel }}
    # The agent must outlast Envoy's preStop hook.
    {{- with index . 1 }}
    - -wait-timeout={{ . }}s
    {{- end }}
    - -drain-timeout={{ last . }}s
  volumeMounts:
    {{- include "hanse.gatewayClientMounts" $root | nindent 4 }}
  ports:
    - { name: {{ ternary "tunnel-ready" "tunnel-metrics" $isLocal }}, containerPort: {{ $port }} }
  {{- $target := ternary (dict "host" "127.0.0.1" "port" $port) (dict "port" $port) $isLocal }}
  {{- $ready := dict "httpGet" (merge (dict "path" "/ready") $target) "timeoutSeconds" 5 }}
  {{- /* A restart does not help an agent that waits for its servers or a hub, so liveness does not depend on /ready. */}}
  {{- include "hanse.gatewayProbes" (list (dict "of" dict) $ready (dict "httpGet" (merge (dict "path" "/metrics") $target))) | nindent 2 }}
  resources:
    {{- include "hanse.asYaml" (list $gateway.tunnel.resources $root) | nindent 4 }}
{{- end -}}
