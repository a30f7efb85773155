{{/*
Gateway helpers: merge each ingress and terminating gateway's values with the defaults of its kind, and define the pod spec fragments that
all gateways share, including mesh gateways.
*/}}

{{/* Maps each values section that lists gateways to the gateway kind. */}}
{{- define "hanse.listedGateways" -}}
{"ingressGateways": "ingress-gateway", "terminatingGateways": "terminating-gateway"}
{{- end -}}

{{/* Validates the keys of each listed gateway with "hanse.checkKeys", and fills in the defaults in place. */}}
{{- define "hanse.normalizeGateways" -}}
{{- $all := . -}}
{{- range $section, $kind := include "hanse.listedGateways" . | fromJson -}}
{{- $listed := get $all.values $section -}}
{{- if kindIs "map" $listed -}}{{- if and (kindIs "map" $listed.defaults) (kindIs "slice" $listed.gateways) -}}
{{- $known := merge (dict "name" "string") (get $all.known $section).defaults -}}
{{- $consul := (get $all.consul $section).defaults -}}
{{- range $at, $gateway := $listed.gateways -}}
{{- $path := printf "%s.gateways[%d]" $section $at -}}
{{- if kindIs "map" $gateway -}}
{{- range list "autoscaling" "disruptionBudget" -}}{{- if kindIs "invalid" (get $gateway .) -}}{{- $_ := unset $gateway . -}}{{- end -}}{{- end -}}
{{- include "hanse.checkKeys" (dict "values" $gateway "known" $known "consul" $consul "path" (printf "%s." $path) "found" $all.found "isPart" true) -}}
{{- include "hanse.completeGateway" (dict "values" $gateway "known" $known "defaults" $listed.defaults) -}}
{{- else -}}
{{- $_ := set $all.found "refused" (append $all.found.refused (printf "%s is %q: it must be a map that includes the gateway's name" $path (toString $gateway))) -}}
{{- end -}}
{{- end -}}
{{- end -}}{{- end -}}
{{- end -}}
{{- end -}}

{{/* Fills in the defaults that a gateway does not override. Annotations are merged later, by "hanse.edgeGateway". */}}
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

{{/* Names that a gateway cannot use, as a JSON map from the name to the component that uses it. */}}
{{- define "hanse.reservedNames" -}}
{{- $names := dict "consul" "the servers" "server" "the servers" "controller" "the controller" "controller-webhook" "the controller" "ui" "the web UI" "dns" "DNS" "expose-servers" "the servers" "auth-method" "the servers" "mesh-gateway" "the mesh gateways" .Values.meshGateway.consulServiceName "the mesh gateways" -}}
{{- if include "hanse.hasExternalServers" . -}}{{- $_ := set $names "dns-proxy" "DNS" -}}{{- end -}}
{{- if include "hanse.runsClients" . -}}{{- $_ := set $names "client" "the client agents" -}}{{- end -}}
{{- if include "hanse.hasAccessRoles" . -}}{{- range list "viewer" "operator" "administrator" -}}{{- $_ := set $names (print "access-" .) "global.acls.accessRoles" -}}{{- end -}}{{- end -}}
{{- toJson $names -}}
{{- end -}}

