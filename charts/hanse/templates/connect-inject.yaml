{{- include "hanse.normalizeValues" . }}
{{- $name := include "hanse.name" . }}
{{- $inject := .Values.connectInject }}
{{- if $inject.enabled }}
{{- $labels := include "hanse.labels" . }}
# The controller watches injected pods in all namespaces, and the Services that select them.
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
  # EndpointSlices show which Services have endpoints outside the mesh, and the pods of Services without a selector.
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  # The webhook reads a pod's namespace directly, because the namespace may have been labeled a moment ago.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get]
  # The webhook fits the requests and limits of the injected containers to these.
  - apiGroups: [""]
    resources: [limitranges, resourcequotas]
    verbs: [list]
  # A Job's pods take their identity from the Job's owner.
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get]
  {{- if .Values.global.acls.manageSystemACLs }}
  # A pod's ServiceAccount determines which service the pod may register as.
  - apiGroups: [""]
    resources: [serviceaccounts]
    verbs: [list, watch]
  {{- end }}
  {{- if or $inject.zoneAwareRouting.enabled (and (include "hanse.hasWaitingGateways" .) (not .Values.controller.enabled)) }}
  # A node's topology labels give the locality of its pods, and its cordon ends the wait of a replaced gateway.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list, watch]
  {{- end }}
  # An Event on the pod reports why it is not registered.
  - apiGroups: [""]
    resources: [events]
    verbs: [get, create, patch]
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations]
    resourceNames: [{{ $name }}-connect-injector]
    verbs: [get, list, watch, patch]
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingwebhookconfigurations]
    resourceNames: [{{ $name }}-workloads]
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
{{- $own := .Release.Namespace }}
{{- $isName := "^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$" }}
{{- $byName := "kubernetes.io/metadata.name" }}
{{- $selector := dict }}
{{- if $inject.namespaceSelector }}{{- $selector = include "hanse.asYaml" (list $inject.namespaceSelector .) | fromYaml }}{{- end }}
{{- /* Kubernetes rejects a selector that contains an invalid namespace name. */}}
{{- $denied := list "kube-system" "kube-public" }}
{{- range $inject.k8sDenyNamespaces }}{{- if regexMatch $isName (toString .) }}{{- $denied = append $denied (toString .) }}{{- end }}{{- end }}
{{- $limits := append ($selector.matchExpressions | default list) (dict "key" $byName "operator" "NotIn" "values" (uniq $denied)) }}
{{- if not (has "*" ($inject.k8sAllowNamespaces | default list)) }}
{{- $allowed := list }}
{{- range $inject.k8sAllowNamespaces }}{{- if regexMatch $isName (toString .) }}{{- $allowed = append $allowed (toString .) }}{{- end }}{{- end }}
{{- $limits = append $limits (ternary (dict "key" $byName "operator" "DoesNotExist") (dict "key" $byName "operator" "In" "values" $allowed) (empty $allowed)) }}
{{- end }}
{{- $label := "consul.hashicorp.com/connect-inject" }}
{{- $usesLabel := or $inject.namespaceLabel (eq (include "hanse.qualifiedNames" .) "true") }}
{{- $annotation := quote $label }}
{{- $isSet := printf "has(object.metadata.annotations) && %s in object.metadata.annotations" $annotation }}
{{- $isOff := printf "object.metadata.annotations[%s] in [\"false\", \"False\", \"FALSE\", \"f\", \"F\", \"0\"]" $annotation }}
# The controller writes caBundle into this object. With failurePolicy Fail, a controller outage blocks every pod that is sent to the webhook,
# so the selectors exclude as many pods as possible. Before Kubernetes 1.28 there are no matchConditions, and pods outside the mesh are sent too.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: {{ $name }}-connect-injector
  labels:
    {{- $labels | nindent 4 }}
    component: connect-injector
  {{- include "hanse.webhookAnnotations" . | nindent 2 }}
