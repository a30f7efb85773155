{{/*
The standard settings of every workload. Unless noted, each template takes a workload, which is a dict of:
- "root": the root context
- "of": the workload's section of the values
- "component", and "gateway" for an ingress, terminating or API gateway: the labels that select its pods
- "name": the name of its objects
*/}}

{{/* The labels that select a workload's pods. They cannot change, because selectors are immutable. */}}
{{- define "hanse.selector" -}}
app: consul
release: {{ .root.Release.Name | quote }}
component: {{ .component }}
{{- with .gateway }}
gateway: {{ quote . }}
{{- end }}
{{- end -}}

{{/* The user's labels without those that the chart or the controller interprets, as JSON. @param list: maps…, root context */}}
{{- define "hanse.extraLabels" -}}
{{- omit (include "hanse.mergedStrings" . | fromJson) "app" "chart" "heritage" "release" "component" "gateway" "hasDNS" "hanse-instance-routing" "hanse-tunnel" | toJson -}}
{{- end -}}

{{/* The metadata of a workload's objects. With .namespace, they are outside the release namespace. */}}
{{- define "hanse.workloadMetadata" -}}
name: {{ .name }}
namespace: {{ .namespace | default .root.Release.Namespace }}
labels:
  {{- include "hanse.labels" .root | nindent 2 }}
  component: {{ .component }}
  {{- with include "hanse.extraLabels" (list .root.Values.global.extraLabels .root) | fromJson }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end -}}

{{/* A workload's ServiceAccount. Only one with .usesKubernetesApi mounts its token. */}}
{{- define "hanse.serviceAccount" -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "hanse.workloadMetadata" . | nindent 2 }}
  {{- include "hanse.annotations" (list .of.serviceAccount.annotations .root) | nindent 2 }}
{{- if not .usesKubernetesApi }}
automountServiceAccountToken: false
{{- end }}
{{- end -}}

{{/*
The metadata of a pod template. The user's values cannot replace .labels and .annotations, but can replace the annotations for
Prometheus in .scraped. @param list: workload, dict
*/}}
{{- define "hanse.podMetadata" -}}
{{- $workload := first . -}}{{- $own := last . -}}{{- $root := $workload.root -}}
{{- $extra := include "hanse.extraLabels" (list $workload.of.extraLabels $root.Values.global.extraLabels $root) | fromJson -}}
{{- $recommended := dict "app.kubernetes.io/name" "hanse" "app.kubernetes.io/instance" $root.Release.Name "app.kubernetes.io/component" $workload.component -}}
labels:
  {{- include "hanse.mergedStrings" (list (include "hanse.selector" $workload | fromYaml) (dict "chart" "consul-helm") $own.labels $extra $recommended $root) | fromJson | toYaml | nindent 2 }}
{{ include "hanse.annotations" (list $own.annotations $workload.of.annotations $own.scraped $root) }}
{{- end -}}

{{/* The pod security context, confined further by the workload's securityContext. */}}
{{- define "hanse.workloadSecurity" -}}
{{- $own := include "hanse.asYaml" (list (default dict .of.securityContext) .root) | fromYaml -}}
{{- include "hanse.confined" (list (include "hanse.podSecurity" .root) $own) -}}
{{- end -}}

