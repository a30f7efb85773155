{{- include "hanse.normalizeValues" . }}
{{- $name := include "hanse.name" . }}
{{- $cni := .Values.connectInject.cni }}
{{- if and .Values.connectInject.enabled $cni.enabled }}
{{- $labels := include "hanse.labels" . }}
{{- $namespace := $cni.namespace | default .Release.Namespace }}
{{- /* Injected pods can run on any node, so the redirector tolerates all taints by default. */}}
{{- $values := set (deepCopy $cni) "tolerations" ($cni.tolerations | default (list (dict "operator" "Exists"))) }}
{{- $workload := dict "root" . "of" $values "component" "redirector" "name" (print $name "-redirector") "namespace" $namespace
      "usesKubernetesApi" true "isDaemonSet" true }}
{{ include "hanse.serviceAccount" $workload }}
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
  {{- include "hanse.workloadMetadata" $workload | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "hanse.selector" $workload | nindent 6 }}
  template:
    metadata:
      {{- include "hanse.podMetadata" (list $workload dict) | nindent 6 }}
    spec:
      serviceAccountName: {{ $name }}-redirector
      enableServiceLinks: false
      terminationGracePeriodSeconds: 5
      # The redirector finds a pod's network namespace through its processes.
      hostNetwork: true
      hostPID: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- include "hanse.placement" $workload | nindent 6 }}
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
          {{- $ready := dict "httpGet" (dict "path" "/healthz" "port" $cni.port) "periodSeconds" 5 }}
          {{- include "hanse.probes" (list $workload (dict "readinessProbe" $ready)) | nindent 10 }}
          resources:
            {{- include "hanse.asYaml" (list $cni.resources $) | nindent 12 }}
{{- end }}
