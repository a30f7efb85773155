{{- include "hanse.normalizeValues" . }}
{{- $name := include "hanse.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $labels := include "hanse.labels" . }}
{{- $facts := include "hanse.facts" . | fromJson }}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-guard
  namespace: {{ $namespace }}
  labels:
    {{- $labels | nindent 4 }}
    component: guard
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ $name }}-release]
    verbs: [get]
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ $name }}-server]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-guard
  namespace: {{ $namespace }}
  labels:
    {{- $labels | nindent 4 }}
    component: guard
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-guard }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-controller, namespace: {{ $namespace }} }
{{- if include "hanse.hasGuard" . }}
{{- $guard := printf "%s-guard-%s" $name $namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $guard }}
  labels:
    {{- $labels | nindent 4 }}
    component: guard
rules:
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingwebhookconfigurations]
    resourceNames: [{{ $guard }}]
    verbs: [get, list, watch, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $guard }}
  labels:
    {{- $labels | nindent 4 }}
    component: guard
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $guard }} }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-controller, namespace: {{ $namespace }} }
---
# Argo CD creates this hook before each sync. If the webhook rejects it, Argo CD neither applies nor prunes anything.
# It is cluster-scoped, so that the webhook also sees it after a change of the namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $guard }}-check
  labels:
    {{- $labels | nindent 4 }}
    component: guard
  annotations:
    helm.sh/hook: pre-install
    helm.sh/hook-weight: "-100"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
---
# Rejects the objects of a destructive change. The controller writes caBundle and rules, so the webhooks are idle until it has run once.
# An object is sent only if its old or new facts differ from these, so other changes do not depend on the controller.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: {{ $guard }}
  labels:
    {{- $labels | nindent 4 }}
    component: guard
  {{- include "hanse.webhookAnnotations" . | nindent 2 }}
webhooks:
  {{- $aks := include "hanse.aksTerms" (list "ValidatingWebhookConfiguration" $guard list) }}
  {{- range $for := list "manifests" "renamed" "moved" "helm" }}
  - name: {{ $for }}.guard.consul.hashicorp.com
    admissionReviewVersions: [v1]
    sideEffects: None
    {{- /* Helm has checked an upgrade already, and a rollback must work while the controller is down. */}}
    failurePolicy: {{ ternary "Ignore" "Fail" (eq $for "helm") }}
    timeoutSeconds: {{ ternary 3 10 (eq $for "helm") }}
    clientConfig:
      service:
        name: {{ $name }}-controller-webhook
        namespace: {{ $namespace }}
        path: /validate-release
    {{- /* Cluster-scoped objects always match this selector. */}}
    namespaceSelector:
      matchLabels: { kubernetes.io/metadata.name: {{ quote $namespace }} }
      matchExpressions: {{ $aks }}
    objectSelector:
      matchExpressions:
        - { key: guard.hanse/namespace, operator: {{ ternary "NotIn" "In" (eq $for "moved") }}, values: [{{ quote $facts.namespace }}] }
        - { key: guard.hanse/checksum, operator: NotIn, values: [{{ quote $facts.checksum }}] }
        - { key: guard.hanse/name, operator: {{ ternary "NotIn" "In" (eq $for "renamed") }}, values: [{{ quote $facts.name }}] }
        - { key: app.kubernetes.io/managed-by, operator: {{ ternary "In" "NotIn" (eq $for "helm") }}, values: [Helm] }
        {{- if has $for (list "renamed" "moved") }}
        - { key: guard.hanse/release, operator: In, values: [{{ quote $facts.release }}] }
        {{- end }}
  {{- end }}
{{- end }}
