{{- include "hanse.normalizeValues" . }}
{{- $name := include "hanse.name" . }}
{{- $cni := .Values.connectInject.cni }}
{{- if and .Values.connectInject.enabled $cni.enabled }}
{{- $labels := include "hanse.labels" . }}
{{- $namespace := $cni.namespace | default .Release.Namespace }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-redirector
  namespace: {{ $namespace }}
  labels:
    {{- $labels | nindent 4 }}
    component: redirector
---
# The redirector reads a requesting pod to verify that it runs on this node, and to get its redirection exclusions.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-redirector
  labels:
    {{- $labels | nindent 4 }}
    component: redirector
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [get]
  {{- if include "hanse.onOpenShift" . }}
  - apiGroups: [security.openshift.io]
    resources: [securitycontextconstraints]
    resourceNames: [privileged]
    verbs: [use]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-redirector
  labels:
    {{- $labels | nindent 4 }}
    component: redirector
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}-redirector }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-redirector, namespace: {{ $namespace }} }
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ $name }}-redirector
  namespace: {{ $namespace }}
  labels:
    {{- $labels | nindent 4 }}
    component: redirector
spec:
  selector:
    matchLabels:
      app: consul
      release: {{ .Release.Name }}
      component: redirector
  template:
    metadata:
      labels:
        app: consul
        chart: consul-helm
        release: {{ .Release.Name }}
        component: redirector
    spec:
      serviceAccountName: {{ $name }}-redirector
      enableServiceLinks: false
      terminationGracePeriodSeconds: 5
      # The redirector finds a pod's network namespace through its processes. Injected pods can run on any node, so it tolerates all taints.
      hostNetwork: true
      hostPID: true
      dnsPolicy: ClusterFirstWithHostNet
      tolerations:
        - { operator: Exists }
      {{- with .Values.global.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: redirector
          image: {{ include "hanse.image" . | quote }}
          imagePullPolicy: {{ .Values.global.imagePullPolicy | default "IfNotPresent" }}
          securityContext:
            privileged: true
            runAsUser: 0
            readOnlyRootFilesystem: true
          env:
            - name: NODE_NAME
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - name: HOST_IP
              valueFrom: { fieldRef: { fieldPath: status.hostIP } }
          args:
            - k8s
            - redirector
            - -node=$(NODE_NAME)
            - -address=$(HOST_IP)
            - -port={{ $cni.port }}
            - -log-level={{ .Values.global.logLevel }}
          readinessProbe:
            httpGet: { path: /healthz, port: {{ $cni.port }} }
            periodSeconds: 5
          resources:
            {{- include "hanse.asYaml" (list $cni.resources $) | nindent 12 }}
{{- end }}
