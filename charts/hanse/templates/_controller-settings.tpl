{{/*
The controller's settings, read by src/kubernetes/controller/settings.ts. They are in two files, and those of further.json win.
*/}}
{{- define "hanse.furtherSettings" -}}
{{- $inject := .Values.connectInject -}}
{{- $showsMetrics := $inject.metrics.defaultEnabled -}}
{{- if eq (toString $showsMetrics) "-" -}}{{- $showsMetrics = eq (include "hanse.hasMetrics" (list "enabled" .)) "true" -}}{{- end -}}
{{- $invitation := .Values.global.federation.invitation -}}
{{- $settings := dict "invitation" (dict "secretName" ($invitation.secretName | default "") "secretKey" ($invitation.secretKey | default ""))
    "multiClusterServices" (dict "enabled" $inject.multiClusterServices.enabled)
    "gateways" (include "hanse.gatewaySettings" . | fromJsonArray) "apiGateways" (include "hanse.apiGatewaySettings" . | fromJson) "injection" (dict
      "enabled" $inject.enabled "byDefault" $inject.default "zoneAwareRouting" (and $inject.enabled $inject.zoneAwareRouting.enabled)
      "allowNamespaces" $inject.k8sAllowNamespaces "denyNamespaces" $inject.k8sDenyNamespaces
      "qualifiedNames" (eq (include "hanse.qualifiedNames" .) "true") "nameMigration" (default "" $inject.consulNamespaces.migration)
      "transparentProxy" $inject.transparentProxy.defaultEnabled "overwriteProbes" $inject.transparentProxy.defaultOverwriteProbes
      "namespaceLabel" $inject.namespaceLabel "sidecarFirst" $inject.sidecarProxy.beforeInitContainers
      "openshift" (eq (include "hanse.onOpenShift" .) "true")
      "redirectIPv6" $inject.transparentProxy.defaultRedirectIPv6
      "redirectorPort" (ternary (int $inject.cni.port) 0 $inject.cni.enabled)
      "nativeSidecars" (semverCompare ">=1.29-0" .Capabilities.KubeVersion.Version)
      "drainSeconds" (ternary (int $inject.drainSeconds) 0 (semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version))
      "image" (include "hanse.image" .) "envoyImage" (include "hanse.envoyImage" .)
      "imagePullPolicy" (.Values.global.imagePullPolicy | default "IfNotPresent")
      "concurrency" (int $inject.sidecarProxy.concurrency) "sidecarResources" (include "hanse.sidecarResources" . | fromJson).resources
      "initResources" $inject.initContainer.resources
      "metrics" (dict "enabled" $showsMetrics "scrapePort" (int $inject.metrics.defaultPrometheusScrapePort)
        "scrapePath" $inject.metrics.defaultPrometheusScrapePath "merged" $inject.metrics.defaultEnableMerging)) -}}
{{- if .Values.server.backup.recipients -}}{{- $_ := set $settings "backup" (include "hanse.backupSettings" . | fromJson) -}}{{- end -}}
{{- if include "hanse.hasAccessRoles" . -}}{{- $_ := set $settings "accessRoles" true -}}{{- end -}}
{{- if include "hanse.hasPeering" . -}}{{- $_ := set $settings "peering" true -}}{{- end -}}
{{- if include "hanse.runsClients" . -}}{{- $_ := set $settings "clientAgents" true -}}{{- end -}}
{{- if include "hanse.ownServerCert" . -}}{{- $_ := set $settings "serverCert" (include "hanse.serverCertSettings" . | fromJson) -}}{{- end -}}
{{- if .Values.global.disruptionBudgets -}}{{- $_ := set $settings "disruptionBudgets" true -}}{{- end -}}
{{- if and .Values.global.acls.manageSystemACLs (include "hanse.monitorsServers" .) -}}{{- $_ := set $settings "metricsToken" true -}}{{- end -}}
{{- if and $showsMetrics (eq (toString $inject.metrics.defaultEnabled) "-") (has "global.metrics.enabled" .Defaults.followed) -}}
{{- $_ := set $settings.injection.metrics "isImplied" true -}}
{{- end -}}
{{- $pullSecrets := list -}}
{{- range $inject.imagePullSecrets -}}
{{- $secret := . -}}{{- if kindIs "map" . -}}{{- $secret = .name -}}{{- end -}}
{{- $pullSecrets = append $pullSecrets (required "each entry of connectInject.imagePullSecrets must have a name" $secret | toString) -}}
{{- end -}}
{{- with $pullSecrets -}}{{- $_ := set $settings.injection "imagePullSecrets" . -}}{{- end -}}
{{- with $inject.transparentProxy.externalIPRanges -}}{{- $_ := set $settings.injection "externalIPRanges" . -}}{{- end -}}
{{- if include "hanse.canRedirectDns" . -}}
{{- $domains := compact (list .Values.global.domain (ternary "clusterset.local" "" $inject.multiClusterServices.enabled)) -}}
{{- $_ := set $settings.injection "dnsRedirection" (dict "byDefault" (eq (toString .Values.dns.enableRedirection) "true") "domains" $domains) -}}
{{- end -}}
{{- range list "allowAuditMode" "allowPortExceptions" -}}{{- if get $inject . -}}{{- $_ := set $settings.injection . true -}}{{- end -}}{{- end -}}
{{- with (include "hanse.declaredMembers" . | fromJson).members -}}{{- $_ := set $settings "members" . -}}{{- end -}}
{{- if eq (toString .Values.controller.routingScope) "cluster" -}}{{- $_ := set $settings "routingScope" "cluster" -}}{{- end -}}
{{- with include "hanse.tunnelRole" . -}}{{- $_ := set $settings "tunnelRole" . -}}{{- end -}}
{{- /* Without this, a controller of 0.6.0 that restarts during the rollout would change its behavior. */ -}}
{{- $_ := set $settings "defaults" "0.6" -}}
{{- with include "hanse.clusterName" . -}}
{{- $_ := set $settings "cluster" . -}}{{- $_ := set $settings "externalServers" (include "hanse.externalServerSettings" $ | fromJson) -}}
{{- end -}}
{{- if include "hanse.syncsCatalog" . -}}{{- $_ := set $settings "catalogSync" (include "hanse.catalogSyncSettings" . | fromJson) -}}{{- end -}}
{{- toJson $settings }}
{{- end -}}
{{- define "hanse.hasPeering" -}}
{{- if and .Values.global.peering.enabled .Values.meshGateway.enabled .Values.controller.enabled -}}true{{- end -}}
{{- end -}}
{{- define "hanse.canRedirectDns" -}}
{{- if and .Values.connectInject.enabled (include "hanse.isOn" (list .Values.dns.enabled .)) (ne (toString .Values.dns.clusterIP) "None") -}}true{{- end -}}
{{- end -}}
{{- define "hanse.controllerSettings" -}}
{{- $name := include "hanse.name" . -}}
{{- $global := .Values.global -}}
{{- $ca := $global.tls -}}
{{- $gossipKey := dict "secretName" (include "hanse.gossipSecret" .) "secretKey" (include "hanse.gossipKey" .) -}}
{{- $settings := dict
      "name" $name
      "release" .Release.Name
      "logJson" $global.logJSON
      "namespace" .Release.Namespace
      "datacenter" $global.datacenter
      "domain" $global.domain
      "primaryDatacenter" (ternary ($global.federation.primaryDatacenter | default "") "" $global.federation.enabled)
      "customResources" .Values.controller.enabled
      "servers" (dict "port" (include "hanse.apiPort" . | int) "certificates" (eq (include "hanse.serverCertificates" .) "true")
        "updatePartition" (int .Values.server.updatePartition))
      "tls" (dict "enabled" $ca.enabled
        "caCert" (dict "secretName" ($ca.caCert.secretName | default "") "secretKey" ($ca.caCert.secretKey | default ""))
        "caKey" (dict "secretName" ($ca.caKey.secretName | default "") "secretKey" ($ca.caKey.secretKey | default ""))
        "dnsNames" $ca.serverAdditionalDNSSANs "ipAddresses" $ca.serverAdditionalIPSANs)
      "gossip" (dict "autoGenerate" $global.gossipEncryption.autoGenerate "key" $gossipKey)
      "acls" (dict "manage" $global.acls.manageSystemACLs "createReplicationToken" $global.acls.createReplicationToken
        "bootstrapToken" (dict "secretName" ($global.acls.bootstrapToken.secretName | default "") "secretKey" ($global.acls.bootstrapToken.secretKey | default ""))
        "replicationToken" (dict "secretName" ($global.acls.replicationToken.secretName | default "") "secretKey" ($global.acls.replicationToken.secretKey | default ""))
        "bindingRuleSelector" .Values.connectInject.aclBindingRuleSelector
        "anonymousReads" (or (eq (include "hanse.isOn" (list .Values.dns.enabled $)) "true") $global.federation.enabled))
      "federation" (dict "createSecret" $global.federation.createFederationSecret
        "k8sAuthMethodHost" ($global.federation.k8sAuthMethodHost | default ""))
      "meshGateway" (dict "enabled" .Values.meshGateway.enabled "service" .Values.meshGateway.consulServiceName
        "port" (int .Values.meshGateway.containerPort)
        "wanAddress" (dict "source" .Values.meshGateway.wanAddress.source "port" (int .Values.meshGateway.wanAddress.port) "static" .Values.meshGateway.wanAddress.static)) -}}
{{- /* In a rollback, the chart of 0.6.0 prefers this file. It would refuse values without the shorthand if it saw that of further.json. */ -}}
{{- if not (include "hanse.isShorthandOn" .) -}}{{- $_ := set $settings "defaults" "0.2" -}}{{- end -}}
{{- toPrettyJson $settings }}
{{- end -}}
