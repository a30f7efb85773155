{{- include "hanse.normalizeValues" . }}
{{- $name := include "hanse.name" . }}
{{- if .Values.connectInject.multiClusterServices.enabled }}
{{- $labels := include "hanse.labels" . }}
# The controller watches ServiceExports in all namespaces, and writes the ServiceImports and their EndpointSlices.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-multi-cluster-services
  labels:
    {{- $labels | nindent 4 }}
    component: multi-cluster-services
rules:
  - apiGroups: [multicluster.x-k8s.io]
    resources: [serviceexports]
    verbs: [list, watch]
  - apiGroups: [multicluster.x-k8s.io]
    resources: [serviceimports]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [multicluster.x-k8s.io]
    resources: [serviceexports/status, serviceimports/status]
    verbs: [patch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-multi-cluster-services
  labels:
    {{- $labels | nindent 4 }}
    component: multi-cluster-services
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}-multi-cluster-services }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-controller, namespace: {{ .Release.Namespace }} }
{{- end }}