{{/* Validation errors for the listed gateways, as a JSON list. */}}
{{- define "hanse.gatewayErrors" -}}
{{- $root := . -}}{{- $errors := list -}}
{{- $prefix := include "hanse.name" . -}}
{{- $longest := sub 62 (len $prefix) -}}
{{- $taken := include "hanse.reservedNames" . | fromJson -}}
{{- range $section, $kind := include "hanse.listedGateways" . | fromJson -}}
{{- $listed := get $root.Values $section -}}
{{- if $listed.enabled -}}
{{- range $at, $gateway := $listed.gateways -}}
{{- $path := printf "%s.gateways[%d]" $section $at -}}
{{- $name := $gateway.name | default "" -}}
{{- if not $name -}}{{- $errors = append $errors (printf "%s has no name: set the name that its custom resource and intentions use" $path) -}}
{{- else if not (and (regexMatch "^[a-z0-9]([a-z0-9-]*[a-z0-9])?$" $name) (le (len $name) (int $longest))) -}}{{- $errors = append $errors (printf "%s.name is %q: it must be a DNS label (lowercase letters, digits and -) of at most %d characters" $path $name $longest) -}}
{{- else if hasKey $taken $name -}}{{- $errors = append $errors (printf "%s.name is %q, which is already used by %s: choose another name" $path $name (get $taken $name)) -}}
{{- else -}}{{- $_ := set $taken $name $path -}}{{- end -}}
{{- if eq $kind "ingress-gateway" -}}
{{- $ports := dict -}}
{{- if not $gateway.service.ports -}}{{- $errors = append $errors (printf "%s.service.ports is empty: list the listener ports, for example \"- port: 8080\"" $path) -}}{{- end -}}
{{- range $each := $gateway.service.ports -}}
{{- $port := "" -}}{{- if kindIs "map" $each -}}{{- $port = toString $each.port -}}{{- end -}}
{{- if not (and (regexMatch "^[0-9]{1,5}$" $port) (ge (int $port) 1) (le (int $port) 65535)) -}}{{- $errors = append $errors (printf "%s.service.ports contains %s: each entry must have the form \"- port: 8080\", with a port from 1 to 65535" $path (toJson $each)) -}}
{{- else if eq $port (include "hanse.readyPort" $root) -}}{{- $errors = append $errors (printf "%s.service.ports contains %s, which is reserved for the gateway's readiness probe: choose another port" $path $port) -}}
{{- else if hasKey $ports $port -}}{{- $errors = append $errors (printf "%s.service.ports contains %s twice: remove the duplicate" $path $port) -}}
{{- else -}}{{- $_ := set $ports $port true -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $errors -}}
{{- end -}}

{{/* Envoy's readiness port. Gateways use the same port as sidecars. */}}
{{- define "hanse.readyPort" -}}20600{{- end -}}

{{/* The controller's settings for the listed gateways, as a JSON list. */}}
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

{{/* The controller's settings for API gateways, as JSON. */}}
{{- define "hanse.apiGatewaySettings" -}}
{{- $class := .Values.connectInject.apiGateway.managedGatewayClass -}}
{{- $manifests := list -}}{{- $taken := include "hanse.reservedNames" . | fromJson | keys -}}
{{- if .Values.connectInject.apiGateway.enabled -}}
{{- range include "hanse.gatewaySettings" . | fromJsonArray -}}{{- $taken = append $taken .name -}}{{- end -}}
{{- $service := dict "type" (default "LoadBalancer" $class.serviceType) "ports" list -}}
{{- $replicas := ternary 2 $class.deployment.defaultInstances (kindIs "invalid" $class.deployment.defaultInstances) -}}
{{- $gateway := deepCopy $class -}}
{{- range $key, $value := dict "name" "GATEWAY-NAME" "replicas" (int $replicas) "service" $service -}}{{- $_ := set $gateway $key $value -}}{{- end -}}
{{- $gateway = omit $gateway "extraVolumes" "terminationGracePeriodSeconds" -}}
{{- range regexSplit "(?m)^---$" (include "hanse.edgeGateway" (list "api-gateway" $gateway (dict "service" dict "serviceAccount" dict) .) | include "hanse.withoutFactLabels") -1 -}}
{{- with fromYaml . -}}{{- $manifests = append $manifests . -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- dict "enabled" .Values.connectInject.apiGateway.enabled "className" (default "consul" .Values.connectInject.apiGateway.className) "manifests" $manifests "taken" (sortAlpha $taken)
    "copiedAnnotations" (include "hanse.copiedAnnotations" . | fromJsonArray)
    "allNamespaces" .Values.connectInject.apiGateway.allNamespaces "meshRoutes" .Values.connectInject.apiGateway.meshRoutes | toJson -}}
{{- end -}}

