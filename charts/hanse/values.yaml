# Chart values. "npm run chart" generates README.md, values.schema.json and known-values.json from the comment above each key:
# - "(type: …)" gives the type of a value whose default is null.
# - A comment that ends with ": This, That or Other." lists the allowed values.
# - "(further values)" marks the "enabled" key of an unsupported feature. The chart accepts and ignores any sibling keys.

# Alias of global.name, for compatibility with Consul's chart. (type: string)
fullnameOverride: null

global:
  # A shorthand: "0.6" turns on the omitted switches for TLS, ACLs, gossip encryption and namespaces. Explicit values win. See
  # docs/reference/switches.md. (type: string)
  defaults: null
  # Prefix for all object names. Cannot be changed after installation. Defaults to "<release>-consul". (type: string)
  name: null
  # Name of this cluster's datacenter. Must be unique in the federation, and cannot be changed after installation.
  datacenter: dc1
  # DNS domain for service discovery.
  domain: consul
  # Make the Kubernetes namespace part of each service's name. If injected pods are already running, follow the migration in
  # docs/guides/flat-names.md. Recommended; off if omitted. (type: boolean)
  enableConsulNamespaces: null
  openshift:
    # Let OpenShift assign the UIDs of the chart's pods, and choose the UIDs of injected containers from each namespace's UID range.
    enabled: false
  gatewayInitContainer:
    # Resource requests and limits of the init container of each Envoy gateway.
    resources:
      requests:
        memory: 25Mi
        cpu: 50m
      limits:
        memory: 200Mi
  # Hanse image, used by servers, the controller, init containers and built-in gateways. Defaults to the image that was pushed with this
  # chart, or else "hanse:<appVersion>". If unset, an upgrade stays in the running image's repository.
  image: ""
  # Envoy image, used by sidecars and gateways. Requires Envoy 1.38 or later.
  imageEnvoy: envoyproxy/envoy:v1.40.2
  # Create a PodDisruptionBudget for each gateway, and for a controller with several replicas. Delete your own budgets for these pods first,
  # because Kubernetes cannot evict a pod that has two.
  disruptionBudgets: true
  # Image pull policy: Always, IfNotPresent or Never.
  imagePullPolicy: IfNotPresent
  # Image pull secrets for the chart's pods, as a list of `- name: …`. For injected pods, see connectInject.imagePullSecrets.
  imagePullSecrets: []
  # Labels for all of the chart's pods and workloads, as a map. They cannot replace the labels that selectors use. (type: string)
  extraLabels: null
  # Create a PriorityClass for the servers, the controller, the redirector and the gateways in these values, so that applications cannot
  # preempt them. A workload's own priorityClassName wins. (type: switch)
  createPriorityClass: true
  networkPolicy:
    # Create NetworkPolicies that admit only the connections that the pods in the release namespace need. Egress is not restricted.
    enabled: false
  # Security context of the server, controller and gateway pods. Only seLinuxOptions, seccompProfile, appArmorProfile and
  # supplementalGroupsPolicy apply, and profiles cannot be Unconfined.
  podSecurityContext: {}
  # Log level: trace, debug, info, warn or error.
  logLevel: info
  # Write logs as JSON, one object per line.
  logJSON: false
  # Upstream DNS servers for names outside global.domain.
  recursors: []
  # Default for server.enabled, ui.enabled and dns.enabled when they are "-".
  enabled: true
  # Alias of global.acls.manageSystemACLs, for compatibility with Consul's chart.
  bootstrapACLs: false
  # Ignored: components retry indefinitely.
  consulAPITimeout: 5s

  metrics:
    # Expose metrics to Prometheus. For sidecars, connectInject.metrics.defaultEnabled overrides this value. Defaults to true,
    # but then a pod's own prometheus.io annotations win. (type: boolean)
    enabled: null
    # Also expose server metrics and service-to-service traffic metrics. With ACLs, Prometheus needs a token with
    # agent:read and service:read, so the servers get its annotations only if you set this value. Defaults to true. (type: boolean)
    enableAgentMetrics: null
    # Also expose the metrics of Envoy gateways, on port 20200. Defaults to true. (type: boolean)
    enableGatewayMetrics: null
    serviceMonitor:
      # Create the Prometheus Operator's monitors for servers, gateways and injected pods, and a read-only ACL token for them.
      # Install the operator's CRDs first.
      enabled: false
      # Labels by which your Prometheus selects monitors, such as `release: kube-prometheus-stack`.
      labels: {}
      # Time between scrapes. Defaults to the interval of your Prometheus.
      interval: ""
    # Sets telemetry.prometheus_retention_time on the servers. Any positive duration enables the Prometheus format.
    agentMetricsRetentionTime: 1m

  traffic:
    # Collect request rates, errors and latencies from the proxies, for the web UI, "hanse traffic" and Prometheus.
    enabled: true
    # Make every Envoy log each request or connection to its standard output, as JSON. AccessLogs in a ProxyDefaults take precedence.
    accessLogs: false
    tracing:
      # HOST:PORT of an OpenTelemetry collector's OTLP/gRPC receiver, without TLS. Setting it makes every Envoy send spans.
      otlpEndpoint: ""
      # Percentage of requests to sample, from 0 to 100. Applies to requests that are not already part of a trace.
      samplingPercent: "10"

  tls:
    # Use TLS between all components. Recommended, and required for federation. "auto" means omitted, which is off. An installation
    # must mention TLS, ACLs or gossip encryption: set this to false to install without any of them. (type: boolean)
    enabled: auto
    # Serve the HTTP API only over HTTPS (port 8501).
    httpsOnly: true
    # Require a certificate from the release's CA on connections between servers, and verify the server name.
    verify: true
    # Issue certificates to client agents outside the cluster that use auto_encrypt.tls. Always on with client.enabled.
    enableAutoEncrypt: false
    # Additional DNS names for the server certificate.
    serverAdditionalDNSSANs: []
    # Additional IP addresses for the server certificate.
    serverAdditionalIPSANs: []
    # An existing CA certificate, such as that of the primary or of external servers. If unset, the controller generates a CA.
    caCert:
      # Name of the Secret that holds the CA certificate. (type: string)
      secretName: null
      # Key in that Secret. Defaults to "tls.crt". (type: string)
      secretKey: null
    # The private key of the CA in global.tls.caCert.
    caKey:
      # Name of the Secret that holds the CA key. (type: string)
      secretName: null
      # Key in that Secret. Defaults to "tls.key". (type: string)
      secretKey: null

  # Primary only. Your own CA for issuing service (mTLS) certificates. Renewing the CA does not require a restart.
  meshCA:
    # Name of a Secret with the keys "tls.crt" and "tls.key", such as one from cert-manager. (type: string)
    secretName: null

  gossipEncryption:
    # Generate a gossip encryption key. Recommended, unless you supply a key; off if omitted. (type: boolean)
    autoGenerate: null
    # Name of a Secret that holds an existing gossip key. In a secondary, use the federation secret.
    secretName: ""
    # Key in that Secret. Ignored without secretName.
    secretKey: ""

  acls:
    # Enable ACLs with a default-deny policy, and manage the tokens, policies and auth methods of all components.
    # Recommended; off if omitted. (type: boolean)
    manageSystemACLs: null
    # Create the ClusterRoles "<name>-viewer", "<name>-operator" and "<name>-administrator", bound to nobody, whose holders can log in with
    # `-context`. Requires manageSystemACLs and global.tls.enabled. Defaults to true with these. (type: switch)
    accessRoles: null
    # An existing ACL bootstrap token. With external servers, any management token.
    bootstrapToken:
      # Name of the Secret that holds the bootstrap token. (type: string)
      secretName: null
      # Key in that Secret. (type: string)
      secretKey: null
    # Primary only. Create the token that secondaries use to replicate ACLs, and add it to the federation secret.
    createReplicationToken: false
    # The ACL replication token. Only for secondaries that join with the federation secret.
    replicationToken:
      # Name of the Secret that holds the replication token. (type: string)
      secretName: null
      # Key in that Secret. (type: string)
      secretKey: null

  federation:
    # Federate this datacenter with others through mesh gateways.
    enabled: false
    # Primary only. Maintain the Secret "<name>-federation", which contains everything a secondary needs to join.
    createFederationSecret: false
    # The datacenters that the primary invites. Each entry has a `name`, and optionally `configWrite` (the service name prefixes whose config
    # entries it may write) and `outboundOnly`. Until a member has joined, the controller keeps its invitation in the Secret
    # `<name>-invitation-<member>`. Removing an entry evicts nobody. A secondary ignores the list until it is promoted.
    members: []
    # Secondaries only. Join with an invitation from "hanse federation invite" instead of the federation secret. Setting this in an existing
    # secondary switches it from the federation secret to the invitation. Implies global.federation.enabled, global.tls.enabled and
    # meshGateway.enabled.
    invitation:
      # Name of the Secret that holds the invitation. (type: string)
      secretName: null
      # Key in that Secret. Defaults to "invitation". (type: string)
      secretKey: null
    # Secondaries only. Join without a load balancer or an inbound port: the mesh gateways get no Service, and open tunnels to the
    # primary, which needs meshGateway.acceptTunnels. Requires an invitation.
    outboundOnly: false
    # With outboundOnly: an HTTP CONNECT proxy for the connections to other datacenters.
    httpsProxy:
      # URL of the proxy, such as `http://proxy.example.com:3128`, without credentials. (type: string)
      url: null
      # Name of a Secret that holds the URL instead, which may then contain credentials. Pods read it when they start. (type: string)
      secretName: null
      # Key in that Secret. Defaults to "url". (type: string)
      secretKey: null
      # Gateway addresses to connect to directly, in the format of NO_PROXY. (type: string)
      noProxy: null
    # Primary only. Your own CA for the certificates that servers present to other datacenters. Renewing the CA does not
    # require a restart.
    serverCA:
      # Name of a Secret with the keys "tls.crt" and "tls.key", such as one from cert-manager. (type: string)
      secretName: null
    # Secondaries only. Name of the primary datacenter. Not needed with an invitation. (type: string)
    primaryDatacenter: null
    # Secondaries only. Addresses (host:port) of the primary's mesh gateways, if no federation secret provides them.
    primaryGateways: []
    # URL of this cluster's Kubernetes API server, which the primary's pods must be able to reach. Only for secondaries that use ACLs and
    # join with the federation secret. (type: string)
    k8sAuthMethodHost: null

  peering:
    # Install the resources PeeringAcceptor and PeeringDialer, which connect this datacenter with other meshes. Requires meshGateway.enabled.
    enabled: false

  secretsBackend:
    vault:
      # Let connectCA take effect. Unlike in Consul, every secretName still names a Kubernetes Secret, and a path in Vault is an error.
      enabled: false
      # Role in Vault's Kubernetes auth method, bound to the ServiceAccount "<name>-server".
      consulServerRole: ""
      # Vault Enterprise namespace of the auth method and the PKI mount.
      vaultNamespace: ""
      # The CA of Vault's own TLS certificate. Defaults to the system's roots.
      ca:
        # Name of the Secret that holds the CA certificate.
        secretName: ""
        # Key in that Secret. Defaults to "tls.crt".
        secretKey: ""
      # Keep the key of the mesh's root in Vault; see docs/operations/vault-ca.md. A secondary uses these values only after its promotion.
      # A change restarts the servers. Excludes global.meshCA.
      connectCA:
        # URL of Vault, such as `https://vault.example.com:8200`.
        address: ""
        # Mount path of the Kubernetes auth method.
        authMethodPath: kubernetes
        # Path of the PKI mount that holds the root.
        rootPKIPath: ""
        # Ignored: the servers keep the intermediates' keys.
        intermediatePKIPath: ""
        # Further settings in `connect.ca_config`, as JSON. They take precedence. Those that are not about Vault, such as `leaf_cert_ttl`,
        # apply only to a new federation. Credentials are an error: load them from a Secret with server.extraVolumes. (type: text)
        additionalConfig: |
          {}

