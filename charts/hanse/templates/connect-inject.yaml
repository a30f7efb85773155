{{- include "hanse.takeValues" . }}
{{- $name := include "hanse.name" . }}
{{- $inject := .Values.connectInject }}
{{- if $inject.enabled }}
{{- $labels := include "hanse.labels" . }}
# The controller follows the pods of all namespaces that are injected, and the Services that select them.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-connect-injector
  labels:
    {{- $labels | nindent 4 }}
    component: connect-injector
rules:
  - apiGroups: [""]
    resources: [pods, services, namespaces]
    verbs: [list, watch]
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations]
    resourceNames: [{{ $name }}-connect-injector]
    verbs: [get, list, watch, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-connect-injector
  labels:
    {{- $labels | nindent 4 }}
    component: connect-injector
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}-connect-injector }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-controller, namespace: {{ .Release.Namespace }} }
---
# The controller writes its certificate's authority into this object. It is asked about pods that want to be injected, and about no
# others, so that the cluster can go on without it.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: {{ $name }}-connect-injector
  labels:
    {{- $labels | nindent 4 }}
    component: connect-injector
webhooks:
  - name: {{ $name }}-connect-injector.consul.hashicorp.com
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: {{ $inject.failurePolicy }}
    timeoutSeconds: 10
    clientConfig:
      service:
        name: {{ $name }}-controller-webhook
        namespace: {{ .Release.Namespace }}
        path: /mutate
    rules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
    {{- $selector := dict }}
    {{- if $inject.namespaceSelector }}{{- $selector = include "hanse.asYaml" (list $inject.namespaceSelector .) | fromYaml }}{{- end }}
    {{- $others := dict "key" "kubernetes.io/metadata.name" "operator" "NotIn" "values" (list "kube-system" "kube-public" .Release.Namespace) }}
    {{- $_ := set $selector "matchExpressions" (append ($selector.matchExpressions | default list) $others) }}
    namespaceSelector:
      {{- toYaml $selector | nindent 6 }}
    {{- if semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version }}
    matchConditions:
      # They are never injected, and the cluster's network is among them, without which no controller runs.
      - name: has-its-own-network
        expression: "!has(object.spec.hostNetwork) || !object.spec.hostNetwork"
      {{- if not $inject.default }}
      - name: asks-for-it
        expression: has(object.metadata.annotations) && "consul.hashicorp.com/connect-inject" in object.metadata.annotations
      {{- end }}
    {{- end }}
{{- end }}