{{/* Volumes of an Envoy gateway pod. */}}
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
# The pod logs in to the servers with this token. Its ServiceAccount has no Kubernetes permissions.
- name: login
  projected:
    sources:
      - serviceAccountToken: { path: token, expirationSeconds: 3600 }
{{- end -}}

{{/* How the built-in gateway, the tunnel agent and the DNS proxy reach the servers. @param list: root context, the login's metadata */}}
{{- define "hanse.gatewayClientEnv" -}}
{{- $root := first . -}}{{- $global := $root.Values.global -}}
- name: POD_IP
  valueFrom: { fieldRef: { fieldPath: status.podIP } }
{{ include "hanse.serverAddressEnv" $root }}
{{- if $global.acls.manageSystemACLs }}
- name: CONSUL_LOGIN_AUTH_METHOD
  value: {{ include "hanse.componentAuthMethod" $root }}
- name: CONSUL_LOGIN_BEARER_TOKEN_FILE
  value: /consul/login/token
- name: CONSUL_LOGIN_META
  value: {{ last . }}
{{- end }}
{{- end -}}
{{- define "hanse.gatewayClientVolumes" -}}
- name: tmp
  emptyDir: {}
{{- if include "hanse.usesCaSecret" . }}
{{ include "hanse.gatewayCaVolume" . }}
{{- end }}
{{- if .Values.global.acls.manageSystemACLs }}
{{ include "hanse.loginVolume" . }}
{{- end }}
{{- end -}}
{{- define "hanse.gatewayClientMounts" -}}
- { name: tmp, mountPath: /tmp }
{{- if include "hanse.usesCaSecret" . }}
- { name: ca-cert, mountPath: /consul/tls/ca, readOnly: true }
{{- end }}
{{- if .Values.global.acls.manageSystemACLs }}
- { name: login, mountPath: /consul/login, readOnly: true }
{{- end }}
{{- end -}}
{{- define "hanse.gatewayCaVolume" -}}
- name: ca-cert
  secret:
    secretName: {{ include "hanse.caCertSecret" . }}
    items:
      - { key: {{ include "hanse.caCertKey" . }}, path: tls.crt }
{{- end -}}

{{/* A gateway's init container. @param workload */}}
{{- define "hanse.gatewayInitContainer" -}}
{{- $component := .component -}}{{- $root := .root -}}
{{- $global := $root.Values.global -}}
{{- $servers := printf "%s-server.%s.svc" (include "hanse.name" $root) $root.Release.Namespace -}}
# Waits until the controller has registered the gateway, then writes Envoy's bootstrap config.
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
    {{- if ne $component "mesh-gateway" }}
    # Without a limit, the kubelet passes the node's allocatable memory.
    - name: HANSE_ENVOY_MEMORY_LIMIT
      valueFrom: { resourceFieldRef: { containerName: {{ $component }}, resource: limits.memory, divisor: "1" } }
    {{- end }}
    {{- if include "hanse.usesCaSecret" $root }}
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
    # Envoy's admin interface has no authentication, and with hostNetwork 127.0.0.1 is shared with the node.
    - -admin-socket=/tmp/envoy-admin.sock
    {{- end }}
    {{- with include "hanse.gatewayMetricsPort" . }}
    - -prometheus-port={{ . }}
    {{- end }}
    - -http-addr={{ include "hanse.apiScheme" $root }}://{{ $servers }}:{{ include "hanse.apiPort" $root }}
    - -grpc-addr={{ ternary "https" "http" $global.tls.enabled }}://{{ $servers }}:{{ include "hanse.grpcPort" $root }}
    {{- with include "hanse.tlsServerName" $root }}
    - -tls-server-name={{ . }}
    {{- end }}
    {{- with include "hanse.clusterName" $root }}
    - -cluster={{ . }}
    {{- end }}
    {{- if $global.acls.manageSystemACLs }}
    - -method={{ include "hanse.componentAuthMethod" $root }}
    - -bearer-token-file=/consul/login/token
    {{- end }}
  volumeMounts:
    - { name: tmp, mountPath: /tmp }
    - { name: bootstrap, mountPath: /consul/{{ $component }} }
    {{- if $global.acls.manageSystemACLs }}
    - { name: login, mountPath: /consul/login, readOnly: true }
    {{- end }}
  resources:
    {{- include "hanse.asYaml" (list $global.gatewayInitContainer.resources $root) | nindent 4 }}
{{- end -}}

