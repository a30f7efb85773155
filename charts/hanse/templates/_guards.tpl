{{/*
The rules against destructive changes (docs/decisions/0033). A rule derives from the installed facts, and rejects another value of one fact:
- "fact" and "installed": the name of the fact, and its installed value
- "rejects": a regular expression that matches the rejected values
- "message": the error, in which {value} stands for the new value
- "allowsRollback": whether "helm rollback" may make the change
Helm evaluates the rules in "hanse.upgradeErrors". For manifests that Helm does not apply, the installed objects record their rules, every
object carries its facts as labels, and the controller's webhook evaluates them (src/kubernetes/controller/admission/release-review.ts).
*/}}

{{/* Turns text into a valid label value. */}}
{{- define "hanse.asFact" -}}
{{- regexReplaceAll "[^A-Za-z0-9._-]" (toString .) "" | trunc 63 | trimAll "._-" -}}
{{- end -}}

{{/* Writes a quantity in its largest exact unit, so that equal sizes have equal text. */}}
{{- define "hanse.asSize" -}}
{{- $units := list (list "Ki" 1024) (list "k" 1000) (list "Mi" 1048576) (list "M" 1000000) (list "Gi" 1073741824) (list "G" 1000000000)
      (list "Ti" 1099511627776) (list "T" 1000000000000) -}}
{{- $text := toString . -}}{{- $bytes := float64 $text | int64 -}}
{{- range $units -}}{{- if hasSuffix (first .) $text -}}{{- $bytes = mulf (trimSuffix (first .) $text | float64) (last .) | ceil | int64 -}}{{- end -}}{{- end -}}
{{- if $bytes -}}
{{- $text = toString $bytes -}}{{- $best := 1 -}}
{{- range $units -}}
{{- if and (eq (mod $bytes (last .)) 0) (gt (last .) $best) -}}{{- $best = last . -}}{{- $text = print (div $bytes $best) (first .) -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- include "hanse.asFact" $text -}}
{{- end -}}

{{/* The facts of these values, as JSON. */}}
{{- define "hanse.facts" -}}
{{- if not .Facts -}}
{{- include "hanse.normalizeValues" . -}}
{{- $switches := include "hanse.switchFacts" . | fromJson -}}{{- $omitted := dict -}}
{{- range $fact, $state := $switches -}}{{- if has $state (list "omitted" "extra") -}}{{- $_ := set $omitted $fact $state -}}{{- end -}}{{- end -}}
{{- /* The rules of 0.6.0 know only this fact. They reject "unset" if the release has the shorthand, and ignore a missing label. */ -}}
{{- $defaults := ternary "unset" "0.6" (and (not (empty $omitted)) (not (include "hanse.isShorthandOn" .))) -}}
{{- $facts := dict -}}
{{- range $fact, $value := dict "name" (include "hanse.name" .) "namespace" .Release.Namespace "release" .Release.Name "defaults" $defaults
      "datacenter" .Values.global.datacenter "replicas" (int .Values.server.replicas) "storage" (include "hanse.asSize" .Values.server.storage) -}}
{{- $_ := set $facts $fact (include "hanse.asFact" $value) -}}
{{- end -}}
{{- /* The rules of installed servers reject 0 replicas, and with that a switch to external servers. */ -}}
{{- with include "hanse.clusterName" . -}}{{- $facts = merge (dict "cluster" . "replicas" "0") (omit $facts "storage") -}}{{- end -}}
{{- /* Only the rules for an own gossip key reject "implied", and none "on" or "off", so other changes between these need not reach the webhook. */ -}}
{{- if eq (include "hanse.ownEnabledSwitches" . | fromJson | dig "gossip" "") "own" -}}{{- $_ := set $omitted "gossip" "own" -}}{{- end -}}
{{- $_ := set $facts "checksum" (merge $omitted $facts | toJson | sha256sum | trunc 16) -}}
{{- $_ := set . "Facts" (merge $facts $switches) -}}
{{- end -}}
{{- toJson .Facts -}}
{{- end -}}

{{/* Whether the release has the guard's webhook. Without these features, it has no webhook server and needs no cluster-wide permission. */}}
{{- define "hanse.hasGuard" -}}
{{- if or .Values.controller.enabled .Values.connectInject.enabled -}}true{{- end -}}
{{- end -}}

{{/*
Whether custom resources may have this release's finalizer: it syncs them, or an earlier revision did. Only namespaced objects are looked
up, because the user may have no cluster-wide permission.
*/}}
{{- define "hanse.mayHaveFinalizers" -}}
{{- $name := include "hanse.name" . -}}
{{- $settings := dig "data" "controller.json" "{}" (lookup "v1" "ConfigMap" .Release.Namespace (print $name "-controller-config")) | fromJson -}}
{{- $recorded := dig "data" "finalizers" "" (lookup "v1" "ConfigMap" .Release.Namespace (print $name "-release")) -}}
{{- if or .Values.controller.enabled $settings.customResources $recorded -}}true{{- end -}}
{{- end -}}

