{{/*
The values that have no effect. Helm's notes, the validation, "hanse k8s status" and the controller's Event all use this list.
A line has a value's name and the reason, but never the value, which may be a secret.
*/}}

{{/* The lines, as a JSON list. */}}
{{- define "hanse.ignoredValueLines" -}}
{{- $global := .Values.global }}{{- $lines := list }}
{{- if and $global.enableConsulNamespaces (not (include "hanse.qualifiedNames" .)) }}{{- $lines = append $lines "global.enableConsulNamespaces: without connectInject.consulNamespaces.mirroringK8S, all services share the namespace \"default\"" }}{{- end }}
{{- $lines = concat $lines (include "hanse.clientValues" . | fromJson).ignored }}
{{- with (include "hanse.serfLanChoice" . | fromJson).obstacle }}{{- $lines = append $lines (print "server.ports.serflan.port: " .) }}{{- end }}
{{- if include "hanse.enablesAnything" (dict "value" $global.optIn) }}{{- $lines = append $lines "global.optIn: has no effect, because each feature needs only its own value" }}{{- end }}
{{- if and $global.tls.enableAutoEncrypt (not $global.tls.enabled) }}{{- $lines = append $lines "global.tls.enableAutoEncrypt: requires global.tls.enabled" }}{{- end }}
{{- if and $global.gossipEncryption.secretKey (not $global.gossipEncryption.secretName) }}
{{- $lines = append $lines (printf "global.gossipEncryption.secretKey: requires global.gossipEncryption.secretName; %s" (ternary "the key comes from autoGenerate" "the chart does not encrypt gossip" $global.gossipEncryption.autoGenerate)) }}
{{- end }}
{{- if and $global.openshift.enabled (not (include "hanse.onOpenShift" .)) }}{{- $lines = append $lines "global.openshift.enabled: the cluster has no API security.openshift.io/v1" }}{{- end }}
{{- if and $global.peering.enabled (not (include "hanse.hasPeering" .)) }}{{- $lines = append $lines "global.peering.enabled: requires meshGateway.enabled and controller.enabled" }}{{- end }}
{{- with include "hanse.initImageObstacle" . }}{{- $lines = append $lines (print "meshGateway.initImage: " .) }}{{- end }}
{{- $lines = concat $lines (include "hanse.catalogSyncValues" . | fromJson).ignored }}
{{- if and .Values.ingressGateways.enabled (not .Values.ingressGateways.gateways) }}{{- $lines = append $lines "ingressGateways.enabled: ingressGateways.gateways is empty" }}{{- end }}
{{- if and .Values.terminatingGateways.enabled (not .Values.terminatingGateways.gateways) }}{{- $lines = append $lines "terminatingGateways.enabled: terminatingGateways.gateways is empty" }}{{- end }}
{{- if and .Values.apiGateway.enabled (not .Values.connectInject.apiGateway.enabled) }}{{- $lines = append $lines "apiGateway.enabled: connectInject.apiGateway.enabled is false" }}{{- end }}
{{- if and .Values.connectInject.zoneAwareRouting.enabled (not .Values.connectInject.enabled) }}{{- $lines = append $lines "connectInject.zoneAwareRouting.enabled: requires connectInject.enabled" }}{{- end }}
{{- with .Values.connectInject }}
{{- range $key, $isSet := dict "default" .default "cni.enabled" .cni.enabled "imagePullSecrets" .imagePullSecrets }}
{{- if and $isSet (not $.Values.connectInject.enabled) }}{{- $lines = append $lines (printf "connectInject.%s: requires connectInject.enabled" $key) }}{{- end }}
{{- end }}
{{- end }}
{{- if and (eq (toString .Values.dns.enableRedirection) "true") (not (include "hanse.canRedirectDns" .)) }}{{- $lines = append $lines "dns.enableRedirection: requires connectInject.enabled, and dns.enabled with a cluster IP" }}{{- end }}
{{- if and .Values.ui.ingress.enabled (not (and (include "hanse.isOn" (list .Values.ui.enabled .)) .Values.ui.service.enabled)) }}{{- $lines = append $lines "ui.ingress.enabled: requires ui.enabled and ui.service.enabled" }}{{- end }}
{{- if .Values.telemetryCollector.enabled }}{{- $lines = append $lines "telemetryCollector.enabled: the chart has no telemetry collector" }}{{- end }}
{{- if .Values.prometheus.enabled }}{{- $lines = append $lines "prometheus.enabled: the chart has no Prometheus server; for your own, see global.metrics" }}{{- end }}
{{- if include "hanse.isConsulImage" . }}{{- $lines = append $lines "global.image: looks like a Consul image, so the default image is used instead; to use your own image, include \"hanse\" in its name" }}{{- end }}
{{- if include "hanse.isOldEnvoy" . }}{{- $lines = append $lines (printf "global.imageEnvoy: Hanse requires Envoy 1.38 or later, so %s is used instead" (include "hanse.envoyImage" . | regexFind "[^/]*$")) }}{{- end }}
{{- $lines = concat $lines (include "hanse.overriddenSettings" . | fromJsonArray) (include "hanse.overriddenSecurityFields" . | fromJsonArray) }}
{{- if and (not .Values.server.connect) (include "hanse.hasMesh" .) }}{{- $lines = append $lines "server.connect: sidecar injection, gateways, global.meshCA and client agents with TLS need the service mesh" }}{{- end }}
{{- if and .Values.server.auditLog.enabled (.Values.server.auditLogs).sinks }}{{- $lines = append $lines "server.auditLogs.sinks: the audit log goes to standard output" }}{{- end }}
{{- $lines = concat $lines (include "hanse.ignoredVaultValues" . | fromJsonArray) (include "hanse.ignoredServerCertValues" . | fromJsonArray) }}
{{- $keys := include "hanse.keys" . | fromJson }}
{{- $lines = concat $lines (include "hanse.ignoredWorkloadValues" . | fromJsonArray) (include "hanse.ignoredExternalServerValues" . | fromJsonArray) }}
{{- range $keys.unread }}{{- $lines = append $lines (printf "%s: unknown value" .) }}{{- end }}
{{- range $keys.unused }}{{- $lines = append $lines (printf "%s: only Consul's chart supports it" .) }}{{- end }}
{{- /* The names of unknown values are the user's text, so each is made to fit on one line. */}}
{{- $clean := list }}
{{- range $lines }}{{- $clean = append $clean (regexReplaceAll "[[:cntrl:]]" . " " | trunc 300) }}{{- end }}
{{- toJson $clean -}}
{{- end -}}

{{/* An error for each ignored value that asks for a protection, as a JSON list. A warning would leave the user relying on it. */}}
{{- define "hanse.missingProtectionErrors" -}}
{{- $errors := list -}}
{{- $remedies := dict "global.enablePodSecurityPolicies" "use Pod Security admission" "client.snapshotAgent" "use server.backup" "server.snapshotAgent" "use server.backup" -}}
{{- /* This section is not empty even if it asks for nothing. */ -}}
{{- if toJson .Values.server.limits | contains "enforcing" -}}{{- $_ := set $remedies "server.limits" "limit the rate of requests in front of the servers" -}}{{- end -}}
{{- range include "hanse.ignoredValueLines" . | fromJsonArray -}}
{{- $remedy := get $remedies (splitList ":" . | first) -}}
{{- /* Values for external servers often keep the settings of disabled servers. */ -}}
{{- if and $remedy (not (and (include "hanse.hasExternalServers" $) (hasPrefix "server." .))) -}}
{{- $errors = append $errors (printf "%s. Remove the value, and %s" . $remedy) -}}
{{- end -}}
{{- end -}}
{{- toJson $errors -}}
{{- end -}}
