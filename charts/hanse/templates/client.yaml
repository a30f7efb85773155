{{- /* A client agent on each node: docs/decisions/0036-client-agents.md. */ -}}
{{- include "hanse.normalizeValues" . }}
{{- $client := (include "hanse.clientValues" . | fromJson).values }}
{{- if $client }}
{{- $name := include "hanse.name" . }}
{{- $global := .Values.global }}
{{- $hasAcls := $global.acls.manageSystemACLs }}
{{- $gossip := include "hanse.clientGossip" . | fromJson }}
{{- $isExposed := or $client.exposeGossipPorts $client.hostNetwork }}
{{- $servers := printf "%s-server.%s.svc" $name .Release.Namespace }}
{{- $image := $client.image | default (include "hanse.image" .) }}
{{- $readsNode := and $hasAcls (semverCompare "<1.30-0" .Capabilities.KubeVersion.Version) }}
{{- if $readsNode }}
{{- $_ := set $client.serviceAccount "annotations" (include "hanse.mergedStrings" (list (dict "hanse/login-reads-node" "true") $client.serviceAccount.annotations .) | fromJson) }}
{{- end }}
{{- $workload := dict "root" . "of" $client "component" "client" "name" (print $name "-client") "isDaemonSet" true }}
{{ include "hanse.serviceAccount" $workload }}
{{- $roles := dict }}
{{- if $readsNode }}
{{- /* Before Kubernetes 1.30, a token does not name its pod's node, so the servers read the pod. */}}
{{- $_ := set $roles "auth-method" (dict "apiGroups" (list "") "resources" (list "pods") "verbs" (list "get")) }}
{{- end }}
{{- if include "hanse.onOpenShift" . }}
{{- $_ := set $roles "client" (dict "apiGroups" (list "security.openshift.io") "resources" (list "securitycontextconstraints") "resourceNames" (list "privileged") "verbs" (list "use")) }}
{{- end }}
{{- range $account, $rule := $roles }}
{{- $role := set (omit $workload "name") "name" (printf "%s-%s" $name $account) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "hanse.workloadMetadata" $role | nindent 2 }}
rules: [{{ toJson $rule }}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "hanse.workloadMetadata" $role | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $role.name }} }
subjects:
  - { kind: ServiceAccount, name: {{ $role.name }}, namespace: {{ $.Release.Namespace }} }
{{- end }}
---
{{- /* The catalog forgets a deleted node after advertise_reconnect_timeout. */}}
{{- $config := dict "log_level" ($client.logLevel | default $global.logLevel) "log_json" $global.logJSON "auto_reload_config" true "recursors" $global.recursors
      "retry_join" ($client.join | default (list (printf "%s:%s" $servers (include "hanse.serfLanPort" .))) | toStrings) "retry_interval" "10s"
      "advertise_reconnect_timeout" "15m" }}
{{- $config = merge $config (include "hanse.agentDefaults" (list . (print (include "hanse.extraConfig" .) (toJson $client.extraConfig)) $client.extraVolumes) | fromJson) }}
{{- if $hasAcls }}{{- $_ := set $config "acl" (dict "enabled" true "default_policy" "deny" "down_policy" "extend-cache") }}{{- end }}
{{- if include "hanse.hasMetrics" (list "enableAgentMetrics" .) }}{{- $_ := set $config.telemetry "prometheus_retention_time" $global.metrics.agentMetricsRetentionTime }}{{- end }}
{{- /* The agent loads the files in alphabetical order, and later files win. */}}
{{- $files := dict "client.json" (toPrettyJson $config) "extra-from-values.json" (toPrettyJson $client.extraConfig) "fixed.json" (include "hanse.fixedClientConfig" .) }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "hanse.workloadMetadata" (set (omit $workload "name") "name" (print $name "-client-config")) | nindent 2 }}
data:
  {{- toYaml $files | nindent 2 }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "hanse.workloadMetadata" $workload | nindent 2 }}
