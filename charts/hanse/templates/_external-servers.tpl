{{/*
Servers outside this cluster (docs/decisions/0043-external-servers.md). Each template takes the root context, unless noted.
*/}}

{{/*
Whether the servers are external. Consul's guide sets only the hosts and global.enabled, so that counts too.
This runs before the values are validated, so it must expect any type.
*/}}
{{- define "hanse.hasExternalServers" -}}
{{- with .Values -}}{{- if and (kindIs "map" .externalServers) (kindIs "map" .server) (kindIs "map" .global) -}}
{{- $own := toString .server.enabled | lower -}}
{{- $hasNone := or (eq $own "false") (and (ne $own "true") (eq (toString .global.enabled | lower) "false")) -}}
{{- if or (include "hanse.enablesAnything" (dict "value" .externalServers.enabled)) (and $hasNone .externalServers.hosts) -}}true{{- end -}}
{{- end -}}{{- end -}}
{{- end -}}

{{/* The cluster's name within its datacenter. Empty if it runs the servers. */}}
{{- define "hanse.clusterName" -}}
{{- if include "hanse.hasExternalServers" . -}}{{- .Values.externalServers.clusterName | default (include "hanse.name" .) -}}{{- end -}}
{{- end -}}

{{/* The auth method of the chart's own pods, as withClusterName() in src/mesh/cluster-names.ts names it. */}}
{{- define "hanse.componentAuthMethod" -}}
consul-k8s-component-auth-method{{- with include "hanse.clusterName" . -}}_{{ . }}{{- end -}}
{{- end -}}

{{/* The name to verify in the certificates of external servers, which lack the name of this cluster's Service. Otherwise empty. */}}
{{- define "hanse.tlsServerName" -}}
{{- $external := .Values.externalServers -}}{{- $global := .Values.global -}}
{{- if not (and $global.tls.enabled (include "hanse.hasExternalServers" .)) -}}
{{- else if $external.tlsServerName -}}{{- $external.tlsServerName -}}
{{- else if $external.useSystemRoots -}}{{- first $external.hosts | default "" | trimSuffix "." -}}
{{- else -}}server.{{ $global.datacenter }}.{{ trimSuffix "." $global.domain }}{{- end -}}
{{- end -}}

{{/* Whether components verify the servers with the CA in a Secret. */}}
{{- define "hanse.usesCaSecret" -}}
{{- if and .Values.global.tls.enabled (not (and (include "hanse.hasExternalServers" .) .Values.externalServers.useSystemRoots)) -}}true{{- end -}}
{{- end -}}

{{- define "hanse.hasDnsProxy" -}}
{{- if include "hanse.hasExternalServers" . -}}{{- include "hanse.isOn" (list .Values.dns.enabled .) -}}{{- end -}}
{{- end -}}

{{/* Whether other clusters can use this release's servers, through server.exposeService. */}}
{{- define "hanse.exposesGrpc" -}}
{{- if eq (toString .Values.server.exposeService.enabled) "true" -}}true{{- end -}}
{{- end -}}

