{{/* Whether .value is set. Null counts as unset, and so does a section that contains only nulls. */}}
{{- define "hanse.isSet" -}}
{{- if kindIs "map" .value -}}{{- range .value -}}{{- include "hanse.isSet" (dict "value" .) -}}{{- end -}}
{{- else if not (kindIs "invalid" .value) -}}yes{{- end -}}
{{- end -}}

{{/*
Replaces connectInject.apiGateway.enabled "auto" with a boolean, in place. Consul's chart has no such switch, so any value that configures
an API gateway enables the feature. Those values are null in values.yaml, so that any explicit value can be detected.
This runs before the values are validated, so it must expect any type.
*/}}
{{- define "hanse.resolveApiGateway" -}}
{{- $gateway := dict -}}
{{- if kindIs "map" .Values.connectInject -}}{{- if kindIs "map" .Values.connectInject.apiGateway -}}{{- $gateway = .Values.connectInject.apiGateway -}}{{- end -}}{{- end -}}
{{- if eq (toString $gateway.enabled) "auto" -}}
{{- $class := ternary $gateway.managedGatewayClass dict (kindIs "map" $gateway.managedGatewayClass) -}}
{{- $resources := (include "hanse.missingValues" . | fromJson).connectInject.apiGateway.managedGatewayClass.resources -}}
{{- $hasResources := and $class.resources (ne (toJson $class.resources) (toJson $resources)) -}}
{{- $given := dict "class" (omit $class "resources") "others" (pick $gateway "manageExternalCRDs" "manageNonStandardCRDs" "className") -}}
{{- $isConfigured := or $hasResources (include "hanse.isSet" (dict "value" $given)) -}}
{{- $older := ternary .Values.apiGateway dict (kindIs "map" .Values.apiGateway) -}}
{{- $isOlder := eq (toString $older.enabled | lower) "true" -}}
{{- if and $isOlder (not $isConfigured) -}}
{{- $_ := set $gateway "className" "consul-api-gateway" -}}
{{- if kindIs "map" $older.managedGatewayClass -}}
{{- range $key, $value := pick $older.managedGatewayClass "serviceType" "nodeSelector" "tolerations" "deployment" "copyAnnotations" -}}
{{- if $value -}}{{- $_ := set $class $key $value -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $hasOption := has "true" (list (toString $gateway.allNamespaces | lower) (toString $gateway.meshRoutes | lower)) -}}
{{- $_ := set $gateway "enabled" (not (empty (or $isConfigured $isOlder $hasOption))) -}}
{{- end -}}
{{- end -}}

{{/*
Whether Helm manages the GatewayClass, which is the case if the release has stored it in its manifest. The chart must then keep rendering the
class: otherwise Helm would delete it, and could not roll back. In all other cases the controller creates the class, so that the release
does not depend on a CRD.
*/}}
{{- define "hanse.ownsGatewayClass" -}}
{{- if .Capabilities.APIVersions.Has "gateway.networking.k8s.io/v1/GatewayClass" -}}
{{- $annotations := dig "metadata" "annotations" dict (lookup "gateway.networking.k8s.io/v1" "GatewayClass" "" "consul") -}}
{{- if and (eq (get $annotations "meta.helm.sh/release-name") .Release.Name) (eq (get $annotations "meta.helm.sh/release-namespace") .Release.Namespace) -}}yes{{- end -}}
{{- end -}}
{{- end -}}
