{{- include "hanse.normalizeValues" . }}
{{- $name := include "hanse.name" . }}
{{- $global := .Values.global }}
{{- $isExternal := include "hanse.hasExternalServers" . }}
{{- $mountsCa := and $isExternal (include "hanse.usesCaSecret" .) }}
{{- $labels := include "hanse.labels" . }}
{{- $replicas := include "hanse.controllerReplicas" . | int }}
{{- $workload := dict "root" . "of" (include "hanse.controllerValues" . | fromJson) "component" "controller" "name" (print $name "-controller")
      "usesKubernetesApi" true "hasBudget" (and (or .Values.connectInject.enabled $global.disruptionBudgets) (gt $replicas 1)) }}
{{ include "hanse.serviceAccount" $workload }}
---
# The controller's permissions in the release namespace. docs/reference/permissions.md explains each rule.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-controller
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
    component: controller
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [list, watch, create, update]
  - apiGroups: [""]
    resources: [pods, services]
    verbs: [list, watch]
  {{- if include "hanse.hasWaitingGateways" . }}
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [list, watch]
  {{- end }}
  {{- if $isExternal }}
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [get, create, patch]
  # kube-dns reads no EndpointSlices.
  - apiGroups: [""]
    resources: [endpoints]
    verbs: [get, create, patch]
  - apiGroups: [""]
    resources: [services]
    resourceNames: [{{ $name }}-server]
    verbs: [get]
  {{- else }}
  - apiGroups: [""]
    resources: [pods]
    verbs: [delete]
  {{- end }}
  - apiGroups: [""]
    resources: [events]
    verbs: [get, create, patch]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update]
  {{- if .Values.server.backup.recipients }}
  {{- with (include "hanse.backupSettings" . | fromJson).configMaps }}
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: {{ toJson . }}
    verbs: [get]
  {{- end }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-controller
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
    component: controller
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-controller }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-controller, namespace: {{ .Release.Namespace }} }
{{- if .Values.controller.enabled }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-controller
  labels:
    {{- $labels | nindent 4 }}
    component: controller
rules:
  - apiGroups: [consul.hashicorp.com]
    resources: ["*"]
    verbs: [list, watch, patch]
  # An Event on a resource reports that the controller has overwritten another client's version of its config entry.
  - apiGroups: [""]
    resources: [events]
    verbs: [get, create, patch]
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingwebhookconfigurations]
    resourceNames: [{{ $name }}-controller]
    verbs: [get, list, watch, patch]
  {{- if include "hanse.hasWaitingGateways" . }}
  # A replaced gateway stops waiting for its connections when its node is cordoned.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list, watch]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-controller
  labels:
    {{- $labels | nindent 4 }}
    component: controller
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}-controller }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-controller, namespace: {{ .Release.Namespace }} }
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-controller-config
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
    component: controller
data:
  controller.json: |
    {{- include "hanse.controllerSettings" . | nindent 4 }}
  further.json: |
    {{- include "hanse.furtherSettings" . | nindent 4 }}