server:
  # Run servers. "-" inherits global.enabled. If false, the chart needs externalServers, and ignores the other values in this section.
  enabled: "-"
  # Number of servers (1, 3, 5 or 7). A single server stores its data in SQLite. Otherwise each server runs an etcd member.
  replicas: 3
  # Number of servers required to bootstrap the datacenter. Use 1 only with a single server. Defaults to server.replicas. (type: integer)
  bootstrapExpect: null
  # Your own certificate for the servers, from the CA in global.tls.caCert; see docs/operations/own-pki.md. The release then needs no CA
  # key.
  serverCert:
    # Name of a Secret with the keys "tls.crt" and "tls.key", such as one from cert-manager. Renewing it does not require a restart. (type: string)
    secretName: null
  # Size of each server's volume.
  storage: 10Gi
  # StorageClass of the server volumes. Defaults to the cluster's default class. (type: string)
  storageClass: null
  # Prefix of the names of the servers' PersistentVolumeClaims. It starts with "data-", and cannot be changed after installation.
  # Defaults to "data-<namespace>", as in Consul's chart; another prefix leaves Consul's volumes intact in a migration. (type: string)
  claimPrefix: null
  # Resource requests and limits of each pod.
  resources:
    requests:
      memory: 200Mi
      cpu: 100m
    limits:
      memory: 1Gi
  # Rolling update partition. Servers with a lower ordinal are not updated.
  updatePartition: 0
  disruptionBudget:
    # Create a PodDisruptionBudget, so that node drains do not break the quorum.
    enabled: true
    # Maximum number of unavailable servers. Defaults to the largest number that preserves the quorum. (type: integer)
    maxUnavailable: null
  # Additional server configuration as JSON; see docs/reference/configuration.md. The chart's own settings take precedence, and Helm's notes list any
  # of your settings that were overridden.
  extraConfig: |
    {}
  # Additional volumes, mounted at /consul/userconfig/<name>. Each has `type` (secret or configMap), `name` and optional `items` (`key`,
  # `path`). Set `load: true` to load its files as server configuration.
  extraVolumes: []
  backup:
    # Public keys from `hanse snapshot keygen`. Setting one turns on encrypted, scheduled backups; see docs/operations/backups.md.
    recipients: []
    # Time between backups.
    interval: 1h
    # Number of backups to keep in each destination.
    retain: 48
    # An existing PersistentVolumeClaim for the backups, which all servers mount. Without a claim or an S3 bucket, each server stores
    # backups on its own volume.
    persistentVolumeClaim: ""
    s3:
      # URL of a bucket for the backups, such as https://BUCKET.s3.eu-west-1.amazonaws.com.
      bucketURL: ""
      # Region of the bucket.
      region: us-east-1
      # Prefix of the object keys.
      prefix: ""
      # Secret whose key "credentials" holds an AWS shared credentials file. Without it, the servers use AWS's default credential chain.
      credentialsSecret: ""
      # Profile in that file. By default, "default".
      profile: ""
  serviceAccount:
    # ServiceAccount annotations, as a YAML string, such as eks.amazonaws.com/role-arn for backups to S3. (type: string)
    annotations: null
  auditLog:
    # Write the audit log to the servers' standard output, as JSON lines; see docs/reference/audit-log.md.
    enabled: false
  # For compatibility with Consul's chart, `enabled: true` here sets server.auditLog.enabled. Sinks are ignored.
  auditLogs: {}
  # Run the service mesh and its CA. Always on with sidecar injection, gateways, global.meshCA, or client agents with TLS.
  connect: true
  # Like global.podSecurityContext, for the server pods only.
  securityContext: {}
  # Under the key `server`, the seLinuxOptions, seccompProfile and appArmorProfile of the server container.
  containerSecurityContext: {}
  # Expose the RPC and gossip ports (8300, 8301, 8302) as host ports, and advertise the node's IP, for client agents outside the cluster.
  # Each server then needs its own node. See docs/guides/join-machines-to-kubernetes.md.
  exposeGossipAndRPCPorts: false
  ports:
    serflan:
      # Port of the servers' LAN gossip. Change it if a client agent on the nodes already uses 8301.
      port: 8301
  exposeService:
    # Create the Service "<name>-expose-servers", which exposes the servers outside the cluster. "-" means false.
    enabled: "-"
    # Service type: LoadBalancer, NodePort or ClusterIP.
    type: LoadBalancer
    # Node ports for the type NodePort. Kubernetes assigns any that are unset.
    nodePort:
      # Node port for the HTTP API. (type: integer)
      http: null
      # Node port for the HTTPS API. (type: integer)
      https: null
      # Node port for LAN gossip. (type: integer)
      serf: null
      # Node port for RPC. (type: integer)
      rpc: null
      # Node port for gRPC, which other clusters need to use these servers. (type: integer)
      grpc: null
    # Service annotations, as a YAML string. (type: string)
    annotations: null
  # Additional environment variables for the servers, as a map.
  extraEnvironmentVars: {}
  # Pod affinity, as a YAML string. By default, pods prefer different nodes. (type: string)
  affinity: null
  # Pod tolerations, as a YAML string. (type: string)
  tolerations: ""
  # Pod node selector, as a YAML string. (type: string)
  nodeSelector: null
  # Pod priority class.
  priorityClassName: ""
  # Pod annotations, as a YAML string. (type: string)
  annotations: null
  # Topology spread constraints, as a YAML string. By default, pods prefer different zones and nodes; `[]` turns that off. (type: string)
  topologySpreadConstraints: null
  # Pod labels, as a map. They cannot replace the labels that selectors use. (type: string)
  extraLabels: null
  # Fields that replace those of the readiness probe, such as timeoutSeconds. (type: object)
  readinessProbe: null
  service:
    # Service annotations, as a YAML string. (type: string)
    annotations: null

