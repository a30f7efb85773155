{{- include "hanse.normalizeValues" . }}
{{- if not (include "hanse.hasExternalServers" .) }}
{{- $name := include "hanse.name" . }}
{{- $global := .Values.global }}
{{- $secondary := include "hanse.secondary" . }}
{{- $replicas := int .Values.server.replicas }}
{{- $gossip := include "hanse.gossipSecret" . }}
{{- $exposed := .Values.server.exposeGossipAndRPCPorts }}
{{- $serfPort := include "hanse.serfLanPort" . }}
{{- $certificates := include "hanse.serverCertificates" . }}
{{- $invitation := $global.federation.invitation }}
{{- /* A secondary that is switching to an invitation uses its replication token until the servers have redeemed the invitation. */}}
{{- $replicatesAcls := and $global.acls.manageSystemACLs $secondary $global.acls.replicationToken.secretName }}
{{- $localManagement := and $global.acls.manageSystemACLs $invitation.secretName }}
{{- $ownCAs := dict "server-ca" $global.federation.serverCA.secretName "mesh-ca" $global.meshCA.secretName }}
{{- $vault := include "hanse.vaultCA" . | fromJson }}
{{- $workload := dict "root" . "of" .Values.server "component" "server" "name" (print $name "-server") }}
{{ include "hanse.serviceAccount" $workload }}
{{- if $vault.hasToken }}
---
# A Vault without a reviewer's token of its own sends the TokenReview with the token that it is reviewing.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-server-vault
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
    component: server
