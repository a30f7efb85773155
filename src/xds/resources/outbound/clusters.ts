/**
 * Envoy clusters (CDS) and endpoints (EDS) for the targets of an upstream's discovery chain.
 */
import { NS_PER_MS, ObjectIdentityMemo } from '#base'
import type { LoadBalancer } from '#codec'
import {
  DEFAULT_CONNECT_TIMEOUT_NS,
  type EnvoyFeatures,
  isL7Protocol,
  type ProxyConfig,
  type ResolvedCluster,
  type ResolvedTarget,
  type ResolvedUpstream,
  type SidecarConfig,
  type SlowStartSettings,
  slowStartOf,
  usesClientHttpVersion,
} from '#mesh'
import { buildCluster, withClientHttpVersion } from '../cluster.ts'
import type { Cluster, LoadAssignment, Secret } from '../kinds.ts'
import type { RenderContext } from '../render-context.ts'
import type { ClusterUse } from '../sidecar-parts.ts'
import { sendingHostSni, upstreamMtlsSocket } from '../tls/tls.ts'
import { msToProtoDuration, speaksHttp2 } from '../values.ts'
import { aggregateOf, exportOverprovisioningFactor, PANIC_IF_ALL_EJECTED } from './cluster-set.ts'
import { clusterDiscoverySettings, edsResourcesOf, withLocalityPriorities } from './discovery.ts'
import { renderedTargets } from './last-resort.ts'
import {
  isHashed,
  isInRemoteDatacenter,
  listedEndpoints,
  mayHaveSeveral,
  PANIC_IF_FEW_LEFT,
  targetOutlierDetection,
} from './outlier-detection.ts'
import {
  choosingInstances,
  connectionRenewal,
  hasInstanceEndpoints,
  remoteInstanceEndpoints,
} from './remote-instances.ts'
import { circuitBreakerThresholds, RETRY_BUDGET } from './upstream-limits.ts'

/** The proxy config fields of any proxy that has upstreams. */
type Caller = Pick<SidecarConfig, 'Service' | 'Datacenter' | 'TLS'> & Pick<ProxyConfig, 'Kind'>

/**
 * Returns the upstreams, followed by the backends of their Gateway API routes. The backends come last, so that an
 * upstream's settings take precedence for a shared cluster.
 */
const withRouteBackends = (upstreams: readonly ResolvedUpstream[]): readonly ResolvedUpstream[] => [
  ...upstreams,
  ...upstreams.flatMap(({ Routing }) => Routing?.Upstreams ?? []),
]

/**
 * Returns how the upstreams use each of their clusters, by the cluster's name.
 *
 * @param routes - the Gateway API routes that refer to the upstreams
 */
export function clusterUses(
  upstreams: readonly ResolvedUpstream[],
  routes = upstreams.flatMap(({ Routing }) => Routing?.Table.Routes ?? []),
): ReadonlyMap<string, ClusterUse> {
  const routed = new Set(routes.flatMap(({ Backends }) => Backends.map((each) => each.Upstream)))
  const uses = new Map<string, { owner: ResolvedUpstream; isRouted: boolean; upstreams: ResolvedUpstream[] }>()
  for (const [index, upstream] of withRouteBackends(upstreams).entries()) {
    for (const name of Object.values(upstream.ClusterOfNode)) {
      const use = uses.getOrInsert(name, { owner: upstream, isRouted: false, upstreams: [] })
      use.isRouted ||= routed.has(upstream.ID)
      if (index < upstreams.length) use.upstreams.push(upstream)
    }
  }
  return uses
}

const nodesByCluster = new ObjectIdentityMemo<ReadonlyMap<string, readonly string[]>>()

function balancerOf({ Name }: ResolvedCluster, { owner }: ClusterUse): LoadBalancer | null {
  const { ClusterOfNode } = owner
  const nodes = nodesByCluster.get([ClusterOfNode], () =>
    Map.groupBy(Object.keys(ClusterOfNode), (node) => ClusterOfNode[node] ?? ''),
  )
  const [node = ''] = nodes.get(Name) ?? []
  return owner.Chain.Nodes?.[node]?.LoadBalancer ?? null
}

const listedCache = new ObjectIdentityMemo<ResolvedCluster>()

/** Returns a cluster with only the endpoints that Envoy gets. */
const asListed = (cluster: ResolvedCluster): ResolvedCluster =>
  listedCache.get([cluster], () => ({
    ...cluster,
    Targets: cluster.Targets.map((target) => ({
      ...target,
      Endpoints: listedEndpoints(target.Endpoints),
      ...(target.Tiers && { Tiers: target.Tiers.map(listedEndpoints) }),
    })),
  }))