controller:
  # Install the CRDs (ProxyDefaults, ServiceIntentions, …) and sync them to config entries. The controller runs even if this is false.
  enabled: true
  # Number of controller pods. One is the leader, and all serve the webhooks. Defaults to 2. (type: integer)
  replicas: null
  # Port of the admission webhooks on the controller's pods. In a private GKE cluster, use 10250, which the firewall already allows.
  webhookPort: 9443
  # Scope of the ServiceRouters and ServiceSplitters without the annotation hanse/scope: "federation" or "cluster". With "cluster", they apply only
  # in this cluster, and those already published are withdrawn.
  routingScope: federation
  # Log level of the controller. Defaults to global.logLevel.
  logLevel: ""
  # Resource requests and limits of each pod.
  resources:
    requests:
      memory: 80Mi
      cpu: 50m
    limits:
      memory: 250Mi
  # Pod node selector, as a YAML string. (type: string)
  nodeSelector: null
  # Pod tolerations, as a YAML string. (type: string)
  tolerations: null
  # Pod affinity, as a YAML string. By default, pods prefer different nodes. (type: string)
  affinity: null
  # Pod priority class.
  priorityClassName: ""
  # Pod annotations, as a YAML string. (type: string)
  annotations: null
  # Topology spread constraints, as a YAML string. By default, pods prefer different zones and nodes; `[]` turns that off. (type: string)
  topologySpreadConstraints: null
  # Pod labels, as a map. They cannot replace the labels that selectors use. (type: string)
  extraLabels: null
  serviceAccount:
    # ServiceAccount annotations, as a YAML string. (type: string)
    annotations: null
  # Like global.podSecurityContext, for these pods only. (type: text)
  securityContext: null
  # Fields that replace those of the readiness probe, such as timeoutSeconds. (type: object)
  readinessProbe: null
  # Fields that replace those of the liveness probe. `enabled: false` removes the probe. (type: object)
  livenessProbe: null
  disruptionBudget:
    # Create a PodDisruptionBudget. If unset, follows global.disruptionBudgets. (type: switch)
    enabled: null
    # Number or percentage of pods that may be unavailable. Defaults to 1. (type: string)
    maxUnavailable: null
    # Number or percentage of pods that must stay available. Takes precedence over maxUnavailable. (type: string)
    minAvailable: null

