# Values of the chart. README.md and values.schema.json are made from this file: a comment above a key describes it. "(type: …)" in
# it names the type where the default does not tell, and ": This, That or Other." at its end lists all that Kubernetes takes there.
# "(further values)" stands at the switch of a feature that is not there yet: what Consul's chart knows beside it is taken too.

# The same as global.name, for values that have it so. (type: string)
fullnameOverride: null

global:
  # Prefix of the names of all objects, which cannot change later. Empty: the name of the release, followed by "-consul". (type: string)
  name: null
  # Name of this cluster's datacenter. Each datacenter of a federation has a name of its own, which cannot change later.
  datacenter: dc1
  # DNS domain of the datacenters.
  domain: consul
  # Image of servers, controller and gateways.
  image: hanse:0.1.0
  # Image of Envoy, which runs beside the programs of injected pods.
  imageEnvoy: envoyproxy/envoy:v1.40.2
  # When the image is pulled: Always, IfNotPresent or Never.
  imagePullPolicy: IfNotPresent
  # Secrets for pulling the image, as `- name: …`.
  imagePullSecrets: []
  # How much is logged: trace, debug, info, warn or error.
  logLevel: info
  # Log as JSON, one object a line.
  logJSON: false
  # DNS servers that are asked for names outside of the domain.
  recursors: []
  # Turns off what is not set to be on by itself: the servers, the UI, DNS.
  enabled: true
  # The same as global.acls.manageSystemACLs, for values that have it so.
  bootstrapACLs: false
  # Has no effect: components ask again for as long as it takes.
  consulAPITimeout: 5s

  metrics:
    # Show metrics to Prometheus: those of all sidecars, unless connectInject.metrics.defaultEnabled says otherwise.
    enabled: false
    # Show those of the servers as well. With access control Prometheus needs a token with agent:read.
    enableAgentMetrics: false
    # How long the servers go on showing a value that nothing has changed.
    agentMetricsRetentionTime: 1m

  tls:
    # Encrypt and check all calls between components. A federation needs it.
    enabled: false
    # Serve the HTTP API by HTTPS only (port 8501).
    httpsOnly: true
    # Accept only certificates of this authority between servers.
    verify: true
    # Give certificates to client agents of Consul, outside of the cluster, that ask for one with auto_encrypt.tls.
    enableAutoEncrypt: false
    # Further DNS names in the certificate of the servers.
    serverAdditionalDNSSANs: []
    # Further IP addresses in the certificate of the servers.
    serverAdditionalIPSANs: []
    # Certificate of an authority that exists, such as that of the primary. Without it one is made.
    caCert:
      # Name of the Secret. (type: string)
      secretName: null
      # Key in it. Empty: "tls.crt". (type: string)
      secretKey: null
    # Private key of that authority.
    caKey:
      # Name of the Secret. (type: string)
      secretName: null
      # Key in it. Empty: "tls.key". (type: string)
      secretKey: null

  gossipEncryption:
    # Make a key and encrypt gossip with it.
    autoGenerate: false
    # Name of a Secret that has a key already; in a secondary that of the federation secret.
    secretName: ""
    # Key in it. Without secretName it has no effect.
    secretKey: ""

  acls:
    # Deny what is not allowed, and keep tokens, policies and logins of all components.
    manageSystemACLs: false
    # First token, where it exists already.
    bootstrapToken:
      # Name of the Secret. (type: string)
      secretName: null
      # Key in it. (type: string)
      secretKey: null
    # In the primary: make the token with which secondaries copy access control. It becomes part of the federation secret.
    createReplicationToken: false
    # In a secondary: that token.
    replicationToken:
      # Name of the Secret. (type: string)
      secretName: null
      # Key in it. (type: string)
      secretKey: null

  federation:
    # This datacenter is federated with others through mesh gateways.
    enabled: false
    # In the primary: keep the Secret "<name>-federation", with all that a secondary needs.
    createFederationSecret: false
    # In a secondary: name of the primary datacenter. (type: string)
    primaryDatacenter: null
    # In a secondary: addresses of the primary's gateways, as host:port, where no federation secret names them.
    primaryGateways: []
    # In a secondary with access control: URL of this cluster's Kubernetes API, as pods of the primary reach it. (type: string)
    k8sAuthMethodHost: null

  peering:
    # Join datacenters by peering. (further values)
    enabled: false

  secretsBackend:
    vault:
      # Take keys and certificates from Vault. (further values)
      enabled: false