/** Returns the Envoy clusters of one upstream cluster. A sticky one still needs withOwnMemberOrder(). */
export function renderUpstreamCluster(
  caller: Caller,
  cluster: ResolvedCluster,
  use: ClusterUse,
  context: RenderContext,
): Cluster[] {
  return clustersOf(caller, asListed(cluster), use, balancerOf(cluster, use), context).map((each) => {
    if (each.name !== cluster.Name) return each
    const thresholds = [{ ...each.circuit_breakers?.thresholds?.[0], ...RETRY_BUDGET }]
    return { ...each, circuit_breakers: { thresholds } }
  })
}

/** A later peer of the same name gets another secret. The stages for mesh TLS leave a socket with this name alone. */
const peerRootsName = ({ Peer }: ResolvedTarget) => (Peer?.TrustDomain ? `peer-roots:${Peer.TrustDomain}` : undefined)

/** Returns the secrets that verify a cluster's targets in peers. */
export const peerRootsSecrets = ({ Targets }: ResolvedCluster): Secret[] =>
  Targets.flatMap((target) => {
    const name = peerRootsName(target)
    const inline_string = target.Peer?.Roots.map((pem) => `${pem.trimEnd()}\n`).join('') ?? ''
    return name ? { name, validation_context: { trusted_ca: { inline_string } } } : []
  })

/** Returns one cluster per target, plus an aggregate cluster for failover or for the exporters of a ServiceImport. */
function clustersOf(
  proxyConfig: Caller,
  cluster: ResolvedCluster,
  { owner: upstream, isRouted }: ClusterUse,
  balancer: LoadBalancer | null,
  { envoy }: RenderContext,
): Cluster[] {
  const hasInstances = envoy.remoteInstances ? hasInstanceEndpoints : undefined
  const all = renderedTargets(cluster)
  const hasSlowStart = slowStartOf(balancer) !== null
  const isTcp = !isL7Protocol(upstream.Protocol) && !isRouted
  const outliers = targetOutlierDetection(proxyConfig.Datacenter, cluster, upstream, {
    hasInstances,
    hasSessions: isHashed(balancer),
    isTcp,
    hasSlowStart,
  })
  const { Service, Datacenter, TLS } = proxyConfig
  const thresholds = circuitBreakerThresholds(upstream)
  // One HTTP/2 connection takes any number of requests, so round robin would keep feeding a silent instance.
  const avoidsStuck = speaksHttp2(upstream.Protocol) && !balancer?.Policy
  const built = all.map((target, index) => {
    const { Name, SNI, SpiffeIDs, ConnectTimeoutMs, Endpoints } = target
    const discovery = clusterDiscoverySettings(Name, Endpoints)
    const tls = upstreamMtlsSocket(Service, SNI, SpiffeIDs, TLS.Outgoing, peerRootsName(target))
    // It does not depend on the instances: an endpoint without a host name gets the cluster's SNI.
    const namesInstances = envoy.cachesSessionsBySni && target.Gateway === 'none' && discovery.type === 'EDS'
    const options = {
      name: Name,
      discovery,
      ...(discovery.load_assignment && { load_assignment: ranked(discovery.load_assignment, target) }),
      connectTimeoutMs: ConnectTimeoutMs,
      // A configured timeout is exact. A last resort has no outlier detection, and nothing replaces it.
      isReplaceable:
        ConnectTimeoutMs === DEFAULT_CONNECT_TIMEOUT_NS / NS_PER_MS &&
        outliers[index] !== undefined &&
        (mayHaveSeveral(Endpoints, hasSlowStart) || index < cluster.Targets.length - 1),
      ...loadBalancingConfig(balancer, avoidsStuck ? 'least_request' : ''),
      circuit_breakers: Object.keys(thresholds).length === 0 ? {} : { thresholds: [thresholds] },
      ...(!target.IsPlaintext && { transport_socket: namesInstances ? sendingHostSni(tls) : tls }),
      ...(cluster.ClusterSet || isTcp ? PANIC_IF_ALL_EJECTED : PANIC_IF_FEW_LEFT),
      alt_stat_name: Name,
      protocol: upstream.Protocol,
    }
    const detection = outliers[index] && { outlier_detection: outliers[index] }
    if (target.IsPlaintext) return buildCluster('plaintextBackend', options, detection)
    if (hasInstances?.(target))
      return buildCluster('remoteInstance', choosingInstances(options, target, upstream), detection)
    const remoteHop = target.Gateway === 'local' ? 'relayedUpstream' : 'remoteUpstream'
    const hop = isInRemoteDatacenter(Datacenter, target) ? remoteHop : 'upstream'
    return buildCluster(hop, { ...options, ...connectionRenewal(target, upstream) }, detection)
  })
  // A gateway's clients choose their HTTP version with the gateway, so it says nothing about the application.
  const keepsVersion = proxyConfig.Kind === 'connect-proxy' && usesClientHttpVersion(upstream.Chain)
  const targets = keepsVersion ? built.map(withClientHttpVersion) : built
  if (!isAggregate(cluster)) return targets
  const aggregate = buildCluster('aggregate', {
    name: cluster.Name,
    connectTimeoutMs: cluster.ConnectTimeoutMs,
    lb_policy: 'CLUSTER_PROVIDED',
    alt_stat_name: cluster.Name,
    ...(cluster.ClusterSet && PANIC_IF_ALL_EJECTED),
    circuit_breakers: {},
    cluster_type: aggregateOf(all),
  })
  const members = targets.map(({ load_assignment: inline, ...member }, index) =>
    inline ? { ...member, load_assignment: asMember(inline, cluster, all[index]!) } : member,
  )
  return [...members, aggregate]
}