meshGateway:
  # Run mesh gateways, which carry traffic between datacenters. Required for federation.
  enabled: false
  # Number of mesh gateway pods.
  replicas: 2
  # Proxy implementation: Envoy or BuiltIn.
  proxy: Envoy
  # Hanse image of the init container. By default, an upgrade keeps the running one, and so the pods, unless something else about them changes.
  # With Argo CD, set it for the same effect. Ignored if its version starts gateways differently. (type: string)
  initImage: null
  # Seconds that a replaced gateway may wait for open connections, from 55 to 86400. Defaults to 86400. With a host port or an image
  # without bash, it defaults to less than a minute, and also delays a node's drain. (type: integer)
  drainSeconds: null
  # Accept tunnels from outbound-only datacenters, on the gateways' existing port. Requires Envoy.
  acceptTunnels: false
  # The container "tunnel", which gateway pods have with acceptTunnels or global.federation.outboundOnly.
  tunnel:
    # Resource requests and limits of the tunnel agent.
    resources:
      requests:
        memory: 60Mi
        cpu: 50m
      limits:
        memory: 500Mi
  # Service name of the gateways in the catalog.
  consulServiceName: mesh-gateway
  # Port that the gateway container listens on.
  containerPort: 8443
  # Host port that maps to containerPort. (type: integer)
  hostPort: null
  # Run the gateways in the host network.
  hostNetwork: false
  # Serve gateway metrics also with hostNetwork. Anyone who can reach the node's port 20200 can then read them.
  hostNetworkMetrics: false
  # How pods with hostNetwork or hostPort are replaced. RollingUpdate needs a node for each replica, and Recreate is an outage.
  # Allowed values: RollingUpdate or Recreate.
  hostPortStrategy: RollingUpdate
  # Pod DNS policy. Defaults to ClusterFirstWithHostNet with hostNetwork, so that the gateways can resolve the servers. (type: string)
  dnsPolicy: null
  # The address that other datacenters use to reach the gateways.
  wanAddress:
    # Source of the address. One of Service (its load balancer, node port or ClusterIP), NodeIP, NodeName and Static.
    source: Service
    # Port to advertise when the source is NodeIP, NodeName or Static.
    port: 443
    # IP address or DNS name to advertise when the source is Static.
    static: ""
  service:
    # Create a Service for the gateways.
    enabled: true
    # Service type: LoadBalancer, NodePort or ClusterIP.
    type: LoadBalancer
    # Service port.
    port: 443
    # Node port. Required when the type is NodePort. (type: integer)
    nodePort: null
    # Service annotations, as a YAML string. (type: string)
    annotations: null
    # Additional fields for the Service spec, as a YAML string. (type: string)
    additionalSpec: null
  # Resource requests and limits of each pod.
  resources:
    requests:
      memory: 60Mi
      cpu: 50m
    limits:
      memory: 500Mi
  # Pod affinity, as a YAML string. By default, pods prefer different nodes. (type: string)
  affinity: null
  # Pod tolerations, as a YAML string. (type: string)
  tolerations: null
  # Pod node selector, as a YAML string. (type: string)
  nodeSelector: null
  # Pod priority class.
  priorityClassName: ""
  # Pod annotations, as a YAML string. (type: string)
  annotations: null
  serviceAccount:
    # ServiceAccount annotations, as a YAML string. (type: string)
    annotations: null
  # Topology spread constraints, as a YAML string. By default, pods prefer different zones and nodes; `[]` turns that off. (type: string)
  topologySpreadConstraints: null
  # Pod labels, as a map. They cannot replace the labels that selectors use. (type: string)
  extraLabels: null
  # Like global.podSecurityContext, for these pods only. (type: text)
  securityContext: null
  # Fields that replace those of the readiness probe, such as timeoutSeconds. (type: object)
  readinessProbe: null
  # Fields that replace those of the liveness probe. `enabled: false` removes the probe. (type: object)
  livenessProbe: null
  disruptionBudget:
    # Create a PodDisruptionBudget. If unset, follows global.disruptionBudgets. (type: switch)
    enabled: null
    # Number or percentage of pods that may be unavailable. Defaults to 1. (type: string)
    maxUnavailable: null
    # Number or percentage of pods that must stay available. Takes precedence over maxUnavailable. (type: string)
    minAvailable: null
  # Number of Envoy worker threads; 0 means one for each CPU of the node.
  concurrency: 2
  autoscaling:
    # Let a HorizontalPodAutoscaler set the number of pods. Requires the Kubernetes metrics API. (type: boolean)
    enabled: null
    # Minimum number of pods. Defaults to the number without autoscaling. (type: integer)
    minReplicas: null
    # Maximum number of pods. Defaults to 10, or to the minimum if that is higher. (type: integer)
    maxReplicas: null
    # Target CPU use, as a percentage of the CPU request. Defaults to 80. (type: integer)
    targetCPUUtilizationPercentage: null
    # The autoscaler's `metrics`, which replace the CPU target. (type: list)
    metrics: null
    # The autoscaler's `behavior`. (type: object)
    behavior: null

