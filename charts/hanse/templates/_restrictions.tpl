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
{{- $workloads := dict "controller" .Values.controller "meshGateway" .Values.meshGateway "connectInject.apiGateway.managedGatewayClass" .Values.connectInject.apiGateway.managedGatewayClass -}}
{{- if include "hanse.hasDnsProxy" . -}}{{- $_ := set $workloads "dns.proxy" .Values.dns.proxy -}}{{- end -}}
{{- if include "hanse.runsClients" . -}}{{- $_ := set $workloads "client" .Values.client -}}{{- end -}}
{{- range $section := list "ingressGateways" "terminatingGateways" -}}
{{- $_ := set $workloads (print $section ".defaults") (get $.Values $section).defaults -}}
{{- range $at, $gateway := (get $.Values $section).gateways -}}{{- $_ := set $workloads (printf "%s.gateways[%d]" $section $at) $gateway -}}{{- end -}}
{{- end -}}
{{- range $path, $of := $workloads -}}
{{- with $of.securityContext -}}
{{- $rendered := include "hanse.workloadSecurity" (dict "root" $ "of" $of) | fromYaml -}}
{{- range $key, $value := include "hanse.asYaml" (list . $) | fromYaml -}}
{{- if ne (toJson $value) (get $rendered $key | toJson) -}}{{- $lines = append $lines (printf "%s.securityContext.%s: overridden by the chart" $path $key) -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $lines -}}
{{- end -}}

{{/* Whether the servers run the service mesh. */}}
{{- define "hanse.hasMesh" -}}
{{- with .Values -}}
{{- if or .server.connect .connectInject.enabled .connectInject.apiGateway.enabled .meshGateway.enabled .ingressGateways.enabled .terminatingGateways.enabled .global.meshCA.secretName (include "hanse.hasVaultCA" $) (and .global.tls.enabled (include "hanse.runsClients" $)) -}}true{{- end -}}
{{- end -}}
{{- end -}}

{{/* The keys of the annotations that are copied from a Gateway to its Service, as a JSON list. Either level can be a YAML string. */}}
{{- define "hanse.copiedAnnotations" -}}
{{- $service := default dict (.Values.connectInject.apiGateway.managedGatewayClass.copyAnnotations).service -}}
{{- $service = include "hanse.asYaml" (list $service .) | fromYaml -}}
{{- $keys := include "hanse.asYaml" (list (default list $service.annotations) .) | fromYamlArray | toStrings -}}
{{- if and .Values.connectInject.apiGateway.enabled (or (and (not $keys) (omit $service "annotations")) (contains " " (join "" $keys))) -}}
{{- fail "connectInject.apiGateway.managedGatewayClass.copyAnnotations.service.annotations must be a list of annotation keys" -}}
{{- end -}}
{{- toJson $keys -}}
{{- end -}}

{{/* Whether each section of the values creates a LoadBalancer Service, as JSON. */}}
{{- define "hanse.loadBalancerSections" -}}
{{- $gateway := .Values.connectInject.apiGateway -}}{{- $sections := dict -}}
{{- range $section, $types := dict
      "ui" (and (include "hanse.isOn" (list .Values.ui.enabled .)) .Values.ui.service.enabled .Values.ui.service.type)
      "dns" (and (include "hanse.isOn" (list .Values.dns.enabled .)) .Values.dns.type)
      "server" (and (eq (toString .Values.server.exposeService.enabled) "true") .Values.server.exposeService.type)
      "meshGateway" (and .Values.meshGateway.enabled .Values.meshGateway.service.enabled .Values.meshGateway.service.type)
      "ingressGateways" (and .Values.ingressGateways.enabled .Values.ingressGateways)
      "connectInject" (and $gateway.enabled (default "LoadBalancer" $gateway.managedGatewayClass.serviceType)) -}}
{{- $_ := set $sections $section (contains "\"LoadBalancer\"" (toJson $types)) -}}
{{- end -}}
{{- toJson $sections -}}
{{- end -}}

{{/* Errors for the values whose loss would widen access, as a JSON list. */}}
{{- define "hanse.restrictionErrors" -}}
{{- $errors := list -}}
{{- range (include "hanse.keys" . | fromJson).ranges -}}
{{- if get (include "hanse.loadBalancerSections" $ | fromJson) (splitList "." . | first) -}}
{{- $errors = append $errors (printf "Value %q is unknown, so it would not restrict any client: use the additionalSpec or annotations that the chart's README lists for the Service" .) -}}
{{- end -}}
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
