/**
 * Descriptions of the Kubernetes annotations and labels, for docs/reference/annotations.md.
 */

type PodAnnotations = Readonly<Record<string, readonly [value: string, byDefault: string, effect: string]>>
type PlacedAnnotations = Readonly<Record<string, readonly [object: string, effect: string]>>

const resource = (kind: string, name: string, effect: string) =>
  ['quantity', `\`connectInject.sidecarProxy.resources.${kind}.${name}\``, effect] as const

/** Annotations that users set on pods, by section of the page. */
export const POD_SECTIONS: Readonly<Record<string, PodAnnotations>> = {
  Service: {
    'connect-inject': [
      'boolean',
      'the namespace label of the same name, then `connectInject.default`',
      'Whether to inject a sidecar. Pods with `hostNetwork`, and pods in excluded namespaces, are never injected.',
    ],
    'connect-service': [
      'name, or list of names',
      '[derived](identities.md#pod-identities)',
      'The service name. If `global.enableConsulNamespaces` is on, the name must not contain `_`. If that value is off, a multi-port pod lists several names, and must turn `transparent-proxy` off.',
    ],
    'connect-service-port': [
      'port number or name, or a list',
      "the Service's `targetPort` if `global.enableConsulNamespaces` is on, otherwise the first container port",
      "The application's port. A multi-port pod lists one port for each service.",
    ],
    'sidecar-proxy-loopback-source': [
      'boolean',
      '`false`',
      'Whether Envoy connects to an application on loopback from 127.0.0.1, so that [remote callers look local](applications.md#listeners-on-loopback).',
    ],
    'identity-from-owner': [
      'boolean',
      '`true`',
      "Whether a Job's pod gets its [identity](identities.md#pod-identities) from the Job's owner.",
    ],
    'connect-service-upstreams': [
      'list of `NAME[.NAMESPACE]:PORT[:DATACENTER]`, `NAME.svc[.NAMESPACE.ns][.DATACENTER.dc]:PORT`, `NAME.svc[.NAMESPACE.ns].PEER.peer:PORT` or `prepared_query:NAME:PORT`',
      'none',
      "Explicit upstreams. The application reaches each one at `127.0.0.1:PORT`. `NAMESPACE` requires `global.enableConsulNamespaces`, and defaults to the pod's namespace. With `PEER`, it is the peer's namespace, and has no default.",
    ],
    'kubernetes-service': [
      'Service name',
      'every Service that selects the pod',
      'The Kubernetes Service to use when several select the pod.',
    ],
    'service-tags': [
      'list',
      'none',
      "Tags of the service instance. `$POD_NAME` is replaced by the pod's name, and `\\,` is a comma within a tag.",
    ],
    'connect-service-tags': ['list', 'none', 'Additional tags, appended to `service-tags`.'],
    'service-meta-KEY': [
      'string',
      'none',
      "Sets `KEY` in the instance's service metadata, which a resolver's subsets can filter on. `$POD_NAME` is replaced by the pod's name.",
    ],
  },
  'Transparent proxy': {
    'transparent-proxy': [
      'boolean',
      'the namespace label of the same name, then `connectInject.transparentProxy.defaultEnabled`',
      "Whether to redirect the pod's TCP traffic to the sidecar.",
    ],
    'transparent-proxy-overwrite-probes': [
      'boolean',
      '`connectInject.transparentProxy.defaultOverwriteProbes`',
      'Whether to rewrite probes and `httpGet` hooks so that they reach the application without mTLS.',
    ],
    'transparent-proxy-expose-metrics': [
      'boolean',
      '`true`',
      "Whether the path in the pod's own `prometheus.io` annotations is reachable without mTLS. With `enable-metrics`, the application's metrics from that path are merged with the sidecar's metrics.",
    ],
    'transparent-proxy-expose-prestop': [
      'boolean',
      '`true`',
      'Whether `preStop` hooks with `httpGet` are rewritten, like probes, to work without mTLS. Before Kubernetes 1.29, any client that can reach the pod can then call these hooks.',
    ],
    'transparent-proxy-preserve-caller-ip': [
      'boolean',
      '`true`',
      "Whether the application sees [each caller's IP](applications.md#the-callers-address). An explicit `true` also makes Envoy connect to the pod IP despite `connect-service-port` or [flat names](flat-names.md).",
    ],
    'transparent-proxy-refuse-unavailable': [
      'boolean',
      '`true`',
      "Whether the pod's connections to [Services without endpoints](applications.md#services-without-endpoints) are refused.",
    ],
    'consul-dns': [
      'boolean',
      '`dns.enableRedirection`',
      'Whether queries for mesh names [go directly to the servers](dns.md#redirect-queries-in-each-pod). Requires `dns.enabled`, with a cluster IP.',
    ],
    'transparent-proxy-redirect-ipv6': [
      'boolean',
      '`connectInject.transparentProxy.defaultRedirectIPv6`',
      'Whether to redirect IPv6 traffic too.',
    ],
    'transparent-proxy-exclude-inbound-ports': [
      'list of ports',
      'none',
      'Inbound ports that bypass the sidecar, and therefore mTLS and intentions.',
    ],
    'transparent-proxy-exclude-outbound-ports': ['list of ports', 'none', 'Destination ports that bypass the sidecar.'],
    'transparent-proxy-exclude-outbound-cidrs': [
      'list of CIDRs',
      'none',
      'Destination networks that bypass the sidecar.',
    ],
    'transparent-proxy-exclude-uids': [
      'list of user IDs',
      'none',
      'Users whose outbound traffic bypasses the sidecar.',
    ],
  },
  'Sidecar container': {
    'sidecar-proxy-cpu-request': resource('requests', 'cpu', "Envoy's CPU request, such as `100m`."),
    'sidecar-proxy-cpu-limit': resource('limits', 'cpu', "Envoy's CPU limit."),
    'sidecar-proxy-memory-request': resource('requests', 'memory', "Envoy's memory request, such as `64Mi`."),
    'sidecar-proxy-memory-limit': resource('limits', 'memory', "Envoy's memory limit."),
    'consul-envoy-proxy-concurrency': [
      '0 to 1024',
      '`connectInject.sidecarProxy.concurrency`',
      'The number of Envoy worker threads.',
    ],
    'envoy-extra-args': [
      'arguments, quoted as in a shell',
      'none',
      "Arguments to add to Envoy's command line. If the injector sets the same flag, your flag replaces it.",
    ],
    'sidecar-proxy-before-init-containers': [
      'boolean',
      '`true` with `global.enableConsulNamespaces`, otherwise `connectInject.sidecarProxy.beforeInitContainers`',
      "Whether Envoy starts before the pod's own init containers, so that they use the mesh. Requires Kubernetes 1.29.",
    ],
    'sidecar-proxy-lifecycle-shutdown-grace-period-seconds': [
      'seconds',
      '0',
      'Before Kubernetes 1.29, how long Envoy keeps running after the pod begins to terminate. Later versions stop Envoy after the application.',
    ],
    'consul-sidecar-user-volume': ['JSON list of volumes', 'none', 'Volumes to add to the pod.'],
    'consul-sidecar-user-volume-mount': ['JSON list of volume mounts', 'none', 'Volume mounts to add to the sidecar.'],
  },
  Metrics: {
    'enable-metrics': [
      'boolean',
      '`connectInject.metrics.defaultEnabled`',
      "Whether to expose the sidecar's metrics to Prometheus.",
    ],
    'prometheus-scrape-port': [
      'port number',
      '`connectInject.metrics.defaultPrometheusScrapePort`',
      'The port that Prometheus scrapes. In a multi-port pod, each additional sidecar uses the next higher port.',
    ],
    'prometheus-scrape-path': [
      'path',
      '`connectInject.metrics.defaultPrometheusScrapePath`',
      'The path that Prometheus scrapes.',
    ],
    'enable-metrics-merging': [
      'boolean',
      '`true` if the pod exposes its own metrics, otherwise `connectInject.metrics.defaultEnableMerging`',
      "Whether to serve the application's metrics together with the sidecar's. Requires `enable-metrics`.",
    ],
    'service-metrics-port': [
      'port number or name',
      '`prometheus.io/port` if the pod exposes its own metrics, otherwise the service port',
      "The port of the application's metrics, for merging.",
    ],
    'service-metrics-path': [
      'path',
      '`prometheus.io/path` if the pod exposes its own metrics, otherwise `/metrics`',
      "The path of the application's metrics, for merging.",
    ],
  },
}