{{/* The first part of the Envoy container spec, up to its volume mounts. @param workload */}}
{{- define "hanse.gatewayEnvoy" -}}
{{- $component := .component -}}{{- $root := .root -}}
{{- $threads := ternary 2 .of.concurrency (kindIs "invalid" .of.concurrency) | int -}}
- name: {{ $component }}
  image: {{ include "hanse.envoyImage" $root | quote }}
  imagePullPolicy: {{ $root.Values.global.imagePullPolicy | default "IfNotPresent" }}
  securityContext:
    {{- include "hanse.containerSecurity" $root | nindent 4 }}
  # Hot restart binds a socket that would conflict with other Envoys in the host network.
  command: [envoy, --config-path, /consul/{{ $component }}/envoy-bootstrap.json, --log-level, warning, --disable-hot-restart, --drain-strategy, immediate
    {{- with $threads }}, --concurrency, "{{ . }}"{{ end }}]
  volumeMounts:
    - { name: tmp, mountPath: /tmp }
    - { name: bootstrap, mountPath: /consul/{{ $component }}, readOnly: true }
    {{- if $root.Values.global.acls.manageSystemACLs }}
    # Envoy sends this token to the servers, which log the gateway in again if its ACL token is lost.
    - { name: login, mountPath: /consul/login, readOnly: true }
    {{- end }}
{{- end -}}

{{/*
A gateway's probes: often during startup, and less often afterwards. The liveness probe restarts only a gateway that has been stuck for a
minute. @param list: workload, the readiness handler, the liveness handler
*/}}
{{- define "hanse.gatewayProbes" -}}
{{- $ready := index . 1 -}}
{{- include "hanse.probes" (list (first .) (dict
      "startupProbe" (merge (dict "periodSeconds" 1 "failureThreshold" 86400) $ready)
      "readinessProbe" (merge (dict "periodSeconds" 5 "failureThreshold" 2) $ready)
      "livenessProbe" (merge (dict "periodSeconds" 10 "timeoutSeconds" 10 "failureThreshold" 6) (last .)))) -}}
{{- end -}}

{{/*
The objects of an ingress, terminating or API gateway. For API gateways, the controller replaces the
placeholder "GATEWAY-NAME" and adds the ports. @param list: kind, the gateway's values, the defaults of its kind, root context
*/}}
{{- define "hanse.edgeGateway" -}}
{{- $kind := index . 0 -}}{{- $gateway := index . 1 -}}{{- $defaults := index . 2 -}}{{- $root := index . 3 -}}
{{- $labels := include "hanse.labels" $root -}}
{{- $object := printf "%s-%s" (include "hanse.name" $root) $gateway.name -}}
{{- $isTerminating := eq $kind "terminating-gateway" -}}
{{- $ports := ternary (list (dict "port" 8443)) ($gateway.service | default dict).ports $isTerminating -}}
{{- $seconds := $gateway.terminationGracePeriodSeconds | default 30 | int -}}
{{- /* Kubernetes is minutes slower to delete a namespace whose pods have a long grace period, and API gateways run in the users' namespaces. */ -}}
{{- $limit := ternary (ternary 0 86400 (eq $kind "api-gateway")) $gateway.drainSeconds (kindIs "invalid" $gateway.drainSeconds) | int -}}
{{- if or (le $limit $seconds) (not (include "hanse.envoyHasBash" $root)) -}}{{- $limit = 0 -}}{{- end -}}
{{- $values := deepCopy $gateway -}}
{{- $_ := set $values "annotations" (include "hanse.mergedStrings" (list $gateway.annotations $defaults.annotations $root) | fromJson) -}}
{{- $_ := set $values.serviceAccount "annotations" (include "hanse.mergedStrings" (list $gateway.serviceAccount.annotations $defaults.serviceAccount.annotations $root) | fromJson) -}}
{{- $numbers := list -}}{{- range $ports -}}{{- $numbers = append $numbers .port -}}{{- end -}}
{{- $workload := dict "root" $root "of" (omit $values "hostNetwork" "proxy") "component" $kind "gateway" $gateway.name "name" $object "ports" $numbers
      "hasBudget" $root.Values.global.disruptionBudgets -}}
