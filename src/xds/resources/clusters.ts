/**
 * The clusters that an upstream's chain leads to, with the endpoints of each.
 */
import { MadeOnce } from '#base'
import type { LoadBalancer } from '#codec'
import type { RulesetCluster, RulesetTarget, RulesetUpstream, SidecarRuleset } from '#mesh'
import { typed } from '../messages.ts'
import { assignments, discoveryOf } from './discovery.ts'
import { http2Options } from './inbound.ts'
import type { Cluster, LoadAssignment } from './kinds.ts'
import { upstreamTls } from './tls.ts'
import { upstreamLimits } from './upstream-limits.ts'
import { HEALTHY_ONLY, seconds } from './values.ts'

/** Who calls upstreams. */
type Caller = Pick<SidecarRuleset, 'Service' | 'Datacenter' | 'TLS' | 'Upstreams' | 'Clusters'>

/** The clusters of all upstreams, each once. */
export function upstreamClusters(ruleset: Caller): Cluster[] {
  const byName = new Map(ruleset.Clusters.map((cluster) => [cluster.Name, cluster]))
  return ruleset.Upstreams.flatMap((upstream) =>
    Object.entries(upstream.ClusterOfNode).flatMap(([node, name]) => {
      const cluster = byName.get(name)
      byName.delete(name)
      const balancer = upstream.Chain.Nodes?.[node]?.LoadBalancer ?? null
      return cluster ? clustersOf(ruleset, cluster, upstream, balancer) : []
    }),
  )
}

/** One cluster for each target, and one over them where there are several. */
function clustersOf(
  ruleset: Caller,
  cluster: RulesetCluster,
  upstream: RulesetUpstream,
  balancer: LoadBalancer | null,
): Cluster[] {
  const targets = cluster.Targets.map((target, at, all) => {
    const made = targetCluster(ruleset, target, upstream, balancer)
    if (all.length === 1) return isAway(ruleset, target) ? { ...made, ...leavingOut(made) } : made
    // Where gateways lead to a target, its failures alone tell that nobody is left there. Envoy would keep its only endpoint.
    return at === all.length - 1
      ? made
      : { ...made, outlier_detection: { max_ejection_percent: 100, ...made.outlier_detection } }
  })
  if (targets.length === 1) return targets
  const over: Cluster = {
    name: cluster.Name,
    connect_timeout: seconds(cluster.ConnectTimeoutMs),
    lb_policy: 'CLUSTER_PROVIDED',
    alt_stat_name: cluster.Name,
    cluster_type: {
      name: 'envoy.clusters.aggregate',
      typed_config: typed('envoy.extensions.clusters.aggregate.v3.ClusterConfig', {
        clusters: cluster.Targets.map(({ Name }) => Name),
      }),
    },
  }
  return [...targets, over]
}

/** Whether a target is in another datacenter, so that gateways lead there. */
const isAway = ({ Datacenter }: Caller, { SNI }: RulesetTarget): boolean =>
  SNI.includes('.internal.') && !SNI.includes(`.${Datacenter}.internal.`)

/** Of any number of endpoints, one stays. */
const ALL_BUT_ONE = 99

/**
 * Leaves out gateways that cannot be reached, first for a second; not those behind which an application fails, unless somebody wants
 * that. A gateway whose service has nobody left looks like one that cannot be reached: without the last one, callers would go on to
 * fail when the service is back. Many requests may have to find another gateway at once.
 */
function leavingOut({ outlier_detection: said = {}, circuit_breakers: limits }: Cluster): Partial<Cluster> {
  const [threshold = {}] = limits?.thresholds ?? []
  const retry_budget = { budget_percent: { value: 100 }, min_retry_concurrency: 100 }
  return {
    circuit_breakers: { thresholds: [{ ...threshold, retry_budget }] },
    outlier_detection:
      Object.keys(said).length > 0
        ? said
        : {
            ...{ split_external_local_origin_errors: true, consecutive_local_origin_failure: 2 },
            ...{ enforcing_consecutive_5xx: 0, max_ejection_percent: ALL_BUT_ONE },
            ...{ interval: '1s', base_ejection_time: '1s', max_ejection_time: '30s' },
          },
  }
}

function targetCluster(
  { Service, TLS }: Caller,
  { Name, SNI, SpiffeIDs, ConnectTimeoutMs, Endpoints }: RulesetTarget,
  upstream: RulesetUpstream,
  balancer: LoadBalancer | null,
): Cluster {
  return {
    name: Name,
    ...discoveryOf(Name, Endpoints),
    connect_timeout: seconds(ConnectTimeoutMs),
    ...balancing(balancer),
    ...upstreamLimits(upstream),
    transport_socket: upstreamTls(Service, SNI, SpiffeIDs, TLS.Outgoing),
    ...HEALTHY_ONLY,
    alt_stat_name: Name,
    ...http2Options(upstream.Protocol),
  }
}

/** The endpoints of all clusters that ask for theirs. */
export const upstreamEndpoints = ({ Clusters }: Caller): LoadAssignment[] => Clusters.flatMap(clusterEndpoints)

const made = new MadeOnce<readonly LoadAssignment[]>()

/** The endpoints of one cluster: the same objects for all proxies that have it. */
export const clusterEndpoints = (cluster: RulesetCluster): readonly LoadAssignment[] =>
  made.get([cluster], () => cluster.Targets.flatMap(({ Name, Endpoints }) => assignments(Name, Endpoints)))

const POLICIES: Readonly<Record<string, NonNullable<Cluster['lb_policy']>>> = {
  least_request: 'LEAST_REQUEST',
  random: 'RANDOM',
  ring_hash: 'RING_HASH',
  maglev: 'MAGLEV',
}

function balancing(balancer: LoadBalancer | null): Partial<Cluster> {
  const policy = POLICIES[balancer?.Policy ?? '']
  if (!balancer || !policy) return {}
  const { LeastRequestConfig: least, RingHashConfig: ring } = balancer
  return {
    lb_policy: policy,
    ...(policy === 'LEAST_REQUEST' && least?.ChoiceCount
      ? { least_request_lb_config: { choice_count: least.ChoiceCount } }
      : {}),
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