rules:
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-server-vault
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
    component: server
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}-server-vault }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-server, namespace: {{ .Release.Namespace }} }
{{- end }}
---
# Headless Service that gives each server a stable DNS name, even before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-server
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
    component: server
  {{- with .Values.server.service.annotations }}
  annotations:
    {{- include "hanse.asYaml" (list . $) | nindent 4 }}
  {{- end }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: consul
    release: {{ .Release.Name }}
    component: server
  ports:
    {{- if $global.tls.enabled }}
    - { name: https, port: 8501 }
    {{- end }}
    {{- if not (and $global.tls.enabled $global.tls.httpsOnly) }}
    - { name: http, port: 8500 }
    {{- end }}
    - { name: grpc, port: 8502 }
    - { name: serflan-tcp, port: {{ $serfPort }}, protocol: TCP }
    - { name: serflan-udp, port: {{ $serfPort }}, protocol: UDP }
    - { name: serfwan-tcp, port: 8302, protocol: TCP }
    - { name: serfwan-udp, port: 8302, protocol: UDP }
    - { name: server, port: 8300 }
    - { name: dns-tcp, port: 8600, protocol: TCP }
    - { name: dns-udp, port: 8600, protocol: UDP }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "hanse.workloadMetadata" $workload | nindent 2 }}
  annotations:
    {{- include "hanse.serverRulesAnnotation" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-server
  podManagementPolicy: Parallel
  replicas: {{ $replicas }}
  {{- if .Values.server.updatePartition }}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      partition: {{ .Values.server.updatePartition }}
  {{- end }}
  selector:
    matchLabels:
      app: consul
      chart: consul-helm
      release: {{ .Release.Name }}
      component: server
      hasDNS: "true"
  volumeClaimTemplates:
    - metadata:
        name: {{ include "hanse.claimPrefix" . }}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: {{ .Values.server.storage }}
        {{- with .Values.server.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
  template:
    metadata:
      {{- /*
      The checksum restarts the servers when their configuration changes. Certificates and keys are reloaded without a restart.
      "hanse/servers" lets the controller detect a scale-up from a single server.
      */}}
      {{- $annotations := dict "hanse/config-checksum" (include "hanse.withoutFactLabels" (include (print $.Template.BasePath "/server-config-configmap.yaml") .) | sha256sum) "hanse/servers" $replicas }}
      {{- $scraped := dict }}
      {{- /* Annotations cannot name a token, so with ACLs they are only for users who asked for these metrics. */}}
      {{- $needsToken := and $global.acls.manageSystemACLs (has "global.metrics.enableAgentMetrics" .Defaults.followed) }}
      {{- if and (include "hanse.hasMetrics" (list "enableAgentMetrics" .)) (not $needsToken) }}
      {{- $scraped = dict "prometheus.io/scrape" "true" "prometheus.io/path" "/v1/agent/metrics" "prometheus.io/port" (include "hanse.apiPort" .) "prometheus.io/scheme" (include "hanse.apiScheme" .) }}
      {{- end }}
      {{- include "hanse.podMetadata" (list $workload (dict "labels" (dict "hasDNS" "true") "annotations" $annotations "scraped" $scraped)) | nindent 6 }}
    spec:
      serviceAccountName: {{ $name }}-server
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Long enough to hand the proxies to other servers, to finish in-flight requests and to transfer etcd leadership.
      terminationGracePeriodSeconds: {{ ternary 120 30 (gt $replicas 1) }}
      securityContext:
        {{- include "hanse.serverPodSecurity" . | nindent 8 }}
      {{- include "hanse.placement" $workload | nindent 6 }}
      volumes:
        - name: config
          configMap:
            name: {{ $name }}-server-config
        - name: tmp
          emptyDir: {}
        {{- if $certificates }}
        - name: ca-cert
          secret:
            secretName: {{ include "hanse.caCertSecret" . }}
            items:
              - { key: {{ include "hanse.caCertKey" . }}, path: tls.crt }
        - name: server-cert
          secret:
            secretName: {{ include "hanse.ownServerCert" . | default (print $name "-server-cert") }}
            defaultMode: 0440
        {{- end }}
        {{- if $gossip }}
        - name: gossip
          secret:
            secretName: {{ $gossip }}
            defaultMode: 0440
            items:
              - { key: {{ include "hanse.gossipKey" . }}, path: key }
        {{- end }}
        {{- if $replicatesAcls }}
        - name: replication-token
          secret:
            secretName: {{ $global.acls.replicationToken.secretName }}
            defaultMode: 0440
            items:
              - { key: {{ $global.acls.replicationToken.secretKey | default "token" }}, path: token }
        {{- end }}
        {{- if $invitation.secretName }}
        - name: invitation
          secret:
            secretName: {{ $invitation.secretName }}
            # Optional, because the servers need the invitation only once, to join the federation.
            optional: true
            defaultMode: 0440
            items:
              - { key: {{ $invitation.secretKey | default "invitation" }}, path: invitation }
        {{- end }}
        {{- if $localManagement }}
        - name: local-management-token
          secret:
            secretName: {{ $name }}-local-management-acl-token
            defaultMode: 0440
        {{- end }}
        {{- range $ca, $secret := $ownCAs }}
        {{- if $secret }}
        - name: {{ $ca }}
          secret:
            secretName: {{ $secret }}
            defaultMode: 0440
        {{- end }}
        {{- end }}
        {{- if $vault.hasToken }}
        - name: vault-login
          projected:
            sources:
              - serviceAccountToken: { path: token, expirationSeconds: 3600 }
        {{- end }}
        {{- with $vault.caSecret }}
        - name: vault-ca
          secret:
            secretName: {{ quote . }}
            items:
              - { key: {{ $global.secretsBackend.vault.ca.secretKey | default "tls.crt" | quote }}, path: tls.crt }
        {{- end }}
        {{- if .Values.server.backup.recipients }}
        # The release's values and Secrets, which the controller encrypts for the backups.
        - name: release-backup
          secret:
            secretName: {{ $name }}-release-backup
            optional: true
            items:
              - { key: release, path: release }
        {{- end }}
        {{- with .Values.server.backup.persistentVolumeClaim }}
        - name: backups
          persistentVolumeClaim:
            claimName: {{ . | quote }}
        {{- end }}
        {{- with .Values.server.backup.s3.credentialsSecret }}
        - name: backup-credentials
          secret:
            secretName: {{ . | quote }}
            defaultMode: 0440
            # Optional, so that the servers start without the Secret. Backups then fail and report the error.
            optional: true
        {{- end }}
        {{- range .Values.server.extraVolumes }}
        - name: userconfig-{{ .name }}
          {{- include "hanse.extraVolume" . | nindent 10 }}
        {{- end }}
      containers:
        - name: consul
          image: {{ include "hanse.image" . | quote }}
          imagePullPolicy: {{ $global.imagePullPolicy | default "IfNotPresent" }}
          securityContext:
            {{- include "hanse.serverContainerSecurity" . | nindent 12 }}
          env:
            - name: ADVERTISED_IP
              valueFrom: { fieldRef: { fieldPath: {{ ternary "status.hostIP" "status.podIP" $exposed }} } }
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: POD_IPS
              valueFrom: { fieldRef: { fieldPath: status.podIPs } }
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # For CLI commands inside the pod, such as `kubectl exec … -- consul members`.
            - name: CONSUL_HTTP_ADDR
              value: {{ include "hanse.apiScheme" . }}://localhost:{{ include "hanse.apiPort" . }}
            {{- if $global.tls.enabled }}
            - name: CONSUL_CACERT
              value: /consul/tls/ca/tls.crt
            {{- end }}
            {{- with include "hanse.httpsProxyEnv" . }}
            {{- . | nindent 12 }}
            {{- end }}
            {{- range $key, $value := .Values.server.extraEnvironmentVars }}
            - name: {{ $key }}
              value: {{ $value | quote }}
            {{- end }}
          args:
            - agent
            - -node=$(POD_NAME)
            # The pod IP can be IPv4 or IPv6. CLI commands inside the pod connect to 127.0.0.1.
            - -bind=$(POD_IP)
            - -client=$(POD_IP) 127.0.0.1
            - -advertise=$(ADVERTISED_IP)
            - -hcl=pod_ips = "$(POD_IPS)"
            - -config-dir=/consul/config
            {{- if gt $replicas 1 }}
            - -hcl=store { etcd { advertise_host = "$(POD_NAME).{{ $name }}-server.{{ .Release.Namespace }}.svc" } }
            {{- end }}
            {{- if $gossip }}
            - -value-file=encrypt=/consul/secrets/gossip/key
            {{- end }}
            {{- if $replicatesAcls }}
            {{- if not $localManagement }}
            - -value-file=acl.tokens.agent=/consul/secrets/replication/token
            {{- end }}
            - -value-file=acl.tokens.replication=/consul/secrets/replication/token
            {{- end }}
            {{- if $localManagement }}
            - -value-file=acl.tokens.local_management=/consul/secrets/local-management/token
            {{- end }}
            {{- range .Values.server.extraVolumes }}
            {{- if eq (toString .load) "true" }}
            - -config-dir=/consul/userconfig/{{ .name }}
            {{- end }}
            {{- end }}
          volumeMounts:
            - { name: {{ include "hanse.claimPrefix" . }}, mountPath: /consul/data }
            - { name: config, mountPath: /consul/config }
            - { name: tmp, mountPath: /tmp }
            {{- if $certificates }}
            - { name: ca-cert, mountPath: /consul/tls/ca, readOnly: true }
            - { name: server-cert, mountPath: /consul/tls/server, readOnly: true }
            {{- end }}
            {{- if $gossip }}
            - { name: gossip, mountPath: /consul/secrets/gossip, readOnly: true }
            {{- end }}
            {{- if $replicatesAcls }}
            - { name: replication-token, mountPath: /consul/secrets/replication, readOnly: true }
            {{- end }}
            {{- if $invitation.secretName }}
            - { name: invitation, mountPath: /consul/secrets/invitation, readOnly: true }
            {{- end }}
            {{- if $localManagement }}
            - { name: local-management-token, mountPath: /consul/secrets/local-management, readOnly: true }
            {{- end }}
            {{- range $ca, $secret := $ownCAs }}
            {{- if $secret }}
            - { name: {{ $ca }}, mountPath: /consul/tls/{{ $ca }}, readOnly: true }
            {{- end }}
            {{- end }}
            {{- if $vault.hasToken }}
            - { name: vault-login, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true }
            {{- end }}
            {{- if $vault.caSecret }}
            - { name: vault-ca, mountPath: /consul/vault-ca, readOnly: true }
            {{- end }}
            {{- if .Values.server.backup.recipients }}
            - { name: release-backup, mountPath: /consul/secrets/release, readOnly: true }
            {{- end }}
            {{- if .Values.server.backup.persistentVolumeClaim }}
            - { name: backups, mountPath: /consul/backups }
            {{- end }}
            {{- if .Values.server.backup.s3.credentialsSecret }}
            - { name: backup-credentials, mountPath: /consul/secrets/backup, readOnly: true }
            {{- end }}
            {{- range .Values.server.extraVolumes }}
            - { name: userconfig-{{ .name }}, mountPath: /consul/userconfig/{{ .name }}, readOnly: true }
            {{- end }}
          ports:
            {{- if $global.tls.enabled }}
            - { name: https, containerPort: 8501 }
            {{- end }}
            {{- if not (and $global.tls.enabled $global.tls.httpsOnly) }}
            - { name: http, containerPort: 8500 }
            {{- end }}
            - { name: grpc, containerPort: 8502 }
            - { name: serflan-tcp, containerPort: {{ $serfPort }}{{ if $exposed }}, hostPort: {{ $serfPort }}{{ end }}, protocol: TCP }
            - { name: serflan-udp, containerPort: {{ $serfPort }}{{ if $exposed }}, hostPort: {{ $serfPort }}{{ end }}, protocol: UDP }
            - { name: serfwan-tcp, containerPort: 8302{{ if $exposed }}, hostPort: 8302{{ end }}, protocol: TCP }
            - { name: serfwan-udp, containerPort: 8302{{ if $exposed }}, hostPort: 8302{{ end }}, protocol: UDP }
            - { name: server, containerPort: 8300{{ if $exposed }}, hostPort: 8300{{ end }} }
            - { name: dns-tcp, containerPort: 8600, protocol: TCP }
            - { name: dns-udp, containerPort: 8600, protocol: UDP }
          {{- if gt $replicas 1 }}
          # Gives all nodes time to route new connections to the other servers before this one stops.
          lifecycle:
            preStop: { exec: { command: [sleep, "3"] } }
          {{- end }}
          # A server is ready once it knows the leader. Probe often during startup, and less often afterwards.
          {{- $ready := dict "path" "/v1/internal/ready" "port" (include "hanse.apiPort" . | int) "scheme" (include "hanse.apiScheme" . | upper) }}
          {{- include "hanse.probes" (list $workload (dict
                "startupProbe" (dict "httpGet" $ready "periodSeconds" 1 "timeoutSeconds" 5 "failureThreshold" 86400)
                "readinessProbe" (dict "httpGet" $ready "periodSeconds" 5 "timeoutSeconds" 5 "failureThreshold" 2))) | nindent 10 }}
          resources:
            {{- include "hanse.asYaml" (list .Values.server.resources $) | nindent 12 }}
{{- $most := .Values.server.disruptionBudget.maxUnavailable }}
{{- $budget := dict "enabled" (and .Values.server.disruptionBudget.enabled (gt $replicas 1)) "maxUnavailable" (ternary (div (sub $replicas 1) 2) $most (kindIs "invalid" $most) | toString) }}
{{- include "hanse.disruptionBudget" (set (set (omit $workload "of") "of" (dict "disruptionBudget" $budget)) "needsQuorum" true) }}
{{- end }}
