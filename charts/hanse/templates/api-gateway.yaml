{{- include "hanse.normalizeValues" . }}
{{- $name := include "hanse.name" . }}
{{- if .Values.connectInject.apiGateway.enabled }}
{{- $labels := include "hanse.labels" . }}
{{- if include "hanse.ownsGatewayClass" . }}
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: consul
  labels:
    {{- $labels | nindent 4 }}
    component: api-gateway
spec:
  controllerName: consul.hashicorp.com/gateway-controller
---
{{- end }}
# The controller watches Gateway API resources in all namespaces, and updates their status.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-api-gateway
  labels:
    {{- $labels | nindent 4 }}
    component: api-gateway
rules:
  - apiGroups: [gateway.networking.k8s.io]
    resources: [gatewayclasses, gateways, listenersets, httproutes, grpcroutes, tcproutes, tlsroutes, backendtlspolicies, referencegrants]
    verbs: [list, watch]
  - apiGroups: [gateway.networking.k8s.io]
    resources:
      [gatewayclasses/status, gateways/status, listenersets/status, httproutes/status, grpcroutes/status, tcproutes/status, tlsroutes/status, backendtlspolicies/status]
    verbs: [patch]
  - apiGroups: [consul.hashicorp.com]
    resources: [gatewaypolicies, routeauthfilters]
    verbs: [list, watch]
  - apiGroups: [consul.hashicorp.com]
    resources: [gatewaypolicies/status, routeauthfilters/status]
    verbs: [patch]
  # The controller creates the GatewayClass once its CRD exists. This ClusterRole owns the class.
  - apiGroups: [gateway.networking.k8s.io]
    resources: [gatewayclasses]
    verbs: [create]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterroles]
    resourceNames: [{{ $name }}-api-gateway]
    verbs: [get]
  - apiGroups: [""]
    resources: [namespaces, services]
    verbs: [list, watch]
  {{- if .Values.connectInject.apiGateway.allNamespaces }}
  # The controller watches only the objects that Gateways and policies refer to, but RBAC cannot express that restriction.
  - apiGroups: [""]
    resources: [secrets, configmaps]
    verbs: [list, watch]
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [autoscaling]
    resources: [horizontalpodautoscalers]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [services, serviceaccounts]
    verbs: [list, watch, create, patch, delete]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-api-gateway
  labels:
    {{- $labels | nindent 4 }}
    component: api-gateway
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}-api-gateway }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-controller, namespace: {{ .Release.Namespace }} }
---
# The controller creates each gateway's objects in the release namespace. This Role owns them, so Kubernetes garbage-collects them when
# API gateways are disabled or the release is uninstalled.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-api-gateway
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
    component: api-gateway
rules:
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [autoscaling]
    resources: [horizontalpodautoscalers]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [services]
    verbs: [create, patch, delete]
  - apiGroups: [""]
    resources: [serviceaccounts]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [list, watch]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [roles]
    resourceNames: [{{ $name }}-api-gateway]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-api-gateway
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
    component: api-gateway
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-api-gateway }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-controller, namespace: {{ .Release.Namespace }} }
{{- end }}