server:
  # Run servers. "-": as global.enabled. Off is refused: servers outside of the cluster are not supported yet.
  enabled: "-"
  # How many servers: one keeps its data in SQLite, three or five have a member of etcd each.
  replicas: 3
  # How many servers found the datacenter together; 1 is for a single server. Empty: as many as there are. (type: integer)
  bootstrapExpect: null
  # Size of each server's volume.
  storage: 10Gi
  # Its storage class. Empty: the default of the cluster. (type: string)
  storageClass: null
  # Requests and limits of a server.
  resources:
    requests:
      memory: 200Mi
      cpu: 100m
    limits:
      memory: 1Gi
  # Servers with a number below this one are left alone by an upgrade.
  updatePartition: 0
  disruptionBudget:
    # Keep Kubernetes from draining so many servers at once that the others cannot decide.
    enabled: true
    # How many may be away. Empty: less than half. (type: integer)
    maxUnavailable: null
  # Settings for the servers, as JSON; see docs/configuration.md. Those that the chart makes itself win, and Helm names what lost.
  extraConfig: |
    {}
  # Volumes for the servers: `type` (secret or configMap), `name`, `items` (`key`, `path`), and `load: true` to read the
  # settings in them. They are mounted at /consul/userconfig/<name>.
  extraVolumes: []
  # Open the ports of gossip and RPC (8300, 8301, 8302) on the servers' nodes, and tell others the nodes' addresses: for client agents
  # outside of the cluster. Each server then needs a node of its own.
  exposeGossipAndRPCPorts: false
  exposeService:
    # Make a Service "<name>-expose-servers" by which the servers are reached from outside of the cluster. "-": no.
    enabled: "-"
    # Its type: LoadBalancer, NodePort or ClusterIP.
    type: LoadBalancer
    # Its ports on the nodes, with the type NodePort. Empty: Kubernetes chooses.
    nodePort:
      # Of the HTTP API. (type: integer)
      http: null
      # Of the HTTPS API. (type: integer)
      https: null
      # Of gossip. (type: integer)
      serf: null
      # Of RPC. (type: integer)
      rpc: null
    # Its annotations, as text. (type: string)
    annotations: null
  # Variables of the servers' environment, by name.
  extraEnvironmentVars: {}
  # Affinity of the pods. Empty: spread over nodes where there are several. (type: string)
  affinity: null
  # Tolerations of the pods. (type: string)
  tolerations: ""
  # Node selector of the pods. (type: string)
  nodeSelector: null
  # Priority class of the pods.
  priorityClassName: ""
  # Annotations of the pods, as text. (type: string)
  annotations: null
  service:
    # Annotations of the Service, as text. (type: string)
    annotations: null

controller:
  # Config entries as custom resources (ProxyDefaults, ServiceIntentions, …). The controller itself always runs.
  enabled: true
  # How many controllers: one works, the others take over.
  replicas: 1
  # How much it logs. Empty: as global.logLevel.
  logLevel: ""
  # Requests and limits of a controller.
  resources:
    requests:
      memory: 80Mi
      cpu: 50m
    limits:
      memory: 250Mi
  # Node selector of the pods. (type: string)
  nodeSelector: null
  # Tolerations of the pods. (type: string)
  tolerations: null
  # Affinity of the pods. (type: string)
  affinity: null
  # Priority class of the pods.
  priorityClassName: ""

meshGateway:
  # Run gateways, through which datacenters reach each other. A federation needs them.
  enabled: false
  # How many.
  replicas: 2
  # What carries the traffic: Envoy or BuiltIn.
  proxy: Envoy
  # Name of their service in the catalog.
  consulServiceName: mesh-gateway
  # Port on which they listen in their pods.
  containerPort: 8443
  # Open the same port on the node. (type: integer)
  hostPort: null
  # Use the network of the node.
  hostNetwork: false
  # DNS policy of the pods. Empty: one with which they find the servers. (type: string)
  dnsPolicy: null
  # Where other datacenters reach the gateways.
  wanAddress:
    # Service (its load balancer, node port or cluster IP), NodeIP, NodeName or Static.
    source: Service
    # Port with NodeIP, NodeName and Static.
    port: 443
    # IP address or DNS name with Static.
    static: ""
  service:
    # Make a Service for the gateways.
    enabled: true
    # Its type: LoadBalancer, NodePort or ClusterIP.
    type: LoadBalancer
    # Its port.
    port: 443
    # Its port on the nodes, which the type NodePort needs. (type: integer)
    nodePort: null
    # Its annotations, as text. (type: string)
    annotations: null
    # Further fields of its spec, as text. (type: string)
    additionalSpec: null
  # Requests and limits of a gateway.
  resources:
    requests:
      memory: 60Mi
      cpu: 50m
    limits:
      memory: 500Mi
  # Affinity of the pods. Empty: spread over nodes where there are several. (type: string)
  affinity: null
  # Tolerations of the pods. (type: string)
  tolerations: null
  # Node selector of the pods. (type: string)
  nodeSelector: null
  # Priority class of the pods.
  priorityClassName: ""
  # Annotations of the pods, as text. (type: string)
  annotations: null

