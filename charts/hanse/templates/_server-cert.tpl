{{/* The servers' certificate from the user's Secret (docs/reference/own-pki.md#the-servers-certificate). */}}

{{/* The name of the user's Secret. Empty if the controller issues the certificate. */}}
{{- define "hanse.ownServerCert" -}}
{{- $tls := .Values.global.tls -}}
{{- if and $tls.enabled $tls.caCert.secretName (not (include "hanse.hasExternalServers" .)) -}}{{- .Values.server.serverCert.secretName | default "" -}}{{- end -}}
{{- end -}}

{{/* The controller's settings, as JSON: the Secret, and the names that this release's clients verify. */}}
{{- define "hanse.serverCertSettings" -}}
{{- $global := .Values.global -}}{{- $service := print (include "hanse.name" .) "-server" -}}{{- $replicas := int .Values.server.replicas -}}
{{- $server := printf "server.%s.%s" $global.datacenter (trimSuffix "." $global.domain) -}}{{- $host := printf "%s.%s.svc" $service .Release.Namespace -}}
{{- $names := list $server $host "localhost" -}}
{{- /* Other datacenters address each server through the mesh gateways, and etcd members address each other. */ -}}
{{- range $parent := compact (list (ternary $server "" $global.federation.enabled) (ternary $host "" (gt $replicas 1))) -}}
{{- range until $replicas -}}{{- $names = append $names (printf "%s-%d.%s" $service . $parent) -}}{{- end -}}
{{- end -}}
{{- dict "secretName" (include "hanse.ownServerCert" .) "dnsNames" $names | toJson -}}
{{- end -}}

{{/* Validation errors, as a JSON list. */}}
{{- define "hanse.serverCertErrors" -}}
{{- $errors := list -}}{{- $tls := .Values.global.tls -}}
{{- if and (include "hanse.ownServerCert" .) .Values.global.federation.createFederationSecret (not $tls.caKey.secretName) -}}
{{- $errors = append $errors "global.federation.createFederationSecret requires global.tls.caKey with server.serverCert, because the federation secret contains the CA's key: join secondaries by invitation instead" -}}
{{- end -}}
{{- toJson $errors -}}
{{- end -}}

{{/* Lines for "hanse.ignoredValueLines", as a JSON list. */}}
{{- define "hanse.ignoredServerCertValues" -}}
{{- $lines := list -}}{{- $global := .Values.global -}}
{{- if include "hanse.ownServerCert" . -}}
{{- range $key, $isSet := merge (pick $global.tls "serverAdditionalDNSSANs" "serverAdditionalIPSANs") (dict "caKey" (and (not $global.federation.createFederationSecret) $global.tls.caKey.secretName)) -}}
{{- if $isSet -}}{{- $lines = append $lines (printf "global.tls.%s: the servers' certificate comes from server.serverCert" $key) -}}{{- end -}}
{{- end -}}
{{- else if include "hanse.enablesAnything" (dict "value" .Values.server.serverCert) -}}
{{- $lines = list (print "server.serverCert: " (ternary "requires global.tls.enabled, and the certificate of its CA in global.tls.caCert.secretName" "the chart does not configure external servers" (empty (include "hanse.hasExternalServers" .)))) -}}
{{- end -}}
{{- toJson $lines -}}
{{- end -}}