---
{{ include "hanse.serviceAccount" $workload }}
{{- if not $isTerminating }}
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
  {{- with include "hanse.annotations" (list $service.annotations $defaults.service.annotations $root) }}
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
{{ include "hanse.scalableDeployment" $workload }}
  strategy:
    # Start a new pod before stopping an old one.
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels:
      {{- include "hanse.selector" $workload | nindent 6 }}
  template:
    metadata:
      {{- /* Restart terminating gateways when a secondary switches to an invitation: their old tokens would not cover newly linked services. */}}
      {{- $joinedBy := ternary (dict "hanse/joined-by" "invitation") dict (and $isTerminating (not (empty $root.Values.global.federation.invitation.secretName))) }}
      {{- include "hanse.podMetadata" (list $workload (dict "annotations" $joinedBy "scraped" (include "hanse.gatewayScraping" $workload | fromJson))) | nindent 6 }}
    spec:
      serviceAccountName: {{ $object }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ if $limit }}{{ add $limit 2 }}{{ else }}{{ $seconds }}{{ end }}
      securityContext:
        {{- include "hanse.workloadSecurity" $workload | nindent 8 }}
        {{- $isLow := eq $kind "api-gateway" }}
        {{- range $ports }}{{- if lt (int .port) 1024 }}{{- $isLow = true }}{{- end }}{{- end }}
        {{- if $isLow }}
        # Lets Envoy bind ports below 1024 without running as root.
        sysctls:
          - { name: net.ipv4.ip_unprivileged_port_start, value: "0" }
        {{- end }}
      {{- include "hanse.placement" $workload | trim | nindent 6 }}
      volumes:
        {{- include "hanse.gatewayVolumes" $root | nindent 8 }}
        {{- range $gateway.extraVolumes }}
        - name: userconfig-{{ .name }}
          {{- include "hanse.extraVolume" . | nindent 10 }}
        {{- end }}
      initContainers:
        {{- include "hanse.gatewayInitContainer" $workload | nindent 8 }}
      containers:
        {{- include "hanse.gatewayEnvoy" $workload | nindent 8 }}
            {{- range $gateway.extraVolumes }}
            - { name: userconfig-{{ .name }}, mountPath: /consul/userconfig/{{ .name }}, readOnly: true }
            {{- end }}
          ports:
            {{- range $ports }}
            - { name: gateway-{{ .port }}, containerPort: {{ .port }} }
            {{- end }}
            - { name: ready, containerPort: {{ include "hanse.readyPort" $root }} }
            {{- with include "hanse.gatewayMetricsPort" $workload }}
            - { name: metrics, containerPort: {{ . }} }
            {{- end }}
          # Keep accepting connections until clients have seen the endpoint removal.
          lifecycle:
            {{- $sleep := max (sub $seconds 10) 1 }}
            {{- include "hanse.gatewayPreStop" (dict "root" $root "accepts" $sleep "ends" (sub $seconds 2) "limit" $limit "sleeps" $sleep) | nindent 12 }}
          {{- /* Envoy is ready once all its listeners are up. */}}
          {{- $ready := dict "httpGet" (dict "path" "/ready" "port" "ready") }}
          {{- include "hanse.gatewayProbes" (list $workload $ready $ready) | nindent 10 }}
          resources:
            {{- include "hanse.asYaml" (list $gateway.resources $root) | nindent 12 }}
{{- include "hanse.disruptionBudget" $workload }}
{{- include "hanse.autoscaler" $workload }}
{{- end -}}
