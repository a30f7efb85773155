{{/*
Fields that others write too. Helm 4 uses server-side apply, which fails if the chart changes a field that another manager owns.
*/}}

{{/* The annotations of a webhook configuration. This one keeps AKS from adding its own terms to the namespace selectors. */}}
{{- define "hanse.webhookAnnotations" -}}
annotations:
  admissions.enforcer/disabled: "true"
{{- end -}}

{{/*
The terms that keep a webhook out of AKS's own namespaces, as a JSON list. If AKS has edited the installed configuration, it owns
the selectors, so its terms stay as they are. @param list: kind, name, the user's terms
*/}}
{{- define "hanse.aksTerms" -}}
{{- $managed := dict "key" "kubernetes.azure.com/managedby" "operator" "NotIn" "values" (list "aks") -}}
{{- $installed := lookup "admissionregistration.k8s.io/v1" (first .) "" (index . 1) -}}
{{- $terms := list $managed -}}
{{- if contains "\"admissionsenforcer\"" (dig "metadata" "managedFields" list $installed | toJson) -}}
{{- $terms = list -}}
{{- range dig "namespaceSelector" "matchExpressions" list (first $installed.webhooks) -}}
{{- if and (has .key (list "control-plane" $managed.key)) (not (has . (last $))) -}}{{- $terms = append $terms . -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $terms -}}
{{- end -}}

{{/* Whether Helm applies a Deployment on the server side, and another manager owns its replicas. @param the installed Deployment */}}
{{- define "hanse.isScaledByOthers" -}}
{{- $isApplied := false -}}{{- $isScaled := false -}}
{{- range dig "metadata" "managedFields" list . -}}
{{- if hasPrefix "helm" (toString .manager) -}}
{{- /* Flux forces conflicts. */ -}}
{{- $isApplied = or $isApplied (and (eq .operation "Apply") (ne .manager "helm-controller")) -}}
{{- else if hasKey (dig "fieldsV1" "f:spec" dict .) "f:replicas" -}}{{- $isScaled = true -}}{{- end -}}
{{- end -}}
{{- if and $isApplied $isScaled -}}true{{- end -}}
{{- end -}}