/** Annotations and labels that users set on objects other than pods. */
export const NON_POD_ANNOTATIONS: PlacedAnnotations = {
  'connect-inject': [
    'Namespace (label)',
    'Whether pods in the namespace get a sidecar by default (`true` or `false`). Requires `global.enableConsulNamespaces` or `connectInject.namespaceLabel`.',
  ],
  'transparent-proxy': [
    'Namespace (label)',
    'Whether pods in the namespace use transparent proxy by default. The pod annotation overrides this label.',
  ],
  'hanse/audit': [
    'Namespace (label)',
    'With `"true"`, the namespace is in [audit mode](adoption.md). Requires `connectInject.allowAuditMode`.',
  ],
  'hanse/egress': [
    'Namespace (label)',
    "With `audit`, the namespace's sidecars report the connections that leave the mesh. With `enforce`, they block them, as `meshDestinationsOnly` does for all namespaces; the label cannot weaken that setting. Any other value counts as `audit`, and `hanse k8s status` warns of it.",
  ],
  'service-name': [
    'ServiceAccount (annotation)',
    "The service that the account logs in as, instead of the account's own name.",
  ],
  'hanse/login-reads-node': [
    'ServiceAccount (annotation)',
    'With `"true"`, the servers read the node from the pod if a login\'s token names none. The chart sets it for [client agents](node-agents.md) before Kubernetes 1.30.',
  ],
  'hanse/login-within-seconds': [
    'ServiceAccount (annotation)',
    'The servers refuse a login with a token that is older than this. The chart sets it for [its roles](access-roles.md#how-a-command-logs-in).',
  ],
  'service-ignore': [
    'Service (label)',
    'With `"true"`, the controller ignores this Service when it derives the service name of a pod.',
  ],
  'service-sync': ['Service (annotation)', 'Whether catalog sync registers the Service.'],
  'service-port': ['Service (annotation)', 'The name or number of the port that catalog sync registers.'],
  'service-weight': ['Service (annotation)', 'The weight of the instances that catalog sync registers.'],
  'hanse/trusted-proxies': [
    'Gateway, IngressGateway (annotation)',
    'The [proxies that may set `X-Forwarded-*`](client-addresses.md#trusted-proxies): `none`, `all`, a number, or a list of CIDRs.',
  ],
  'hanse/proxy-protocol': [
    'Gateway, IngressGateway (annotation)',
    'Whether listeners expect the [PROXY protocol](client-addresses.md#proxy-protocol): `none`, `optional` or `required`.',
  ],
  'hanse/external-traffic-policy': [
    'Gateway (annotation)',
    "The `externalTrafficPolicy` of the Gateway's Service: `Local` or `Cluster`.",
  ],
  'hanse/scope': [
    '[custom resource](custom-resources.md) (annotation)',
    'With `cluster`, the resource [applies only in its own cluster](local-entries.md#staged-rollouts), and is withdrawn from the primary. The default is `federation`, or for routers and splitters the Helm value `controller.routingScope`. Requires a kind that governs its own cluster.',
  ],
  'migrate-entry': [
    '[custom resource](custom-resources.md) (annotation)',
    'With `"true"`, the resource takes over an existing config entry of the same kind and name, or a peering.',
  ],
  'hanse/relay': [
    'PeeringAcceptor or PeeringDialer (annotation)',
    'With `"true"`, mesh gateways [relay calls to the peer](peering.md#mesh-gateway-modes) in the mode `local`. It takes effect with the next token.',
  ],
  'peering-version': [
    '[PeeringAcceptor or PeeringDialer](custom-resources.md#peeringacceptor-and-peeringdialer) (annotation)',
    'A whole number. Raising it makes an acceptor issue a new token, and a dialer try a refused token again.',
  ],
}