{{/* Completes the values in place and once, and resets those that only the chart's own servers use. */}}
{{- define "hanse.normalizeExternalServers" -}}
{{- if and (not (hasKey . "ServerValues")) (include "hanse.hasExternalServers" .) -}}
{{- $external := .Values.externalServers -}}{{- $global := .Values.global -}}{{- $hosts := list -}}
{{- range $external.hosts -}}
{{- $host := toString . | trim -}}
{{- /* Consul's guide lists several addresses this way. */ -}}
{{- $hosts = concat $hosts (ternary (regexFindAll "[^\\s'\"]+" $host -1 | rest) (list $host) (hasPrefix "exec=echo " $host)) -}}
{{- end -}}
{{- $_ := set $external "hosts" $hosts -}}
{{- $_ := set $external "k8sAuthMethodHost" ($external.k8sAuthMethodHost | default $global.federation.k8sAuthMethodHost | default "") -}}
{{- if and .Values.dns.proxy.enabled (eq (toString .Values.dns.enabled) "-") -}}{{- $_ := set .Values.dns "enabled" true -}}{{- end -}}
{{- /*
The servers decide about ACLs and TLS, so even with the shorthand they are on only if a value suggests that the servers have them. The controller
refuses a wrong guess. With ACLs, TLS is on, so that a forgotten CA cannot send the management token in plaintext.
*/ -}}
{{- include "hanse.replaceDefault" (list . $global.acls "global.acls.manageSystemACLs" (or $global.bootstrapACLs $global.acls.bootstrapToken.secretName)) -}}
{{- include "hanse.replaceDefault" (list . $global.tls "global.tls.enabled"
      (or $global.acls.manageSystemACLs $global.federation.enabled $global.tls.caCert.secretName $external.useSystemRoots $external.tlsServerName)) -}}
{{- include "hanse.replaceDefault" (list . $global.gossipEncryption "global.gossipEncryption.autoGenerate" false) -}}
{{- include "hanse.resetServerValues" . -}}
{{- end -}}
{{- end -}}

{{/* Turns a value on or off, unless the user has set it. @param list: root context, the value's section, its path, whether it is wanted */}}
{{- define "hanse.replaceDefault" -}}
{{- $path := index . 2 -}}
{{- if has $path (first .).Defaults.followed -}}{{- $_ := set (index . 1) (splitList "." $path | last) (not (empty (last .))) -}}{{- end -}}
{{- end -}}

{{/* Resets the values that configure servers, so that no template acts on them or rejects them. .ServerValues lists those that were set. */}}
{{- define "hanse.resetServerValues" -}}
{{- $given := list -}}
{{- $_ := set . "ClientGossip" (pick .Values.global.gossipEncryption "secretName" "secretKey") -}}
{{- range $path, $neutral := dict
      "global.gossipEncryption.autoGenerate" false "global.gossipEncryption.secretName" "" "global.recursors" list "global.meshCA.secretName" ""
      "global.tls.enableAutoEncrypt" false "global.tls.caKey.secretName" "" "global.tls.serverAdditionalDNSSANs" list "global.tls.serverAdditionalIPSANs" list
      "global.acls.createReplicationToken" false "global.acls.replicationToken.secretName" ""
      "global.federation.primaryDatacenter" "" "global.federation.primaryGateways" list "global.federation.serverCA.secretName" ""
      "global.traffic.enabled" true "global.traffic.accessLogs" false "global.traffic.tracing.otlpEndpoint" ""
      "server.replicas" 3 "server.bootstrapExpect" 0 "server.storage" "10Gi" "server.storageClass" "" "server.claimPrefix" "" "server.updatePartition" 0
      "server.extraConfig" "{}" "server.extraVolumes" list "server.extraEnvironmentVars" dict "server.auditLog.enabled" false "server.connect" true
      "server.exposeGossipAndRPCPorts" false "server.exposeService.enabled" false "server.ports.serflan.port" 8301
      "ui.enabled" false "ui.ingress.enabled" false -}}
{{- $section := $.Values.AsMap -}}{{- $key := splitList "." $path | last -}}
{{- range splitList "." $path | initial -}}{{- $section = get $section . -}}{{- end -}}
{{- if not (has (get $section $key | toString | trim) (list (toString $neutral) "" "-" "<nil>")) -}}{{- $given = append $given $path -}}{{- end -}}
{{- $_ := set $section $key $neutral -}}
{{- end -}}
{{- $_ := set .Values.global.gossipEncryption "secretKey" "" -}}
{{- if include "hanse.runsClients" . -}}{{- $given = without $given "global.gossipEncryption.secretName" "global.tls.enableAutoEncrypt" -}}{{- end -}}
{{- $_ := set . "ServerValues" $given -}}
{{- end -}}

