/**
 * What each option of defaults.ts changes for an operator. `hanse validate`, `hanse k8s preflight` and a server's log
 * print these texts.
 */
import type { Defaults } from './defaults.ts'

/** The description of one option. */
export interface DefaultsChange {
  /** Whose generation decides: that of any agent, of a server, of a server with the service mesh, or of a Helm release. */
  readonly scope: 'agent' | 'server' | 'mesh' | 'release'
  /** What holds once the option is on. */
  readonly effect: string
  readonly risk: 'can deny calls' | 'needs a migration' | undefined
}

const scoped =
  (scope: DefaultsChange['scope']) =>
  (effect: string, risk?: DefaultsChange['risk']): DefaultsChange => ({ scope, effect, risk })
const [agent, server, mesh, release] = [scoped('agent'), scoped('server'), scoped('mesh'), scoped('release')]
const DENIES = 'can deny calls'
const MIGRATION = 'needs a migration'

/** The description of every option, in the order of defaults.ts. */
export const DEFAULTS_CHANGES: Readonly<Record<keyof Defaults, DefaultsChange>> = {
  tls: agent('the RPC port uses mTLS, so agents with and without it cannot talk to each other', MIGRATION),
  acls: agent('ACLs are on and deny by default, unless a setting says otherwise', DENIES),
  restrictedAddressClaims: server(
    'with ACLs, a new virtual tagged address or Destination requires mesh:write (acl.restrict_address_claims)',
  ),
  sanitizedForwardingHeaders: mesh(
    'ingress and API gateways remove X-Forwarded-* headers, unless a trusted proxy sent them',
  ),
  untimedRequests: mesh('Envoy sidecars have no default request timeout, instead of 15 seconds'),
  proportionalImportShares: mesh("a ServiceImport's clusters get calls in proportion to their ready pods, not equally"),
  meshAddresses: mesh(
    'callers in the mesh need an intention for permissive services too, reach pod IPs over mTLS, and obey internalTrafficPolicy; DialedDirectly also applies between the instances of one service',
    DENIES,
  ),
  ipv6VirtualIps: agent('in an IPv6 or dual-stack network, DNS gives out the IPv6 form of virtual IPs'),
  skipsClientOnlyPods: mesh('a pod without ports, Services or config entries is no upstream of other pods', DENIES),
  externalRouteBackends: release('routes reach addresses outside the cluster, through a Service without a selector'),
  memoryBoundStreams: mesh('a server with little memory admits fewer than 5,000 xDS streams (limits.xds_max_streams)'),
  shortEnvoyStats: mesh('restarted Envoys keep a short list of statistics, so dashboards can need envoy_extra_stats'),
  sharedServerConnection: mesh("a restarted Envoy's streams to one server share a connection"),
  tlsSessionCache: mesh('Envoys cache 32 TLS sessions for each upstream, instead of one'),
  refusesOutdatedPrimary: server('a secondary stops replicating from a primary that has forgotten any change of trust'),
  clockBasedFirstIndex: server('a new store starts at an index that needs more than 32 bits; an existing one does not'),
  serverPortRanges: server('a server assigns ports to sidecars and exposed checks from the configured ranges'),
  gossipEncryption: agent('gossip is encrypted, so every agent needs the key in "encrypt"', MIGRATION),
  qualifiedNames: release('service names include their Kubernetes namespace', MIGRATION),
  injection: release('new pods that opt in get a sidecar'),
  namespaceLabel: release("a namespace's connect-inject label decides whether its new pods get a sidecar"),
  sidecarFirst: release('in new pods, the calls of init containers pass through the sidecar', DENIES),
  disruptionBudgets: release(
    'delete your own budgets for the gateways and the controller, because a pod with two cannot be evicted',
  ),
  accessRoles: release(
    'with ACLs and TLS, the chart creates the ClusterRoles <name>-viewer, -operator and -administrator, so rename your own (global.acls.accessRoles)',
  ),
  highAvailability: release(
    "by default, the controller and each API gateway run two pods, pods spread over zones, and the chart's pods can preempt applications (global.createPriorityClass)",
  ),
  fixedGatewayConcurrency: release('by default, gateways run two Envoy worker threads instead of one for each CPU'),
  metrics: release('by default, servers, gateways and new sidecars serve Prometheus metrics'),
  largerSidecarCpuRequest: release(
    'new sidecars request 100m of CPU by default instead of 20m, so nodes and quotas need room for that',
  ),
  invitations: release('"hanse k8s federate" joins new secondaries by invitation, instead of the federation secret'),
  localIntentions: release("an invited cluster's ServiceIntentions govern its own pods, also without a grant", DENIES),
  localEntries: release(
    "a cluster's resources govern that cluster, so callers that its ServiceIntentions omit lose the federation's allow",
    DENIES,
  ),
  narrowsOnRejectedEdit: release(
    'if the servers reject an edit of a ServiceIntentions, its new denies and removed allows still apply',
    DENIES,
  ),
  fastStaleDns: release('after "hanse k8s dns", cached mesh names resolve quickly while the servers are down'),
  expectsAllProxies: mesh('the status reports a healthy proxy on a machine that has never connected'),
  requiresWaitPermissions: release(
    '"hanse connect status -context -wait" fails for a user who may not read pods, namespaces or, with external servers, Leases',
  ),
  strictAclWrites: server('ACL writes with an unknown field or rule are rejected (acl.reject_unknown_fields)'),
  rejectsRepeatedKeys: agent(
    "a key that is set twice is an error in the agent's configuration, and in writes of ACLs, intentions, config entries and services",
  ),
  consulResponses: agent(
    "the API returns a JWT provider's ConnectTimeout as a number, and no CA roots without Connect",
  ),
  requiresUsableJoin: agent(
    '"hanse validate" fails if all join addresses are ignored, even if the agent has run before',
  ),
  onlyConfiguredMetrics: agent(
    'if set, telemetry.metrics_prefix, prefix_filter and filter_default remove the original names of metrics',
  ),
  omitsMetricHostname: agent('gauges are not repeated under names that contain the host name'),
  apiGatewaysOfferHttp2: mesh('the TLS listeners of api-gateway entries offer HTTP/2; their clients reconnect once'),
  rereadsCertificateFiles: mesh(
    'gateways read certificate and CA files again every 30 seconds, so the files must stay readable',
  ),
  strictGatewayExpiry: mesh(
    'an expired or expiring gateway certificate fails "hanse federation status" and "hanse k8s status", unless it is a CA file or a tenant\'s Secret',
  ),
  offersHttp2: agent('the HTTPS port offers HTTP/2 (http_config.enable_http2)'),
  avoidsLoopbackSource: mesh(
    'in recreated pods and on machines, callers no longer arrive from 127.0.0.1, so applications that trust loopback ask them to authenticate',
    DENIES,
  ),
  preservesCallerIP: release("in recreated pods, applications see each caller's pod IP instead of their own"),
  refusesUnavailableServices: release(
    'in recreated pods, connections to a Service without endpoints are refused, instead of getting status 503 or a close',
  ),
  identityFromOwner: release("new pods of a Job take their identity from the Job's owner", DENIES),
  acceptsClusters: server('Kubernetes clusters can use the servers as external servers (accept_kubernetes_clusters)'),
  selectsLinuxNodes: release("the chart's pods select Linux nodes, which restarts them"),
  strictReleaseCheck: release('"hanse k8s status" and "check" fail if an object of the release is missing or changed'),
  fitsQuotas: release('in recreated pods, the injector adds the limits that a ResourceQuota requires'),
  keepsGuaranteedPods: release(
    'recreated Guaranteed pods stay Guaranteed, so their sidecars request more CPU and memory',
  ),
  honorsDnsRedirection: release('in recreated pods, dns.enableRedirection and the annotation consul-dns take effect'),
  syncsCatalog: release('syncCatalog.enabled starts catalog sync; see docs/guides/catalog-sync.md'),
  pingsQuietConnections: mesh(
    "Envoys send PINGs on their callers' HTTP/2 connections, which then outlive idle timeouts",
  ),
  toleratesLostProbes: mesh('mesh gateways probe idle connections sooner, and tolerate five lost probes, not three'),
  defersPodAddresses: mesh('in a large mesh, services that have not dialed a pod IP learn new pod IPs after a rollout'),
  publishesAllGatewayAddresses: release(
    "other datacenters dial all addresses of the mesh gateways' Service, not only the first",
  ),
  appliesPlatformValues: release('"hanse k8s federate" applies the values that the platform needs'),
  verifiesFederation: release('"hanse k8s federate" ends with "hanse k8s verify", and fails if that fails'),
  expiresGatewayClients: mesh("Envoy mesh gateways close servers' connections once, and then after five idle minutes"),
  honorsServerCert: release("server.serverCert replaces the servers' certificate; see docs/operations/own-pki.md"),
  addressTables: mesh(
    "Envoy's TCP proxy statistics count calls to pod IPs and passthrough together, as tcp.addresses; restart pods injected by 0.2.0 or earlier first",
  ),
  resolvesDestinations: mesh(
    "connections without TLS to a TCP Destination's host name go through the terminating gateway, and need an intention",
    DENIES,
  ),
  confinesDestinations: release(
    "with qualified names, a Destination outside the release's namespace applies only to its own namespace's pods, and cannot reach loopback or link-local addresses",
    DENIES,
  ),
  verifiesOriginatedTls: mesh(
    'terminating gateways verify the host of a service that has a CA file without SNI, and use TLS for one that has only SNI',
    DENIES,
  ),
  passesClusterDns: mesh(
    "MeshDestinationsOnly no longer blocks DNS over TCP to cluster DNS, or a pod's connections to its own IP",
  ),
  readsServerNames: mesh(
    'in recreated pods, egress control reports the TLS server names of audited and blocked connections',
  ),
  isolatesHttp2Streams: mesh(
    'a few unread HTTP/2 streams no longer block their connection; HTTP/2 bodies over 4 MiB, instead of 16, are not retried, and fail with Lua or Lambda',
    DENIES,
  ),
  closesVirtualIps: mesh(
    'a call to a virtual IP that no intention allows fails at once; so does one to an address outside the mesh in the allocated part of 240.0.0.0/12',
    DENIES,
  ),
  leavesSilentPeers: mesh(
    "Envoy balances HTTP/2 and gRPC by least request, closes their connections after 7 s without an answer instead of 20, and ejects up to half of a service's instances",
  ),
  rewritesWholeSegments: mesh(
    'an http-route rule with a URLRewrite matches and replaces whole path segments: the prefix /v1 no longer takes /v1beta',
    DENIES,
  ),
  budgetsRetries: mesh('Envoy limits concurrent retries also within a datacenter'),
  separatesSlowStreams: mesh(
    'slow HTTP/2 streams no longer delay others; most stream windows fall from 4 MiB to 1 or less, Envoy resets streams from 60% of its memory limit, and gateways refuse requests from 70%',
    DENIES,
  ),
  preservesHttp: mesh(
    'restarted proxies keep the spelling of header names, forward "Expect" and interim responses, and add no "server", "x-request-id" or "x-envoy-" header; gateways have no default request timeout',
  ),
  omitsDefaultTtls: server('the CA configuration reads back without the TTLs that its last write omitted'),
  refusesUncheckedEdits: server(
    "commands refuse to edit or delete a controller's config entry even if the servers cannot check its resource",
  ),
  awaitsEnvoyInHook: release('in recreated pods, a postStart hook waits for Envoy instead of a startup probe'),
  strictNetworkPolicyCheck: release('"hanse k8s check" fails if a NetworkPolicy blocks a connection that Hanse needs'),
  strictIntentionCheck: release(
    '"hanse k8s check" fails if intentions name pods without a sidecar, or their "*" covers only the release\'s namespace',
  ),
}

/** Returns the options that differ, those with a risk first. */
export function changedOptions(before: Defaults, after: Defaults): readonly (keyof Defaults)[] {
  const options = Object.keys(DEFAULTS_CHANGES) as (keyof Defaults)[]
  const rank = (option: keyof Defaults) => (DEFAULTS_CHANGES[option].risk ? 0 : 1)
  return options.filter((option) => before[option] !== after[option]).sort((a, b) => rank(a) - rank(b))
}

/** Describes in one line how an option has changed to its value in `after`. */
export function describeChangedOption(option: keyof Defaults, after: Defaults): string {
  const { effect, risk } = DEFAULTS_CHANGES[option]
  if (!after[option]) return `no longer applies: ${effect}`
  return risk ? `[${risk}] ${effect}` : effect
}
