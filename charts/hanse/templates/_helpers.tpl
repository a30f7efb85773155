{{/* Prefix for all object names. */}}
{{- define "hanse.name" -}}
{{- if .Values.global.name -}}
{{- .Values.global.name | trunc 63 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-consul" .Release.Name | trunc 63 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{/* Labels for all objects. They match Consul's chart, because scripts and dashboards select by them. */}}
{{- define "hanse.labels" -}}
app: consul
chart: consul-helm
heritage: {{ .Release.Service }}
release: {{ .Release.Name }}
{{- include "hanse.factLabels" . }}
{{- end -}}

{{/* Named templates from Consul's chart, which templated strings in values may include. */}}
{{- define "consul.name" -}}consul{{- end -}}
{{- define "consul.fullname" -}}{{- include "hanse.name" . -}}{{- end -}}
{{- define "consul.chart" -}}consul-helm{{- end -}}

{{/* The Envoy image. If values written for Consul's chart name an unsupported version, the default version is used instead. */}}
{{- define "hanse.envoyImage" -}}
{{- $newest := "v1.40.2" -}}
{{- if include "hanse.isOldEnvoy" . -}}{{- regexReplaceAll "[^/]*$" .Values.global.imageEnvoy (printf "envoy:%s" $newest) -}}
{{- else -}}{{- .Values.global.imageEnvoy | default (printf "envoyproxy/envoy:%s" $newest) -}}{{- end -}}
{{- end -}}
{{/* The minor version in the tag of global.imageEnvoy, if it has one. */}}
{{- define "hanse.envoyVersion" -}}
{{- regexFind ":(?:[a-z-]*)v[0-9]+\\.[0-9]+" (toString .Values.global.imageEnvoy) | regexFind "[0-9]+\\.[0-9]+" -}}
{{- end -}}
{{- define "hanse.isOldEnvoy" -}}
{{- with include "hanse.envoyVersion" . -}}{{- if semverCompare "<1.38" . -}}true{{- end -}}{{- end -}}
{{- end -}}
{{- define "hanse.isConsulImage" -}}
{{- $name := regexReplaceAll "(@.*|:[^/]*)$" (toString .Values.global.image) "" -}}
{{- if and (regexMatch "(^|/)consul([-_][a-z0-9_-]*)?$" $name) (not (contains "hanse" (toString .Values.global.image))) -}}true{{- end -}}
{{- end -}}

{{/* server.extraConfig, rendered as a string. */}}
{{- define "hanse.extraConfig" -}}
{{- $extra := .Values.server.extraConfig -}}
{{- if not $extra -}}{}{{- else if kindIs "string" $extra -}}{{- tpl $extra . -}}{{- else -}}{{- toPrettyJson $extra -}}{{- end -}}
{{- end -}}

{{/* The primary_datacenter in server.extraConfig. Guides for a primary outside Kubernetes set it there. */}}
{{- define "hanse.primaryInExtraConfig" -}}
{{- $line := regexFind "(?m)^(?:[^#/\n]|/[^/\n])*?\"?\\bprimary_datacenter\"?\\s*[:=]\\s*\"[^\"]*\"" (include "hanse.extraConfig" .) -}}
{{- regexReplaceAll "(?s)^.*\"([^\"]*)\"$" $line "${1}" | lower -}}
{{- end -}}

{{/* Whether server.extraVolumes loads a federation secret, which only secondaries do. */}}
{{- define "hanse.hasFederationSecret" -}}
{{- range $volume := .Values.server.extraVolumes -}}{{- range $item := $volume.items -}}
{{- if and (eq (toString $volume.load) "true") (eq (toString $item.key) "serverConfigJSON") -}}true{{- end -}}
{{- end -}}{{- end -}}
{{- end -}}

{{/* Whether this datacenter is a secondary. */}}
{{- define "hanse.secondary" -}}
{{- $primary := .Values.global.federation.primaryDatacenter -}}
{{- if .Values.global.federation.invitation.secretName -}}true
{{- else if .Values.global.federation.enabled -}}
{{- if $primary -}}{{- if ne $primary .Values.global.datacenter -}}true{{- end -}}{{- else if include "hanse.hasFederationSecret" . -}}true{{- end -}}
{{- end -}}
{{- end -}}

{{/* The name and key of the Secret that holds the CA certificate. */}}
{{- define "hanse.caCertSecret" -}}
{{- .Values.global.tls.caCert.secretName | default (printf "%s-ca-cert" (include "hanse.name" .)) -}}
{{- end -}}
{{- define "hanse.caCertKey" -}}
{{- if .Values.global.tls.caCert.secretName -}}
{{- .Values.global.tls.caCert.secretKey | default "tls.crt" -}}
{{- else -}}tls.crt{{- end -}}
{{- end -}}

{{/* Whether servers need certificates: with TLS enabled, or with several servers, because etcd always uses TLS. */}}
{{- define "hanse.serverCertificates" -}}
{{- if and (not (include "hanse.hasExternalServers" .)) (or .Values.global.tls.enabled (gt (int .Values.server.replicas) 1)) -}}true{{- end -}}
{{- end -}}

{{/* Whether the chart has roles for people. They may forward any port of a server, and etcd authenticates its clients only with certificates. */}}
{{- define "hanse.hasAccessRoles" -}}
{{- $acls := .Values.global.acls -}}
{{- if and (ne (toString $acls.accessRoles) "false") $acls.manageSystemACLs (or .Values.global.tls.enabled (include "hanse.hasExternalServers" .)) -}}true{{- end -}}
{{- end -}}

{{/* The name and key of the Secret that holds the gossip key. The name is empty if gossip is not encrypted. */}}
{{- define "hanse.gossipSecret" -}}
{{- if .Values.global.gossipEncryption.autoGenerate -}}
{{- printf "%s-gossip-encryption-key" (include "hanse.name" .) -}}
{{- else -}}{{- .Values.global.gossipEncryption.secretName -}}{{- end -}}
{{- end -}}
{{- define "hanse.gossipKey" -}}
{{- if .Values.global.gossipEncryption.autoGenerate -}}key{{- else -}}{{- .Values.global.gossipEncryption.secretKey | default "key" -}}{{- end -}}
{{- end -}}

{{/* The port and scheme that components use for the HTTP API. */}}
{{- define "hanse.apiPort" -}}
{{- and (include "hanse.hasExternalServers" .) .Values.externalServers.httpsPort | default (ternary 8501 8500 .Values.global.tls.enabled) | int -}}
{{- end -}}
{{- define "hanse.apiScheme" -}}{{- ternary "https" "http" .Values.global.tls.enabled -}}{{- end -}}

{{/* The servers' gRPC port. */}}
{{- define "hanse.grpcPort" -}}{{- and (include "hanse.hasExternalServers" .) .Values.externalServers.grpcPort | default 8502 | int -}}{{- end -}}

{{/* The environment with which a CLI command reaches the servers. */}}
{{- define "hanse.serverAddressEnv" -}}
- name: CONSUL_HTTP_ADDR
  value: {{ include "hanse.apiScheme" . }}://{{ include "hanse.name" . }}-server.{{ .Release.Namespace }}.svc:{{ include "hanse.apiPort" . }}
{{- if include "hanse.usesCaSecret" . }}
- name: CONSUL_CACERT
  value: /consul/tls/ca/tls.crt
{{- end }}
{{- with include "hanse.tlsServerName" . }}
- name: CONSUL_TLS_SERVER_NAME
  value: {{ quote . }}
{{- end }}
{{- end -}}

{{/* The servers' LAN gossip port. */}}
{{- define "hanse.serfLanPort" -}}{{- (include "hanse.serfLanChoice" . | fromJson).port | int -}}{{- end -}}

{{/* The LAN gossip "port", and the "obstacle" if that is not the one in the values, as JSON. */}}
{{- define "hanse.serfLanChoice" -}}
{{- if not .SerfLanChoice -}}
{{- $port := dig "ports" "serflan" "port" 0 .Values.server | default 8301 | int -}}{{- $obstacle := "" -}}
{{- if or (lt $port 1024) (gt $port 65535) (has $port (list 2379 2380 8300 8302 8500 8501 8502 8600)) -}}
{{- $port = 8301 -}}{{- $obstacle = "must be from 1024 to 65535, and differ from the servers' other ports" -}}
{{- end -}}
{{- if .Values.server.exposeGossipAndRPCPorts -}}
{{- $servers := lookup "apps/v1" "StatefulSet" .Release.Namespace (print (include "hanse.name" .) "-server") -}}
{{- $installed := include "hanse.serfHostPort" $servers | int -}}
{{- if and $installed (ne $installed $port) -}}
{{- $port = $installed -}}{{- $obstacle = $obstacle | default (printf "the servers keep the host port %d, which cannot change in place. %s" $installed (include "hanse.hostPortRemedy" (list $servers .))) -}}
{{- end -}}
{{- end -}}
{{- $_ := set . "SerfLanChoice" (dict "port" $port "obstacle" $obstacle) -}}
{{- end -}}
{{- toJson .SerfLanChoice -}}
{{- end -}}

{{/* The host port of LAN gossip; empty or 0 without one. @param the installed StatefulSet */}}
{{- define "hanse.serfHostPort" -}}
{{- range dig "spec" "template" "spec" "containers" (list dict) . | first | dig "ports" list -}}
{{- if eq (toString .name) "serflan-tcp" -}}{{- int .hostPort -}}{{- end -}}
{{- end -}}
{{- end -}}

{{/* A patch identifies a container's port by its number alone, so it would change only the TCP ports. @param list: the StatefulSet, root context */}}
{{- define "hanse.hostPortRemedy" -}}
Run this, which keeps the pods running, and repeat the upgrade: kubectl delete statefulset {{ (first .).metadata.name }} --namespace {{ (last .).Release.Namespace }} --cascade=orphan
{{- end -}}

{{/* The name of the servers' volume claim template. */}}
{{- define "hanse.claimPrefix" -}}{{- .Values.server.claimPrefix | default (print "data-" .Release.Namespace) -}}{{- end -}}

{{/* Returns "true" if the value is true, or if it is "-" and global.enabled is true. */}}
{{- define "hanse.isOn" -}}
{{- $value := index . 0 -}}{{- $root := index . 1 -}}
{{- if eq (toString $value) "-" -}}{{- if $root.Values.global.enabled -}}true{{- end -}}{{- else if $value -}}true{{- end -}}
{{- end -}}

{{/* Returns "true" if global.openshift.enabled applies. On other platforms, nothing assigns users or UID ranges. */}}
{{- define "hanse.onOpenShift" -}}
{{- if and .Values.global.openshift.enabled (.Capabilities.APIVersions.Has "security.openshift.io/v1") -}}true{{- end -}}
{{- end -}}

{{/* Pod and container security contexts that satisfy the "restricted" Pod Security Standard. */}}
{{- define "hanse.podSecurity" -}}
{{- include "hanse.confined" (list (include "hanse.defaultPodSecurity" .) .Values.global.podSecurityContext) -}}
{{- end -}}
{{- define "hanse.defaultPodSecurity" -}}
runAsNonRoot: true
{{- if not (include "hanse.onOpenShift" .) }}
runAsUser: 1000
runAsGroup: 1000
fsGroup: 1000
{{- end }}
fsGroupChangePolicy: OnRootMismatch
seccompProfile:
  type: RuntimeDefault
{{- end -}}
{{- define "hanse.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: [ALL]
{{- end -}}

{{/* The volume source for an entry of extraVolumes. */}}
{{- define "hanse.extraVolume" -}}
{{ .type }}:
  {{ ternary "secretName" "name" (eq .type "secret") }}: {{ .name }}
  {{- with .items }}
  items:
    {{- range . }}
    - { key: {{ .key }}, path: {{ .path }} }
    {{- end }}
  {{- end }}
{{- end -}}

{{/* Renders a value as YAML. A string is evaluated as a template. */}}
{{- define "hanse.asYaml" -}}
{{- $value := index . 0 -}}{{- $root := index . 1 -}}
{{- if kindIs "string" $value -}}{{- tpl $value $root -}}{{- else -}}{{- toYaml $value -}}{{- end -}}
{{- end -}}

{{/* Merges maps, each of which may be null or a YAML string, into JSON with string values. Earlier maps win. @param list: maps…, root context */}}
{{- define "hanse.mergedStrings" -}}
{{- $all := dict -}}{{- $root := last . -}}
{{- range initial . | compact | reverse -}}
{{- $map := include "hanse.asYaml" (list . $root) | fromYaml -}}
{{- if hasPrefix "error " (toString $map.Error) -}}{{- fail (printf "\n\nlabels and annotations must be YAML maps, not %s\n" (toJson .)) -}}{{- end -}}
{{- range $key, $value := $map -}}
{{- if not (kindIs "invalid" $value) -}}{{- $_ := set $all $key (ternary $value (toJson $value) (kindIs "string" $value)) -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $all -}}
{{- end -}}

{{/* The field "annotations" with the result of "hanse.mergedStrings", or nothing if that is empty. */}}
{{- define "hanse.annotations" -}}
{{- with include "hanse.mergedStrings" . | fromJson -}}{{- dict "annotations" . | toYaml -}}{{- end -}}
{{- end -}}