---
{{ include "hanse.scalableDeployment" (set (omit $workload "of") "of" (dict "replicas" $replicas "autoscaling" dict)) }}
  {{- if .Values.connectInject.hostNetwork }}
  strategy:
    type: RollingUpdate
    # Only one pod per node can bind the port, so a rollout must not wait for a spare node.
    rollingUpdate: { maxSurge: 1, maxUnavailable: 1 }
  {{- end }}
  selector:
    matchLabels:
      {{- include "hanse.selector" $workload | nindent 6 }}
  template:
    metadata:
      {{- /* Restarts the controller when its settings change, because it reads them only at startup. */}}
      {{- $checksum := print (include "hanse.controllerSettings" .) (include "hanse.furtherSettings" .) | sha256sum }}
      {{- include "hanse.podMetadata" (list $workload (dict "annotations" (dict "hanse/config-checksum" $checksum))) | nindent 6 }}
    spec:
      serviceAccountName: {{ $name }}-controller
      enableServiceLinks: false
      # After SIGTERM, the controller works for up to 30 seconds, until another replica is ready.
      terminationGracePeriodSeconds: 45
      {{- if .Values.connectInject.hostNetwork }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      securityContext:
        {{- include "hanse.workloadSecurity" $workload | nindent 8 }}
      {{- include "hanse.placement" $workload | nindent 6 }}
      volumes:
        - name: config
          configMap:
            name: {{ $name }}-controller-config
        - name: tmp
          emptyDir: {}
        {{- if $mountsCa }}
        {{- include "hanse.gatewayCaVolume" . | nindent 8 }}
            # Optional, so that the controller starts and reports a missing Secret.
            optional: true
        {{- end }}
      containers:
        - name: controller
          image: {{ include "hanse.image" . | quote }}
          imagePullPolicy: {{ $global.imagePullPolicy | default "IfNotPresent" }}
          securityContext:
            {{- include "hanse.containerSecurity" . | nindent 12 }}
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            {{- if $isExternal }}
            # For CLI commands inside the pod, because the cluster has no server pod to run them in.
            {{- include "hanse.serverAddressEnv" . | nindent 12 }}
            {{- end }}
          args:
            - k8s
            - controller
            - -config-file=/hanse/config/controller.json
            - -identity=$(POD_NAME)
            - -webhook-port={{ int .Values.controller.webhookPort }}
            - -log-level={{ .Values.controller.logLevel | default $global.logLevel }}
          volumeMounts:
            - { name: config, mountPath: /hanse/config }
            - { name: tmp, mountPath: /tmp }
            {{- if $mountsCa }}
            - { name: ca-cert, mountPath: /consul/tls/ca, readOnly: true }
            {{- end }}
          ports:
            - name: webhook
              containerPort: {{ int .Values.controller.webhookPort }}
              {{- if .Values.connectInject.hostNetwork }}
              hostPort: {{ int .Values.controller.webhookPort }}
              {{- end }}
          {{- /*
          The controller listens only after it has loaded its certificate from the Kubernetes API.
          It reports ready early while a server pod is unschedulable. Once that pod is scheduled, the readiness probe must fail quickly, so
          that "helm install --wait" resumes waiting for the ACL bootstrap.
          The liveness probe fails if a reconciler is stuck, but not if the servers or the Kubernetes API are down.
          */}}
          {{- $live := dict "path" "/livez" "port" "webhook" "scheme" "HTTPS" }}
          {{- $ready := dict "path" "/healthz" "port" "webhook" "scheme" "HTTPS" }}
          {{- include "hanse.probes" (list $workload (dict
                "startupProbe" (dict "httpGet" $live "periodSeconds" 1 "timeoutSeconds" 5 "failureThreshold" 86400)
                "readinessProbe" (dict "httpGet" $ready "periodSeconds" 2 "timeoutSeconds" 10 "failureThreshold" 1)
                "livenessProbe" (dict "httpGet" $live "periodSeconds" 10 "timeoutSeconds" 10 "failureThreshold" 6))) | nindent 10 }}
          resources:
            {{- include "hanse.asYaml" (list .Values.controller.resources $) | nindent 12 }}
{{- include "hanse.disruptionBudget" $workload }}
{{- if or .Values.controller.enabled .Values.connectInject.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-controller-webhook
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
    component: controller
spec:
  selector:
    app: consul
    release: {{ .Release.Name }}
    component: controller
  ports:
    - { port: 443, targetPort: webhook }
{{- end }}
{{- if .Values.controller.enabled }}
---
# The controller writes caBundle into this object. The webhook fails open, so that applying resources never depends on the controller.
# Errors in resources that skipped validation appear in their status.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: {{ $name }}-controller
  labels:
    {{- $labels | nindent 4 }}
    component: controller
webhooks:
  - name: validate.consul.hashicorp.com
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Ignore
    timeoutSeconds: 5
    clientConfig:
      service:
        name: {{ $name }}-controller-webhook
        namespace: {{ .Release.Namespace }}
        path: /validate
    rules:
      - apiGroups: [consul.hashicorp.com]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE, DELETE]
        resources: ["*"]
  {{- if .Values.connectInject.apiGateway.enabled }}
  # This webhook only warns.
  - name: gateways.consul.hashicorp.com
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Ignore
    timeoutSeconds: 2
    clientConfig:
      service:
        name: {{ $name }}-controller-webhook
        namespace: {{ .Release.Namespace }}
        path: /validate-gateway
    rules:
      - { apiGroups: [gateway.networking.k8s.io], apiVersions: [v1], operations: [UPDATE], resources: [gateways] }
  {{- end }}
{{- end }}