webhooks:
  {{- /*
  There are three webhooks: for new pods in other namespaces, for new pods in the release namespace, and for containers added to
injected pods. A matchCondition cannot read namespace labels, so each of the first two has a variant for namespaces labeled for injection.
  */}}
  {{- $aks := include "hanse.aksTerms" (list "MutatingWebhookConfiguration" (print $name "-connect-injector") $limits) | fromJsonArray }}
  {{- $webhooks := list "" "own-namespace." "ephemeral." }}
  {{- if $usesLabel }}{{- $webhooks = concat $webhooks (list "labeled." "labeled.own-namespace.") }}{{- end }}
  {{- range $for := $webhooks }}
  {{- $isOwn := hasSuffix "own-namespace." $for }}
  {{- $isLabeled := hasPrefix "labeled." $for }}
  {{- $isEphemeral := eq $for "ephemeral." }}
  - name: {{ $for }}{{ $name }}-connect-injector.consul.hashicorp.com
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: {{ $inject.failurePolicy }}
    timeoutSeconds: 10
    # Run again after other webhooks, which may add a container that runs as Envoy's user.
    reinvocationPolicy: IfNeeded
    clientConfig:
      service:
        name: {{ $name }}-controller-webhook
        namespace: {{ $own }}
        path: /mutate
    rules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [{{ ternary "UPDATE" "CREATE" $isEphemeral }}]
        resources: [{{ ternary "pods/ephemeralcontainers, pods/dynamic" "pods" $isEphemeral }}]
    {{- $expressions := $limits }}
    {{- if not $isEphemeral }}
    {{- $expressions = append $limits (dict "key" $byName "operator" (ternary "In" "NotIn" $isOwn) "values" (list $own)) }}
    {{- if $usesLabel }}
    {{- $expressions = append $expressions (dict "key" $label "operator" (ternary "In" "NotIn" $isLabeled) "values" (list "true")) }}
    {{- end }}
    {{- end }}
    namespaceSelector:
      {{- toYaml (set (deepCopy $selector) "matchExpressions" (concat $expressions $aks)) | nindent 6 }}
    {{- if $isEphemeral }}
    objectSelector:
      matchLabels: { consul.hashicorp.com/connect-inject-status: injected }
    {{- else if $isOwn }}
    # The chart's own pods, including the controller, must be able to start without the webhook.
    objectSelector:
      matchExpressions:
        - { key: app, operator: NotIn, values: [consul] }
    {{- end }}
    {{- if and (not $isEphemeral) (semverCompare ">=1.28-0" $.Capabilities.KubeVersion.Version) }}
    matchConditions:
      # hostNetwork pods are never injected. They include the CNI pods, which must start before the controller can.
      - name: has-its-own-network
        expression: "!has(object.spec.hostNetwork) || !object.spec.hostNetwork"
      {{- if or $isLabeled (and $inject.default (not $isOwn)) }}
      - name: does-not-opt-out
        expression: '!({{ $isSet }} && {{ $isOff }})'
      {{- else }}
      - name: asks-for-it
        expression: '{{ $isSet }} && !({{ $isOff }})'
      {{- end }}
    {{- end }}
  {{- end }}
---
# Kubernetes controllers create a workload's pods, so users never see the injector's warnings and rejections. This webhook gives them as
# warnings when the workload is applied, and warns if a Service changes the identity of running pods. It never rejects anything.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: {{ $name }}-workloads
  labels:
    {{- $labels | nindent 4 }}
    component: connect-injector
  {{- include "hanse.webhookAnnotations" . | nindent 2 }}
webhooks:
  {{- $aks = include "hanse.aksTerms" (list "ValidatingWebhookConfiguration" (print $name "-workloads") $limits) | fromJsonArray }}
  {{- range $kind := list "workload" "service" }}
  - name: {{ $name }}-{{ $kind }}s.consul.hashicorp.com
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Ignore
    timeoutSeconds: 3
    clientConfig:
      service:
        name: {{ $name }}-controller-webhook
        namespace: {{ $own }}
        path: /validate-{{ $kind }}
    rules:
      {{- if eq $kind "service" }}
      - { apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE, DELETE], resources: [services] }
      {{- else }}
      - { apiGroups: [apps], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [deployments, statefulsets, daemonsets] }
      - { apiGroups: [batch], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [jobs, cronjobs] }
      {{- end }}
    namespaceSelector:
      {{- toYaml (set (deepCopy $selector) "matchExpressions" (concat $limits $aks)) | nindent 6 }}
    objectSelector:
      matchExpressions:
        - { key: chart, operator: NotIn, values: [consul-helm] }
    {{- if semverCompare ">=1.28-0" $.Capabilities.KubeVersion.Version }}
    matchConditions:
      - name: is-not-a-kubernetes-controller
        expression: '!request.userInfo.username.startsWith("system:serviceaccount:kube-system:")'
    {{- end }}
  {{- end }}
{{- end }}
