/**
 * Versioned defaults: resolves the generation of defaults and the naming mode into named options. No other file
 * compares a generation or a naming mode.
 */
import { defaultsError } from './defaults-errors.ts'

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
  if (position < 0) throw defaultsError('DEFAULTS_UNKNOWN', { generation, supported: DEFAULTS_GENERATIONS.join(', ') })
  const since = (first: Generation) => position >= DEFAULTS_GENERATIONS.indexOf(first)
  // A configuration that names a generation was written for Hanse.
  const mayBeConsuls = generation === ''
  return {
    /** Servers use TLS and verify each other's certificates. */
    tls: since('0.3'),
    /** ACLs are enabled, and deny by default. */
    acls: since('0.3'),
    /** A new `virtual` tagged address or `Destination` requires `mesh:write`. */
    restrictedAddressClaims: since('0.3'),
    /** Ingress and API gateways remove `X-Forwarded-*` headers, unless a trusted proxy sent them. */
    sanitizedForwardingHeaders: since('0.3'),
    /** A sidecar's requests have no timeout unless one is configured, instead of Envoy's 15 seconds. */
    untimedRequests: since('0.3'),
    /** A ServiceImport's clusters get calls in proportion to their ready pods, instead of equal shares. */
    proportionalImportShares: since('0.3'),
    /** Transparent proxies reach pod IPs and peers over mTLS, and close connections to denied Services. */
    meshAddresses: since('0.3'),
    /** A server in an IPv6 or dual-stack network gives out the IPv6 form of virtual IPs. */
    ipv6VirtualIps: since('0.3'),
    /** Pods without ports or Services are no upstreams. Before, an escape hatch could make them callable. */
    skipsClientOnlyPods: since('0.3'),
    /** A route can reach addresses outside the cluster, through a Service without a selector. */
    externalRouteBackends: since('0.3'),
    /** A server with little memory admits fewer than 5,000 xDS streams. */
    memoryBoundStreams: since('0.3'),
    /** Envoys keep a short list of statistics. */
    shortEnvoyStats: since('0.3'),
    /** An Envoy's streams to one server share a connection, which the first release's servers cannot cope with. */
    sharedServerConnection: since('0.3'),
    /** Envoys cache enough TLS sessions to resume a burst of connections. */
    tlsSessionCache: since('0.3'),
    /** A secondary refuses a primary that has forgotten any change of trust, and not only a change of CAs. */
    refusesOutdatedPrimary: since('0.3'),
    /** A new store's first index follows the clock, instead of being 1. It needs more than 32 bits. */
    clockBasedFirstIndex: since('0.3'),
    /** A server assigns sidecars and exposed checks ports from the configured ranges, which it used to ignore. */
    serverPortRanges: since('0.3'),
    gossipEncryption: since('0.3'),
    /** Service names include their Kubernetes namespace. */
    qualifiedNames: since('0.3'),
    /** The chart installs the sidecar injector. */
    injection: since('0.3'),
    /** A namespace's `connect-inject` label has an effect, also with flat names. */
    namespaceLabel: since('0.3'),
    /** Envoy starts before a pod's own init containers, also with flat names. */
    sidecarFirst: since('0.3'),
    /** The chart creates PodDisruptionBudgets for gateways, which would conflict with a user's own. */
    disruptionBudgets: since('0.3'),
    /** The chart creates ClusterRoles for people, whose names a user's own could have. */
    accessRoles: since('0.5'),
    /** The chart runs two controllers and two pods per API gateway, and spreads all pods over zones. */
    highAvailability: since('0.3'),
    /** Gateways run two Envoy worker threads, instead of one for each CPU of the node. */
    fixedGatewayConcurrency: since('0.3'),
    /** The chart's servers, gateways and sidecars serve Prometheus metrics. */
    metrics: since('0.3'),
    /** Sidecars request 100m of CPU instead of 20m, which can make pods unschedulable on full nodes. */
    largerSidecarCpuRequest: since('0.3'),
    /** `hanse k8s federate` joins secondaries by invitation instead of sharing the federation secret. */
    invitations: since('0.3'),
    /** An invited cluster's ServiceIntentions govern the calls into its own pods, also without a grant. */
    localIntentions: since('0.3'),
    /** A cluster's resources govern that cluster, whatever the federation's entries say, except for their denies. */
    localEntries: since('0.5'),
    /** If the servers reject an edit of a ServiceIntentions, its new denies and removed allows still take effect. */
    narrowsOnRejectedEdit: since('0.3'),
    /** CoreDNS answers cached names without waiting for absent servers. It caches for 10 seconds instead of 5. */
    fastStaleDns: since('0.4'),
    /** A healthy proxy on a machine that never connects is a problem. `consul connect proxy` works without connecting. */
    expectsAllProxies: since('0.4'),
    /** `connect status -context -wait` fails instead of warning if RBAC forbids one of its checks. */
    requiresWaitPermissions: since('0.5'),
    /** ACL writes reject all unknown fields, and not only those that look like a restriction. */
    strictAclWrites: since('0.4'),
    /** A key with two values in an input that grants access is an error, instead of a warning. */
    rejectsRepeatedKeys: since('0.5'),
    /** As in Consul, a JWT provider's connect timeout is a number, and reading CA roots without Connect is an error. */
    consulResponses: since('0.4'),
    /** `hanse validate` fails if all join addresses are ignored, even if the agent has run before. */
    requiresUsableJoin: since('0.4'),
    /** `metrics_prefix` and `prefix_filter` remove the original names of metrics, instead of only adding others. */
    onlyConfiguredMetrics: since('0.4'),
    /** The HTTP API does not repeat its gauges with the host name, which only Consul's configurations rely on. */
    omitsMetricHostname: !mayBeConsuls,
    /** The TLS listeners of `api-gateway` entries offer HTTP/2, which gRPC needs. That changes their filter chains. */
    apiGatewaysOfferHttp2: since('0.5'),
    /** Gateways read their certificate files every 30 seconds. If that fails, new filter chains have no certificate. */
    rereadsCertificateFiles: since('0.5'),
    /** An expiring certificate that an operator has supplied to a gateway is a problem, instead of a warning. */
    strictGatewayExpiry: since('0.5'),
    /** The HTTPS port offers HTTP/2, as Consul's does. That changes the output of `curl -i`. */
    offersHttp2: mayBeConsuls || since('0.4'),
    /** A sidecar connects to an application on loopback from another address, so that callers do not look local. */
    avoidsLoopbackSource: since('0.4'),
    /** A pod's application sees the IP address of each caller, instead of its own. */
    preservesCallerIP: since('0.4'),
    /** A pod's connections to a Service without a usable endpoint are refused, instead of accepted and closed. */
    refusesUnavailableServices: since('0.4'),
    /** A Job's pods take their identity from the Job's owner, instead of the Job's name. */
    identityFromOwner: since('0.4'),
    /** Kubernetes clusters can use the servers as external servers. */
    acceptsClusters: since('0.4'),
    /** The chart's pods select Linux nodes. Adding the selector restarts them. */
    selectsLinuxNodes: since('0.4'),
    /** A missing or changed object of the release fails `hanse k8s status`, although the change may be deliberate. */
    strictReleaseCheck: since('0.5'),
    /** The injector adds the limits that a quota requires, which a later webhook can then no longer choose. */
    fitsQuotas: since('0.4'),
    /** A Guaranteed pod stays Guaranteed, which gives its sidecar limits. */
    keepsGuaranteedPods: since('0.4'),
    /** `dns.enableRedirection` and the annotation `consul-dns` have an effect, instead of being ignored. */
    honorsDnsRedirection: since('0.4'),
    /** The `syncCatalog` Helm values have an effect, instead of being ignored. */
    syncsCatalog: since('0.4'),
    /** Envoys send HTTP/2 PINGs to their callers, so that load balancers keep quiet connections open. */
    pingsQuietConnections: since('0.4'),
    /** A mesh gateway closes an idle connection to another datacenter after five lost probes, instead of three. */
    toleratesLostProbes: since('0.4'),
    /** In a large mesh, sidecars that dial no pod IPs learn new ones after a rollout, instead of at its start. */
    defersPodAddresses: since('0.4'),
    /** Mesh gateways publish all addresses of their Service, instead of the first. */
    publishesAllGatewayAddresses: since('0.4'),
    /** `hanse k8s federate` applies the values that a cluster's platform needs. */
    appliesPlatformValues: since('0.4'),
    /** `hanse k8s federate` ends with `hanse k8s verify`, and fails if that fails. */
    verifiesFederation: since('0.4'),
    /** Envoy mesh gateways close idle connections to servers, and all connections to Envoy's own clusters. */
    expiresGatewayClients: since('0.5'),
    /** The Helm value `server.serverCert` has an effect, instead of being ignored or rejected. */
    honorsServerCert: since('0.5'),
    /** Pod IPs are in ECDS tables instead of the outbound listener. A server of 0.4.0 would drain the tables' chains. */
    addressTables: since('0.5'),
    /** Sidecars recognize a TCP Destination's host name by its addresses too. Such calls used to bypass the gateway. */
    resolvesDestinations: since('0.5'),
    /** A tenant's Destination applies only in its namespace, and cannot reach loopback or link-local addresses. */
    confinesDestinations: since('0.5'),
    /** A terminating gateway verifies the host without `SNI`, offers curl's TLS parameters, and uses TLS with only `SNI`. */
    verifiesOriginatedTls: since('0.5'),
    /** `MeshDestinationsOnly` passes DNS over TCP to cluster DNS, and a pod's connections to its own IP. */
    passesClusterDns: since('0.5'),
    /** An outbound listener has a place for the TLS inspector of egress control. Adding it would drain the listener. */
    readsServerNames: since('0.5'),
    /** A few streams that are not read leave their HTTP/2 connection usable. Envoy then buffers less of each stream. */
    isolatesHttp2Streams: since('0.5'),
    /** A ServiceIntentions that protects nothing fails `hanse k8s check`, instead of causing a warning. */
    strictIntentionCheck: since('0.6'),
    /** A NetworkPolicy that blocks a connection that Hanse needs fails `hanse k8s check`, instead of causing a warning. */
    strictNetworkPolicyCheck: since('0.6'),
    /** Commands also refuse to edit a controller's entry if its resource cannot be checked, instead of warning. */
    refusesUncheckedEdits: since('0.6'),
    /** The CA configuration reads back without the TTLs that its writer omitted. */
    omitsDefaultTtls: since('0.6'),
    /** Sidecars close connections to unlisted addresses among the virtual IPs, where a cluster may have real ones. */
    closesVirtualIps: since('0.6'),
    /** Envoy balances HTTP/2 by least request, closes it after 7 silent seconds, and ejects up to half of the instances. */
    leavesSilentPeers: since('0.6'),
    /** An `http-route` rule with a URLRewrite treats its prefix as whole path segments, instead of as text. */
    rewritesWholeSegments: since('0.6'),
    /** Concurrent retries have a limit also within a datacenter. */
    budgetsRetries: since('0.6'),
    /** Slow streams do not block their HTTP/2 connection, and Envoy resets them before it exceeds its pod's limit. */
    separatesSlowStreams: since('0.6'),
    /** Envoy forwards HTTP as the client and the application wrote it, where applications may rely on its changes. */
    preservesHttp: since('0.6'),
    /** A postStart hook waits for a pod's Envoy, which is a second faster than a startup probe. */
    awaitsEnvoyInHook: since('0.6'),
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
  const since = (first: Generation) => compareGenerations(generation, first) >= 0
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
    honorsSerfLanPort: since('0.3'),
    /** An upgrade that changes the servers' host ports fails. */
    guardsHostPorts: since('0.3'),
    /** A value that asks for a missing feature is an error, instead of being ignored. */
    rejectsMissingFeatures: since('0.3'),
    /** An invalid value is an error even if earlier charts ignored it. */
    rejectsInvalidNewValues: since('0.3'),
    /** `helm template` includes the uninstall hook. */
    alwaysRendersUninstallHook: since('0.3'),
    /** Whether each feature of `global.optIn` is available without it. */
    offers: {
      acceptClusters: defaults.acceptsClusters,
      catalogSync: defaults.syncsCatalog,
      clientAgents: since('0.5'),
      dnsRedirection: defaults.honorsDnsRedirection,
      serverCert: defaults.honorsServerCert,
    },
  } as const
}

