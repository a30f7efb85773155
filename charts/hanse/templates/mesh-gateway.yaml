{{- include "hanse.normalizeValues" . }}
{{- if .Values.meshGateway.enabled }}
{{- $name := include "hanse.name" . }}
{{- $global := .Values.global }}
{{- $gateway := .Values.meshGateway }}
{{- $labels := include "hanse.labels" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-mesh-gateway
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
    component: mesh-gateway
automountServiceAccountToken: false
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
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-mesh-gateway
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
    component: mesh-gateway
spec:
  replicas: {{ $gateway.replicas }}
  strategy:
    # Start a new pod before stopping an old one, except with a host port, which only one pod per node can bind.
    type: {{ ternary "Recreate" "RollingUpdate" (or $gateway.hostNetwork (not (empty $gateway.hostPort))) }}
    {{- if not (or $gateway.hostNetwork $gateway.hostPort) }}
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
    {{- end }}
  selector:
    matchLabels:
      app: consul
      release: {{ .Release.Name }}
      component: mesh-gateway
  template:
    metadata:
      labels:
        app: consul
        chart: consul-helm
        release: {{ .Release.Name }}
        component: mesh-gateway
        {{- if not (and (eq $gateway.proxy "Envoy") (regexMatch ":[a-z-]*v1\\.3[67]\\b" (include "hanse.envoyImage" .))) }}
        # Callers in other datacenters may select single instances through this pod. Envoy needs version 1.38 for that.
        hanse-instance-routing: "true"
        {{- end }}
      {{- with $gateway.annotations }}
      annotations:
        {{- include "hanse.asYaml" (list . $) | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ $name }}-mesh-gateway
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      {{- if $gateway.hostNetwork }}
      hostNetwork: true
      {{- end }}
      {{- with $gateway.dnsPolicy | default (ternary "ClusterFirstWithHostNet" "" (eq true $gateway.hostNetwork)) }}
      dnsPolicy: {{ . }}
      {{- end }}
      securityContext:
        {{- include "hanse.podSecurity" . | nindent 8 }}
      {{- include "hanse.placement" (dict "root" $ "of" $gateway "component" "mesh-gateway") | nindent 6 }}
      volumes:
        {{- if eq $gateway.proxy "Envoy" }}
        {{- include "hanse.gatewayVolumes" . | nindent 8 }}
        {{- else }}
        - name: tmp
          emptyDir: {}
        {{- if $global.tls.enabled }}
        - name: ca-cert
          secret:
            secretName: {{ include "hanse.caCertSecret" . }}
            items:
              - { key: {{ include "hanse.caCertKey" . }}, path: tls.crt }
        {{- end }}
        {{- if $global.acls.manageSystemACLs }}
        {{- include "hanse.loginVolume" . | nindent 8 }}
        {{- end }}
        {{- end }}
      {{- if eq $gateway.proxy "Envoy" }}
      initContainers:
        {{- include "hanse.gatewayInitContainer" (list "mesh-gateway" .) | nindent 8 }}
      containers:
        {{- include "hanse.gatewayEnvoy" (list "mesh-gateway" .) | nindent 8 }}
      {{- else }}
      containers:
        - name: mesh-gateway
          image: {{ include "hanse.image" . | quote }}
          imagePullPolicy: {{ $global.imagePullPolicy | default "IfNotPresent" }}
          securityContext:
            {{- include "hanse.containerSecurity" . | nindent 12 }}
          env:
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: CONSUL_HTTP_ADDR
              value: {{ include "hanse.apiScheme" . }}://{{ $name }}-server.{{ .Release.Namespace }}.svc:{{ include "hanse.apiPort" . }}
            {{- if $global.tls.enabled }}
            - name: CONSUL_CACERT
              value: /consul/tls/ca/tls.crt
            {{- end }}
            {{- if $global.acls.manageSystemACLs }}
            - name: CONSUL_LOGIN_AUTH_METHOD
              value: consul-k8s-component-auth-method
            - name: CONSUL_LOGIN_BEARER_TOKEN_FILE
              value: /consul/login/token
            - name: CONSUL_LOGIN_META
              value: component=mesh-gateway
            {{- end }}
          args:
            - connect
            - proxy
            - -gateway=mesh
            # IPv6 addresses need the brackets, and IPv4 addresses may have them.
            - -address=[$(POD_IP)]:{{ $gateway.containerPort }}
            - -bind-address=[::]:{{ $gateway.containerPort }}
            - -log-level={{ $global.logLevel }}
            {{- if or $gateway.hostNetwork $gateway.hostPort }}
            # Drain briefly, because the replacement pod cannot start until this one releases the port.
            - -drain-timeout=2s
            {{- else }}
            - -drain-timeout=35s
            {{- end }}
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
            {{- if $global.tls.enabled }}
            - { name: ca-cert, mountPath: /consul/tls/ca, readOnly: true }
            {{- end }}
            {{- if $global.acls.manageSystemACLs }}
            - { name: login, mountPath: /consul/login, readOnly: true }
            {{- end }}
      {{- end }}
          ports:
            - name: gateway
              containerPort: {{ $gateway.containerPort }}
              {{- with $gateway.hostPort }}
              hostPort: {{ . }}
              {{- end }}
          {{- if not (or $gateway.hostNetwork $gateway.hostPort) }}
          # Keep accepting connections for a while: Kubernetes routes to a terminating pod as long as no other pod is ready.
          lifecycle:
            {{- if eq $gateway.proxy "Envoy" }}
            # A mesh gateway cannot ask callers to reconnect, so it waits until their pooled connections expire, after 30 seconds.
            {{- include "hanse.gatewayPreStop" (dict "root" . "accepts" 20 "stopsListening" true "ends" 55 "sleeps" 40) | nindent 12 }}
            {{- else }}
            preStop: { exec: { command: [sleep, "5"] } }
            {{- end }}
          {{- end }}
          # The gateway listens only once it has routes. Probe often during startup, and less often afterwards.
          startupProbe:
            tcpSocket: { port: gateway }
            periodSeconds: 1
            failureThreshold: 86400
          readinessProbe:
            tcpSocket: { port: gateway }
            periodSeconds: 5
            failureThreshold: 2
          resources:
            {{- include "hanse.asYaml" (list $gateway.resources $) | nindent 12 }}
{{- if $global.disruptionBudgets }}
{{ include "hanse.disruptionBudget" (list (print $name "-mesh-gateway") (dict "component" "mesh-gateway") .) }}
{{- end }}
{{- end }}