/** Annotations and labels that the webhook, the controller, the chart or a command writes. */
export const ANNOTATIONS_SET_BY_HANSE: PlacedAnnotations = {
  'connect-inject-status': [
    'Pod (label and annotation)',
    '`injected` if the pod has a sidecar. Use the label to select mesh pods.',
  ],
  'connect-inject-managed-by': [
    'Pod (label)',
    'Always `consul-k8s-endpoints-controller`, for dashboards that select pods by this label.',
  ],
  'transparent-proxy-status': ['Pod', '`enabled` if the pod was injected with transparent proxy.'],
  'transparent-proxy-ipv6-status': ['Pod', "`enabled` if the pod's IPv6 traffic is redirected too."],
  'namespaces-status': ['Pod', '`enabled` if the pod was injected with `global.enableConsulNamespaces`.'],
  'defaults-status': ['Pod', 'Always `0.6`. The previous release reads it during an upgrade or after a rollback.'],
  'job-owner-status': ['Pod', "The kind and name of the Job's owner, if it gives the pod its identity."],
  'exposed-paths': ['Pod', 'The paths and ports of the rewritten probes, as JSON.'],
  'pod-listeners': [
    'Pod',
    "The sidecar's plaintext listeners for probes, hooks and the application's metrics, as JSON.",
  ],
  'hanse/config-checksum': [
    'Server and controller pods',
    'A checksum of the configuration, so that a change restarts the pods.',
  ],
  'hanse/init-image': [
    'Mesh gateway pods',
    "The init container's image. An upgrade [keeps it](upgrades.md#mesh-gateways-keep-running) while `hanse/template-checksum` stays the same.",
  ],
  'hanse/unchecked-objects': [
    'The ConfigMap `consul-release`',
    'You set this one: the objects that `hanse k8s status` does not compare with the release, as `KIND/NAME,…`.',
  ],
  'hanse/lock-expiry': [
    "Helm's revisions (label)",
    'When the lock of an interrupted `hanse k8s` command may be removed.',
  ],
  'hanse/replicas': [
    "The chart's Deployments, with Helm 4",
    'The count in the Helm values. An upgrade keeps a manual scale until that count changes.',
  ],
  'hanse/verify': [
    'The objects of `hanse k8s verify` (label)',
    'Identifies the run, which deletes only these objects.',
  ],
  'hanse/verify-expires': ['The namespace of `hanse k8s verify`', 'When another run may delete the namespace.'],
  'hanse/verify-role': ['The pods of `hanse k8s verify` (label)', '`client` or `server`.'],
  'hanse/verify-local': ['The pods of `hanse k8s verify` (label)', 'Removed from the server to cause a failover.'],
  'hanse/restored-from': [
    'Server PersistentVolumeClaims',
    'Identifies the backup that `hanse k8s restore` wrote to the volume.',
  ],
  'hanse/servers': ['Server pods', 'The number of servers that the pod was configured for.'],
  'hanse/bootstrapped': [
    'MutatingWebhookConfiguration',
    '`"true"` once the controller has bootstrapped ACLs during the first installation.',
  ],
  'hanse/terms': [
    "The controller's Lease",
    'The last leadership terms, which [tell a new leader from a copy of the cluster](../decisions/0044-controller-leases.md).',
  ],
  'hanse/gateway-uid': [
    'Gateway pods that run in the namespace of their Gateway',
    'The UID of the Gateway, so that the pods of a deleted Gateway are not mistaken for pods of a new Gateway with the same name.',
  ],
  'hanse/content': [
    'The objects that run a Gateway, such as its Deployment',
    'A hash of the desired object, to detect when it needs an update.',
  ],
  'hanse/imported-by': [
    'ServiceImports and their EndpointSlices',
    'A label with the datacenter whose controller owns the object.',
  ],
  'hanse/exported-labels': ['ServiceImports', 'The keys of the labels that come from a ServiceExport.'],
  'hanse/exported-annotations': ['ServiceImports', 'The keys of the annotations that come from a ServiceExport.'],
  'hanse/remount': ['Cluster DNS pod', 'Set and removed at once, so that the kubelet mounts the edited ConfigMap.'],
  'hanse/stub-domains': ['The kube-dns ConfigMap', 'The stub domains that `hanse k8s dns` added.'],
}

/** Annotations that fail admission. */
export const REJECTED_ANNOTATIONS: readonly string[] = ['connect-service-protocol', 'connect-sync-period']