connectInject:
  # Let pods of applications be members of the mesh: those with the annotation "consul.hashicorp.com/connect-inject: true" get Envoy
  # beside their programs.
  enabled: false
  # All pods, not only those with the annotation.
  default: false
  # Taken for values written for Consul's chart: every pod of the controller injects.
  replicas: 1
  # Namespaces whose pods may be injected; "*" is all.
  k8sAllowNamespaces: ["*"]
  # Namespaces whose pods are not, whatever k8sAllowNamespaces says.
  k8sDenyNamespaces: []
  # Selector of the namespaces whose pods the injector is asked about, as text. (type: string)
  namespaceSelector: null
  # What becomes of pods while no injector answers: Fail or Ignore.
  failurePolicy: Fail
  # Which ServiceAccounts may log in as the service of their name, in whatever namespace they are. None does as "consul" or
  # as a gateway. "" lets all others; null is the default.
  aclBindingRuleSelector: serviceaccount.name!=default
  transparentProxy:
    # Take up all outgoing connections of a pod.
    defaultEnabled: true
    # Lead probes of the kubelet past the proxy.
    defaultOverwriteProbes: true
    # Redirect IPv6 traffic to the proxy too. With false, IPv6 bypasses mTLS and intentions in both directions.
    defaultRedirectIPv6: true
  cni:
    # Lead the connections of pods to their proxies from each node, by a DaemonSet that may do so: for clusters that do not allow pods
    # the capability NET_ADMIN.
    enabled: false
    # Where its pods are, which need more rights than the Pod Security Standard "restricted" leaves them. Empty: in the namespace of the
    # release.
    namespace: ""
    # Its port on the nodes, which pods reach.
    port: 20700
    # Its resources.
    resources:
      requests:
        memory: 50Mi
        cpu: 10m
      limits:
        memory: 200Mi
  # How many seconds programs go on after their pod is told to end, so that nobody calls them any more when they stop. Needs Kubernetes
  # 1.30; programs with a preStop hook of their own keep it.
  drainSeconds: 2
  sidecarProxy:
    # Threads of Envoy, where a pod does not say.
    concurrency: 2
    # Resources of Envoy, where a pod does not say.
    resources:
      requests:
        memory: 32Mi
        cpu: 20m
      limits: {}
  initContainer:
    # Resources of the container that prepares a pod.
    resources:
      requests:
        memory: 25Mi
        cpu: 50m
      limits:
        memory: 200Mi
  metrics:
    # Show the metrics of all sidecars to Prometheus. "-": as global.metrics.enabled says.
    defaultEnabled: "-"
    # Where, and under which path.
    defaultPrometheusScrapePort: 20200
    # The path.
    defaultPrometheusScrapePath: /metrics
    # Show the metrics of a pod's program with those of its sidecar: where they are, the pod's annotations say.
    defaultEnableMerging: false
  apiGateway:
    # Run a gateway for each Gateway resource with the class "consul", and lead requests as HTTPRoute and TCPRoute resources say. These are
    # resources of the Kubernetes Gateway API, which has to be installed in the cluster before.
    enabled: false
    managedGatewayClass:
      # Type of each gateway's Service: LoadBalancer, NodePort or ClusterIP.
      serviceType: LoadBalancer
      deployment:
        # How many pods each gateway has.
        defaultInstances: 1
      # Requests and limits of a pod.
      resources:
        requests:
          memory: 60Mi
          cpu: 50m
        limits:
          memory: 500Mi
      # Node selector of the pods. (type: string)
      nodeSelector: null
      # Tolerations of the pods. (type: string)
      tolerations: null