/** Which names services have: flat (`api`), qualified with their Kubernetes namespace (`shop_api`), or both. */
export interface NamingOptions {
  readonly hasFlatNames: boolean
  readonly hasQualifiedNames: boolean
  /** Whether services and config entries exist under both names. */
  readonly isMigrating: boolean
  readonly callsUseFlatNames: boolean
}

/** `prepare` and `switch` are the steps of a migration from `flat` to `qualified`. */
export const NAMING_MODES = {
  flat: { hasFlatNames: true, hasQualifiedNames: false, isMigrating: false, callsUseFlatNames: true },
  prepare: { hasFlatNames: true, hasQualifiedNames: true, isMigrating: true, callsUseFlatNames: true },
  switch: { hasFlatNames: true, hasQualifiedNames: true, isMigrating: true, callsUseFlatNames: false },
  qualified: { hasFlatNames: false, hasQualifiedNames: true, isMigrating: false, callsUseFlatNames: false },
} as const satisfies Record<string, NamingOptions>
/** The name of a naming mode. */
export type NamingMode = keyof typeof NAMING_MODES

/** The naming mode as the chart renders it, after it has applied the generation. */
export interface NamingSettings {
  readonly qualifiedNames: boolean
  readonly nameMigration: string
}

/** Returns the options of a release's naming mode. */
export function resolveNaming({ qualifiedNames, nameMigration }: NamingSettings): NamingOptions {
  if (!qualifiedNames) return NAMING_MODES.flat
  return NAMING_MODES[nameMigration === 'prepare' || nameMigration === 'switch' ? nameMigration : 'qualified']
}