{{/* Lines for "hanse.ignoredValueLines", as a JSON list. */}}
{{- define "hanse.ignoredExternalServerValues" -}}
{{- $lines := list -}}{{- $tls := .Values.global.tls -}}{{- $external := .Values.externalServers -}}
{{- if include "hanse.hasExternalServers" . -}}
{{- range .ServerValues -}}{{- $lines = append $lines (printf "%s: the chart does not configure external servers" .) -}}{{- end -}}
{{- if and $external.useSystemRoots $tls.caCert.secretName (not (include "hanse.runsClients" .)) -}}{{- $lines = append $lines "global.tls.caCert: externalServers.useSystemRoots takes precedence" -}}{{- end -}}
{{- range list "tlsServerName" "useSystemRoots" -}}
{{- if and (get $external .) (not $tls.enabled) -}}{{- $lines = append $lines (printf "externalServers.%s: requires global.tls.enabled" .) -}}{{- end -}}
{{- end -}}
{{- if and .Values.dns.proxy.enabled (not (include "hanse.hasDnsProxy" .)) -}}{{- $lines = append $lines "dns.proxy.enabled: dns.enabled is false" -}}{{- end -}}
{{- else -}}
{{- if include "hanse.enablesAnything" (dict "value" .Values.dns.proxy) -}}{{- $lines = append $lines "dns.proxy: requires externalServers.enabled" -}}{{- end -}}
{{- end -}}
{{- toJson $lines -}}
{{- end -}}

{{/* Errors in externalServers.hosts, as a JSON list. They never quote an entry, which may contain a cloud's credentials. */}}
{{- define "hanse.externalHostErrors" -}}
{{- $errors := list -}}{{- $hosts := .Values.externalServers.hosts -}}
{{- if not $hosts -}}{{- $errors = append $errors "externalServers.hosts is empty: list the servers' IP addresses or DNS names, or a cloud auto-join string" -}}{{- end -}}
{{- if gt (len $hosts) 32 -}}{{- $errors = append $errors "externalServers.hosts must not list more than 32 hosts" -}}{{- end -}}
{{- range $at, $host := $hosts -}}
{{- if and (hasPrefix "exec=" $host) (not (regexMatch "^exec=\\s*(\\S*/)?discover\\s.*provider=" $host)) -}}
{{- $errors = append $errors (printf "externalServers.hosts[%d] runs a command, which is not supported: use IP addresses, DNS names, or a cloud auto-join string such as \"provider=aws tag_key=… tag_value=…\"" $at) -}}
{{- else if not (regexMatch "provider=|^[\\w.-]{1,253}$|^\\[?[0-9a-fA-F]*(:[0-9a-fA-F.]*){2,7}\\]?$" $host) -}}
{{- $errors = append $errors (printf "externalServers.hosts[%d] must be an IP address, a DNS name or a cloud auto-join string, without a scheme or port: set the ports in externalServers.httpsPort and grpcPort" $at) -}}
{{- end -}}
{{- end -}}
{{- toJson $errors -}}
{{- end -}}

