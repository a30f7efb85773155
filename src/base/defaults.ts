/**
 * Versioned defaults: resolves the generation of defaults and the naming mode into named options. No other file
 * compares a generation or a naming mode.
 */
import { defaultsError } from './shorthand.ts'

/** The generation that new installations should select. Only this one may change, until it is released. */
export const NEWEST_DEFAULTS = '0.6'
/** The generations of defaults, oldest first. The oldest applies if none is set. */
export const DEFAULTS_GENERATIONS = ['0.2', '0.3', '0.4', '0.5', NEWEST_DEFAULTS] as const
type Generation = (typeof DEFAULTS_GENERATIONS)[number]
/** The generation that applies if none is set. */
export const OLDEST_DEFAULTS = DEFAULTS_GENERATIONS[0]
/** The newest generation of the releases whose servers do not record the generation that they ran with. */
export const NEWEST_UNRECORDED_DEFAULTS: Generation = '0.4'

/** Whether a text has the form of a generation, which may be that of a later release. */
export const isGenerationName = (text: string): boolean => /^\d{1,3}\.\d{1,3}$/.test(text)

/** Whether this version supports a generation. Empty means unset. */
export const isKnownGeneration = (generation: string): boolean => ['', ...DEFAULTS_GENERATIONS].includes(generation)

/** Positive if the first generation is newer than the second, and negative if it is older. Empty means unset. */
export const compareGenerations = (first: string, second: string): number =>
  (first || OLDEST_DEFAULTS).localeCompare(second || OLDEST_DEFAULTS, 'en', { numeric: true })

/**
 * Returns the generation that a new datacenter takes from its primary: none before 0.5, whose scripts expect an unset one,
 * and the newest instead of a later release's.
 */
export function inheritedGeneration(ofPrimary = ''): string | undefined {
  if (compareGenerations(ofPrimary, '0.5') < 0) return undefined
  return isKnownGeneration(ofPrimary) ? ofPrimary : NEWEST_DEFAULTS
}

/**
 * Returns the options of a generation. An explicit setting overrides its option. defaults-changes.ts describes each
 * option for operators.
 *
 * @param generation - empty or undefined if none is set
 * @throws DEFAULTS_UNKNOWN
 */
