{{/*
The values that have no effect. Helm's notes, the validation, "hanse k8s status" and the controller's Event all use this list.
A line has a value's name and the reason, but never the value, which may be a secret.
*/}}

{{/* The lines, as a JSON list. */}}
{{- define "hanse.ignoredValueLines" -}}
{{- $global := .Values.global }}{{- $lines := list }}
{{- if and $global.enableConsulNamespaces (not (include "hanse.qualifiedNames" .)) }}{{- $lines = append $lines "global.enableConsulNamespaces: without connectInject.consulNamespaces.mirroringK8S, all services share the namespace \"default\"" }}{{- end }}
{{- $lines = concat $lines (include "hanse.clientValues" . | fromJson).ignored }}
{{- if ne (dig "ports" "serflan" "port" 0 .Values.server | default 8301 | int) (include "hanse.serfLanPort" . | int) }}{{- $lines = append $lines "server.ports.serflan.port: requires global.defaults 0.3" }}{{- end }}
{{- if and $global.tls.enableAutoEncrypt (not $global.tls.enabled) }}{{- $lines = append $lines "global.tls.enableAutoEncrypt: requires global.tls.enabled" }}{{- end }}
{{- if and $global.gossipEncryption.secretKey (not $global.gossipEncryption.secretName) }}
{{- $lines = append $lines (printf "global.gossipEncryption.secretKey: requires global.gossipEncryption.secretName; %s" (ternary "the key comes from autoGenerate" "the chart does not encrypt gossip" $global.gossipEncryption.autoGenerate)) }}
{{- end }}
{{- if and $global.openshift.enabled (not (include "hanse.onOpenShift" .)) }}{{- $lines = append $lines "global.openshift.enabled: the cluster has no API security.openshift.io/v1" }}{{- end }}
{{- if and $global.peering.enabled (not (include "hanse.hasPeering" .)) }}{{- $lines = append $lines "global.peering.enabled: requires meshGateway.enabled and controller.enabled" }}{{- end }}
{{- if and .Values.syncCatalog.enabled (not (include "hanse.offers" (list . "catalogSync"))) }}{{- $lines = append $lines "syncCatalog.enabled: requires global.optIn.catalogSync with defaults before 0.4" }}{{- end }}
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
{{- if eq (toString .Values.dns.enableRedirection) "true" }}
{{- if not (include "hanse.offers" (list . "dnsRedirection")) }}{{- $lines = append $lines "dns.enableRedirection: requires global.optIn.dnsRedirection with defaults before 0.4" }}
{{- else if not (include "hanse.canRedirectDns" .) }}{{- $lines = append $lines "dns.enableRedirection: requires connectInject.enabled, and dns.enabled with a cluster IP" }}{{- end }}
{{- end }}
{{- if and .Values.ui.ingress.enabled (not (and (include "hanse.isOn" (list .Values.ui.enabled .)) .Values.ui.service.enabled)) }}{{- $lines = append $lines "ui.ingress.enabled: requires ui.enabled and ui.service.enabled" }}{{- end }}
{{- if .Values.telemetryCollector.enabled }}{{- $lines = append $lines "telemetryCollector.enabled: the chart has no telemetry collector" }}{{- end }}
{{- if .Values.prometheus.enabled }}{{- $lines = append $lines "prometheus.enabled: the chart has no Prometheus server; for your own, see global.metrics" }}{{- end }}
{{- if include "hanse.isConsulImage" . }}{{- $lines = append $lines "global.image: looks like a Consul image, so the default image is used instead; to use your own image, include \"hanse\" in its name" }}{{- end }}
{{- if include "hanse.isOldEnvoy" . }}{{- $lines = append $lines (printf "global.imageEnvoy: the version is too old, so %s is used instead" (include "hanse.envoyImage" . | regexFind "[^/]*$")) }}{{- end }}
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

{{/* From defaults 0.3 on, an error for each ignored value that asks for a missing feature, as a JSON list. */}}
{{- define "hanse.missingFeatureErrors" -}}
{{- $errors := list -}}
{{- if .Defaults.options.rejectsMissingFeatures -}}
{{- $features := list "client.enabled" "syncCatalog.enabled" "syncCatalog.ingress" "telemetryCollector.enabled" "dns.proxy"
      "global.peering.enabled" "global.cloud" "global.dualStack" "global.enablePodSecurityPolicies" "global.trustedCAs"
      "global.metrics.datadog" "global.metrics.enableTelemetryCollector" "server.extraContainers" "server.serverCert" "server.snapshotAgent"
      "client.extraContainers" "client.snapshotAgent" "connectInject.envoyExtraArgs" "connectInject.cni.multus" -}}
{{- /* These sections are not empty even if they ask for nothing. */ -}}
{{- range $path, $asks := dict
      "server.limits" (toJson .Values.server.limits | contains "enforcing")
      "server.persistentVolumeClaimRetentionPolicy" (toJson .Values.server.persistentVolumeClaimRetentionPolicy | contains "Delete")
      "ui.metrics" (toJson .Values.ui.metrics | regexMatch "\"enabled\":\"?true") -}}
{{- if $asks -}}{{- $features = append $features $path -}}{{- end -}}
{{- end -}}
{{- range include "hanse.ignoredValueLines" . | fromJsonArray -}}
{{- /* Values for external servers often enable client agents only to reach them, and keep the settings of disabled servers. */ -}}
{{- $isLeftover := and (include "hanse.hasExternalServers" $) (regexMatch "^(client\\.enabled|server\\.|ui\\.)" .) -}}
{{- if and (has (splitList ":" . | first) $features) (not $isLeftover) -}}{{- $errors = append $errors (printf "%s. Remove the value" .) -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $errors -}}
{{- end -}}