connectInject:
  # Inject an Envoy sidecar into pods that opt in with the annotation "consul.hashicorp.com/connect-inject: true", or through
  # connectInject.namespaceLabel or connectInject.default.
  enabled: true
  # Inject all pods, unless their annotation or their namespace's label opts them out. Does not apply to the release namespace.
  default: false
  # Inject the pods of namespaces that have the label "consul.hashicorp.com/connect-inject: true". Always on with
  # global.enableConsulNamespaces.
  namespaceLabel: true
  # Image pull secrets to add to injected pods, as a list of `- name: …`. The Secrets must exist in each pod's namespace.
  imagePullSecrets: []
  # Run the controller in the host network, for clusters whose API server cannot reach pod IPs. Each replica needs its own node, on which
  # it opens controller.webhookPort. See docs/reference/helm-values.md#run-the-webhooks-in-the-host-network.
  hostNetwork: false
  # Number of controller pods, because the controller is the injector. Like the following values, it requires connectInject.enabled, and
  # the controller's own value wins. (type: integer)
  replicas: null
  # Default for controller.nodeSelector. (type: string)
  nodeSelector: null
  # Default for controller.tolerations. (type: string)
  tolerations: null
  # Default for controller.affinity. (type: string)
  affinity: null
  # Default for controller.topologySpreadConstraints. (type: string)
  topologySpreadConstraints: null
  # Default for controller.priorityClassName. (type: string)
  priorityClassName: null
  # Merged with controller.annotations. (type: string)
  annotations: null
  # Merged with controller.extraLabels. (type: string)
  extraLabels: null
  serviceAccount:
    # Merged with controller.serviceAccount.annotations. (type: string)
    annotations: null
  disruptionBudget:
    # Default for controller.disruptionBudget.enabled. (type: switch)
    enabled: null
    # Default for controller.disruptionBudget.maxUnavailable. (type: string)
    maxUnavailable: null
    # Default for controller.disruptionBudget.minAvailable. (type: string)
    minAvailable: null
  # Namespaces in which pods may be injected. "*" allows all.
  k8sAllowNamespaces: ["*"]
  # Namespaces in which pods are never injected. Takes precedence over k8sAllowNamespaces.
  k8sDenyNamespaces: []
  # namespaceSelector of the injection webhook, as a YAML string. (type: string)
  namespaceSelector: null
  # Failure policy of the injection webhook. While no controller is running, Fail blocks pod creation (before Kubernetes 1.28, also for
  # pods outside the mesh), and Ignore creates pods without a sidecar. Allowed values: Fail or Ignore.
  failurePolicy: Fail
  # Selects the ServiceAccounts, in any namespace, that may log in as the service of the same name. No account can log in as "consul" or as
  # a gateway. "" selects all accounts, and null restores the default. With global.enableConsulNamespaces, a pod's Services decide its
  # identity, and every account may log in unless you change this value.
  aclBindingRuleSelector: serviceaccount.name!=default
  # How Kubernetes namespaces map to the namespaces of the mesh. Requires global.enableConsulNamespaces.
  consulNamespaces:
    # Put each service in the namespace that has the name of its Kubernetes namespace. If false, all services share one namespace, as they
    # do without global.enableConsulNamespaces.
    mirroringK8S: true
    # Must be empty: prefixes are not supported.
    mirroringK8SPrefix: ""
    # The namespace of all services if mirroringK8S is false. Must then be "default".
    consulDestinationNamespace: default
    # The current step of a migration from flat names: "prepare", then "switch", then "". See docs/guides/flat-names.md.
    migration: ""
  transparentProxy:
    # Redirect the TCP traffic of injected pods to their sidecars.
    defaultEnabled: true
    # Rewrite probes and httpGet hooks, so that the kubelet does not need mTLS.
    defaultOverwriteProbes: true
    # Also redirect IPv6 traffic. If false, inbound and outbound IPv6 traffic bypasses mTLS and intentions.
    defaultRedirectIPv6: true
    # The CIDRs in which sidecars route the externalIPs of Services over mTLS. Any Service can claim these addresses.
    externalIPRanges: []
  cni:
    # Install the redirection rules from a privileged DaemonSet (the redirector), so that application pods do not need NET_ADMIN.
    enabled: false
    # Namespace of the redirector. Must allow privileged pods. Defaults to the release namespace.
    namespace: ""
    # Host port on which the redirector accepts requests from pods.
    port: 20700
    # Resource requests and limits of each pod.
    resources:
      requests:
        memory: 50Mi
        cpu: 10m
      limits:
        memory: 200Mi
    # Pod node selector, as a YAML string. (type: string)
    nodeSelector: null
    # Pod tolerations, as a YAML string. By default, the redirector tolerates all taints. (type: string)
    tolerations: null
    # Pod affinity, as a YAML string. Injected pods cannot start on a node without a redirector. (type: string)
    affinity: null
    # Pod priority class. (type: string)
    priorityClassName: null
    # Pod annotations, as a YAML string. (type: string)
    annotations: null
    # Pod labels, as a map. They cannot replace the labels that selectors use. (type: string)
    extraLabels: null
    serviceAccount:
      # ServiceAccount annotations, as a YAML string. (type: string)
      annotations: null
    # Fields that replace those of the readiness probe, such as timeoutSeconds. (type: object)
    readinessProbe: null
  # Seconds that application containers keep running after pod termination starts, so that callers can stop sending requests. Requires
  # Kubernetes 1.30. If callers are late, the sidecar waits up to 6 seconds longer. The injector adds both to the pod's grace period.
  drainSeconds: 2
  sidecarProxy:
    # Start Envoy before a pod's own init containers, so that they use the mesh. Requires Kubernetes 1.29. Always on with
    # global.enableConsulNamespaces. A pod annotation can override it.
    beforeInitContainers: true
    # Number of Envoy worker threads. A pod annotation can override it.
    concurrency: 2
    # Resource requests and limits of the sidecar. Pod annotations can override them.
    resources:
      requests:
        memory: 32Mi
        cpu: 100m
      limits: {}
  initContainer:
    # Resource requests and limits of the injected init container.
    resources:
      requests:
        memory: 25Mi
        cpu: 50m
      limits:
        memory: 200Mi
  metrics:
    # Expose sidecar metrics to Prometheus. "-" inherits global.metrics.enabled.
    defaultEnabled: "-"
    # Port that Prometheus scrapes.
    defaultPrometheusScrapePort: 20200
    # Path that Prometheus scrapes.
    defaultPrometheusScrapePath: /metrics
    # Serve the application's metrics together with the sidecar's. Pod annotations set the application's metrics port and path.
    defaultEnableMerging: false
  apiGateway:
    # Implement the Kubernetes Gateway API. "auto" means true if another value in this section, or apiGateway.enabled, is set. The chart
    # never installs the Gateway API CRDs. (type: boolean)
    enabled: auto
    # Name of the GatewayClass that the controller creates. Defaults to "consul", or to "consul-api-gateway" if API gateways are enabled
    # only through the top-level apiGateway.enabled. (type: string)
    className: null
    # Serve Gateways in every namespace, with pods in the Gateway's namespace, and read the Secrets and ConfigMaps that they refer to.
    # Lets the controller read Secrets and create Deployments in all namespaces. Requires global.enableConsulNamespaces.
    allNamespaces: false
    # Apply routes whose parent is a Service or ServiceImport to calls inside the mesh. Leave it off if another mesh owns those routes.
    meshRoutes: false
    managedGatewayClass:
      # Service type of each gateway. Defaults to LoadBalancer. Allowed values: LoadBalancer, NodePort or ClusterIP.
      serviceType: null
      # Under `service.annotations`, a list of the annotations to copy from a Gateway's metadata to its Service.
      copyAnnotations: {}
      deployment:
        # Number of pods per gateway. Defaults to 2. (type: integer)
        defaultInstances: null
      # Seconds that a replaced pod may wait for open connections. If set, deleting a Gateway's namespace can take five minutes. (type: integer)
      drainSeconds: null
      # Resource requests and limits of each pod.
      resources:
        requests:
          memory: 60Mi
          cpu: 50m
        limits:
          memory: 500Mi
      # Pod node selector, as a YAML string. (type: string)
      nodeSelector: null
      # Pod tolerations, as a YAML string. (type: string)
      tolerations: null
      # Pod affinity, as a YAML string. By default, pods prefer different nodes. (type: string)
      affinity: null
      # Pod priority class. (type: string)
      priorityClassName: null
      # Pod annotations, as a YAML string. (type: string)
      annotations: null
      serviceAccount:
        # ServiceAccount annotations, as a YAML string. (type: string)
        annotations: null
      # Topology spread constraints, as a YAML string. By default, pods prefer different zones and nodes; `[]` turns that off. (type: string)
      topologySpreadConstraints: null
      # Pod labels, as a map. They cannot replace the labels that selectors use. (type: string)
      extraLabels: null
      # Like global.podSecurityContext, for these pods only. (type: text)
      securityContext: null
      # Fields that replace those of the readiness probe, such as timeoutSeconds. (type: object)
      readinessProbe: null
      # Fields that replace those of the liveness probe. `enabled: false` removes the probe. (type: object)
      livenessProbe: null
      disruptionBudget:
        # Create a PodDisruptionBudget. If unset, follows global.disruptionBudgets. (type: switch)
        enabled: null
        # Number or percentage of pods that may be unavailable. Defaults to 1. (type: string)
        maxUnavailable: null
        # Number or percentage of pods that must stay available. Takes precedence over maxUnavailable. (type: string)
        minAvailable: null
      # Number of Envoy worker threads; 0 means one for each CPU of the node. Defaults to 2. (type: integer)
      concurrency: null
      autoscaling:
        # Let a HorizontalPodAutoscaler set the number of pods. Requires the Kubernetes metrics API. (type: boolean)
        enabled: null
        # Minimum number of pods. Defaults to the number without autoscaling. (type: integer)
        minReplicas: null
        # Maximum number of pods. Defaults to 10, or to the minimum if that is higher. (type: integer)
        maxReplicas: null
        # Target CPU use, as a percentage of the CPU request. Defaults to 80. (type: integer)
        targetCPUUtilizationPercentage: null
        # The autoscaler's `metrics`, which replace the CPU target. (type: list)
        metrics: null
        # The autoscaler's `behavior`. (type: object)
        behavior: null
  # Let a namespace with the label hanse/audit=true accept and record plaintext, and calls that no intention covers. Requires
  # global.enableConsulNamespaces.
  allowAuditMode: false
  # Let PortException resources open single ports of their namespace's pods to clients outside the mesh. Requires global.enableConsulNamespaces.
  allowPortExceptions: false
  zoneAwareRouting:
    # Register pods with the region and zone of their node, and apply the trafficDistribution of Services. Also required for
    # PrioritizeByLocality. Grants the controller read access to Nodes.
    enabled: false
  multiClusterServices:
    # Implement the Multi-Cluster Services API (ServiceExport and ServiceImport). Install its CRDs first. Requires
    # global.enableConsulNamespaces.
    enabled: false