export function resolveDefaults(generation = '') {
  const position = DEFAULTS_GENERATIONS.findIndex((each) => generation === '' || each === generation)
  if (position < 0) throw defaultsError('DEFAULTS_UNKNOWN', { value: generation })
  const isOn = position > 0
  return {
    /** Servers use TLS and verify each other's certificates. */
    tls: isOn,
    /** ACLs are enabled, and deny by default. */
    acls: isOn,
    /** A new `virtual` tagged address or `Destination` requires `mesh:write`. */
    restrictedAddressClaims: true as boolean,
    /** Ingress and API gateways remove `X-Forwarded-*` headers, unless a trusted proxy sent them. */
    sanitizedForwardingHeaders: true as boolean,
    /** A sidecar's requests have no timeout unless one is configured, instead of Envoy's 15 seconds. */
    untimedRequests: true as boolean,
    /** A ServiceImport's clusters get calls in proportion to their ready pods, instead of equal shares. */
    proportionalImportShares: true as boolean,
    /** Transparent proxies reach pod IPs and peers over mTLS, and close connections to denied Services. */
    meshAddresses: true as boolean,
    /** A server in an IPv6 or dual-stack network gives out the IPv6 form of virtual IPs. */
    ipv6VirtualIps: true as boolean,
    /** Pods without ports or Services are no upstreams. Before, an escape hatch could make them callable. */
    skipsClientOnlyPods: true as boolean,
    /** A route can reach addresses outside the cluster, through a Service without a selector. */
    externalRouteBackends: true as boolean,
    /** A server with little memory admits fewer than 5,000 xDS streams. */
    memoryBoundStreams: true as boolean,
    /** Envoys keep a short list of statistics. */
    shortEnvoyStats: true as boolean,
    /** An Envoy's streams to one server share a connection, which the first release's servers cannot cope with. */
    sharedServerConnection: true as boolean,
    /** Envoys cache enough TLS sessions to resume a burst of connections. */
    tlsSessionCache: true as boolean,
    /** A secondary refuses a primary that has forgotten any change of trust, and not only a change of CAs. */
    refusesOutdatedPrimary: true as boolean,
    /** A new store's first index follows the clock, instead of being 1. It needs more than 32 bits. */
    clockBasedFirstIndex: true as boolean,
    /** A server assigns sidecars and exposed checks ports from the configured ranges, which it used to ignore. */
    serverPortRanges: true as boolean,
    gossipEncryption: isOn,
    /** Service names include their Kubernetes namespace. */
    qualifiedNames: isOn,
    /** The chart installs the sidecar injector. */
    injection: true as boolean,
    /** A namespace's `connect-inject` label has an effect, also with flat names. */
    namespaceLabel: true as boolean,
    /** Envoy starts before a pod's own init containers, also with flat names. */
    sidecarFirst: true as boolean,
    /** The chart creates PodDisruptionBudgets for gateways, which would conflict with a user's own. */
    disruptionBudgets: true as boolean,
    /** The chart creates ClusterRoles for people, whose names a user's own could have. */
    accessRoles: true as boolean,
    /** The chart runs two controllers and two pods per API gateway, and spreads all pods over zones. */
    highAvailability: true as boolean,
    /** Gateways run two Envoy worker threads, instead of one for each CPU of the node. */
    fixedGatewayConcurrency: true as boolean,
    /** The chart's servers, gateways and sidecars serve Prometheus metrics. */
    metrics: true as boolean,
    /** Sidecars request 100m of CPU instead of 20m, which can make pods unschedulable on full nodes. */
    largerSidecarCpuRequest: true as boolean,
    /** `hanse k8s federate` joins secondaries by invitation instead of sharing the federation secret. */
    invitations: true as boolean,
    /** An invited cluster's ServiceIntentions govern the calls into its own pods, also without a grant. */
    localIntentions: true as boolean,
    /** A cluster's resources govern that cluster, whatever the federation's entries say, except for their denies. */
    localEntries: true as boolean,
    /** If the servers reject an edit of a ServiceIntentions, its new denies and removed allows still take effect. */
    narrowsOnRejectedEdit: true as boolean,
    /** CoreDNS answers cached names without waiting for absent servers. It caches for 10 seconds instead of 5. */
    fastStaleDns: true as boolean,
    /** A healthy proxy on a machine that never connects is a problem. `consul connect proxy` works without connecting. */
    expectsAllProxies: true as boolean,
    /** `connect status -context -wait` fails instead of warning if RBAC forbids one of its checks. */
    requiresWaitPermissions: true as boolean,
    /** ACL writes reject all unknown fields, and not only those that look like a restriction. */
    strictAclWrites: true as boolean,
    /** A key with two values in an input that grants access is an error, instead of a warning. */
    rejectsRepeatedKeys: true as boolean,
    /** As in Consul, a JWT provider's connect timeout is a number, and reading CA roots without Connect is an error. */
    consulResponses: true as boolean,
    /** `hanse validate` fails if all join addresses are ignored, even if the agent has run before. */
    requiresUsableJoin: true as boolean,
    /** `metrics_prefix` and `prefix_filter` remove the original names of metrics, instead of only adding others. */
    onlyConfiguredMetrics: true as boolean,
    /** The HTTP API does not repeat its gauges with the host name, which only Consul's configurations rely on. */
    omitsMetricHostname: false as boolean,
    /** The TLS listeners of `api-gateway` entries offer HTTP/2, which gRPC needs. That changes their filter chains. */
    apiGatewaysOfferHttp2: true as boolean,
    /** Gateways read their certificate files every 30 seconds. If that fails, new filter chains have no certificate. */
    rereadsCertificateFiles: true as boolean,
    /** An expiring certificate that an operator has supplied to a gateway is a problem, instead of a warning. */
    strictGatewayExpiry: true as boolean,
    /** The HTTPS port offers HTTP/2, as Consul's does. That changes the output of `curl -i`. */
    offersHttp2: true as boolean,
    /** A sidecar connects to an application on loopback from another address, so that callers do not look local. */
    avoidsLoopbackSource: true as boolean,
    /** A pod's application sees the IP address of each caller, instead of its own. */
    preservesCallerIP: true as boolean,
    /** A pod's connections to a Service without a usable endpoint are refused, instead of accepted and closed. */
    refusesUnavailableServices: true as boolean,
    /** A Job's pods take their identity from the Job's owner, instead of the Job's name. */
    identityFromOwner: true as boolean,
    /** Kubernetes clusters can use the servers as external servers. */
    acceptsClusters: true as boolean,
    /** The chart's pods select Linux nodes. Adding the selector restarts them. */
    selectsLinuxNodes: true as boolean,
    /** A missing or changed object of the release fails `hanse k8s status`, although the change may be deliberate. */
    strictReleaseCheck: true as boolean,
    /** The injector adds the limits that a quota requires, which a later webhook can then no longer choose. */
    fitsQuotas: true as boolean,
    /** A Guaranteed pod stays Guaranteed, which gives its sidecar limits. */
    keepsGuaranteedPods: true as boolean,
    /** `dns.enableRedirection` and the annotation `consul-dns` have an effect, instead of being ignored. */
    honorsDnsRedirection: true as boolean,
    /** The `syncCatalog` Helm values have an effect, instead of being ignored. */
    syncsCatalog: true as boolean,
    /** Envoys send HTTP/2 PINGs to their callers, so that load balancers keep quiet connections open. */
    pingsQuietConnections: true as boolean,
    /** A mesh gateway closes an idle connection to another datacenter after five lost probes, instead of three. */
    toleratesLostProbes: true as boolean,
    /** In a large mesh, sidecars that dial no pod IPs learn new ones after a rollout, instead of at its start. */
    defersPodAddresses: true as boolean,
    /** Mesh gateways publish all addresses of their Service, instead of the first. */
    publishesAllGatewayAddresses: true as boolean,
    /** `hanse k8s federate` applies the values that a cluster's platform needs. */
    appliesPlatformValues: true as boolean,
    /** `hanse k8s federate` ends with `hanse k8s verify`, and fails if that fails. */
    verifiesFederation: true as boolean,
    /** Envoy mesh gateways close idle connections to servers, and all connections to Envoy's own clusters. */
    expiresGatewayClients: true as boolean,
    /** The Helm value `server.serverCert` has an effect, instead of being ignored or rejected. */
    honorsServerCert: true as boolean,
    /** Pod IPs are in ECDS tables instead of the outbound listener. A server of 0.4.0 would drain the tables' chains. */
    addressTables: true as boolean,
    /** Sidecars recognize a TCP Destination's host name by its addresses too. Such calls used to bypass the gateway. */
    resolvesDestinations: true as boolean,
    /** A tenant's Destination applies only in its namespace, and cannot reach loopback or link-local addresses. */
    confinesDestinations: true as boolean,
    /** A terminating gateway verifies the host without `SNI`, offers curl's TLS parameters, and uses TLS with only `SNI`. */
    verifiesOriginatedTls: true as boolean,
    /** `MeshDestinationsOnly` passes DNS over TCP to cluster DNS, and a pod's connections to its own IP. */
    passesClusterDns: true as boolean,
    /** An outbound listener has a place for the TLS inspector of egress control. Adding it would drain the listener. */
    readsServerNames: true as boolean,
    /** A few streams that are not read leave their HTTP/2 connection usable. Envoy then buffers less of each stream. */
    isolatesHttp2Streams: true as boolean,
    /** A ServiceIntentions that protects nothing fails `hanse k8s check`, instead of causing a warning. */
    strictIntentionCheck: true as boolean,
    /** A NetworkPolicy that blocks a connection that Hanse needs fails `hanse k8s check`, instead of causing a warning. */
    strictNetworkPolicyCheck: true as boolean,
    /** Commands also refuse to edit a controller's entry if its resource cannot be checked, instead of warning. */
    refusesUncheckedEdits: true as boolean,
    /** The CA configuration reads back without the TTLs that its writer omitted. */
    omitsDefaultTtls: true as boolean,
    /** Sidecars close connections to unlisted addresses among the virtual IPs, where a cluster may have real ones. */
    closesVirtualIps: true as boolean,
    /** Envoy balances HTTP/2 by least request, closes it after 7 silent seconds, and ejects up to half of the instances. */
    leavesSilentPeers: true as boolean,
    /** An `http-route` rule with a URLRewrite treats its prefix as whole path segments, instead of as text. */
    rewritesWholeSegments: true as boolean,
    /** Concurrent retries have a limit also within a datacenter. */
    budgetsRetries: true as boolean,
    /** Slow streams do not block their HTTP/2 connection, and Envoy resets them before it exceeds its pod's limit. */
    separatesSlowStreams: true as boolean,
    /** Envoy forwards HTTP as the client and the application wrote it, where applications may rely on its changes. */
    preservesHttp: true as boolean,
    /** A postStart hook waits for a pod's Envoy, which is a second faster than a startup probe. */
    awaitsEnvoyInHook: true as boolean,
  } as const
}
/** The options of a generation. */
export type Defaults = ReturnType<typeof resolveDefaults>