{{/* The facts as labels, each after a line break. They must stay out of pod templates, where a change would restart the pods. */}}
{{- define "hanse.factLabels" -}}
{{- range $fact, $value := include "hanse.facts" . | fromJson }}
guard.hanse/{{ $fact }}: {{ quote $value }}
{{- end -}}
{{- end -}}

{{/* Removes the facts from rendered YAML that goes into a checksum, or into the controller's settings. */}}
{{- define "hanse.withoutFactLabels" -}}
{{- regexReplaceAll "\n *guard\\.hanse/[a-z]+: .*" . "" -}}
{{- end -}}

{{/*
The rules for an installed .datacenter and its .switches (see "hanse.enabledSwitches"), as a JSON list. They hold even while the servers
are deleted. With a .cluster, they include "hanse.externalServerRules".
*/}}
{{- define "hanse.datacenterRules" -}}
{{- $rules := list (dict "fact" "datacenter" "installed" (include "hanse.asFact" .datacenter) "rejects" ""
      "message" (printf "cannot change global.datacenter from %q to \"{value}\": stored data, certificates and other datacenters refer to the current name. Install a new release instead" .datacenter)) -}}
{{- $rules = concat $rules (include "hanse.switchRules" .switches | fromJsonArray) -}}
{{- if .cluster -}}{{- $rules = concat $rules (include "hanse.externalServerRules" . | fromJsonArray) -}}{{- end -}}
{{- toJson $rules -}}
{{- end -}}

{{/* The rules for installed servers with a .name prefix, a .namespace, a .release, .replicas and .storage, as a JSON list. */}}
{{- define "hanse.serverRules" -}}
{{- $tooFew := until (div (add1 .replicas) 2 | int) | join "|" -}}
{{- $storage := include "hanse.asSize" .storage -}}
{{- list
      (dict "fact" "name" "installed" (include "hanse.asFact" .name) "rejects" ""
        "message" (printf "cannot change global.name (or fullnameOverride) from %q to \"{value}\": the servers would be recreated without their data. Set global.name to %q" .name .name))
      (dict "fact" "release" "installed" (include "hanse.asFact" .release) "rejects" ""
        "message" (printf "cannot change the release name from %q to \"{value}\": the Services would select no pods. Keep the release name %q, or give a second release its own global.name" .release .release))
      (dict "fact" "namespace" "installed" .namespace "rejects" ""
        "message" (printf "cannot move the release from namespace %q to \"{value}\": the servers would be recreated without their data. Keep the namespace, or give a second release its own global.name" .namespace))
      (dict "fact" "replicas" "installed" (toString (int .replicas)) "rejects" (printf "^(%s)$" $tooFew)
        "message" (printf "cannot reduce server.replicas from %d to {value} in one step: the remaining servers would lose quorum. Scale from 7 to 5, then to 3. To get to one server, take a snapshot (consul snapshot save), reinstall, and restore it" (int .replicas)))
      (dict "fact" "storage" "installed" $storage "rejects" ""
        "message" (printf "cannot change server.storage from %s to {value}: a StatefulSet's volume claim templates are immutable. Keep the value, and resize the PersistentVolumeClaims directly" $storage))
    | toJson -}}
{{- end -}}

{{/* The rules for an installed release with external servers, as a JSON list. @param its .cluster, .name prefix, .namespace and .release */}}
{{- define "hanse.externalServerRules" -}}
{{- $rules := list (dict "fact" "replicas" "installed" "0" "rejects" ""
      "message" "cannot switch from external servers to the chart's own: they would start a new, empty datacenter. Uninstall the release first") -}}
{{- range $fact, $what := dict "cluster" "externalServers.clusterName" "name" "global.name (or fullnameOverride)" "namespace" "the namespace" "release" "the release name" -}}
{{- $rules = append $rules (dict "fact" $fact "installed" (get $ $fact | include "hanse.asFact") "rejects" "."
      "message" (printf "cannot change %s from %q to \"{value}\": running pods and the cluster's data on the servers depend on it. Keep it, or uninstall the release first" $what (get $ $fact))) -}}
{{- end -}}
{{- toJson $rules -}}
{{- end -}}

{{/* The annotation in which the servers' StatefulSet records its rules. */}}
{{- define "hanse.serverRulesAnnotation" -}}
{{- $facts := include "hanse.facts" . | fromJson -}}
guard.hanse/rules: {{ include "hanse.serverRules" (set $facts "replicas" (int $facts.replicas)) | quote }}
{{- end -}}