ui:
  # Serve the web UI, and create a Service for the UI and the HTTP API. "-" inherits global.enabled.
  enabled: "-"
  service:
    # Create the UI Service.
    enabled: true
    # Service type: LoadBalancer, NodePort or ClusterIP.
    type: ClusterIP
    # Node ports for the type NodePort. Kubernetes assigns any that are unset.
    nodePort:
      # Node port for HTTP. (type: integer)
      http: null
      # Node port for HTTPS. (type: integer)
      https: null
    # Service annotations, as a YAML string. (type: string)
    annotations: null
    # Additional fields for the Service spec, such as loadBalancerSourceRanges, as a YAML string. (type: string)
    additionalSpec: null
  ingress:
    # Create an Ingress for the UI Service. It exposes the HTTP API too. With TLS, the ingress controller must use HTTPS to the servers.
    enabled: false
    # Let an upgrade add the Ingress although ACLs are off, so that anyone who reaches it can change everything.
    withoutACLs: false
    # Name of the IngressClass. Defaults to the cluster's default class.
    ingressClassName: ""
    # Type of the paths: Prefix, Exact or ImplementationSpecific.
    pathType: Prefix
    # The host names. Each has a `host` and optional `paths`, by default "/".
    hosts: []
    # The Ingress's `tls` entries, each with `hosts` and `secretName`.
    tls: []
    # Ingress annotations, as a YAML string. (type: string)
    annotations: null

dns:
  # Create a Service for DNS. "-" inherits global.enabled.
  enabled: "-"
  # Send injected pods' queries for mesh names to the DNS Service, for clusters whose DNS cannot be edited. "-" means false. (type: switch)
  enableRedirection: false
  # Service type: LoadBalancer, NodePort or ClusterIP.
  type: ClusterIP
  # Fixed ClusterIP, so that other DNS servers can forward queries to it. (type: string)
  clusterIP: null
  # Service annotations, as a YAML string. (type: string)
  annotations: null
  # Additional fields for the Service spec, such as loadBalancerSourceRanges, as a YAML string. (type: string)
  additionalSpec: null
  # With external servers, these pods are behind the DNS Service, and forward its queries to the servers.
  proxy:
    # Turn DNS on although global.enabled is false. The proxy runs whenever DNS is on and the servers are external.
    enabled: false
    # Number of DNS proxy pods.
    replicas: 2
    # Resource requests and limits of each pod.
    resources:
      requests:
        memory: 64Mi
        cpu: 50m
      limits:
        memory: 192Mi
    # Pod node selector, as a YAML string. (type: string)
    nodeSelector: null
    # Pod tolerations, as a YAML string. (type: string)
    tolerations: null
    # Pod affinity, as a YAML string. By default, pods prefer different nodes. (type: string)
    affinity: null
    # Pod priority class.
    priorityClassName: ""
    # Pod annotations, as a YAML string. (type: string)
    annotations: null
    # Topology spread constraints, as a YAML string. By default, pods prefer different zones and nodes; `[]` turns that off. (type: string)
    topologySpreadConstraints: null
    # Pod labels, as a map. They cannot replace the labels that selectors use. (type: string)
    extraLabels: null
    serviceAccount:
      # ServiceAccount annotations, as a YAML string. (type: string)
      annotations: null
    # Like global.podSecurityContext, for these pods only. (type: text)
    securityContext: null
    # Fields that replace those of the readiness probe, such as timeoutSeconds. (type: object)
    readinessProbe: null
    disruptionBudget:
      # Create a PodDisruptionBudget. If unset, follows global.disruptionBudgets. (type: switch)
      enabled: null
      # Number or percentage of pods that may be unavailable. Defaults to 1. (type: string)
      maxUnavailable: null
      # Number or percentage of pods that must stay available. Takes precedence over maxUnavailable. (type: string)
      minAvailable: null