/** Returns the options of a generation that another version may have chosen. An unknown one counts as the newest. */
export const resolveForeignDefaults = (generation: string): Defaults =>
  resolveDefaults(isKnownGeneration(generation) ? generation : NEWEST_DEFAULTS)

/** Returns the options of a Helm release: those of its generation, and those that `global.optIn` turns on. */
export function resolveReleaseDefaults(settings: {
  readonly defaults: string
  readonly optIn: Readonly<Record<'acceptClusters' | 'catalogSync' | 'dnsRedirection', boolean>>
}): Defaults {
  const { optIn } = settings
  const generation = resolveDefaults(settings.defaults)
  return {
    ...generation,
    acceptsClusters: generation.acceptsClusters || optIn.acceptClusters,
    syncsCatalog: generation.syncsCatalog || optIn.catalogSync,
    honorsDnsRedirection: generation.honorsDnsRedirection || optIn.dnsRedirection,
  }
}

/**
 * Returns the options that the chart's templates read as `.Defaults.options`. `npm run chart` writes them to the chart's
 * `defaults.json`.
 */
export function resolveChartOptions(generation: Generation) {
  const defaults = resolveDefaults(generation)
  const { accessRoles, highAvailability, localEntries, meshAddresses, selectsLinuxNodes } = defaults
  return {
    accessRoles,
    localEntries,
    meshAddresses,
    selectsLinuxNodes,
    /** For the controller and each API gateway. */
    replicas: highAvailability ? 2 : 1,
    spreadsOverZones: highAvailability,
    hasPriorityClass: highAvailability,
    hostPortStrategy: highAvailability ? 'RollingUpdate' : 'Recreate',
    gatewayConcurrency: defaults.fixedGatewayConcurrency ? 2 : 0,
    sidecarCpuRequest: defaults.largerSidecarCpuRequest ? '100m' : '20m',
    passesMemoryLimit: defaults.separatesSlowStreams,
    /** `server.ports.serflan.port` has an effect, instead of being ignored. */
    honorsSerfLanPort: true as boolean,
    /** An upgrade that changes the servers' host ports fails. */
    guardsHostPorts: true as boolean,
    /** A value that asks for a missing feature is an error, instead of being ignored. */
    rejectsMissingFeatures: true as boolean,
    /** An invalid value is an error even if earlier charts ignored it. */
    rejectsInvalidNewValues: true as boolean,
    /** `helm template` includes the uninstall hook. */
    alwaysRendersUninstallHook: true as boolean,
    /** Whether each feature of `global.optIn` is available without it. */
    offers: {
      acceptClusters: defaults.acceptsClusters,
      catalogSync: defaults.syncsCatalog,
      clientAgents: true as boolean,
      dnsRedirection: defaults.honorsDnsRedirection,
      serverCert: defaults.honorsServerCert,
    },
  } as const
}