{{/*
An error if the installed servers are too old for a rolling upgrade. If the release's record has no version, only their image's tag can
tell it. @param list: the installed StatefulSet, root context
*/}}
{{- define "hanse.unsupportedRelease" -}}
{{- $servers := first . -}}{{- $namespace := (last .).Release.Namespace -}}
{{- $record := lookup "v1" "ConfigMap" $namespace (print (trimSuffix "-server" $servers.metadata.name) "-release") -}}
{{- $image := dig "spec" "template" "spec" "containers" (list dict) $servers | first | dig "image" "" | splitList "@" | first -}}
{{- $tag := trimPrefix (include "hanse.repositoryOf" $image) $image | trimPrefix ":" | trimPrefix "v" -}}
{{- $version := regexFind "^0\\.[1-9][0-9]?\\.(0|[1-9][0-9]?)\\b" (dig "data" "version" $tag $record) -}}
{{- if and $version (semverCompare "<0.6.0" $version) -}}
cannot upgrade from Hanse {{ $version }}: a rolling upgrade is supported only from 0.6.0. Upgrade to 0.6.0 first, and restart the injected pods.
{{- "" }} Or accept downtime: run "kubectl delete statefulset {{ $servers.metadata.name }} --namespace {{ $namespace }}", which keeps the volumes, repeat the upgrade, and restart the injected pods
{{- end -}}
{{- end -}}

{{/* Errors for changes that an upgrade cannot make, as a JSON list. Empty if Helm has no cluster access, as with "helm template". */}}
{{- define "hanse.upgradeErrors" -}}
{{- $name := include "hanse.name" . -}}{{- $rules := list -}}{{- $errors := (include "hanse.imageChoice" . | fromJson).errors -}}
{{- $config := lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-controller-config" $name) -}}
{{- /* If the name prefix changed, only the labels identify a release with external servers. */ -}}
{{- if and .Release.IsUpgrade (not $config) -}}
{{- range (lookup "v1" "ConfigMap" .Release.Namespace "").items -}}
{{- $labels := default dict .metadata.labels -}}
{{- if and (hasKey $labels "guard.hanse/cluster") (eq (get $labels "release") $.Release.Name) (eq (get $labels "component") "controller") -}}{{- $config = . -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- $settings := dict -}}
{{- with $config.data -}}
{{- $settings = merge (get . "controller.json" | fromJson) (get . "further.json" | default "{}" | fromJson) -}}
{{- $extra := dig "data" "extra-from-values.json" "" (lookup "v1" "ConfigMap" $.Release.Namespace (print $settings.name "-server-config")) -}}
{{- $switches := include "hanse.enabledSwitches" (dict "settings" $settings "extraConfig" $extra) | fromJson -}}
{{- $rules = include "hanse.datacenterRules" (set $settings "switches" $switches) | fromJsonArray -}}
{{- end -}}
{{- $servers := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-server" $name) -}}
{{- /* If the name prefix changed, only the labels identify this release's servers. */ -}}
{{- if and .Release.IsUpgrade (not $servers) -}}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items -}}
{{- $labels := default dict .metadata.labels -}}
{{- if and (eq (get $labels "app") "consul") (eq (get $labels "release") $.Release.Name) (eq (get $labels "component") "server") -}}{{- $servers = . -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- if and (include "hanse.hasExternalServers" .) (or $servers $settings) (not $settings.cluster) -}}
{{- $errors = append $errors "cannot switch from the release's own servers to external servers: the upgrade would delete the servers that running pods depend on. Uninstall the release first" -}}
{{- $servers = dict -}}
{{- end -}}
{{- with $servers -}}
{{- $installed := dict "name" (trimSuffix "-server" .metadata.name) "release" (dig "metadata" "labels" "release" $.Release.Name .)
      "namespace" $.Release.Namespace "replicas" (int .spec.replicas) "storage" (index .spec.volumeClaimTemplates 0).spec.resources.requests.storage -}}
{{- $rules = concat $rules (include "hanse.serverRules" $installed | fromJsonArray) -}}
{{- with include "hanse.unsupportedRelease" (list . $) -}}{{- $errors = append $errors . -}}{{- end -}}
{{- if ne (include "hanse.serfHostPort" . | int | ne 0) $.Values.server.exposeGossipAndRPCPorts -}}
{{- $errors = append $errors (print "cannot change the servers' host ports in place, because Kubernetes would leave the UDP ports as they are. " (include "hanse.hostPortRemedy" (list . $))) -}}
{{- end -}}
{{- with dig "metadata" "name" "" (index .spec.volumeClaimTemplates 0) -}}
{{- if ne . (include "hanse.claimPrefix" $) -}}
{{- $errors = append $errors (printf "cannot change server.claimPrefix from %q to %q: the servers would start without their data. Keep the value, or see docs/guides/migrate-from-consul-on-kubernetes.md to replace Consul's servers" . (include "hanse.claimPrefix" $)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $facts := include "hanse.facts" . | fromJson -}}
{{- range $rules -}}
{{- $value := get $facts .fact -}}
{{- if and (ne $value .installed) (regexMatch .rejects $value) -}}{{- $errors = append $errors (replace "{value}" $value .message) -}}{{- end -}}
{{- end -}}
{{- toJson $errors -}}
{{- end -}}