ui:
  # Serve the web interface, and make a Service for it and the HTTP API. "-": as global.enabled.
  enabled: "-"
  service:
    # Make the Service.
    enabled: true
    # Its type: LoadBalancer, NodePort or ClusterIP.
    type: ClusterIP
    # Its ports on the nodes, with the type NodePort. Empty: Kubernetes chooses.
    nodePort:
      # Of HTTP. (type: integer)
      http: null
      # Of HTTPS. (type: integer)
      https: null
    # Its annotations, as text. (type: string)
    annotations: null

dns:
  # Make a Service for DNS. "-": as global.enabled.
  enabled: "-"
  # Its type: LoadBalancer, NodePort or ClusterIP.
  type: ClusterIP
  # Its address in the cluster, for other DNS servers to forward to. (type: string)
  clusterIP: null
  # Its annotations, as text. (type: string)
  annotations: null

client:
  # Client agents on all nodes. There are none: pods talk to the servers. (further values)
  enabled: "-"

syncCatalog:
  # Copy services between Kubernetes and the catalog. (further values)
  enabled: false

externalServers:
  # Use servers outside of this cluster. (further values)
  enabled: false

ingressGateways:
  # Run ingress gateways: callers from outside of the mesh reach services through them, as IngressGateway resources say.
  enabled: false
  # What holds for all of them, unless one says otherwise.
  defaults:
    # How many pods each has.
    replicas: 2
    service:
      # Type of each gateway's Service: LoadBalancer, NodePort or ClusterIP.
      type: ClusterIP
      # Its ports, each with its `port`, at which a listener of the IngressGateway resource has to be, and with `nodePort` that on the nodes.
      ports:
        - port: 8080
        - port: 8443
      # Its annotations, as text. Those of a gateway come to them. (type: string)
      annotations: null
      # Further fields of its spec, as text. (type: string)
      additionalSpec: null
    serviceAccount:
      # Annotations of the ServiceAccount, as text. Those of a gateway come to them. (type: string)
      annotations: null
    # Requests and limits of a pod.
    resources:
      requests:
        memory: 60Mi
        cpu: 50m
      limits:
        memory: 500Mi
    # How many seconds a pod has to end; it takes calls until 10 seconds before that.
    terminationGracePeriodSeconds: 30
    # Affinity of the pods. Empty: spread over nodes where there are several. (type: string)
    affinity: null
    # Tolerations of the pods. (type: string)
    tolerations: null
    # Node selector of the pods. (type: string)
    nodeSelector: null
    # Priority class of the pods.
    priorityClassName: ""
    # Annotations of the pods, as text. Those of a gateway come to them. (type: string)
    annotations: null
  # The gateways: each has a `name`, which is that of its IngressGateway resource, and any of the values above.
  gateways:
    - name: ingress-gateway

terminatingGateways:
  # Run terminating gateways: pods in the mesh reach services outside of it through them, as TerminatingGateway resources say.
  enabled: false
  # What holds for all of them, unless one says otherwise.
  defaults:
    # How many pods each has.
    replicas: 2
    # Secrets and ConfigMaps with certificates for calls by TLS: `type` (secret or configMap), `name` and `items` (`key`, `path`). They are
    # mounted at /consul/userconfig/<name>.
    extraVolumes: []
    serviceAccount:
      # Annotations of the ServiceAccount, as text. Those of a gateway come to them. (type: string)
      annotations: null
    # Requests and limits of a pod.
    resources:
      requests:
        memory: 60Mi
        cpu: 50m
      limits:
        memory: 500Mi
    # Affinity of the pods. Empty: spread over nodes where there are several. (type: string)
    affinity: null
    # Tolerations of the pods. (type: string)
    tolerations: null
    # Node selector of the pods. (type: string)
    nodeSelector: null
    # Priority class of the pods.
    priorityClassName: ""
    # Annotations of the pods, as text. Those of a gateway come to them. (type: string)
    annotations: null
  # The gateways: each has a `name`, which is that of its TerminatingGateway resource, and any of the values above.
  gateways:
    - name: terminating-gateway

apiGateway:
  # The API gateway of older charts. connectInject.apiGateway is that of today. (further values)
  enabled: false

telemetryCollector:
  # Run a collector of the proxies' metrics. (further values)
  enabled: false

prometheus:
  # Run a Prometheus server for trying things out. (further values)
  enabled: false
