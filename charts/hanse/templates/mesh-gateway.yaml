{{- include "hanse.normalizeValues" . }}
{{- if .Values.meshGateway.enabled }}
{{- include "hanse.withKeptImage" (list . (include "hanse.meshGateway" .)) }}
{{- end }}

{{- define "hanse.meshGateway" }}
{{- $name := include "hanse.name" . }}
{{- $global := .Values.global }}
{{- $gateway := .Values.meshGateway }}
{{- $labels := include "hanse.labels" . }}
{{- $workload := dict "root" . "of" $gateway "component" "mesh-gateway" "name" (print $name "-mesh-gateway") "ports" (list $gateway.containerPort) }}
{{- $tunnelRole := include "hanse.tunnelRole" . }}
{{- $bindsHostPort := or $gateway.hostNetwork $gateway.hostPort }}
{{- $recreates := and $bindsHostPort (eq (toString $gateway.hostPortStrategy) "Recreate") }}
{{- /* A replacement cannot start until the old pod releases the host port, so draining prolongs the outage unless another pod serves. */}}
{{- $hasPeers := gt (int (and $gateway.autoscaling.enabled $gateway.autoscaling.minReplicas | default $gateway.replicas)) 1 }}
{{- $drains := or (not $bindsHostPort) (and $hasPeers (not $recreates)) }}
{{- /* Only a gateway that can see its connections waits for them. In the others, drainSeconds lengthens every drain. */}}
{{- $waits := and (not $bindsHostPort) (or (ne $gateway.proxy "Envoy") (not (empty (include "hanse.envoyHasBash" .)))) }}
{{- $seconds := $gateway.drainSeconds | default (ternary 86400 55 $waits) | int }}
{{- $shortSeconds := ternary 40 ($gateway.drainSeconds | default 40 | int) $waits }}
{{ include "hanse.serviceAccount" $workload }}
{{- if $gateway.service.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-mesh-gateway
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
    component: mesh-gateway
  {{- with $gateway.service.annotations }}
  annotations:
    {{- include "hanse.asYaml" (list . $) | nindent 4 }}
  {{- end }}
spec:
  type: {{ $gateway.service.type }}
  selector:
    app: consul
    release: {{ .Release.Name }}
    component: mesh-gateway
  ports:
    - name: gateway
      port: {{ $gateway.service.port }}
      targetPort: {{ $gateway.containerPort }}
      {{- with $gateway.service.nodePort }}
      nodePort: {{ . }}
      {{- end }}
  {{- with $gateway.service.additionalSpec }}
  {{- include "hanse.asYaml" (list . $) | nindent 2 }}
  {{- end }}
{{- end }}
---
{{ include "hanse.scalableDeployment" $workload }}
  strategy:
    # The type is always explicit, so that an upgrade can change it together with rollingUpdate.
    type: {{ if $recreates }}Recreate{{ else }}RollingUpdate{{ end }}
    {{- if $recreates }}
    {{- else if $bindsHostPort }}
    # Only one pod per node can bind the port, so stop one pod before starting its replacement.
    rollingUpdate: { maxSurge: 0, maxUnavailable: 1 }
    {{- else }}
    # Start a new pod before stopping an old one.
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
    {{- end }}
  selector:
    matchLabels:
      {{- include "hanse.selector" $workload | nindent 6 }}
  template:
    metadata:
      {{- /* With this label, callers in other datacenters may select single instances through the pod. Envoy needs version 1.38 for that. */}}
      {{- $isOld := and (eq $gateway.proxy "Envoy") (regexMatch ":[a-z-]*v1\\.3[67]\\b" (include "hanse.envoyImage" .)) }}
      {{- $routing := ternary dict (dict "hanse-instance-routing" "true") $isOld }}
      {{- /* The controller registers each pod with its own role, because a rollout mixes pods with and without an agent. */}}
      {{- with $tunnelRole }}{{- $_ := set $routing "hanse-tunnel" . }}{{- end }}
      {{- include "hanse.podMetadata" (list $workload (dict "labels" $routing "scraped" (include "hanse.gatewayScraping" $workload | fromJson))) | nindent 6 }}
    spec:
      serviceAccountName: {{ $name }}-mesh-gateway
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ add $seconds 5 }}
      {{- if $gateway.hostNetwork }}
      hostNetwork: true
      {{- end }}
      {{- with $gateway.dnsPolicy | default (ternary "ClusterFirstWithHostNet" "" (eq true $gateway.hostNetwork)) }}
      dnsPolicy: {{ . }}
      {{- end }}
      securityContext:
        {{- include "hanse.workloadSecurity" $workload | nindent 8 }}
      {{- include "hanse.placement" $workload | nindent 6 }}
      volumes:
        {{- if eq $gateway.proxy "Envoy" }}
        {{- include "hanse.gatewayVolumes" . | nindent 8 }}
        {{- if $tunnelRole }}
        {{- include "hanse.gatewayCaVolume" . | nindent 8 }}
        {{- end }}
        {{- else }}
        {{- include "hanse.gatewayClientVolumes" . | nindent 8 }}
        {{- end }}
      {{- if eq $gateway.proxy "Envoy" }}
      initContainers:
        {{- include "hanse.gatewayInitContainer" $workload | nindent 8 }}
      containers:
        {{- include "hanse.gatewayEnvoy" $workload | nindent 8 }}
      {{- else }}
      containers:
        - name: mesh-gateway
          image: {{ include "hanse.image" . | quote }}
          imagePullPolicy: {{ $global.imagePullPolicy | default "IfNotPresent" }}
          securityContext:
            {{- include "hanse.containerSecurity" . | nindent 12 }}
          env:
            {{- include "hanse.gatewayClientEnv" (list . "component=mesh-gateway") | nindent 12 }}
          args:
            - connect
            - proxy
            - -gateway=mesh
            # IPv6 addresses need the brackets, and IPv4 addresses may have them.
            - -address=[$(POD_IP)]:{{ $gateway.containerPort }}
            - -bind-address=[::]:{{ $gateway.containerPort }}
            - -log-level={{ $global.logLevel }}
            - -drain-timeout={{ ternary (sub $shortSeconds 5) 2 $drains }}s
            {{- if $waits }}
            - -wait-timeout={{ sub $seconds $shortSeconds }}s
            {{- end }}
          volumeMounts:
            {{- include "hanse.gatewayClientMounts" . | nindent 12 }}
      {{- end }}
          ports:
            - name: gateway
              containerPort: {{ $gateway.containerPort }}
              {{- with $gateway.hostPort }}
              hostPort: {{ . }}
              {{- end }}
            {{- with include "hanse.gatewayMetricsPort" $workload }}
            - { name: metrics, containerPort: {{ . }} }
            {{- end }}
          {{- if $drains }}
          # Keep accepting connections for a while: Kubernetes routes to a terminating pod as long as no other pod is ready.
          lifecycle:
            {{- if eq $gateway.proxy "Envoy" }}
            # A mesh gateway cannot ask callers to reconnect, so it waits until their pooled connections expire, after 30 seconds.
            {{- include "hanse.gatewayPreStop" (dict "root" . "accepts" 20 "stopsListening" true "ends" (ternary 55 $seconds $waits) "limit" (ternary $seconds 0 $waits) "sleeps" $shortSeconds "hasAdminSocket" $gateway.hostNetwork) | nindent 12 }}
            {{- else }}
            preStop: { exec: { command: [sleep, "5"] } }
            {{- end }}
          {{- end }}
          {{- /* The gateway listens only once it has routes. */}}
          {{- $listens := dict "tcpSocket" (dict "port" "gateway") }}
          {{- $responds := ternary (dict "httpGet" (dict "path" "/ready" "port" (include "hanse.readyPort" . | int))) $listens (eq $gateway.proxy "Envoy") }}
          {{- include "hanse.gatewayProbes" (list $workload $listens $responds) | nindent 10 }}
          resources:
            {{- include "hanse.asYaml" (list $gateway.resources $) | nindent 12 }}
        {{- if $tunnelRole }}
        {{- include "hanse.tunnelContainer" (ternary (list . (sub $seconds 35) 38) (list . 0 (ternary (add $seconds 3) 2 $drains)) $waits) | nindent 8 }}
        {{- end }}
{{- include "hanse.disruptionBudget" (set $workload "hasBudget" $global.disruptionBudgets) }}
{{- include "hanse.autoscaler" $workload }}
{{- end }}
