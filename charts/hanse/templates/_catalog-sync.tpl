{{/*
Catalog sync, a task of the controller. The section's values are checked only if sync runs.
*/}}
{{- define "hanse.syncsCatalog" -}}
{{- $enabled := toString .Values.syncCatalog.enabled | lower -}}
{{- if or (eq $enabled "true") (and (eq $enabled "-") .Values.global.enabled) -}}true{{- end -}}
{{- end -}}

{{/* The coerced "values", the "errors", and the lines for "ignored" values, as JSON. */}}
{{- define "hanse.catalogSyncValues" -}}
{{- $sync := dict -}}{{- $errors := list -}}{{- $ignored := list -}}
{{- if include "hanse.syncsCatalog" . -}}
{{- /* These configure Consul's separate Deployment, or ask for what the controller always does. */ -}}
{{- $sync = omit .Values.syncCatalog "enabled" "image" "priorityClassName" "nodeSelector" "affinity" "tolerations" "serviceAccount" "resources"
      "logLevel" "extraLabels" "annotations" "consulWriteInterval" "purgeServicesOnDisable" "consulNamespaces" -}}
{{- $known := dict "allowedNames" "list" "k8sAllowNamespaces" "list" "k8sDenyNamespaces" "list" "nodePortSyncType" (list "ExternalOnly" "InternalOnly" "ExternalFirst") -}}
{{- range list "toConsul" "toK8S" "default" "addK8SNamespaceSuffix" "syncClusterIPServices" "syncLoadBalancerEndpoints" -}}{{- $_ := set $known . "boolean" -}}{{- end -}}
{{- range list "k8sPrefix" "consulPrefix" "k8sTag" "consulNodeName" "k8sSourceNamespace" -}}{{- $_ := set $known . "string" -}}{{- end -}}
{{- $consul := dict "ingress" dict "aclSyncToken" dict "metrics" dict "cleanupNodeOnRemoval" dict -}}
{{- $found := dict "refused" list "unused" list "unread" list "ranges" list "root" . -}}
{{- include "hanse.checkKeys" (dict "values" $sync "known" $known "consul" $consul "path" "syncCatalog." "found" $found) -}}
{{- $errors = $found.refused -}}
{{- range $found.unread -}}{{- $ignored = append $ignored (printf "%s: unknown value" .) -}}{{- end -}}
{{- range $found.unused -}}{{- $ignored = append $ignored (printf "%s: only Consul's chart supports it" .) -}}{{- end -}}
{{- if and .Values.global.enableConsulNamespaces .Values.syncCatalog.consulNamespaces -}}
{{- $ignored = append $ignored "syncCatalog.consulNamespaces: synced services are in the namespace \"default\"" -}}
{{- end -}}
{{- $prefixForm := ternary "^[a-z0-9][a-z0-9-]{0,61}$" "^[a-z][a-z0-9-]{0,61}$" (semverCompare ">=1.36-0" $.Capabilities.KubeVersion.Version) -}}
{{- range $key, $form := dict "k8sPrefix" $prefixForm "consulPrefix" "^[A-Za-z0-9][\\w.-]{0,63}$" "consulNodeName" "^[A-Za-z0-9][\\w.-]{0,127}$" "k8sTag" "^.{1,255}$" -}}
{{- with get $sync $key -}}
{{- if not (regexMatch $form (toString .)) -}}{{- $errors = append $errors (printf "syncCatalog.%s must match %s" $key $form) -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- if kindIs "slice" $sync.allowedNames -}}{{- range $sync.allowedNames -}}
{{- if not (regexMatch "^[a-z0-9-]{1,63}/[A-Za-z0-9][\\w.-]{0,127}$" (toString .)) -}}
{{- $errors = append $errors (printf "syncCatalog.allowedNames: %q must have the form NAMESPACE/NAME" (toString .)) -}}
{{- end -}}
{{- end -}}{{- end -}}
{{- if hasSuffix "-virtual" (toString $sync.consulNodeName | lower) -}}
{{- $errors = append $errors "syncCatalog.consulNodeName must not end with \"-virtual\": such nodes hold the pods of the mesh" -}}
{{- end -}}
{{- $own := print (include "hanse.name" .) "-" -}}
{{- if and $sync.toK8S .Values.connectInject.apiGateway.enabled (hasPrefix $own (toString $sync.k8sPrefix)) -}}
{{- $errors = append $errors (printf "syncCatalog.k8sPrefix must not start with %q: the Services of Gateways need these names" $own) -}}
{{- end -}}
{{- else if not (has (.Values.syncCatalog.enabled | default false | toString | lower) (list "false" "-")) -}}
{{- $errors = append $errors "syncCatalog.enabled must be true or false" -}}
{{- end -}}
{{- toJson (dict "values" $sync "errors" $errors "ignored" $ignored) -}}
{{- end -}}

{{/* Read by src/kubernetes/catalog-sync/sync-settings.ts. */}}
{{- define "hanse.catalogSyncSettings" -}}
{{- $sync := (include "hanse.catalogSyncValues" . | fromJson).values -}}
{{- $settings := pick $sync "toConsul" "toK8S" "default" "addK8SNamespaceSuffix" "syncClusterIPServices" "syncLoadBalancerEndpoints" -}}
{{- range $key, $default := dict "k8sPrefix" "" "consulPrefix" "" "k8sTag" "k8s" "consulNodeName" "k8s-sync" "nodePortSyncType" "ExternalFirst" -}}
{{- $_ := set $settings $key (get $sync $key | default $default | toString) -}}
{{- end -}}
{{- range list "k8sAllowNamespaces" "k8sDenyNamespaces" -}}{{- $_ := set $settings . (get $sync . | default list | toStrings) -}}{{- end -}}
{{- with $sync.allowedNames -}}{{- $_ := set $settings "allowedNames" (toStrings .) -}}{{- end -}}
{{- with $sync.k8sSourceNamespace -}}{{- $_ := set $settings "k8sAllowNamespaces" (list (toString .)) -}}{{- end -}}
{{- toJson $settings -}}
{{- end -}}
