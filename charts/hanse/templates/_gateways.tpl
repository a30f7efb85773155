{{/*
Gateways of all kinds: the values of ingress and terminating gateways, each taken together with the defaults of its kind, and what their
pods have in common with those of mesh gateways.
*/}}

{{/* The sections of the values that list gateways, each with the kind that they are. */}}
{{- define "hanse.listedGateways" -}}
{"ingressGateways": "ingress-gateway", "terminatingGateways": "terminating-gateway"}
{{- end -}}

{{/* Looks at the keys of every listed gateway, as "hanse.lookAtKeys" does, and completes each from the defaults, in place. */}}
{{- define "hanse.takeGateways" -}}
{{- $all := . -}}
{{- range $section, $kind := include "hanse.listedGateways" . | fromJson -}}
{{- $listed := get $all.values $section -}}
{{- if kindIs "map" $listed -}}{{- if and (kindIs "map" $listed.defaults) (kindIs "slice" $listed.gateways) -}}
{{- $known := merge (dict "name" "string") (get $all.known $section).defaults -}}
{{- $consul := (get $all.consul $section).defaults -}}
{{- range $at, $gateway := $listed.gateways -}}
{{- $path := printf "%s.gateways[%d]" $section $at -}}
{{- if kindIs "map" $gateway -}}
{{- include "hanse.lookAtKeys" (dict "values" $gateway "known" $known "consul" $consul "path" (printf "%s." $path) "found" $all.found "isPart" true) -}}
{{- include "hanse.completeGateway" (dict "values" $gateway "known" $known "defaults" $listed.defaults) -}}
{{- else -}}
{{- $_ := set $all.found "refused" (append $all.found.refused (printf "%s is %q: it must be names with their values, among them the name of the gateway" $path (toString $gateway))) -}}
{{- end -}}
{{- end -}}
{{- end -}}{{- end -}}
{{- end -}}
{{- end -}}

{{/* Gives a gateway what it does not say itself. Annotations of both are put together where they are written. */}}
{{- define "hanse.completeGateway" -}}
{{- $values := .values -}}{{- $known := .known -}}
{{- range $key, $value := .defaults -}}
{{- if or (eq $key "annotations") (not (hasKey $known $key)) -}}
{{- else if or (not (hasKey $values $key)) (kindIs "invalid" (get $values $key)) -}}
{{- if kindIs "map" $value -}}{{- $value = omit $value "annotations" -}}{{- end -}}
{{- $_ := set $values $key $value -}}
{{- else if and (kindIs "map" (get $known $key)) (kindIs "map" (get $values $key)) (kindIs "map" $value) -}}
{{- include "hanse.completeGateway" (dict "values" (get $values $key) "known" (get $known $key) "defaults" $value) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Annotations of one gateway and of all of its kind, of which the former count where both say something; nothing where there are none. */}}
{{- define "hanse.gatewayAnnotations" -}}
{{- $all := dict -}}{{- $root := last . -}}
{{- range initial . -}}{{- with . -}}{{- $all = merge $all (include "hanse.asYaml" (list . $root) | fromYaml) -}}{{- end -}}{{- end -}}
{{- with $all -}}{{- dict "annotations" . | toYaml -}}{{- end -}}
{{- end -}}

{{/* Names of objects and services that gateways cannot have, each with whose they are, in JSON. */}}
{{- define "hanse.takenNames" -}}
{{- dict "consul" "the servers" "server" "the servers" "controller" "the controller" "controller-webhook" "the controller" "ui" "the web interface" "dns" "DNS" "expose-servers" "the servers" "auth-method" "the servers" "mesh-gateway" "the mesh gateways" .Values.meshGateway.consulServiceName "the mesh gateways" | toJson -}}
{{- end -}}