spec:
  {{- with $client.updateStrategy }}
  updateStrategy:
    {{- include "hanse.asYaml" (list . $) | nindent 4 }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "hanse.selector" $workload | nindent 6 }}
      chart: consul-helm
      hasDNS: "true"
  template:
    metadata:
      {{- include "hanse.podMetadata" (list $workload (dict "labels" (dict "hasDNS" "true") "annotations" (dict "hanse/config-checksum" (toJson $files | sha256sum)))) | nindent 6 }}
    spec:
      serviceAccountName: {{ $workload.name }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The next pod cannot start before this one is gone, and the node's sessions last for about 20 seconds without an agent.
      terminationGracePeriodSeconds: 10
      {{- if $client.hostNetwork }}
      hostNetwork: true
      {{- end }}
      {{- with $client.dnsPolicy | default (ternary "ClusterFirstWithHostNet" "" $client.hostNetwork) }}
      dnsPolicy: {{ quote . }}
      {{- end }}
      securityContext:
        {{- /* OpenShift assigns no user under the constraints that allow host ports and paths. */}}
        {{- merge (include "hanse.workloadSecurity" $workload | fromYaml) (dict "runAsUser" 1000 "runAsGroup" 1000 "fsGroup" 1000) | toYaml | nindent 8 }}
      {{- include "hanse.placement" $workload | nindent 6 }}
      volumes:
        - name: config
          configMap:
            name: {{ $name }}-client-config
        - name: data
          {{- with $client.dataDirectoryHostPath }}
          hostPath: { path: {{ quote . }}, type: DirectoryOrCreate }
          {{- else }}
          emptyDir: {}
          {{- end }}
        # In memory, because it holds the agent's token.
        - name: tmp
          emptyDir: { medium: Memory }
        {{- if $global.tls.enabled }}
        {{- include "hanse.gatewayCaVolume" . | nindent 8 }}
        {{- end }}
        {{- if $hasAcls }}
        {{- include "hanse.loginVolume" . | nindent 8 }}
        {{- end }}
        {{- with $gossip.secretName }}
        - name: gossip
          secret:
            secretName: {{ quote . }}
            defaultMode: 0440
            items:
              - { key: {{ $gossip.secretKey | default "key" | quote }}, path: key }
        {{- end }}
        {{- range $client.extraVolumes }}
        - name: userconfig-{{ .name }}
          {{- include "hanse.extraVolume" . | nindent 10 }}
        {{- end }}
      {{- if $client.dataDirectoryHostPath }}
      initContainers:
        # The kubelet creates the directory for root. Consul's agent has left its files there as user 100.
        - name: data-owner
          image: {{ quote $image }}
          imagePullPolicy: {{ $global.imagePullPolicy | default "IfNotPresent" }}
          command: [sh, -c, "chown 1000 /consul/data && chown --recursive --from=100 1000 /consul/data"]
          securityContext:
            runAsNonRoot: false
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL], add: [CHOWN, DAC_READ_SEARCH] }
          volumeMounts:
            - { name: data, mountPath: /consul/data }
          resources:
            {{- include "hanse.asYaml" (list $client.resources $) | nindent 12 }}
      {{- end }}
      containers:
        - name: consul
          image: {{ quote $image }}
          imagePullPolicy: {{ $global.imagePullPolicy | default "IfNotPresent" }}
          securityContext:
            {{- include "hanse.containerSecurity" . | nindent 12 }}
          {{- $scheme := include "hanse.apiScheme" . }}
          {{- $ports := include "hanse.clientPorts" . | fromJson }}
          env:
            {{- range $variable, $field := dict "NODE" "spec.nodeName" "HOST_IP" "status.hostIP" "POD_IP" "status.podIP" "POD_NAME" "metadata.name" "POD_UID" "metadata.uid" "NAMESPACE" "metadata.namespace" }}
            - name: {{ $variable }}
              valueFrom: { fieldRef: { fieldPath: {{ $field }} } }
            {{- end }}
            # For CLI commands inside the pod, which has no copy of the mesh CA. The agent's login ignores these variables.
            - name: CONSUL_HTTP_ADDR
              value: {{ $scheme }}://127.0.0.1:{{ get $ports $scheme }}
            {{- if $global.tls.enabled }}
            - name: CONSUL_HTTP_SSL_VERIFY
              value: "false"
            {{- end }}
            {{- range $key, $value := $client.extraEnvironmentVars }}
            - name: {{ quote $key }}
              value: {{ quote $value }}
            {{- end }}
          args:
            - k8s
            - agent
            - -node=$(NODE)
            - -cluster={{ $global.datacenter }}/{{ include "hanse.clusterName" . }}
            {{- if $gossip.secretName }}
            - -gossip-key-file=/consul/secrets/gossip/key
            {{- end }}
            {{- if $hasAcls }}
            - -method={{ include "hanse.componentAuthMethod" . }}
            - -bearer-token-file=/consul/login/token
            - -token-sink-file=/tmp/agent-token
            - -meta=pod=$(NAMESPACE)/$(POD_NAME)
            - -meta=uid=$(POD_UID)
            - -http-addr={{ $scheme }}://{{ $servers }}:{{ include "hanse.apiPort" . }}
            {{- if include "hanse.usesCaSecret" . }}
            - -ca-file=/consul/tls/ca/tls.crt
            {{- end }}
            {{- with include "hanse.tlsServerName" . }}
            - {{ print "-tls-server-name=" . | quote }}
            {{- end }}
            {{- end }}
            - --
            - -bind=$(POD_IP)
            - -client=$(POD_IP) 127.0.0.1
            - -advertise=$({{ ternary "HOST_IP" "POD_IP" $isExposed }})
            {{- if $global.tls.enabled }}
            - -hcl=auto_encrypt { ip_san = ["$(HOST_IP)", "$(POD_IP)"] }
            {{- end }}
            {{- range $key, $value := $client.nodeMeta }}
            {{- if not (kindIs "invalid" $value) }}
            {{- /* Consul's chart lets a shell expand these values. Here the kubelet does. */}}
            - {{ regexReplaceAll "\\$\\{(\\w+)\\}" (printf "-node-meta=%s:%v" $key $value | replace "${HOSTNAME}" "${POD_NAME}") "$$(${1})" | quote }}
            {{- end }}
            {{- end }}
            - -config-dir=/consul/config
            {{- range $client.extraVolumes }}
            {{- if eq (toString .load) "true" }}
            - -config-dir=/consul/userconfig/{{ .name }}
            {{- end }}
            {{- end }}
          volumeMounts:
            - { name: config, mountPath: /consul/config }
            - { name: data, mountPath: /consul/data }
            - { name: tmp, mountPath: /tmp }
            {{- if $global.tls.enabled }}
            - { name: ca-cert, mountPath: /consul/tls/ca, readOnly: true }
            {{- end }}
            {{- if $hasAcls }}
            - { name: login, mountPath: /consul/login, readOnly: true }
            {{- end }}
            {{- if $gossip.secretName }}
            - { name: gossip, mountPath: /consul/secrets/gossip, readOnly: true }
            {{- end }}
            {{- range $client.extraVolumes }}
            - { name: userconfig-{{ .name }}, mountPath: /consul/userconfig/{{ .name }}, readOnly: true }
            {{- end }}
          # No port has the name of the DNS Service's target, so its queries stay with the servers.
          ports:
            {{- range $port, $number := $ports }}
            - { name: {{ $port }}, containerPort: {{ $number }}, hostPort: {{ $number }} }
            {{- end }}
            - { name: serflan-tcp, containerPort: 8301{{ if $isExposed }}, hostPort: 8301{{ end }}, protocol: TCP }
            - { name: serflan-udp, containerPort: 8301{{ if $isExposed }}, hostPort: 8301{{ end }}, protocol: UDP }
          {{- $ready := dict "path" "/v1/internal/ready" "port" (get $ports $scheme | int) "scheme" (upper $scheme) }}
          {{- include "hanse.probes" (list $workload (dict
                "startupProbe" (dict "httpGet" $ready "periodSeconds" 1 "timeoutSeconds" 5 "failureThreshold" 86400)
                "readinessProbe" (dict "httpGet" $ready "periodSeconds" 10 "timeoutSeconds" 5))) | nindent 10 }}
          resources:
            {{- include "hanse.asYaml" (list $client.resources $) | nindent 12 }}
{{- end }}
