{{/*
Refuses values that cannot work, before anything is installed or changed: keys that nothing reads, by name and with the
nearest one that there is, and values that contradict each other.
*/}}

{{/* How much two words have in common: letters at the beginning and at the end. */}}
{{- define "hanse.likeness" -}}
{{- $a := lower (index . 0) -}}{{- $b := lower (index . 1) -}}
{{- $same := 0 -}}{{- $going := true -}}
{{- range $at := until (min (len $a) (len $b) | int) -}}
{{- if and $going (eq (substr $at (add1 $at | int) $a) (substr $at (add1 $at | int) $b)) -}}{{- $same = add1 $same -}}{{- else -}}{{- $going = false -}}{{- end -}}
{{- end -}}
{{- $end := 0 -}}{{- $going = true -}}
{{- range $at := until (sub (min (len $a) (len $b)) $same | int) -}}
{{- $left := sub (len $a) $at -}}{{- $right := sub (len $b) $at -}}
{{- if and $going (eq (substr (sub $left 1 | int) (int $left) $a) (substr (sub $right 1 | int) (int $right) $b)) -}}{{- $end = add1 $end -}}{{- else -}}{{- $going = false -}}{{- end -}}
{{- end -}}
{{- add $same $end -}}
{{- end -}}

{{/*
Looks at the keys of values, section by section, and adds to lists in .found: to "refused" what is wrong with a key or its value, to
"unused" each value of Consul's chart that asks for something this chart does not have, to "unread" any other that nothing reads. With
.isPart, sections may be missing.
Consul's chart takes whatever it does not know, and so do we, but for what looks like a key that is misspelt.
*/}}
{{- define "hanse.lookAtKeys" -}}
{{- $values := .values -}}{{- $known := .known -}}{{- $consul := .consul -}}{{- $path := .path -}}{{- $found := .found -}}{{- $isPart := .isPart -}}
{{- range $key, $below := $known -}}
{{- if not $isPart -}}{{- include "hanse.takeDefault" (dict "values" $values "key" $key "takes" $below "name" (printf "%s%s" $path $key) "found" $found) -}}{{- end -}}
{{- /* YAML says so of a section whose lines were all commented out, and Helm then takes the defaults away. */ -}}
{{- if and (kindIs "map" $below) (ne $key "*") (not (kindIs "map" (get $values $key))) (or (hasKey $values $key) (not $isPart)) -}}
{{- $_ := set $found "refused" (append $found.refused (printf "Value \"%s%s\" is empty: leave its line out as well, to have the defaults" $path $key)) -}}
{{- end -}}
{{- end -}}
{{- range $key, $value := $values -}}
{{- if hasKey $known $key -}}
{{- $below := get $known $key -}}
{{- if not (kindIs "map" $below) -}}
{{- include "hanse.takeValue" (dict "values" $values "key" $key "takes" $below "name" (printf "%s%s" $path $key) "found" $found) -}}
{{- else if kindIs "map" $value -}}
{{- include "hanse.lookAtKeys" (dict "values" $value "known" $below "consul" (default dict (get $consul $key)) "path" (printf "%s%s." $path $key) "found" $found "isPart" $isPart) -}}
{{- end -}}
{{- else if hasKey $known "*" -}}
{{- else if hasKey $consul $key -}}
{{- if include "hanse.asksForSomething" (dict "value" $value) -}}{{- $_ := set $found "unused" (append $found.unused (printf "%s%s" $path $key)) -}}{{- end -}}
{{- else -}}
{{- $nearest := "" -}}{{- $most := 2 -}}{{- $isMisspelt := false -}}
{{- range $name := concat (keys $known) (keys $consul) | sortAlpha -}}
{{- $alike := include "hanse.likeness" (list $key $name) | int -}}
{{- if gt $alike $most -}}{{- $nearest = $name -}}{{- $most = $alike -}}{{- $isMisspelt = le (sub (max (len $key) (len $name)) $alike) 2 -}}{{- end -}}
{{- end -}}
{{- if $isMisspelt -}}
{{- $_ := set $found "refused" (append $found.refused (printf "Value \"%s%s\" is not known: did you mean \"%s%s\"?" $path $key $path $nearest)) -}}
{{- else if include "hanse.asksForSomething" (dict "value" $value) -}}
{{- $_ := set $found "unread" (append $found.unread (printf "%s%s" $path $key)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
Gives its default to a value that was left empty, so that a forgotten word turns nothing off that is on by default, and opens nothing. Helm takes a key
that is null away together with its default, and lets no template read values.yaml: so the defaults other than false are here once more.
ui.enabled and dns.enabled stay off when they are null, because their default would open something. An empty text counts as true
(hanse.takeValue), and releases have their protections by that: it gets the default only where true would open something.
*/}}
{{- define "hanse.takeDefault" -}}
{{- $value := get .values .key -}}
{{- $isNull := or (not (hasKey .values .key)) (kindIs "invalid" $value) -}}
{{- if eq (toString .takes) "boolean" -}}
{{- if and $isNull (eq .name "global.tls.enabled") -}}
{{- $_ := set .found "refused" (append .found.refused "Value \"global.tls.enabled\" is empty: write true or false") -}}
{{- end -}}
{{- $opening := list "global.tls.enableAutoEncrypt" "server.exposeGossipAndRPCPorts" "meshGateway.hostNetwork" "connectInject.cni.enabled" -}}
{{- if or $isNull (and (eq (toString $value | trim) "") (has .name $opening)) -}}
{{- $on := list "global.enabled" "global.tls.httpsOnly" "global.tls.verify" "server.disruptionBudget.enabled" "controller.enabled"
      "meshGateway.service.enabled" "connectInject.transparentProxy.defaultEnabled" "connectInject.transparentProxy.defaultOverwriteProbes"
      "connectInject.transparentProxy.defaultRedirectIPv6" "ui.service.enabled" -}}
{{- $_ := set .values .key (has .name $on) -}}
{{- end -}}
{{- else if $isNull -}}
{{- $defaults := dict "server.enabled" "-" "connectInject.aclBindingRuleSelector" "serviceaccount.name!=default" -}}
{{- if hasKey $defaults .name -}}{{- $_ := set .values .key (get $defaults .name) -}}{{- end -}}
{{- end -}}
{{- end -}}

{{/* Takes one value as its type has it, where it says the same in another way: "3" is 3. Adds to .found.refused where it does not. */}}
{{- define "hanse.takeValue" -}}
{{- $values := .values -}}{{- $key := .key -}}{{- $takes := .takes -}}{{- $value := get $values $key -}}
{{- $text := toString $value | trim -}}{{- $must := "" -}}
{{- if kindIs "invalid" $value -}}
{{- else if kindIs "slice" $takes -}}
{{- if eq $text "" -}}{{- $_ := unset $values $key -}}
{{- else if not (has $text $takes) -}}{{- $must = printf "%s or %s" (initial $takes | join ", ") (last $takes) -}}{{- end -}}
{{- else if or (eq $takes "boolean") (eq $takes "switch") -}}
{{- if kindIs "bool" $value -}}
{{- else if has (lower $text) (list "true" "false") -}}{{- $_ := set $values $key (eq (lower $text) "true") -}}
{{- else if has $text (list "" "-") -}}{{- $_ := set $values $key (ternary "-" (ne (toString .found.root.Values.global.enabled) "false") (eq $takes "switch")) -}}
{{- else -}}{{- $must = "true or false" -}}{{- end -}}
{{- else if eq $takes "integer" -}}
{{- if kindIs "string" $value -}}
{{- if eq $text "" -}}{{- $_ := unset $values $key -}}
{{- else if regexMatch "^[0-9]{1,9}$" $text -}}{{- $_ := set $values $key (int $text) -}}
{{- else -}}{{- $must = "a whole number" -}}{{- end -}}
{{- else if or (kindIs "bool" $value) (kindIs "map" $value) (kindIs "slice" $value) -}}{{- $must = "a whole number" -}}
{{- else if ne (float64 $value) (floor $value) -}}{{- $must = "a whole number" -}}{{- end -}}
{{- else if eq $takes "string" -}}
{{- if or (kindIs "map" $value) (kindIs "slice" $value) -}}{{- $must = "text" -}}
{{- else if not (kindIs "string" $value) -}}{{- $_ := set $values $key $text -}}{{- end -}}
{{- else if eq $takes "list" -}}
{{- if kindIs "string" $value -}}
{{- $list := fromYamlArray (default "[]" $text) -}}
{{- if and (eq (len $list) 1) (regexMatch "^error " (first $list | toString)) -}}{{- $must = "a list" -}}{{- else -}}{{- $_ := set $values $key $list -}}{{- end -}}
{{- else if not (kindIs "slice" $value) -}}{{- if $value -}}{{- $must = "a list" -}}{{- else -}}{{- $_ := set $values $key list -}}{{- end -}}{{- end -}}
{{- else if eq $takes "object" -}}
{{- if not (kindIs "map" $value) -}}{{- if $value -}}{{- $must = "names with their values" -}}{{- else -}}{{- $_ := set $values $key dict -}}{{- end -}}{{- end -}}
{{- else if kindIs "string" $value -}}
{{- /* Text may have templates in it; those of Consul's chart that we have are in _helpers.tpl. */ -}}
{{- range regexFindAll "(?:template|include)\\s+[\"`][^\"`]+" $value -1 -}}
{{- $template := regexReplaceAll "^.*[\"`]" . "" -}}
{{- if not (has $template (list "consul.name" "consul.fullname" "consul.chart")) -}}
{{- $_ := set $.found "refused" (append $.found.refused (printf "%s uses the template %q, which is not one of this chart: write there what it stands for" $.name $template)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if $must -}}{{- $_ := set .found "refused" (append .found.refused (printf "%s is %q: it must be %s" .name $text $must)) -}}{{- end -}}
{{- end -}}

{{/* Whether a value is more than a switch that is off: false, null, nothing, or a section in which all is so. */}}
{{- define "hanse.asksForSomething" -}}
{{- if kindIs "map" .value -}}{{- if hasKey .value "enabled" -}}{{- if .value.enabled -}}yes{{- end -}}{{- else -}}{{- range .value -}}{{- include "hanse.asksForSomething" (dict "value" .) -}}{{- end -}}{{- end -}}
{{- else if .value -}}yes{{- end -}}
{{- end -}}

{{/*
Values that the charts of earlier releases did not have, with their defaults: "helm upgrade --reuse-values" takes all defaults from the
chart that was installed before.
*/}}
{{- define "hanse.newValues" -}}
{
  "global": {"metrics": {"enabled": false, "enableAgentMetrics": false, "agentMetricsRetentionTime": "1m"}},
  "server": {"exposeService": {"nodePort": {}}}, "ui": {"service": {"enabled": true, "nodePort": {}}},
  "meshGateway": {"proxy": "Envoy"},
  "ingressGateways": {
    "defaults": {
      "replicas": 2, "service": {"type": "ClusterIP", "ports": [{"port": 8080}, {"port": 8443}]}, "serviceAccount": {},
      "resources": {"requests": {"memory": "60Mi", "cpu": "50m"}, "limits": {"memory": "500Mi"}}, "terminationGracePeriodSeconds": 30
    },
    "gateways": [{"name": "ingress-gateway"}]
  },
  "terminatingGateways": {
    "defaults": {
      "replicas": 2, "extraVolumes": [], "serviceAccount": {},
      "resources": {"requests": {"memory": "60Mi", "cpu": "50m"}, "limits": {"memory": "500Mi"}}
    },
    "gateways": [{"name": "terminating-gateway"}]
  },
  "connectInject": {
    "drainSeconds": 2,
    "cni": {"enabled": false, "namespace": "", "port": 20700, "resources": {"requests": {"memory": "50Mi", "cpu": "10m"}, "limits": {"memory": "200Mi"}}},
    "sidecarProxy": {"concurrency": 2, "resources": {"requests": {"memory": "32Mi", "cpu": "20m"}, "limits": {}}},
    "initContainer": {"resources": {"requests": {"memory": "25Mi", "cpu": "50m"}, "limits": {"memory": "200Mi"}}},
    "metrics": {"defaultEnabled": "-", "defaultPrometheusScrapePort": 20200, "defaultPrometheusScrapePath": "/metrics",
      "defaultEnableMerging": false},
    "apiGateway": {
      "enabled": false,
      "managedGatewayClass": {
        "serviceType": "LoadBalancer", "deployment": {"defaultInstances": 1},
        "resources": {"requests": {"memory": "60Mi", "cpu": "50m"}, "limits": {"memory": "500Mi"}}
      }
    }
  }
}
{{- end -}}
{{- define "hanse.addNewValues" -}}
{{- $values := .values -}}
{{- range $key, $value := .new -}}
{{- if and (kindIs "map" $value) $value (hasKey $values $key) -}}
{{- with get $values $key -}}{{- if kindIs "map" . -}}{{- include "hanse.addNewValues" (dict "values" . "new" $value) -}}{{- end -}}{{- end -}}
{{- else if not (hasKey $values $key) -}}{{- $_ := set $values $key $value -}}{{- end -}}
{{- end -}}
{{- end -}}

{{/* What "hanse.lookAtKeys" finds in all values, as JSON. consul-values.json has the keys that Consul's chart has besides ours. */}}
{{- define "hanse.keys" -}}
{{- include "hanse.addNewValues" (dict "values" .Values "new" (include "hanse.newValues" . | fromJson)) -}}
{{- $found := dict "refused" list "unused" list "unread" list "root" . -}}
{{- $known := .Files.Get "known-values.json" | fromJson -}}{{- $consul := .Files.Get "consul-values.json" | fromJson -}}
{{- include "hanse.lookAtKeys" (dict "values" .Values "known" $known "consul" $consul "path" "" "found" $found) -}}
{{- include "hanse.takeGateways" (dict "values" .Values "known" $known "consul" $consul "found" $found) -}}
{{- $_ := unset $found "root" -}}
{{- toJson $found -}}
{{- end -}}

{{/*
Takes the values as this chart reads them, in place: each as its type has it, names of datacenters in small letters as servers have
them, and the primary also where only the settings of the servers name it. Every template begins with it.
*/}}
{{- define "hanse.takeValues" -}}
{{- if not (include "hanse.keys" . | fromJson).refused -}}
{{- $global := .Values.global -}}{{- $federation := $global.federation -}}
{{- if not $global.name -}}{{- $_ := set $global "name" .Values.fullnameOverride -}}{{- end -}}
{{- if $global.bootstrapACLs -}}{{- $_ := set $global.acls "manageSystemACLs" true -}}{{- end -}}
{{- $_ := set $global "datacenter" (lower $global.datacenter) -}}
{{- $named := include "hanse.primaryInExtraConfig" . -}}
{{- if $federation.primaryDatacenter -}}{{- $_ := set $federation "primaryDatacenter" (lower $federation.primaryDatacenter) -}}
{{- else if and $named (ne $named $global.datacenter) -}}{{- $_ := set $federation "primaryDatacenter" $named -}}{{- end -}}
{{- end -}}
{{- end -}}

{{- define "hanse.validate" -}}
{{- /* What follows would stumble over a section that is not there, or a value of another type. */ -}}
{{- with (include "hanse.keys" . | fromJson).refused -}}{{- fail (printf "\n\n%s\n" (join "\n" .)) -}}{{- end -}}
{{- include "hanse.takeValues" . -}}
{{- $global := .Values.global -}}
{{- $federation := $global.federation -}}
{{- $refuse := list -}}
{{- $named := include "hanse.primaryInExtraConfig" . -}}
{{- if and $named (ne $named (default $global.datacenter $federation.primaryDatacenter)) -}}{{- $refuse = append $refuse (printf "server.extraConfig names the primary %q and global.federation.primaryDatacenter %q: leave primary_datacenter out of server.extraConfig" $named (default "" $federation.primaryDatacenter)) -}}{{- end -}}
{{- if and $named (ne $named $global.datacenter) (not $federation.enabled) -}}{{- $refuse = append $refuse (printf "server.extraConfig names another primary, %q, which needs global.federation.enabled: datacenters reach each other through mesh gateways" $named) -}}{{- end -}}
{{- if $federation.enabled -}}
{{- if not $global.tls.enabled -}}{{- $refuse = append $refuse "global.federation.enabled needs global.tls.enabled: datacenters know each other by certificates" -}}{{- end -}}
{{- if not .Values.meshGateway.enabled -}}{{- $refuse = append $refuse "global.federation.enabled needs meshGateway.enabled: datacenters reach each other through mesh gateways" -}}{{- end -}}
{{- end -}}
{{- if and $federation.createFederationSecret (not $federation.enabled) -}}{{- $refuse = append $refuse "global.federation.createFederationSecret needs global.federation.enabled" -}}{{- end -}}
{{- if and $federation.createFederationSecret $global.acls.manageSystemACLs (not $global.acls.createReplicationToken) -}}{{- $refuse = append $refuse "global.federation.createFederationSecret needs global.acls.createReplicationToken where global.acls.manageSystemACLs is on: secondaries copy access control with that token" -}}{{- end -}}
{{- if include "hanse.secondary" . -}}
{{- if $federation.createFederationSecret -}}{{- $refuse = append $refuse "global.federation.createFederationSecret is for the primary: global.federation.primaryDatacenter names another datacenter" -}}{{- end -}}
{{- if not (and $global.tls.caCert.secretName $global.tls.caKey.secretName) -}}{{- $refuse = append $refuse "a secondary needs global.tls.caCert and global.tls.caKey: all datacenters have the authority of the primary, which the federation secret brings" -}}{{- end -}}
{{- if $global.acls.manageSystemACLs -}}
{{- if not $global.acls.replicationToken.secretName -}}{{- $refuse = append $refuse "a secondary with global.acls.manageSystemACLs needs global.acls.replicationToken, which the federation secret brings" -}}{{- end -}}
{{- if not $federation.k8sAuthMethodHost -}}{{- $refuse = append $refuse "a secondary with global.acls.manageSystemACLs needs global.federation.k8sAuthMethodHost: the URL of this cluster's Kubernetes API, as the primary reaches it" -}}
{{- else if not (hasPrefix "https://" $federation.k8sAuthMethodHost) -}}{{- $refuse = append $refuse (printf "global.federation.k8sAuthMethodHost must be a URL that begins with https://, not %q" $federation.k8sAuthMethodHost) -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- if include "hanse.hasFederationSecret" . -}}
{{- if not (include "hanse.secondary" .) -}}{{- $refuse = append $refuse (printf "server.extraVolumes loads a federation secret, which is for secondaries, and this datacenter is its own primary: global.datacenter is %q, global.federation.primaryDatacenter is %q; give each datacenter a name of its own" $global.datacenter (default "" $federation.primaryDatacenter)) -}}
{{- else if not $federation.primaryDatacenter -}}{{- $refuse = append $refuse "server.extraVolumes loads a federation secret, so this datacenter is a secondary: set global.federation.primaryDatacenter to the name of the primary" -}}{{- end -}}
{{- end -}}
{{- if and $global.gossipEncryption.autoGenerate $global.gossipEncryption.secretName -}}{{- $refuse = append $refuse "global.gossipEncryption: autoGenerate makes a key, secretName names one; set one of them" -}}{{- end -}}
{{- if and $global.gossipEncryption.secretName (not $global.gossipEncryption.secretKey) -}}{{- $refuse = append $refuse "global.gossipEncryption.secretName needs secretKey" -}}{{- end -}}
{{- $gateway := .Values.meshGateway -}}
{{- if and $gateway.enabled (eq $gateway.wanAddress.source "Service") -}}
{{- if not $gateway.service.enabled -}}{{- $refuse = append $refuse "meshGateway.wanAddress.source \"Service\" needs meshGateway.service.enabled" -}}{{- end -}}
{{- if and (eq $gateway.service.type "NodePort") (not $gateway.service.nodePort) -}}{{- $refuse = append $refuse "meshGateway.service.type \"NodePort\" needs meshGateway.service.nodePort" -}}{{- end -}}
{{- end -}}
{{- if and (eq $gateway.wanAddress.source "Static") (not $gateway.wanAddress.static) -}}{{- $refuse = append $refuse "meshGateway.wanAddress.source \"Static\" needs meshGateway.wanAddress.static" -}}{{- end -}}
{{- if not (has $gateway.wanAddress.source (list "Service" "NodeIP" "NodeName" "Static")) -}}{{- $refuse = append $refuse (printf "meshGateway.wanAddress.source is %q: it must be Service, NodeIP, NodeName or Static" $gateway.wanAddress.source) -}}{{- end -}}
{{- $replicas := int .Values.server.replicas -}}
{{- if or (lt $replicas 1) (gt $replicas 7) (and (gt $replicas 1) (eq (mod $replicas 2) 0)) -}}{{- $refuse = append $refuse (printf "server.replicas is %d: it must be 1, 3, 5 or 7, because more than half of the servers decide" $replicas) -}}{{- end -}}
{{- /* The number counts for new data only, so servers that run together go on; and settings may give them an etcd to share. */ -}}
{{- if and (gt $replicas 1) (eq (int .Values.server.bootstrapExpect) 1) -}}
{{- $extra := include "hanse.extraConfig" . | fromJson -}}
{{- $sharesEtcd := dig "store" "etcd" "endpoints" list $extra -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-server" (include "hanse.name" .)) -}}
{{- $runTogether := and (gt (dig "status" "readyReplicas" 0 $set | int) 1) (le $replicas (dig "spec" "replicas" 0 $set | int)) -}}
{{- if not (or $sharesEtcd $runTogether) -}}{{- $refuse = append $refuse (printf "server.bootstrapExpect is 1 and server.replicas is %d: each server would begin a datacenter of its own, and all but one would stop. Leave server.bootstrapExpect out, also where one server becomes several" $replicas) -}}{{- end -}}
{{- end -}}
{{- if not (regexMatch "^[a-z0-9]([a-z0-9_-]*[a-z0-9])?$" $global.datacenter) -}}{{- $refuse = append $refuse (printf "global.datacenter is %q: it must be small letters, digits, - and _" $global.datacenter) -}}{{- end -}}
{{- range $key, $level := dict "global.logLevel" $global.logLevel "controller.logLevel" .Values.controller.logLevel -}}
{{- if not (has (lower (default "" $level)) (list "" "trace" "debug" "info" "warn" "warning" "err" "error")) -}}{{- $refuse = append $refuse (printf "%s is %q: it must be trace, debug, info, warn or error" $key $level) -}}{{- end -}}
{{- end -}}
{{- if not (include "hanse.isOn" (list .Values.server.enabled .)) -}}{{- $refuse = append $refuse "server.enabled, or global.enabled, turns the servers off: servers outside of the cluster are not supported yet" -}}{{- end -}}
{{- if $global.secretsBackend.vault.enabled -}}{{- $refuse = append $refuse "global.secretsBackend.vault.enabled: keys and certificates come from Secrets; Vault is not supported yet" -}}{{- end -}}
{{- /* Whoever relies on tenants that do not see each other must not get one datacenter for all. */ -}}
{{- if $global.enableConsulNamespaces -}}{{- $refuse = append $refuse "global.enableConsulNamespaces: there are no namespaces of Consul; services of all namespaces of Kubernetes share one catalog" -}}{{- end -}}
{{- if (default dict $global.adminPartitions).enabled -}}{{- $refuse = append $refuse "global.adminPartitions.enabled: there are no partitions; give each tenant a datacenter of its own" -}}{{- end -}}
{{- if .Values.externalServers.enabled -}}{{- $refuse = append $refuse "externalServers.enabled: servers outside of the cluster are not supported yet" -}}{{- end -}}
{{- $refuse = concat $refuse (include "hanse.refusedGateways" . | fromJsonArray) -}}
{{- /* Where Helm asks no cluster, it does not know what there is in one. */ -}}
{{- if and .Values.connectInject.apiGateway.enabled (lookup "v1" "Namespace" "" "kube-system") (not (.Capabilities.APIVersions.Has "gateway.networking.k8s.io/v1/GatewayClass")) -}}{{- $refuse = append $refuse "connectInject.apiGateway.enabled needs the Kubernetes Gateway API, which this cluster does not know: install its definitions first, as https://gateway-api.sigs.k8s.io/guides/ says" -}}{{- end -}}
{{- $refuse = concat $refuse (include "hanse.refusedChanges" . | fromJsonArray) -}}
{{- with $refuse -}}{{- fail (printf "\n\n%s\n" (join "\n" .)) -}}{{- end -}}
{{- end -}}

{{/* What an upgrade cannot change, as a list in JSON. Where Helm asks no cluster, as for "helm template", nothing is said. */}}
{{- define "hanse.refusedChanges" -}}
{{- $refuse := list -}}
{{- $name := include "hanse.name" . -}}
{{- $servers := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-server" $name) -}}
{{- /* Under another name only their labels tell which servers are this release's. */ -}}
{{- if and .Release.IsUpgrade (not $servers) -}}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items -}}
{{- $labels := default dict .metadata.labels -}}
{{- if and (eq (get $labels "app") "consul") (eq (get $labels "release") $.Release.Name) (eq (get $labels "component") "server") -}}
{{- $before := trimSuffix "-server" .metadata.name -}}
{{- $refuse = append $refuse (printf "global.name, or fullnameOverride, is %q here and cannot become %q: the servers would be replaced by others without their data. Set global.name to %q" $before $name $before) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- with lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-controller-config" $name) -}}
{{- $datacenter := (index .data "controller.json" | fromJson).datacenter -}}
{{- if ne $datacenter $.Values.global.datacenter -}}{{- $refuse = append $refuse (printf "global.datacenter is %q here and cannot become %q: data, certificates and other datacenters have that name; install another release" $datacenter $.Values.global.datacenter) -}}{{- end -}}
{{- end -}}
{{- with $servers -}}
{{- $before := int .spec.replicas -}}{{- $after := int $.Values.server.replicas -}}
{{- if lt (mul 2 $after) $before -}}{{- $refuse = append $refuse (printf "server.replicas cannot go from %d to %d at once: the servers that are left would be too few to decide. From 7 go to 5, then to 3. To have one server, save the data (consul snapshot save), install anew, and restore it" $before $after) -}}{{- end -}}
{{- $storage := (index .spec.volumeClaimTemplates 0).spec.resources.requests.storage -}}
{{- if and (ne $storage $.Values.server.storage) (eq (regexReplaceAll "[0-9]" $storage "") (regexReplaceAll "[0-9]" $.Values.server.storage "")) -}}{{- $refuse = append $refuse (printf "server.storage is %s here and cannot become %s: Kubernetes takes no other size for the volumes of a StatefulSet. Leave the value, and enlarge the PersistentVolumeClaims themselves" $storage $.Values.server.storage) -}}{{- end -}}
{{- end -}}
{{- toJson $refuse -}}
{{- end -}}
