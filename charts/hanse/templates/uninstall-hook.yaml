{{- include "hanse.normalizeValues" . }}
{{- $detaches := include "hanse.hasExternalServers" . }}
{{- if or $detaches (include "hanse.mayHaveFinalizers" .) }}
{{- $name := printf "%s-cleanup" (include "hanse.name" .) }}
{{- $namespace := .Release.Namespace }}
{{- $metadata := dict "labels" (set (include "hanse.labels" . | fromYaml) "component" "cleanup")
      "annotations" (dict "helm.sh/hook" "post-delete" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded,hook-failed") }}
# After an uninstall, a Job removes the controller's finalizers, which would block the deletion of namespaces. The controller is gone by
# then, so no config entry is deleted. If kubectl applies these hooks as ordinary objects, the Job finds the release and does nothing.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  {{- /* Cloud auto-join needs the controller's cloud identity. */}}
  {{- $identity := and $detaches (include "hanse.controllerValues" . | fromJson).serviceAccount.annotations | default dict }}
  {{- toYaml (merge (deepCopy $metadata) (dict "annotations" $identity)) | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  {{- toYaml $metadata | nindent 2 }}
rules:
  - apiGroups: [consul.hashicorp.com]
    resources: ["*"]
    verbs: [list, patch]
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingwebhookconfigurations]
    verbs: [list]
  {{- if $detaches }}
  - apiGroups: [""]
    resources: [namespaces]
    resourceNames: [kube-system]
    verbs: [get]
---
# The Job also removes this cluster's data, including its config entries, from the external servers.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  {{- toYaml $metadata | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
  - apiGroups: [apps]
    resources: [deployments]
    resourceNames: [{{ include "hanse.name" . }}-controller]
    verbs: [get]
  {{- $acls := .Values.global.acls }}
  {{- with list (and (include "hanse.usesCaSecret" .) (include "hanse.caCertSecret" .)) (and $acls.manageSystemACLs $acls.bootstrapToken.secretName) | compact | uniq }}
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: {{ toJson . }}
    verbs: [get]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  {{- toYaml $metadata | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}, namespace: {{ $namespace }} }
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  {{- toYaml $metadata | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }} }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}, namespace: {{ $namespace }} }
---
{{- $template := include "hanse.cleanupPod" (dict "root" . "account" $name) }}
{{- $_ := set $metadata.annotations "helm.sh/hook-weight" "1" }}
{{- if $detaches }}
{{- /* The log of a failed Job names the command that finishes its work. */}}
{{- $_ := set $metadata.annotations "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $_ := set $metadata.annotations "helm.sh/hook-output-log-policy" "hook-failed" }}
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  # A Job's pod template is immutable, so another template needs another name.
  name: {{ $name | trunc 54 | trimSuffix "-" }}-{{ sha256sum $template | trunc 8 }}
  namespace: {{ $namespace }}
  {{- toYaml $metadata | nindent 2 }}
spec:
  # Ends the uninstall even if the pod cannot start.
  activeDeadlineSeconds: {{ if $detaches }}180{{ else }}90{{ end }}
  {{- /* With -detach, the command retries by itself. */}}
  backoffLimit: {{ if $detaches }}0{{ else }}2{{ end }}
  template:
    {{- $template | nindent 4 }}
{{- end }}

{{- define "hanse.cleanupPod" -}}
{{- $root := .root -}}
{{- $controller := dict "root" $root "of" (include "hanse.controllerValues" $root | fromJson) "component" "controller" -}}
metadata:
  {{- $labels := dict "component" "cleanup" }}
  {{- range $key, $value := include "hanse.extraLabels" (list $controller.of.extraLabels $root.Values.global.extraLabels $root) | fromJson }}
  {{- if not (hasPrefix "app.kubernetes.io/" $key) }}{{- $_ := set $labels $key $value }}{{- end }}
  {{- end }}
  # Only the user's labels, so that no selector for the release's pods matches this one.
  labels:
    {{- toYaml $labels | nindent 4 }}
  annotations:
    consul.hashicorp.com/connect-inject: "false"
spec:
  serviceAccountName: {{ .account }}
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  # The pod may run wherever the controller may.
  {{- $pod := dict "enableServiceLinks" false "securityContext" (include "hanse.workloadSecurity" $controller | fromYaml) }}
  {{- toYaml (merge (pick (include "hanse.placement" $controller | fromYaml) "nodeSelector" "tolerations" "imagePullSecrets") $pod) | nindent 2 }}
  containers:
    - name: cleanup
      {{- if include "hanse.hasExternalServers" $root }}
      {{- $settings := merge (include "hanse.controllerSettings" $root | fromJson) (include "hanse.furtherSettings" $root | fromJson) }}
      {{- $_ := unset $settings.apiGateways "manifests" }}
      args: [k8s, cleanup, -detach]
      env:
        # The controller's ConfigMap is gone when the hook runs.
        - name: HANSE_SETTINGS
          value: {{ toJson $settings | replace "$" "$$" | quote }}
      {{- else }}
      args: [k8s, cleanup]
      {{- end }}
      {{- dict "image" (include "hanse.image" $root) "imagePullPolicy" ($root.Values.global.imagePullPolicy | default "IfNotPresent")
            "securityContext" (include "hanse.containerSecurity" $root | fromYaml)
            "resources" (include "hanse.asYaml" (list $root.Values.controller.resources $root) | fromYaml) | toYaml | nindent 6 }}
{{- end -}}
