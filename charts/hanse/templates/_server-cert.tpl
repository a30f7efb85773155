{{/* The servers' certificate from the user's Secret (docs/reference/own-pki.md#the-servers-certificate). */}}

{{/* Whether server.serverCert applies if it is set. This can run before the values are validated, so it must expect any type. */}}
{{- define "hanse.offersServerCert" -}}
{{- if not (include "hanse.hasExternalServers" .) -}}{{- include "hanse.offers" (list . "serverCert") -}}{{- end -}}
{{- end -}}

{{/* The name of the user's Secret. Empty if the controller issues the certificate. */}}
{{- define "hanse.ownServerCert" -}}
{{- if include "hanse.offersServerCert" . -}}{{- .Values.server.serverCert.secretName | default "" -}}{{- end -}}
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
{{- if include "hanse.ownServerCert" . -}}
{{- if not (and $tls.enabled $tls.caCert.secretName) -}}
{{- $errors = append $errors "server.serverCert requires global.tls.enabled and global.tls.caCert.secretName: point it to the certificate of the CA that issues the servers' certificate" -}}
{{- end -}}
{{- if and .Values.global.federation.createFederationSecret (not $tls.caKey.secretName) -}}
{{- $errors = append $errors "global.federation.createFederationSecret requires global.tls.caKey with server.serverCert, because the federation secret contains the CA's key: join secondaries by invitation instead" -}}
{{- end -}}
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
{{- $lines = list (print "server.serverCert: " (ternary "requires global.optIn.serverCert with defaults before 0.5" "the chart does not configure external servers" (empty (include "hanse.hasExternalServers" .)))) -}}
{{- end -}}
{{- toJson $lines -}}
{{- end -}}