{{/* Validation errors, as a JSON list. */}}
{{- define "hanse.externalServerErrors" -}}
{{- $errors := list -}}{{- $external := .Values.externalServers -}}{{- $global := .Values.global -}}
{{- $hasOwn := include "hanse.isOn" (list .Values.server.enabled .) -}}
{{- if not (include "hanse.hasExternalServers" .) -}}
{{- if not $hasOwn -}}{{- $errors = append $errors "server.enabled or global.enabled disables the servers: list external servers in externalServers.hosts, which also replaces client.join. See docs/guides/external-servers.md" -}}{{- end -}}
{{- else -}}
{{- if $hasOwn -}}{{- $errors = append $errors "externalServers.enabled and the chart's own servers are mutually exclusive: set server.enabled to false" -}}{{- end -}}
{{- $errors = concat $errors (include "hanse.externalHostErrors" . | fromJsonArray) -}}
{{- $cluster := include "hanse.clusterName" . -}}
{{- if not (regexMatch "^[a-z0-9]([a-z0-9-]{0,38}[a-z0-9])?$" $cluster) -}}{{- $errors = append $errors (printf "the cluster's name is %q: set externalServers.clusterName to a DNS label (lowercase letters, digits and -) of at most 40 characters" $cluster) -}}{{- end -}}
{{- $ports := dict "httpsPort" (include "hanse.apiPort" . | int) "grpcPort" (include "hanse.grpcPort" . | int) -}}
{{- range $key, $port := $ports -}}
{{- if or (lt $port 1) (gt $port 65535) -}}{{- $errors = append $errors (printf "externalServers.%s is %d: it must be from 1 to 65535" $key $port) -}}{{- end -}}
{{- end -}}
{{- if eq $ports.httpsPort $ports.grpcPort -}}{{- $errors = append $errors (printf "externalServers.httpsPort and grpcPort are both %d: the servers have a separate port for each" $ports.grpcPort) -}}{{- end -}}
{{- if and (include "hanse.usesCaSecret" .) (not $global.tls.caCert.secretName) -}}
{{- $errors = append $errors "external servers with TLS require global.tls.caCert.secretName: point it to the servers' CA certificate, or set externalServers.useSystemRoots. If the servers have no TLS, set global.tls.enabled to false" -}}
{{- end -}}
{{- with include "hanse.tlsServerName" . -}}
{{- if or (not (regexMatch "^[\\w.-]{1,253}$" .)) (regexMatch "^[0-9.]+$" .) -}}{{- $errors = append $errors "externalServers.tlsServerName must be set to a DNS name in the servers' certificates" -}}{{- end -}}
{{- end -}}
{{- if $global.acls.manageSystemACLs -}}
{{- if not $global.acls.bootstrapToken.secretName -}}{{- $errors = append $errors "external servers with ACLs require global.acls.bootstrapToken.secretName: point it to a management token, such as the one from \"hanse acl bootstrap\"" -}}{{- end -}}
{{- if not (hasPrefix "https://" $external.k8sAuthMethodHost) -}}{{- $errors = append $errors "external servers with ACLs require externalServers.k8sAuthMethodHost: set it to an https:// URL of this cluster's Kubernetes API that the servers can reach" -}}{{- end -}}
{{- end -}}
{{- $backup := .Values.server.backup -}}{{- $federation := $global.federation -}}
{{- range list
      (list "server.backup" (or $backup.recipients $backup.persistentVolumeClaim $backup.s3.bucketURL) "configure backups on the servers")
      (list "global.federation.invitation" $federation.invitation.secretName "give the invitation to the servers")
      (list "global.federation.createFederationSecret" $federation.createFederationSecret "add datacenters with \"hanse federation invite\"")
      (list "global.federation.members" $federation.members "add datacenters with \"hanse federation invite\"")
      (list "global.federation.outboundOnly" $federation.outboundOnly "run the gateways with tunnels where the servers run")
      (list "meshGateway.acceptTunnels" .Values.meshGateway.acceptTunnels "run the gateways with tunnels where the servers run") -}}
{{- if index . 1 -}}{{- $errors = append $errors (printf "%s is not supported with external servers: %s" (first .) (last .)) -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $errors -}}
{{- end -}}

{{/* The controller's settings for external servers, as JSON. */}}
{{- define "hanse.externalServerSettings" -}}
{{- $external := .Values.externalServers -}}
{{- dict "hosts" $external.hosts "grpcPort" (include "hanse.grpcPort" . | int) "tlsServerName" (include "hanse.tlsServerName" .)
      "useSystemRoots" (and .Values.global.tls.enabled $external.useSystemRoots) "k8sAuthMethodHost" $external.k8sAuthMethodHost
      "skipServerWatch" $external.skipServerWatch "dnsProxy" (eq (include "hanse.hasDnsProxy" .) "true") | toJson -}}
{{- end -}}
