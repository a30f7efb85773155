{{- include "hanse.normalizeValues" . }}
{{- $name := include "hanse.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $labels := include "hanse.labels" . }}
{{- $facts := include "hanse.facts" . | fromJson }}
# What the chart knows about this revision. No pod mounts this ConfigMap, so a change restarts nothing.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-release
  namespace: {{ $namespace }}
  labels:
    {{- $labels | nindent 4 }}
    component: guard
  annotations:
    guard.hanse/rules: {{ include "hanse.datacenterRules" (dict "datacenter" .Values.global.datacenter "switches" (include "hanse.ownEnabledSwitches" . | fromJson)
      "cluster" $facts.cluster "name" $name "namespace" $namespace "release" .Release.Name) | quote }}
data:
  version: {{ quote .Chart.AppVersion }}
  ignored-values: {{ include "hanse.ignoredValueLines" . | fromJsonArray | join "\n" | quote }}
  {{- with include "hanse.lowMemoryLines" . | fromJsonArray }}
  low-memory: {{ join "\n" . | quote }}
  {{- end }}
  finalizers: {{ include "hanse.mayHaveFinalizers" . | quote }}
  objects: |
    {{- include "hanse.inventory" . | trim | nindent 4 }}
