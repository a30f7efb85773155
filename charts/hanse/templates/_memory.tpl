{{/*
Warnings about memory limits that suit Consul's programs, but not those that run on Node. docs/reference/sizing.md has the
measurements behind the minimums.
*/}}

{{/* The bytes in a Kubernetes quantity, rounded up. 0 if it is invalid, which the API server reports. */}}
{{- define "hanse.quantityBytes" -}}
{{- $text := toString . | trim -}}{{- $unit := regexFind "[A-Za-z]*$" $text -}}
{{- $factors := dict "" 1 "n" 1e-9 "u" 1e-6 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18
      "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 "Ei" 0x1p60 -}}
{{- $number := trimSuffix $unit $text -}}
{{- if regexMatch "^\\+?([0-9]{1,30}\\.?[0-9]{0,30}|\\.[0-9]{1,30})([eE][-+]?[0-9]{1,2})?$" $number -}}
{{- mulf (float64 $number) (get $factors $unit | default 0) | ceil -}}
{{- else -}}0{{- end -}}
{{- end -}}

{{/* One line for each limit that is too low, as a JSON list. */}}
{{- define "hanse.lowMemoryLines" -}}
{{- $lines := list -}}
{{- with .Values -}}
{{- $inject := .connectInject -}}{{- $mesh := .meshGateway -}}
{{- $hasEnvoyGateway := or (and $mesh.enabled (eq $mesh.proxy "Envoy")) .ingressGateways.enabled .terminatingGateways.enabled $inject.apiGateway.enabled -}}
{{- /* The section with the resources, the minimum in MiB, and whether the container runs. */ -}}
{{- range list
      (list "server" 320 (not (include "hanse.hasExternalServers" $)))
      (list "controller" 128 true)
      (list "client" 128 (include "hanse.runsClients" $))
      (list "dns.proxy" 96 (include "hanse.hasDnsProxy" $))
      (list "meshGateway" 96 (and $mesh.enabled (ne $mesh.proxy "Envoy")))
      (list "meshGateway.tunnel" 96 (include "hanse.tunnelRole" $))
      (list "connectInject.cni" 96 (and $inject.enabled $inject.cni.enabled))
      (list "connectInject.initContainer" 96 $inject.enabled)
      (list "global.gatewayInitContainer" 96 $hasEnvoyGateway) -}}
{{- if last . -}}
{{- $section := $.Values.AsMap -}}{{- $least := index . 1 -}}
{{- range first . | splitList "." -}}{{- $section = get $section . -}}{{- end -}}
{{- $limits := (include "hanse.asYaml" (list (default dict $section.resources) $) | fromYaml).limits -}}
{{- $bytes := ternary $limits dict (kindIs "map" $limits) | dig "memory" 0 | include "hanse.quantityBytes" | float64 -}}
{{- /* Kubernetes takes 0 for no limit. */ -}}
{{- if and $bytes (lt $bytes (mulf $least 0x1p20)) -}}
{{- $lines = append $lines (printf "%s.resources.limits.memory: %dMi is too low for Hanse; set at least %dMi" (first .) (divf $bytes 0x1p20 | floor | int) $least) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $lines -}}
{{- end -}}