client:
  # Run a client agent on each node, for applications that call one at their host IP; see docs/reference/node-agents.md. Sidecars need none.
  # "-" means false.
  enabled: "-"
  # Hanse image of the agents. Defaults to global.image. (type: string)
  image: null
  # Addresses to join, each with an optional port, or cloud auto-join strings. Defaults to the servers, also to external ones. (type: list)
  join: null
  # Directory on each node that keeps the agent's services and checks, with their tokens, when its pod is replaced. An init container that
  # runs as root gives the directory to the agent. (type: string)
  dataDirectoryHostPath: null
  # Serve gRPC on host port 8502, for proxies that you start yourself.
  grpc: true
  # Node metadata. Values can contain ${HOSTNAME} (the pod's name), ${HOST_IP}, ${POD_IP}, ${NODE}, ${NAMESPACE} and extraEnvironmentVars.
  nodeMeta:
    # The name of the agent's pod.
    pod-name: ${HOSTNAME}
    # The IP address of the Kubernetes node.
    host-ip: ${HOST_IP}
  # Gossip on host port 8301 and advertise the node's IP, for servers or agents that cannot reach pod IPs.
  exposeGossipPorts: false
  # Run the agents in the host network, where they also open the ports 8301 and 8600.
  hostNetwork: false
  # Pod DNS policy. Defaults to ClusterFirstWithHostNet with hostNetwork, so that the agents can resolve the servers. (type: string)
  dnsPolicy: null
  # The DaemonSet's update strategy, as a YAML string. (type: string)
  updateStrategy: null
  # Log level of the agents. Defaults to global.logLevel.
  logLevel: ""
  # Resource requests and limits of each pod.
  resources:
    requests:
      memory: 100Mi
      cpu: 100m
    limits:
      memory: 300Mi
  # Additional agent configuration as JSON; see docs/reference/configuration.md. Helm's notes list the settings that the chart overrides.
  extraConfig: |
    {}
  # Additional volumes, like server.extraVolumes.
  extraVolumes: []
  # Additional environment variables for the agents, as a map.
  extraEnvironmentVars: {}
  # Pod node selector, as a YAML string. (type: string)
  nodeSelector: null
  # Pod tolerations, as a YAML string. (type: string)
  tolerations: null
  # Pod affinity, as a YAML string. (type: string)
  affinity: null
  # Pod priority class.
  priorityClassName: ""
  # Pod annotations, as a YAML string. (type: string)
  annotations: null
  # Pod labels, as a map. They cannot replace the labels that selectors use. (type: string)
  extraLabels: null
  serviceAccount:
    # ServiceAccount annotations, as a YAML string. (type: string)
    annotations: null
  # Like global.podSecurityContext, for these pods only. (type: text)
  securityContext: null
  # Fields that replace those of the readiness probe, such as timeoutSeconds. (type: object)
  readinessProbe: null

syncCatalog:
  # Sync services between Kubernetes and the catalog.
  enabled: false
  # Register Kubernetes Services in the catalog.
  toConsul: true
  # Create an ExternalName Service in the release's namespace for each catalog service.
  toK8S: true
  # Register the Services that have no service-sync annotation.
  default: true
  # Namespaces whose Services may be registered. "*" allows all.
  k8sAllowNamespaces: ["*"]
  # Namespaces whose Services are never registered.
  k8sDenyNamespaces: ["kube-system", "kube-public"]
  # Names that a namespace's Services may have in the catalog although the mesh uses them, each as "NAMESPACE/NAME". A terminating gateway
  # that lists the name then calls these Services too.
  allowedNames: []
  # A single namespace that replaces k8sAllowNamespaces. Deprecated in Consul. (type: string)
  k8sSourceNamespace: null
  # Prefix of the names of ExternalName Services. (type: string)
  k8sPrefix: null
  # Prefix of the names in the catalog. (type: string)
  consulPrefix: null
  # Append "-" and the Service's namespace to its name in the catalog.
  addK8SNamespaceSuffix: true
  # Tag of all registered instances. Defaults to "k8s". (type: string)
  k8sTag: null
  # Catalog node of the registered instances. Several clusters can share it.
  consulNodeName: k8s-sync
  # Register ClusterIP Services, with the addresses of their pods.
  syncClusterIPServices: true
  # Register the pods of a LoadBalancer Service, instead of its load balancer.
  syncLoadBalancerEndpoints: false
  # Which address of a node is registered for a NodePort Service: ExternalOnly, InternalOnly or ExternalFirst.
  nodePortSyncType: ExternalFirst

externalServers:
  # Use Hanse servers outside this cluster; see docs/guides/external-servers.md. Requires server.enabled or
  # global.enabled false. Setting hosts then implies it. Cannot be changed after installation.
  enabled: false
  # Up to 32 IP addresses, DNS names or cloud auto-join strings of the servers, without ports. They are stored in a ConfigMap, so give the
  # controller's ServiceAccount a cloud identity instead of putting credentials here.
  hosts: []
  # Name of this cluster: a DNS label of up to 40 characters. Must be unique in the datacenter, and cannot be changed after installation.
  # Defaults to the prefix of the object names. (type: string)
  clusterName: null
  # Port of the servers' HTTP API. Defaults to 8501 with TLS, and otherwise to 8500. (type: integer)
  httpsPort: null
  # The servers' ports.grpc_tls, which on machines is usually 8503, or ports.grpc without TLS.
  grpcPort: 8502
  # Name to verify in the servers' certificates. Defaults to "server.<datacenter>.<domain>", or with useSystemRoots to the first host.
  # (type: string)
  tlsServerName: null
  # Verify the servers' certificates with the public CAs instead of global.tls.caCert.
  useSystemRoots: false
  # URL of this cluster's Kubernetes API server, at which the servers verify logins. Required with ACLs. (type: string)
  k8sAuthMethodHost: null
  # Connect only to the hosts, and not to the addresses that the servers advertise. Set it if the hosts are a load balancer.
  skipServerWatch: false

