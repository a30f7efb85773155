{{/* Whether service names are qualified with their Kubernetes namespace. Without mirroring, all services are in "default". */}}
{{- define "hanse.qualifiedNames" -}}
{{- if and .Values.global.enableConsulNamespaces .Values.connectInject.consulNamespaces.mirroringK8S -}}true{{- end -}}
{{- end -}}

{{/* Errors in the namespace values, as a JSON list. Like Consul's chart, skips the mirroring values if namespaces are disabled. */}}
{{- define "hanse.namespaceErrors" -}}
{{- $errors := list -}}
{{- $mapping := .Values.connectInject.consulNamespaces -}}
{{- $destination := default "default" $mapping.consulDestinationNamespace -}}
{{- if include "hanse.qualifiedNames" . -}}
{{- if $mapping.mirroringK8SPrefix -}}{{- $errors = append $errors (printf "connectInject.consulNamespaces.mirroringK8SPrefix is %q: prefixes are not supported, because a service's namespace is always its Kubernetes namespace. Remove the value" $mapping.mirroringK8SPrefix) -}}{{- end -}}
{{- else if and .Values.global.enableConsulNamespaces (ne $destination "default") -}}
{{- $errors = append $errors (printf "connectInject.consulNamespaces.consulDestinationNamespace is %q: without mirroring, only \"default\" is supported. Set connectInject.consulNamespaces.mirroringK8S to true" $destination) -}}
{{- end -}}
{{- if not (has (default "" $mapping.migration) (list "" "prepare" "switch")) -}}
{{- $errors = append $errors (printf "connectInject.consulNamespaces.migration is %q: it must be prepare, switch or empty" $mapping.migration) -}}
{{- else if and $mapping.migration (not (include "hanse.qualifiedNames" .)) -}}
{{- $errors = append $errors "connectInject.consulNamespaces.migration requires global.enableConsulNamespaces and connectInject.consulNamespaces.mirroringK8S" -}}
{{- end -}}
{{- $inject := .Values.connectInject -}}
{{- if and (or $inject.allowAuditMode $inject.allowPortExceptions) (or (not (include "hanse.qualifiedNames" .)) $mapping.migration) -}}
{{- $errors = append $errors "connectInject.allowAuditMode and allowPortExceptions require global.enableConsulNamespaces, and no running migration of names" -}}
{{- end -}}
{{- range $key, $isOn := dict "apiGateway.allNamespaces" $inject.apiGateway.allNamespaces "multiClusterServices.enabled" $inject.multiClusterServices.enabled -}}
{{- if and $isOn (not (and $inject.enabled (include "hanse.qualifiedNames" $))) -}}
{{- $errors = append $errors (printf "connectInject.%s requires connectInject.enabled, global.enableConsulNamespaces and connectInject.consulNamespaces.mirroringK8S" $key) -}}
{{- end -}}
{{- end -}}
{{- toJson $errors -}}
{{- end -}}

{{/* A warning if this upgrade changes the service names of running pods. Empty if Helm has no cluster access. */}}
{{- define "hanse.renamingWarning" -}}
{{- with lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-controller-config" (include "hanse.name" .)) -}}
{{- $before := default dict (get .data "further.json" | default "{}" | fromJson).injection -}}
{{- $steps := list "flat" "prepare" "switch" "qualified" -}}{{- $from := 0 -}}{{- $to := 0 -}}
{{- range $at, $step := $steps -}}
{{- if eq $step (ternary (default "qualified" $before.nameMigration) "flat" (default false $before.qualifiedNames)) -}}{{- $from = $at -}}{{- end -}}
{{- if eq $step (ternary (default "qualified" $.Values.connectInject.consulNamespaces.migration) "flat" (eq (include "hanse.qualifiedNames" $) "true")) -}}{{- $to = $at -}}{{- end -}}
{{- end -}}
{{- if and $before.enabled (or (gt (sub $to $from) 1) (gt (sub $from $to) 1)) -}}
WARNING: this upgrade changes service names from "{{ index $steps $from }}" to "{{ index $steps $to }}" and skips a step of the migration.
Calls of injected pods outside the namespace "default" can fail until the pods are restarted. See docs/guides/flat-names.md.
{{- end -}}
{{- end -}}
{{- end -}}