/**
 * Returns how the mesh treats pods and Services, for a release's settings or for those that a pod was injected with.
 * A generation that this version lacks counts as the newest, so that pods stay registered after a rollback.
 */
export function resolveWorkloadOptions(settings: { readonly defaults: string; readonly qualifiedNames: boolean }) {
  const { defaults, qualifiedNames } = settings
  const isRaised = defaults !== '' && defaults !== DEFAULTS_GENERATIONS[0]
  const isImproved = qualifiedNames || isRaised
  const generation = resolveForeignDefaults(defaults)
  return {
    /** The pod's services have qualified names, and the pod logs in with a pod-bound token. */
    hasQualifiedNames: qualifiedNames,
    /** The injector derives the pod's identity from the pod itself, and its sidecar decides calls per pod port. */
    hasFixedIdentity: qualifiedNames && isRaised,
    /** One Envoy serves all of a pod's services. With flat names, each service has its own token and Envoy. */
    sharesSidecar: qualifiedNames,
    /** A namespace's `connect-inject` label has an effect, regardless of the Helm value. */
    honorsNamespaceLabel: qualifiedNames,
    /** Envoy starts before the pod's own init containers, regardless of the Helm value. */
    startsSidecarFirst: qualifiedNames,
    /** The path in a pod's `prometheus.io` annotations needs no mTLS. */
    exposesMetrics: isImproved,
    /** An `httpGet` preStop hook needs no mTLS. */
    exposesPreStop: isImproved,
    /** Mesh gateways omit the deprecated stats tags. */
    hasFastGatewayStatsTags: isImproved,
    /**
     * The sidecar registers a list of additional proxies. Servers then open all of its ports in permissive mode, omit
     * its deprecated stats tags, and defer the creation of its clusters.
     */
    hasSharedListener: isImproved,
    /** The injector sets `connect-service-port`, which makes Envoy reach the application on loopback. */
    recordsDefaultPort: !isImproved,
    /** Sidecars learn load balancer addresses and all container ports, and enforce `internalTrafficPolicy`. */
    publishesAllAddresses: isRaised,
    /** A Service port without `appProtocol` takes its protocol from its name. */
    readsPortNames: qualifiedNames && isRaised,
    /** A pod's annotations override these four. */
    avoidsLoopbackSource: generation.avoidsLoopbackSource,
    preservesCallerIP: generation.preservesCallerIP,
    refusesUnavailableServices: generation.refusesUnavailableServices,
    identityFromOwner: generation.identityFromOwner,
    fitsQuotas: generation.fitsQuotas,
    /** A sidecar's bootstrap gets its memory limit. */
    passesMemoryLimit: generation.separatesSlowStreams,
    keepsGuaranteedPods: generation.keepsGuaranteedPods,
    honorsDnsRedirection: generation.honorsDnsRedirection,
    /** Selects the rule that `hanse k8s dns` writes. */
    fastStaleDns: generation.fastStaleDns,
    /** Options for services with flat names. Services with qualified names always behave this way. */
    flatNames: {
      /** Envoy reaches the application at the pod IP, instead of trying loopback first. */
      forwardToPodIP: isRaised,
      /** A Service's `publishNotReadyAddresses` has an effect. */
      publishNotReadyPods: isRaised,
      /** A call to a ClusterIP port that the Service does not define fails, instead of reaching the main port. */
      rejectUnknownPorts: isRaised,
    },
  } as const
}
/** How the mesh treats pods and Services. */
export type WorkloadOptions = ReturnType<typeof resolveWorkloadOptions>