{{/* What keeps listed gateways from working, as a list in JSON. */}}
{{- define "hanse.refusedGateways" -}}
{{- $root := . -}}{{- $refuse := list -}}
{{- $prefix := include "hanse.name" . -}}
{{- $longest := sub 62 (len $prefix) -}}
{{- $taken := include "hanse.takenNames" . | fromJson -}}
{{- range $section, $kind := include "hanse.listedGateways" . | fromJson -}}
{{- $listed := get $root.Values $section -}}
{{- if $listed.enabled -}}
{{- range $at, $gateway := $listed.gateways -}}
{{- $path := printf "%s.gateways[%d]" $section $at -}}
{{- $name := $gateway.name | default "" -}}
{{- if not $name -}}{{- $refuse = append $refuse (printf "%s has no name: give it the one that its resource and its intentions have" $path) -}}
{{- else if not (and (regexMatch "^[a-z0-9]([a-z0-9-]*[a-z0-9])?$" $name) (le (len $name) (int $longest))) -}}{{- $refuse = append $refuse (printf "%s.name is %q: it must be at most %d small letters, digits and -" $path $name $longest) -}}
{{- else if hasKey $taken $name -}}{{- $refuse = append $refuse (printf "%s.name is %q, which is the name of %s: give it another one" $path $name (get $taken $name)) -}}
{{- else -}}{{- $_ := set $taken $name $path -}}{{- end -}}
{{- if eq $kind "ingress-gateway" -}}
{{- $ports := dict -}}
{{- if not $gateway.service.ports -}}{{- $refuse = append $refuse (printf "%s.service.ports is empty: name the ports of its listeners, as \"- port: 8080\"" $path) -}}{{- end -}}
{{- range $each := $gateway.service.ports -}}
{{- $port := "" -}}{{- if kindIs "map" $each -}}{{- $port = toString $each.port -}}{{- end -}}
{{- if not (and (regexMatch "^[0-9]{1,5}$" $port) (ge (int $port) 1) (le (int $port) 65535)) -}}{{- $refuse = append $refuse (printf "%s.service.ports has %s: each must be as \"- port: 8080\", with a number from 1 to 65535" $path (toJson $each)) -}}
{{- else if eq $port (include "hanse.readyPort" $root) -}}{{- $refuse = append $refuse (printf "%s.service.ports has %s, at which every gateway says that it is ready: take another one" $path $port) -}}
{{- else if hasKey $ports $port -}}{{- $refuse = append $refuse (printf "%s.service.ports has %s twice: leave one out" $path $port) -}}
{{- else -}}{{- $_ := set $ports $port true -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $refuse -}}
{{- end -}}

{{/* Where Envoys of gateways say that they are ready, as those of pods do. */}}
{{- define "hanse.readyPort" -}}20600{{- end -}}

{{/* What the controller is told of listed gateways, as a list in JSON. */}}
{{- define "hanse.gatewaySettings" -}}
{{- $root := . -}}{{- $gateways := list -}}
{{- range $section, $kind := include "hanse.listedGateways" . | fromJson -}}
{{- $listed := get $root.Values $section -}}
{{- if $listed.enabled -}}
{{- range $gateway := $listed.gateways -}}
{{- $ports := list 8443 -}}
{{- if eq $kind "ingress-gateway" -}}{{- $ports = list -}}{{- range $gateway.service.ports -}}{{- $ports = append $ports (int .port) -}}{{- end -}}{{- end -}}
{{- $gateways = append $gateways (dict "kind" $kind "name" $gateway.name "ports" $ports) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $gateways -}}
{{- end -}}

{{/* What the controller is told of API gateways, in JSON. */}}
{{- define "hanse.apiGatewaySettings" -}}
{{- $class := .Values.connectInject.apiGateway.managedGatewayClass -}}
{{- $manifests := list -}}{{- $taken := include "hanse.takenNames" . | fromJson | keys -}}
{{- if .Values.connectInject.apiGateway.enabled -}}
{{- range include "hanse.gatewaySettings" . | fromJsonArray -}}{{- $taken = append $taken .name -}}{{- end -}}
{{- $service := dict "type" $class.serviceType "ports" list -}}
{{- $gateway := dict "name" "GATEWAY-NAME" "replicas" (int $class.deployment.defaultInstances) "service" $service "serviceAccount" dict "resources" $class.resources "nodeSelector" $class.nodeSelector "tolerations" $class.tolerations -}}
{{- range regexSplit "(?m)^---$" (include "hanse.edgeGateway" (list "api-gateway" $gateway (dict "service" dict "serviceAccount" dict) .)) -1 -}}
{{- with fromYaml . -}}{{- $manifests = append $manifests . -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- dict "enabled" .Values.connectInject.apiGateway.enabled "className" "consul" "manifests" $manifests "taken" (sortAlpha $taken) | toJson -}}
{{- end -}}

{{/* Volumes of a gateway's pod with Envoy. */}}
{{- define "hanse.gatewayVolumes" -}}
- name: tmp
  emptyDir: {}
- name: bootstrap
  emptyDir: { medium: Memory }
{{- if .Values.global.acls.manageSystemACLs }}
{{ include "hanse.loginVolume" . }}
{{- end }}
{{- end -}}
{{- define "hanse.loginVolume" -}}
# Shows the servers who this is, and is good for nothing in Kubernetes itself.
- name: login
  projected:
    sources:
      - serviceAccountToken: { path: token, expirationSeconds: 3600 }
{{- end -}}

