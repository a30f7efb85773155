{{/*
The values that have no effect. Helm's notes, the validation, "hanse k8s status" and the controller's Event all use this list.
A line has a value's name and the reason, but never the value, which may be a secret.
*/}}

{{/* Two lists of lines, as JSON: "missing" for the values that ask for a feature that Hanse lacks, and "harmless" for the others. */}}
{{- define "hanse.ignoredValues" -}}
{{- $global := .Values.global }}{{- $missing := list }}{{- $harmless := list }}
{{- if and $global.enableConsulNamespaces (not (include "hanse.qualifiedNames" .)) }}{{- $harmless = append $harmless "global.enableConsulNamespaces: without connectInject.consulNamespaces.mirroringK8S, all services share the namespace \"default\"" }}{{- end }}
{{- if eq (toString .Values.client.enabled) "true" }}{{- $missing = append $missing "client.enabled: client agents are not supported; pods connect directly to the servers" }}{{- end }}
{{- if and $global.tls.enableAutoEncrypt (not $global.tls.enabled) }}{{- $harmless = append $harmless "global.tls.enableAutoEncrypt: requires global.tls.enabled" }}{{- end }}
{{- if and $global.gossipEncryption.secretKey (not $global.gossipEncryption.secretName) }}
{{- $harmless = append $harmless (printf "global.gossipEncryption.secretKey: requires global.gossipEncryption.secretName; %s" (ternary "the key comes from autoGenerate" "the chart does not encrypt gossip" $global.gossipEncryption.autoGenerate)) }}
{{- end }}
{{- if and $global.openshift.enabled (not (include "hanse.onOpenShift" .)) }}{{- $harmless = append $harmless "global.openshift.enabled: the cluster has no API security.openshift.io/v1" }}{{- end }}
{{- if $global.peering.enabled }}{{- $missing = append $missing "global.peering.enabled: cluster peering is not supported yet" }}{{- end }}
{{- if .Values.syncCatalog.enabled }}{{- $missing = append $missing "syncCatalog.enabled: catalog sync is not supported" }}{{- end }}
{{- if and .Values.ingressGateways.enabled (not .Values.ingressGateways.gateways) }}{{- $harmless = append $harmless "ingressGateways.enabled: ingressGateways.gateways is empty" }}{{- end }}
{{- if and .Values.terminatingGateways.enabled (not .Values.terminatingGateways.gateways) }}{{- $harmless = append $harmless "terminatingGateways.enabled: terminatingGateways.gateways is empty" }}{{- end }}
{{- if and .Values.apiGateway.enabled (not .Values.connectInject.apiGateway.enabled) }}{{- $harmless = append $harmless "apiGateway.enabled: connectInject.apiGateway.enabled is false" }}{{- end }}
{{- if and .Values.connectInject.zoneAwareRouting.enabled (not .Values.connectInject.enabled) }}{{- $harmless = append $harmless "connectInject.zoneAwareRouting.enabled: requires connectInject.enabled" }}{{- end }}
{{- with .Values.connectInject }}
{{- range $key, $isSet := dict "default" .default "cni.enabled" .cni.enabled "imagePullSecrets" .imagePullSecrets }}
{{- if and $isSet (not $.Values.connectInject.enabled) }}{{- $harmless = append $harmless (printf "connectInject.%s: requires connectInject.enabled" $key) }}{{- end }}
{{- end }}
{{- end }}
{{- if and .Values.ui.ingress.enabled (not (and (include "hanse.isOn" (list .Values.ui.enabled .)) .Values.ui.service.enabled)) }}{{- $harmless = append $harmless "ui.ingress.enabled: requires ui.enabled and ui.service.enabled" }}{{- end }}
{{- if .Values.telemetryCollector.enabled }}{{- $missing = append $missing "telemetryCollector.enabled: the chart has no telemetry collector" }}{{- end }}
{{- if .Values.prometheus.enabled }}{{- $missing = append $missing "prometheus.enabled: the chart has no Prometheus server" }}{{- end }}
{{- if include "hanse.isConsulImage" . }}{{- $harmless = append $harmless "global.image: looks like a Consul image, so the default image is used instead; to use your own image, include \"hanse\" in its name" }}{{- end }}
{{- if include "hanse.isOldEnvoy" . }}{{- $harmless = append $harmless (printf "global.imageEnvoy: the version is too old, so %s is used instead" (include "hanse.envoyImage" . | regexFind "[^/]*$")) }}{{- end }}
{{- $harmless = concat $harmless (include "hanse.overriddenSettings" . | fromJsonArray) (include "hanse.overriddenSecurityFields" . | fromJsonArray) }}
{{- if and (not .Values.server.connect) (include "hanse.hasMesh" .) }}{{- $harmless = append $harmless "server.connect: sidecar injection, gateways and global.meshCA need the service mesh" }}{{- end }}
{{- if and .Values.server.auditLog.enabled (.Values.server.auditLogs).sinks }}{{- $harmless = append $harmless "server.auditLogs.sinks: the audit log goes to standard output" }}{{- end }}
{{- $keys := include "hanse.keys" . | fromJson }}
{{- range $keys.unread }}{{- $harmless = append $harmless (printf "%s: unknown value" .) }}{{- end }}
{{- $features := list "global.cloud" "global.enablePodSecurityPolicies" "global.metrics.datadog" "global.metrics.enableTelemetryCollector" "global.trustedCAs"
      "server.extraContainers" "server.serverCert" "server.snapshotAgent" "connectInject.envoyExtraArgs" "dns.proxy" }}
{{- range $keys.unused }}
{{- $line := printf "%s: only Consul's chart supports it" . }}
{{- if has . $features }}{{- $missing = append $missing $line }}{{- else }}{{- $harmless = append $harmless $line }}{{- end }}
{{- end }}
{{- toJson (dict "missing" $missing "harmless" $harmless) -}}
{{- end -}}

{{/* All lines, as a JSON list. The names of unknown values are the user's text, so each is made to fit on one line. */}}
{{- define "hanse.ignoredValueLines" -}}
{{- $ignored := include "hanse.ignoredValues" . | fromJson -}}{{- $lines := list -}}
{{- range concat $ignored.missing (default list $ignored.harmless) -}}{{- $lines = append $lines (regexReplaceAll "[[:cntrl:]]" . " " | trunc 300) -}}{{- end -}}
{{- toJson $lines -}}
{{- end -}}

{{/* From defaults 0.3 on, an error for each value that asks for a missing feature, as a JSON list. */}}
{{- define "hanse.missingFeatureErrors" -}}
{{- $errors := list -}}
{{- if semverCompare ">=0.3" .Defaults.generation -}}
{{- range (include "hanse.ignoredValues" . | fromJson).missing -}}{{- $errors = append $errors (printf "%s. Remove the value" .) -}}{{- end -}}
{{- end -}}
{{- toJson $errors -}}
{{- end -}}
