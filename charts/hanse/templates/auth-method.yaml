{{- include "hanse.normalizeValues" . }}
{{- if .Values.global.acls.manageSystemACLs }}
{{- $name := include "hanse.name" . }}
{{- $labels := include "hanse.labels" . }}
# Servers use this account's token to verify logins with the TokenReview API. No pod runs as this account.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-auth-method
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
    component: auth-method
automountServiceAccountToken: false
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-auth-method
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
    component: auth-method
  annotations:
    kubernetes.io/service-account.name: {{ $name }}-auth-method
type: kubernetes.io/service-account-token
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-auth-method
  labels:
    {{- $labels | nindent 4 }}
    component: auth-method
rules:
  - apiGroups: [""]
    resources: [serviceaccounts]
    verbs: [get]
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-auth-method
  labels:
    {{- $labels | nindent 4 }}
    component: auth-method
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}-auth-method }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-auth-method, namespace: {{ .Release.Namespace }} }
{{- end }}
