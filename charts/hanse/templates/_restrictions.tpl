{{/*
Values of Consul's chart that restrict access. Each is rendered or rejected, because "helm template" does not show the notes that list
ignored values.
*/}}

{{/*
The fields of a user's security context that confine a pod further than the chart does, as JSON. The chart's other fields are already the
strictest, and a different UID could not read the servers' existing data.
*/}}
{{- define "hanse.confinement" -}}
{{- $fields := dict -}}
{{- if kindIs "map" . -}}
{{- range $key, $value := pick . "seLinuxOptions" "seccompProfile" "appArmorProfile" "supplementalGroupsPolicy" -}}
{{- if and $value (not (contains "\"Unconfined\"" (toJson $value))) -}}{{- $_ := set $fields $key $value -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $fields -}}
{{- end -}}

{{/* Takes one of the chart's security contexts as YAML and a user's context, and adds the latter's confinement. */}}
{{- define "hanse.confined" -}}
{{- $context := first . | fromYaml -}}
{{- range $key, $value := include "hanse.confinement" (last .) | fromJson -}}{{- $_ := set $context $key $value -}}{{- end -}}
{{- toYaml $context -}}
{{- end -}}
{{- define "hanse.serverPodSecurity" -}}
{{- include "hanse.confined" (list (include "hanse.podSecurity" .) .Values.server.securityContext) -}}
{{- end -}}
{{- define "hanse.serverContainerSecurity" -}}
{{- include "hanse.confined" (list (include "hanse.containerSecurity" .) (.Values.server.containerSecurityContext).server) -}}
{{- end -}}

{{/* One message for each field of a user's security contexts that is not rendered, as a JSON list. */}}
{{- define "hanse.overriddenSecurityFields" -}}
{{- $lines := list -}}
{{- range $path, $pair := dict
      "global.podSecurityContext" (list "hanse.podSecurity" .Values.global.podSecurityContext)
      "server.securityContext" (list "hanse.serverPodSecurity" .Values.server.securityContext)
      "server.containerSecurityContext.server" (list "hanse.serverContainerSecurity" (.Values.server.containerSecurityContext).server) -}}
{{- $rendered := include (first $pair) $ | fromYaml -}}
{{- range $key, $value := ternary (last $pair) dict (kindIs "map" (last $pair)) -}}
{{- if ne (toJson $value) (get $rendered $key | toJson) -}}{{- $lines = append $lines (printf "%s.%s: overridden by the chart" $path $key) -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $lines -}}
{{- end -}}

{{/* Whether the servers run the service mesh. */}}
{{- define "hanse.hasMesh" -}}
{{- with .Values -}}
{{- if or .server.connect .connectInject.enabled .connectInject.apiGateway.enabled .meshGateway.enabled .ingressGateways.enabled .terminatingGateways.enabled .global.meshCA.secretName -}}true{{- end -}}
{{- end -}}
{{- end -}}

{{/* The keys of the annotations that are copied from a Gateway to its Service, as a JSON list. Either level can be a YAML string. */}}
{{- define "hanse.copiedAnnotations" -}}
{{- $service := default dict (.Values.connectInject.apiGateway.managedGatewayClass.copyAnnotations).service -}}
{{- $service = include "hanse.asYaml" (list $service .) | fromYaml -}}
{{- $keys := include "hanse.asYaml" (list (default list $service.annotations) .) | fromYamlArray | toStrings -}}
{{- if or (omit $service "annotations") (contains " " (join "" $keys)) -}}
{{- fail "connectInject.apiGateway.managedGatewayClass.copyAnnotations.service.annotations must be a list of annotation keys" -}}
{{- end -}}
{{- toJson $keys -}}
{{- end -}}

{{/* Errors for the protections that this chart cannot provide, as a JSON list. */}}
{{- define "hanse.restrictionErrors" -}}
{{- $errors := list -}}{{- $server := .Values.server -}}{{- $tls := .Values.global.tls -}}
{{- $rates := default dict (default dict $server.limits).requestLimits -}}
{{- if and (eq (toString $rates.mode | lower) "enforce" "enforcing") (or (gt (float64 $rates.readRate) 0.0) (gt (float64 $rates.writeRate) 0.0)) -}}
{{- $errors = append $errors "server.limits.requestLimits: the servers cannot enforce request rates. Remove the value; to limit connections, set \"limits\" in server.extraConfig" -}}
{{- end -}}
{{- /* With the CA's key, the controller issues an equivalent certificate. */ -}}
{{- if and $tls.enabled (default dict $server.serverCert).secretName (not $tls.caKey.secretName) -}}
{{- $errors = append $errors "server.serverCert: the controller issues the server certificate. Remove the value; to use your own CA, set global.tls.caCert and global.tls.caKey" -}}
{{- end -}}
{{- if and (eq (toString (default dict $server.snapshotAgent).enabled | lower) "true") (not $server.backup.recipients) -}}
{{- $errors = append $errors "server.snapshotAgent.enabled: the chart has no snapshot agent, so there would be no backups. Configure server.backup, or remove the value" -}}
{{- end -}}
{{- range $section, $kind := include "hanse.listedGateways" . | fromJson -}}
{{- $listed := get $.Values $section -}}
{{- if and $listed.enabled (include "hanse.qualifiedNames" $) -}}
{{- range $gateway := $listed.gateways -}}
{{- $namespace := coalesce $gateway.consulNamespace $listed.defaults.consulNamespace "default" | toString -}}
{{- if ne $namespace "default" -}}
{{- $errors = append $errors (printf "%s: consulNamespace of %q is %q, but the intentions for the namespace \"default\" would apply to the gateway. Remove the value" $section $gateway.name $namespace) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $errors -}}
{{- end -}}