{{/* The container that prepares a gateway. @param list: its component, the root */}}
{{- define "hanse.gatewayPreparation" -}}
{{- $component := index . 0 -}}{{- $root := index . 1 -}}
{{- $global := $root.Values.global -}}
{{- $servers := printf "%s-server.%s.svc" (include "hanse.name" $root) $root.Release.Namespace -}}
# Waits until the controller has registered the gateway, and writes what Envoy is started with.
- name: {{ $component }}-init
  image: {{ include "hanse.image" $root | quote }}
  imagePullPolicy: {{ $global.imagePullPolicy | default "IfNotPresent" }}
  securityContext:
    {{- include "hanse.containerSecurity" $root | nindent 4 }}
  env:
    - name: POD_NAME
      valueFrom: { fieldRef: { fieldPath: metadata.name } }
    - name: POD_UID
      valueFrom: { fieldRef: { fieldPath: metadata.uid } }
    - name: NODE_NAME
      valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
    {{- if $global.tls.enabled }}
    - name: HANSE_CA_PEM
      valueFrom: { secretKeyRef: { name: {{ include "hanse.caCertSecret" $root }}, key: {{ include "hanse.caCertKey" $root }} } }
    {{- end }}
  args:
    - k8s
    - pod-init
    - -gateway
    - -pod={{ $root.Release.Namespace }}/$(POD_NAME)
    - -pod-uid=$(POD_UID)
    - -node=$(NODE_NAME)
    - -folder=/consul/{{ $component }}
    {{- if and (eq $component "mesh-gateway") $root.Values.meshGateway.hostNetwork }}
    # Envoy's admin interface has no authentication, and 127.0.0.1 is that of the node.
    - -admin-socket=/tmp/envoy-admin.sock
    {{- end }}
    - -http-addr={{ include "hanse.apiScheme" $root }}://{{ $servers }}:{{ include "hanse.apiPort" $root }}
    - -grpc-addr={{ ternary "https" "http" $global.tls.enabled }}://{{ $servers }}:8502
    {{- if $global.acls.manageSystemACLs }}
    - -method=consul-k8s-component-auth-method
    - -bearer-token-file=/consul/login/token
    {{- end }}
  volumeMounts:
    - { name: tmp, mountPath: /tmp }
    - { name: bootstrap, mountPath: /consul/{{ $component }} }
    {{- if $global.acls.manageSystemACLs }}
    - { name: login, mountPath: /consul/login, readOnly: true }
    {{- end }}
  resources:
    requests: { memory: 25Mi, cpu: 50m }
    limits: { memory: 200Mi }
{{- end -}}

{{/* The beginning of the container with Envoy, to its volumes. @param list: its component, the root */}}
{{- define "hanse.gatewayEnvoy" -}}
{{- $component := index . 0 -}}{{- $root := index . 1 -}}
- name: {{ $component }}
  image: {{ include "hanse.envoyImage" $root | quote }}
  imagePullPolicy: {{ $root.Values.global.imagePullPolicy | default "IfNotPresent" }}
  securityContext:
    {{- include "hanse.containerSecurity" $root | nindent 4 }}
  # With hot restart it would claim a socket that, in the network of a node, another Envoy may have.
  command: [envoy, --config-path, /consul/{{ $component }}/envoy-bootstrap.json, --log-level, warning, --disable-hot-restart]
  volumeMounts:
    - { name: tmp, mountPath: /tmp }
    - { name: bootstrap, mountPath: /consul/{{ $component }}, readOnly: true }
{{- end -}}