{{/*
The scheduling fields and pull secrets of a pod. The default spread is only a preference, so that a single node can run all pods.
A workload with .isDaemonSet has no spread.
*/}}
{{- define "hanse.placement" -}}
{{- $root := .root -}}{{- $of := .of -}}
{{- $pods := dict "matchLabels" (include "hanse.selector" . | fromYaml) -}}
{{- $selector := include "hanse.asYaml" (list (default dict $of.nodeSelector) $root) | fromYaml -}}
{{- if hasKey $selector "Error" -}}{{- fail (printf "\n\nnodeSelector of the %s must be a YAML map\n" .component) -}}{{- end -}}
{{- $of = set (omit $of "nodeSelector") "nodeSelector" (merge $selector (dict "kubernetes.io/os" "linux")) -}}
{{- range $field := list "nodeSelector" "tolerations" "affinity" }}
{{- with get $of $field }}
{{ $field }}:
  {{- include "hanse.asYaml" (list . $root) | nindent 2 }}
{{- end }}
{{- end }}
{{- if not (or $of.affinity .isDaemonSet) }}
affinity:
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector: {{ toJson $pods }}
{{- end }}
{{- $constraints := list }}
{{- if or $of.topologySpreadConstraints (kindIs "slice" $of.topologySpreadConstraints) }}
{{- $constraints = include "hanse.asYaml" (list $of.topologySpreadConstraints $root) | fromYamlArray }}
{{- else if not .isDaemonSet }}
{{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
{{- $constraint := dict "maxSkew" 1 "topologyKey" . "whenUnsatisfiable" "ScheduleAnyway" }}
{{- /* Otherwise a rollout counts the pods that it is about to delete, and can leave all new pods in one zone. */}}
{{- if and (ne $.component "server") (semverCompare ">=1.27-0" $root.Capabilities.KubeVersion.Version) }}
{{- $_ := set $constraint "matchLabelKeys" (list "pod-template-hash") }}
{{- end }}
{{- $constraints = append $constraints $constraint }}
{{- end }}
{{- end }}
{{- with $constraints }}
topologySpreadConstraints:
  {{- range . }}
  {{- if not (kindIs "map" .) }}{{- fail (printf "\n\ntopologySpreadConstraints of the %s must be a YAML list of constraints\n" $.component) }}{{- end }}
  {{- /* A constraint without a selector would count no pods. */}}
  - {{ set (deepCopy .) "labelSelector" (default $pods .labelSelector) | toJson }}
  {{- end }}
{{- end }}
{{- /* Anyone who can create a Gateway gets API gateway pods, so those must not preempt others by default. */}}
{{- with $of.priorityClassName | default (ternary "" (include "hanse.priorityClass" $root) (eq .component "api-gateway")) }}
priorityClassName: {{ . | quote }}
{{- end }}
{{- with $root.Values.global.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* The name of the chart's PriorityClass; empty if it has none. @param root context */}}
{{- define "hanse.priorityClass" -}}
{{- if ne (toString .Values.global.createPriorityClass) "false" -}}
{{- include "hanse.name" . }}-{{ .Release.Namespace -}}
{{- end -}}
{{- end -}}

{{/* A container's probes, with the fields that the user replaces. @param list: workload, dict of the chart's probes by field name */}}
{{- define "hanse.probes" -}}
{{- $of := (first .).of -}}
{{- range $field, $probe := last . }}
{{- $own := default dict (get (pick $of "readinessProbe" "livenessProbe") $field) }}
{{- if pick $own "httpGet" "tcpSocket" "exec" "grpc" }}{{- $probe = omit $probe "httpGet" "tcpSocket" }}{{- end }}
{{- if ne (toString $own.enabled) "false" }}
{{ $field }}: {{ mergeOverwrite (deepCopy $probe) (omit $own "enabled") | toJson }}
{{- end }}
{{- end }}
{{- end -}}

{{/*
A workload's PodDisruptionBudget, if disruptionBudget.enabled is true, or is unset and .hasBudget is true. By default it allows one eviction
at a time, also for a single replica. With .needsQuorum, unready pods are protected too, because they may be about to rejoin.
*/}}
{{- define "hanse.disruptionBudget" -}}
{{- $budget := .of.disruptionBudget -}}
{{- if ternary $budget.enabled .hasBudget (kindIs "bool" $budget.enabled) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "hanse.workloadMetadata" . | nindent 2 }}
spec:
  {{- if $budget.minAvailable }}
  minAvailable: {{ $budget.minAvailable }}
  {{- else }}
  maxUnavailable: {{ $budget.maxUnavailable | default 1 }}
  {{- end }}
  {{- if and (not .needsQuorum) (semverCompare ">=1.27-0" .root.Capabilities.KubeVersion.Version) }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector:
    matchLabels:
      {{- include "hanse.selector" . | nindent 6 }}
{{- end }}
{{- end -}}

{{/*
The start of a Deployment, up to its number of replicas. An autoscaled Deployment has no such field. But Kubernetes scales to
one pod when an upgrade removes the field, so a Deployment that has had it gets its current number instead. The controller does the same
for API gateways.
Helm 4 cannot undo "kubectl scale" without a conflict, so that number stays until the value changes, unless it is 0.
*/}}
{{- define "hanse.scalableDeployment" -}}
{{- $replicas := .of.replicas -}}{{- $marker := "hanse/replicas-omitted" -}}
{{- $isOfChart := ne .component "api-gateway" -}}{{- $installed := dict -}}
{{- $mayConflict := and $isOfChart (hasPrefix "v4" .root.Capabilities.HelmVersion.Version) -}}
{{- if and $isOfChart (or $mayConflict .of.autoscaling.enabled) -}}{{- $installed = lookup "apps/v1" "Deployment" .root.Release.Namespace .name -}}{{- end -}}
{{- $current := dig "spec" "replicas" "" $installed -}}{{- $annotations := dig "metadata" "annotations" dict $installed -}}
{{- $isScaled := and $mayConflict (ne (include "hanse.isScaledByOthers" $installed) "") -}}
{{- if .of.autoscaling.enabled -}}
{{- $replicas = ternary "" $current (or $isScaled (hasKey $annotations $marker)) -}}
{{- else if and $isScaled $current (ne (int $current) (int $replicas)) (eq (get $annotations "hanse/replicas") (toString $replicas)) -}}
{{- $_ := set .root "Scaled" (set (default dict .root.Scaled) .name $current) -}}
{{- $replicas = $current -}}
{{- end -}}
{{- $isOmitted := eq (toString $replicas) "" -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "hanse.workloadMetadata" . | nindent 2 }}
  {{- if $isOmitted }}
  annotations:
    {{ $marker }}: "true"
  {{- else if and $mayConflict (not .of.autoscaling.enabled) }}
  annotations:
    hanse/replicas: {{ quote .of.replicas }}
  {{- end }}
spec:
  {{- if not $isOmitted }}
  replicas: {{ $replicas }}
  {{- end }}
{{- end -}}

{{/* A gateway's HorizontalPodAutoscaler, if it has one. */}}
{{- define "hanse.autoscaler" -}}
{{- $scaling := .of.autoscaling -}}
{{- if $scaling.enabled }}
{{- $least := $scaling.minReplicas | default .of.replicas | default 1 | int }}
{{- $most := $scaling.maxReplicas | default (max 10 $least) | int }}
{{- if lt $most $least }}{{- fail (printf "\n\nautoscaling.maxReplicas of the %s is %d: it must be at least the minimum, %d\n" .component $most $least) }}{{- end }}
{{- $target := dict "type" "Utilization" "averageUtilization" ($scaling.targetCPUUtilizationPercentage | default 80) }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  {{- include "hanse.workloadMetadata" . | nindent 2 }}
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: {{ .name }} }
  minReplicas: {{ $least }}
  maxReplicas: {{ $most }}
  metrics: {{ $scaling.metrics | default (list (dict "type" "Resource" "resource" (dict "name" "cpu" "target" $target))) | toJson }}
  {{- with $scaling.behavior }}
  behavior: {{ toJson . }}
  {{- end }}
{{- end }}
{{- end -}}

{{/* The number of controller pods. @param root context */}}
{{- define "hanse.controllerReplicas" -}}
{{- $own := .Values.controller.replicas -}}
{{- $injector := and .Values.connectInject.enabled .Values.connectInject.replicas -}}
{{- if and (kindIs "invalid" $own) (not $injector) (include "hanse.fitsOneController" .) -}}1
{{- else if kindIs "invalid" $own -}}{{- $injector | default 2 | int -}}
{{- else -}}{{- int $own -}}{{- end -}}
{{- end -}}

{{/* The controller's values, completed with those that Consul's chart has for its injector, as JSON. @param root context */}}
{{- define "hanse.controllerValues" -}}
{{- $own := deepCopy .Values.controller -}}
{{- $injector := ternary .Values.connectInject (dict "serviceAccount" dict "disruptionBudget" dict) .Values.connectInject.enabled -}}
{{- range list "nodeSelector" "tolerations" "affinity" "topologySpreadConstraints" "priorityClassName" -}}
{{- if not (or (get $own .) (kindIs "slice" (get $own .))) -}}{{- $_ := set $own . (get $injector .) -}}{{- end -}}
{{- end -}}
{{- range list "annotations" "extraLabels" -}}
{{- $_ := set $own . (include "hanse.mergedStrings" (list (get $own .) (get $injector .) $) | fromJson) -}}
{{- end -}}
{{- $_ := set $own.serviceAccount "annotations" (include "hanse.mergedStrings" (list $own.serviceAccount.annotations $injector.serviceAccount.annotations .) | fromJson) -}}
{{- $budget := $own.disruptionBudget -}}
{{- /* The injector's budget was written for other pods, so it must not keep a drain from evicting any controller. */ -}}
{{- $inherited := $injector.disruptionBudget -}}{{- $replicas := include "hanse.controllerReplicas" . | int -}}
{{- if and (not (kindIs "bool" $budget.enabled)) (eq (toString $inherited.enabled) "false") -}}{{- $_ := set $budget "enabled" false -}}{{- end -}}
{{- if not (or $budget.minAvailable $budget.maxUnavailable) -}}
{{- $least := toString (default "0" $inherited.minAvailable) -}}
{{- $pods := ternary (div (add (mul (trimSuffix "%" $least | int) $replicas) 99) 100) (int $least) (hasSuffix "%" $least) -}}
{{- if lt (int $pods) $replicas -}}{{- $_ := set $budget "minAvailable" $inherited.minAvailable -}}{{- end -}}
{{- if not (has (toString $inherited.maxUnavailable) (list "0" "0%")) -}}{{- $_ := set $budget "maxUnavailable" $inherited.maxUnavailable -}}{{- end -}}
{{- end -}}
{{- toJson $own -}}
{{- end -}}

{{/*
Why the UI has no Ingress although ui.ingress.enabled is true; empty if it has one. The values may have had it without effect, so an upgrade must
not publish an API without ACLs by surprise. @param root context
*/}}
{{- define "hanse.uiIngressObstacle" -}}
{{- $ingress := .Values.ui.ingress -}}{{- $hasHosts := $ingress.hosts -}}
{{- range $ingress.hosts -}}{{- if not (kindIs "map" .) -}}{{- $hasHosts = false -}}{{- end -}}{{- end -}}
{{- if not $hasHosts -}}requires ui.ingress.hosts, with entries of the form "- host: consul.example.com"
{{- else if and .Release.IsUpgrade (not .Values.global.acls.manageSystemACLs) (not $ingress.withoutACLs) -}}
{{- $installed := lookup "networking.k8s.io/v1" "Ingress" .Release.Namespace (printf "%s-ingress" (include "hanse.name" .)) -}}
{{- if ne (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $installed) .Release.Name -}}
would publish the HTTP API without ACLs; set ui.ingress.withoutACLs to accept that
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Lines for "hanse.ignoredValues" about workloads, metrics and the Ingress, as a JSON list. @param root context */}}
{{- define "hanse.ignoredWorkloadValues" -}}
{{- $lines := list -}}{{- $inject := .Values.connectInject -}}{{- $mesh := .Values.meshGateway -}}
{{- range .Forgiven -}}{{- $lines = append $lines (printf "%s: unknown or invalid value" .) -}}{{- end -}}
{{- if .Values.ui.ingress.enabled -}}
{{- with include "hanse.uiIngressObstacle" . -}}{{- $lines = append $lines (print "ui.ingress.enabled: " .) -}}{{- end -}}
{{- end -}}
{{- if not $inject.enabled -}}
{{- $given := pick $inject "nodeSelector" "tolerations" "affinity" "topologySpreadConstraints" "priorityClassName" "annotations" "extraLabels" "serviceAccount" "disruptionBudget" -}}
{{- range $key, $value := set $given "replicas" (gt (int $inject.replicas) 1) -}}
{{- if include "hanse.enablesAnything" (dict "value" $value) -}}{{- $lines = append $lines (printf "connectInject.%s: requires connectInject.enabled" $key) -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- if .Values.global.metrics.serviceMonitor.enabled -}}
{{- range $key, $what := dict "enabled" "sidecars" "enableAgentMetrics" "servers" "enableGatewayMetrics" "gateways" -}}
{{- if not (include "hanse.hasMetrics" (list $key $)) -}}
{{- $lines = append $lines (printf "global.metrics.serviceMonitor.enabled: the %s serve no metrics; that requires global.metrics.%s" $what (list "enabled" $key | uniq | join " and ")) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if and $mesh.enabled $mesh.hostNetwork (not $mesh.hostNetworkMetrics) .Values.global.metrics.enableGatewayMetrics (not (has "global.metrics.enableGatewayMetrics" .Defaults.followed)) -}}
{{- $lines = append $lines "global.metrics.enableGatewayMetrics: mesh gateways in the host network also require meshGateway.hostNetworkMetrics" -}}
{{- end -}}
{{- toJson $lines -}}
{{- end -}}