/**
 * Whether a cluster is rendered as an aggregate cluster. A ServiceImport's cluster always is, even with a single
 * exporting datacenter, so that existing connection pools survive when a second exporter is added.
 */
const isAggregate = ({ Targets, ClusterSet }: ResolvedCluster): boolean =>
  Targets.length > 1 || ClusterSet !== undefined

const asMember = (assignment: LoadAssignment, cluster: ResolvedCluster, target: ResolvedTarget): LoadAssignment => ({
  ...assignment,
  ...(exportOverprovisioningFactor(cluster, target) ?? NO_SPILLOVER),
})

/**
 * Keeps all requests on a target as long as the target has a healthy endpoint. By default, Envoy starts to fail over a
 * share of the requests when fewer than 72 % of the endpoints are healthy.
 */
const NO_SPILLOVER: Pick<LoadAssignment, 'policy'> = { policy: { overprovisioning_factor: 100_000 } }

const ranked = (assignment: LoadAssignment, { Tiers }: ResolvedTarget, instanceSni?: string): LoadAssignment =>
  Tiers ? { ...withLocalityPriorities(assignment, Tiers, instanceSni), ...NO_SPILLOVER } : assignment

const endpointsCaches = {
  named: new ObjectIdentityMemo<readonly LoadAssignment[]>(),
  plain: new ObjectIdentityMemo<readonly LoadAssignment[]>(),
}

/** Returns the endpoints of one cluster. Memoized, so that all proxies with the cluster share the same objects. */
export const clusterEndpoints = (cluster: ResolvedCluster, envoy: EnvoyFeatures): readonly LoadAssignment[] =>
  assignmentsOf(asListed(cluster), envoy.cachesSessionsBySni)

const assignmentsOf = (cluster: ResolvedCluster, isNamed: boolean): readonly LoadAssignment[] =>
  endpointsCaches[isNamed ? 'named' : 'plain'].get([cluster], () =>
    renderedTargets(cluster).flatMap((target) => {
      const sni = isNamed ? target.InstanceSNI : undefined
      const own = [
        ...edsResourcesOf(target.Name, target.Endpoints, sni).map((assignment) => ranked(assignment, target, sni)),
        ...remoteInstanceEndpoints(target),
      ]
      return isAggregate(cluster) ? own.map((assignment) => asMember(assignment, cluster, target)) : own
    }),
  )

const POLICIES: Readonly<Record<string, NonNullable<Cluster['lb_policy']>>> = {
  least_request: 'LEAST_REQUEST',
  random: 'RANDOM',
  ring_hash: 'RING_HASH',
  maglev: 'MAGLEV',
}

const slowStartConfig = ({ WindowMs, MinWeightPercent }: SlowStartSettings) => ({
  slow_start_config: {
    slow_start_window: msToProtoDuration(WindowMs),
    min_weight_percent: { value: MinWeightPercent },
  },
})

/** The settings of Envoy's default policy. */
export const roundRobinConfig = (slowStart: SlowStartSettings | null | undefined): Partial<Cluster> =>
  slowStart ? { round_robin_lb_config: slowStartConfig(slowStart) } : {}

/** The load balancing policy of a cluster, from a service's resolver. */
export function loadBalancingConfig(balancer: LoadBalancer | null, defaultPolicy = ''): Partial<Cluster> {
  const policy = POLICIES[balancer?.Policy || defaultPolicy]
  const slowStart = slowStartOf(balancer)
  if (!policy) return roundRobinConfig(slowStart)
  const [choice_count, ring] = [balancer?.LeastRequestConfig?.ChoiceCount, balancer?.RingHashConfig]
  const least = { ...(choice_count ? { choice_count } : {}), ...(slowStart && slowStartConfig(slowStart)) }
  return {
    lb_policy: policy,
    ...(policy === 'LEAST_REQUEST' && (choice_count || slowStart) ? { least_request_lb_config: least } : {}),
    ...(policy === 'RING_HASH' && ring
      ? {
          ring_hash_lb_config: {
            ...(ring.MinimumRingSize ? { minimum_ring_size: ring.MinimumRingSize } : {}),
            ...(ring.MaximumRingSize ? { maximum_ring_size: ring.MaximumRingSize } : {}),
          },
        }
      : {}),
  }
}
