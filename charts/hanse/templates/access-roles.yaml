{{- include "hanse.normalizeValues" . }}
{{- if include "hanse.hasAccessRoles" . }}
{{- $name := include "hanse.name" . }}
{{- $labels := include "hanse.labels" . }}
{{- $servers := list }}
{{- if not (include "hanse.hasExternalServers" .) }}
{{- range until (int .Values.server.replicas) }}{{ $servers = append $servers (printf "%s-server-%d" $name .) }}{{ end }}
{{- end }}
{{- range $role := list "viewer" "operator" "administrator" }}
---
# The holders of the role log in with this account's tokens. No pod runs as this account.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-access-{{ $role }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
    component: access
  annotations:
    # Not a valid service name, so that the account cannot log in as a service.
    consul.hashicorp.com/service-name: "{{ $name }}:{{ $role }}"
    hanse/login-within-seconds: "600"
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-{{ $role }}
  labels:
    {{- $labels | nindent 4 }}
    component: access
rules:
  - apiGroups: [""]
    resources: [serviceaccounts/token]
    resourceNames:
      - {{ $name }}-access-viewer
      {{- if ne $role "viewer" }}
      - {{ $name }}-access-operator
      {{- end }}
      {{- if eq $role "administrator" }}
      - {{ $name }}-access-administrator
      {{- end }}
    verbs: [create]
  {{- with $servers }}
  - { apiGroups: [""], resources: [pods/portforward], resourceNames: {{ toJson . }}, verbs: [get, create] }
  {{- end }}
  # Not the servers' ConfigMap, because server.extraConfig can contain secrets.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ $name }}-controller-config, {{ $name }}-release, coredns, coredns-custom, kube-dns, node-local-dns, cilium-config, kube-root-ca.crt]
    verbs: [get]
  - { apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [{{ $name }}-controller], verbs: [get] }
  {{- range $group, $resources := dict
      "" "pods, services, namespaces, serviceaccounts, events, limitranges, resourcequotas"
      "admissionregistration.k8s.io" "validatingwebhookconfigurations, mutatingwebhookconfigurations"
      "apiextensions.k8s.io" "customresourcedefinitions"
      "apiregistration.k8s.io" "apiservices"
      "apps" "deployments, statefulsets, daemonsets, replicasets"
      "autoscaling" "horizontalpodautoscalers"
      "batch" "jobs, cronjobs"
      "cilium.io" "ciliumnetworkpolicies, ciliumclusterwidenetworkpolicies"
      "consul.hashicorp.com" "\"*\""
      "crd.projectcalico.org" "felixconfigurations, networkpolicies, globalnetworkpolicies"
      "discovery.k8s.io" "endpointslices"
      "gateway.networking.k8s.io" "\"*\""
      "monitoring.coreos.com" "servicemonitors, podmonitors"
      "multicluster.x-k8s.io" "serviceexports, serviceimports"
      "networking.k8s.io" "networkpolicies, ingresses"
      "policy" "poddisruptionbudgets"
      "policy.networking.k8s.io" "adminnetworkpolicies"
      "rbac.authorization.k8s.io" "clusterroles, clusterrolebindings, roles, rolebindings"
      "scheduling.k8s.io" "priorityclasses" }}
  - { apiGroups: [{{ quote $group }}], resources: [{{ $resources }}], verbs: [get, list, watch] }
  {{- end }}
  {{- if ne $role "viewer" }}
  # An operator writes only intentions. Other kinds can redirect traffic, or run code in proxies that hold keys.
  - apiGroups: [consul.hashicorp.com]
    resources: [{{ ternary "serviceintentions" "\"*\"" (eq $role "operator") }}]
    verbs: [create, update, patch, delete]
  {{- end }}
{{- end }}
{{- end }}