ingressGateways:
  # Run ingress gateways, which let clients outside the mesh call mesh services. Configure them with IngressGateway resources.
  enabled: false
  # Default values for all gateways of this kind.
  defaults:
    # Number of pods per gateway.
    replicas: 2
    service:
      # Service type: LoadBalancer, NodePort or ClusterIP.
      type: ClusterIP
      # Service ports. Each has a `port`, which must match a listener in the IngressGateway resource, and an optional `nodePort`.
      ports:
        - port: 8080
        - port: 8443
      # Service annotations, as a YAML string. Merged with each gateway's own annotations. (type: string)
      annotations: null
      # Additional fields for the Service spec, as a YAML string. (type: string)
      additionalSpec: null
    serviceAccount:
      # ServiceAccount annotations, as a YAML string. Merged with each gateway's own annotations. (type: string)
      annotations: null
    # Resource requests and limits of each pod.
    resources:
      requests:
        memory: 60Mi
        cpu: 50m
      limits:
        memory: 500Mi
    # Seconds in which a pod stops unless it waits for open connections. It serves until 10 seconds before, and then ends running calls.
    terminationGracePeriodSeconds: 30
    # Seconds that a replaced pod may wait for open connections. Defaults to 86400. (type: integer)
    drainSeconds: null
    # Pod affinity, as a YAML string. By default, pods prefer different nodes. (type: string)
    affinity: null
    # Pod tolerations, as a YAML string. (type: string)
    tolerations: null
    # Pod node selector, as a YAML string. (type: string)
    nodeSelector: null
    # Pod priority class.
    priorityClassName: ""
    # Pod annotations, as a YAML string. Merged with each gateway's own annotations. (type: string)
    annotations: null
    # Topology spread constraints, as a YAML string. By default, pods prefer different zones and nodes; `[]` turns that off. (type: string)
    topologySpreadConstraints: null
    # Pod labels, as a map. They cannot replace the labels that selectors use. (type: string)
    extraLabels: null
    # Like global.podSecurityContext, for these pods only. (type: text)
    securityContext: null
    # Fields that replace those of the readiness probe, such as timeoutSeconds. (type: object)
    readinessProbe: null
    # Fields that replace those of the liveness probe. `enabled: false` removes the probe. (type: object)
    livenessProbe: null
    disruptionBudget:
      # Create a PodDisruptionBudget. If unset, follows global.disruptionBudgets. (type: switch)
      enabled: null
      # Number or percentage of pods that may be unavailable. Defaults to 1. (type: string)
      maxUnavailable: null
      # Number or percentage of pods that must stay available. Takes precedence over maxUnavailable. (type: string)
      minAvailable: null
    # Number of Envoy worker threads; 0 means one for each CPU of the node.
    concurrency: 2
    autoscaling:
      # Let a HorizontalPodAutoscaler set the number of pods. Requires the Kubernetes metrics API. (type: boolean)
      enabled: null
      # Minimum number of pods. Defaults to the number without autoscaling. (type: integer)
      minReplicas: null
      # Maximum number of pods. Defaults to 10, or to the minimum if that is higher. (type: integer)
      maxReplicas: null
      # Target CPU use, as a percentage of the CPU request. Defaults to 80. (type: integer)
      targetCPUUtilizationPercentage: null
      # The autoscaler's `metrics`, which replace the CPU target. (type: list)
      metrics: null
      # The autoscaler's `behavior`. (type: object)
      behavior: null
  # The gateways to run. Each has a `name`, which must match its IngressGateway resource, and can override any value under `defaults`.
  gateways:
    - name: ingress-gateway

terminatingGateways:
  # Run terminating gateways, which let mesh services call external services. Configure them with TerminatingGateway resources.
  enabled: false
  # Default values for all gateways of this kind.
  defaults:
    # Number of pods per gateway.
    replicas: 2
    # Seconds that a replaced pod may wait for open connections. Defaults to 86400. (type: integer)
    drainSeconds: null
    # Volumes with TLS certificates for external services, mounted at /consul/userconfig/<name>. Each has `type` (secret or configMap),
    # `name` and optional `items` (`key`, `path`).
    extraVolumes: []
    serviceAccount:
      # ServiceAccount annotations, as a YAML string. Merged with each gateway's own annotations. (type: string)
      annotations: null
    # Resource requests and limits of each pod.
    resources:
      requests:
        memory: 60Mi
        cpu: 50m
      limits:
        memory: 500Mi
    # Pod affinity, as a YAML string. By default, pods prefer different nodes. (type: string)
    affinity: null
    # Pod tolerations, as a YAML string. (type: string)
    tolerations: null
    # Pod node selector, as a YAML string. (type: string)
    nodeSelector: null
    # Pod priority class.
    priorityClassName: ""
    # Pod annotations, as a YAML string. Merged with each gateway's own annotations. (type: string)
    annotations: null
    # Topology spread constraints, as a YAML string. By default, pods prefer different zones and nodes; `[]` turns that off. (type: string)
    topologySpreadConstraints: null
    # Pod labels, as a map. They cannot replace the labels that selectors use. (type: string)
    extraLabels: null
    # Like global.podSecurityContext, for these pods only. (type: text)
    securityContext: null
    # Fields that replace those of the readiness probe, such as timeoutSeconds. (type: object)
    readinessProbe: null
    # Fields that replace those of the liveness probe. `enabled: false` removes the probe. (type: object)
    livenessProbe: null
    disruptionBudget:
      # Create a PodDisruptionBudget. If unset, follows global.disruptionBudgets. (type: switch)
      enabled: null
      # Number or percentage of pods that may be unavailable. Defaults to 1. (type: string)
      maxUnavailable: null
      # Number or percentage of pods that must stay available. Takes precedence over maxUnavailable. (type: string)
      minAvailable: null
    # Number of Envoy worker threads; 0 means one for each CPU of the node.
    concurrency: 2
    autoscaling:
      # Let a HorizontalPodAutoscaler set the number of pods. Requires the Kubernetes metrics API. (type: boolean)
      enabled: null
      # Minimum number of pods. Defaults to the number without autoscaling. (type: integer)
      minReplicas: null
      # Maximum number of pods. Defaults to 10, or to the minimum if that is higher. (type: integer)
      maxReplicas: null
      # Target CPU use, as a percentage of the CPU request. Defaults to 80. (type: integer)
      targetCPUUtilizationPercentage: null
      # The autoscaler's `metrics`, which replace the CPU target. (type: list)
      metrics: null
      # The autoscaler's `behavior`. (type: object)
      behavior: null
  # The gateways to run. Each has a `name`, which must match its TerminatingGateway resource, and can override any value under `defaults`.
  gateways:
    - name: terminating-gateway

apiGateway:
  # For compatibility with older Consul charts. Enables connectInject.apiGateway, using the values under apiGateway.managedGatewayClass.
  # (further values)
  enabled: false

telemetryCollector:
  # Run a telemetry collector for proxy metrics. (further values)
  enabled: false

prometheus:
  # Run a Prometheus server for demos. (further values)
  enabled: false