{{/*
What runs a gateway at the edge of the mesh. @param list: its kind, what the values say of it, the defaults of its kind, the root. Of
API gateways "GATEWAY-NAME" stands for the name, and the controller adds the ports.
*/}}
{{- define "hanse.edgeGateway" -}}
{{- $kind := index . 0 -}}{{- $gateway := index . 1 -}}{{- $defaults := index . 2 -}}{{- $root := index . 3 -}}
{{- $labels := include "hanse.labels" $root -}}
{{- $canSleep := semverCompare ">=1.30-0" $root.Capabilities.KubeVersion.Version -}}
{{- $object := printf "%s-%s" (include "hanse.name" $root) $gateway.name -}}
{{- $isExit := eq $kind "terminating-gateway" -}}
{{- $ports := ternary (list (dict "port" 8443)) ($gateway.service | default dict).ports $isExit -}}
{{- $seconds := $gateway.terminationGracePeriodSeconds | default 30 | int -}}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $object }}
  namespace: {{ $root.Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
    component: {{ $kind }}
  {{- with include "hanse.gatewayAnnotations" (list $gateway.serviceAccount.annotations $defaults.serviceAccount.annotations $root) }}
  {{- . | nindent 2 }}
  {{- end }}
automountServiceAccountToken: false
{{- if not $isExit }}
{{- $service := $gateway.service }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $object }}
  namespace: {{ $root.Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
    component: {{ $kind }}
  {{- with include "hanse.gatewayAnnotations" (list $service.annotations $defaults.service.annotations $root) }}
  {{- . | nindent 2 }}
  {{- end }}
spec:
  type: {{ $service.type }}
  selector:
    app: consul
    release: {{ $root.Release.Name }}
    component: {{ $kind }}
    gateway: {{ $gateway.name }}
  ports:
    {{- range $ports }}
    - name: gateway-{{ .port }}
      port: {{ .port }}
      targetPort: {{ .port }}
      {{- if and .nodePort (ne $service.type "ClusterIP") }}
      nodePort: {{ .nodePort }}
      {{- end }}
    {{- end }}
  {{- with $service.additionalSpec }}
  {{- include "hanse.asYaml" (list . $root) | nindent 2 }}
  {{- end }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $object }}
  namespace: {{ $root.Release.Namespace }}
  labels:
    {{- $labels | nindent 4 }}
    component: {{ $kind }}
spec:
  replicas: {{ $gateway.replicas }}
  strategy:
    # A new gateway is ready before an old one goes.
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels:
      app: consul
      release: {{ $root.Release.Name }}
      component: {{ $kind }}
      gateway: {{ $gateway.name }}
  template:
    metadata:
      labels:
        app: consul
        chart: consul-helm
        release: {{ $root.Release.Name }}
        component: {{ $kind }}
        gateway: {{ $gateway.name }}
      {{- with include "hanse.gatewayAnnotations" (list $gateway.annotations $defaults.annotations $root) }}
      {{- . | nindent 6 }}
      {{- end }}
    spec:
      serviceAccountName: {{ $object }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ $seconds }}
      securityContext:
        {{- include "hanse.podSecurity" $root | nindent 8 }}
        {{- $isLow := eq $kind "api-gateway" }}
        {{- range $ports }}{{- if lt (int .port) 1024 }}{{- $isLow = true }}{{- end }}{{- end }}
        {{- if $isLow }}
        # Lets Envoy, which is not root, listen at ports below 1024.
        sysctls:
          - { name: net.ipv4.ip_unprivileged_port_start, value: "0" }
        {{- end }}
      {{- include "hanse.placement" (dict "root" $root "of" $gateway "component" $kind) | trim | nindent 6 }}
      volumes:
        {{- include "hanse.gatewayVolumes" $root | nindent 8 }}
        {{- range $gateway.extraVolumes }}
        - name: userconfig-{{ .name }}
          {{- include "hanse.extraVolume" . | nindent 10 }}
        {{- end }}
      initContainers:
        {{- include "hanse.gatewayPreparation" (list $kind $root) | nindent 8 }}
      containers:
        {{- include "hanse.gatewayEnvoy" (list $kind $root) | nindent 8 }}
            {{- range $gateway.extraVolumes }}
            - { name: userconfig-{{ .name }}, mountPath: /consul/userconfig/{{ .name }}, readOnly: true }
            {{- end }}
          ports:
            {{- range $ports }}
            - { name: gateway-{{ .port }}, containerPort: {{ .port }} }
            {{- end }}
            - { name: ready, containerPort: {{ include "hanse.readyPort" $root }} }
          # Takes connections until callers have heard that it goes. Those that are left then end with Envoy.
          lifecycle:
            {{- $sleep := max (sub $seconds 10) 1 }}
            {{- if $canSleep }}
            preStop: { sleep: { seconds: {{ $sleep }} } }
            {{- else }}
            preStop: { exec: { command: [sleep, "{{ $sleep }}"] } }
            {{- end }}
          # Envoy is ready once it listens at all that it was told. One that starts is asked often, one that runs seldom.
          startupProbe:
            httpGet: { path: /ready, port: ready }
            periodSeconds: 1
            failureThreshold: 86400
          readinessProbe:
            httpGet: { path: /ready, port: ready }
            periodSeconds: 5
            failureThreshold: 2
          resources:
            {{- include "hanse.asYaml" (list $gateway.resources $root) | nindent 12 }}
{{- end -}}
