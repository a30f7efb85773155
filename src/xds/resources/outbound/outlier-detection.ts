/**
 * Outlier detection: which endpoints Envoy may eject from a cluster, and for which failures.
 *
 * An ejection outlasts its cause, and must not hide the only instance that works. So Envoy may eject every endpoint,
 * and its panic mode ignores the ejections when few endpoints are left. A limit would instead keep the instances that
 * failed last, and hide those that have recovered. Panic mode ignores health too, so clusters list only ready endpoints.
 *
 * Envoy replaces a cluster whose settings change, which restarts every slow start window. The settings of a cluster
 * with slow start therefore do not depend on the number of its endpoints.
 */
import { ChunkedListMemo } from '#base'
import type { LoadBalancer } from '#codec'
import type { ResolvedCluster, ResolvedEndpoint, ResolvedTarget, ResolvedUpstream } from '#mesh'
import type { Cluster } from '../kinds.ts'
import { isLocalFallback } from './last-resort.ts'
import { configuredOutlierDetection } from './upstream-limits.ts'

type OutlierDetection = NonNullable<Cluster['outlier_detection']>
type Endpoints = readonly ResolvedEndpoint[]

const ALL = 100
const EJECT_ANY: OutlierDetection = { max_ejection_percent: ALL }

/**
 * Ignores ejections while less than a third of the endpoints are left, so that a broken page cannot push all calls onto
 * a few instances. With zones or failover targets, Envoy ignores them only if no endpoint is left. It is not for a cluster
 * that ejects only unreachable endpoints: a TCP proxy would spend its few attempts on them.
 */
export const PANIC_IF_FEW_LEFT: Pick<Cluster, 'common_lb_config'> = {
  common_lb_config: { healthy_panic_threshold: { value: 33 } },
}

/**
 * Ejects on connection failures only. A 5xx response comes from the application, so the response says nothing about the
 * health of the gateway in between.
 */
export const EJECT_UNREACHABLE: OutlierDetection = {
  split_external_local_origin_errors: true,
  // This threshold is lower than the number of attempts for one request, so that the request's remaining retries go to
  // another endpoint.
  consecutive_local_origin_failure: 2,
  enforcing_consecutive_5xx: 0,
  max_ejection_percent: ALL,
  interval: '1s',
  base_ejection_time: '1s',
  max_ejection_time: '30s',
}

/**
 * Uses a longer ejection time if another target takes the calls. No health check reports that a datacenter is
 * unreachable, and each new attempt at a failing target delays or fails a request.
 */
const EJECT_FOR_FAILOVER: OutlierDetection = {
  ...EJECT_UNREACHABLE,
  base_ejection_time: '10s',
  max_ejection_time: '60s',
}

/** The threshold where an ejection moves sessions. Hashing sends all of a user's repeats of a page to one instance. */
const TOLERATE_BROKEN_PAGE: OutlierDetection = { consecutive_5xx: 20 }

/** The thresholds where ejections move traffic to another zone or datacenter: Envoy's five count only for 502 to 504. */
const UNAVAILABLE_FIRST: OutlierDetection = { ...TOLERATE_BROKEN_PAGE, enforcing_consecutive_gateway_failure: ALL }

/** A TCP proxy's retry does not avoid the endpoint that has just failed, unless Envoy has ejected it. */
const ONE_CONNECT_FAILURE: OutlierDetection = {
  split_external_local_origin_errors: true,
  consecutive_local_origin_failure: 1,
}

/** Whether a load balancer keeps a session on one instance. */
export const isHashed = (balancer: LoadBalancer | null | undefined): boolean =>
  balancer?.Policy === 'ring_hash' || balancer?.Policy === 'maglev'

/** Outlier detection for a cluster of service instances. */
export const instanceOutlierDetection = (hasSessions = false): OutlierDetection => ({
  ...EJECT_ANY,
  ...(hasSessions && TOLERATE_BROKEN_PAGE),
})

/** Outlier detection for the mesh gateways that all clusters of remote instances share. Only TCP failures reach it. */
export const SHARED_GATEWAY_OUTLIER_DETECTION: OutlierDetection = {
  ...EJECT_UNREACHABLE,
  consecutive_local_origin_failure: 1,
  base_ejection_time: '3s',
}

const ALSO_FOR_5XX: OutlierDetection = { enforcing_consecutive_5xx: ALL }

/**
 * Outlier detection for remote instances without a further target. The ejection outlasts the connect timeout that
 * each attempt at a dead instance costs.
 */
const EJECT_REMOTE_INSTANCES: OutlierDetection = { ...EJECT_FOR_FAILOVER, ...ALSO_FOR_5XX }

/** A refused request has status 503. An instance that could refuse without being ejected would hide the ejected ones. */
const alsoForRefusals = (hasSessions = false): OutlierDetection => ({
  enforcing_consecutive_gateway_failure: ALL,
  ...(hasSessions && { consecutive_gateway_failure: TOLERATE_BROKEN_PAGE.consecutive_5xx }),
})

/**
 * Outlier detection for a remote target that calls can leave. With several endpoints, each is ejected after one
 * failure, so that a call can fail over from an unreachable datacenter before it runs out of attempts.
 */
const leavingDatacenter = (hasSeveral: boolean): OutlierDetection => ({
  ...EJECT_FOR_FAILOVER,
  ...(hasSeveral ? { consecutive_local_origin_failure: 1 } : {}),
})

/** Whether a target is in a different datacenter than the proxy. */
export const isInRemoteDatacenter = (datacenter: string, { SNI, Peer }: ResolvedTarget): boolean =>
  Peer !== undefined || (SNI.includes('.internal.') && !SNI.includes(`.${datacenter}.internal.`))

/**
 * The outlier detection of each target of an upstream's cluster, in failover order.
 *
 * @param options.hasInstances - whether remote instances replace a target's gateways as its endpoints
 * @param options.hasSessions - whether the load balancer is hashed
 */
export function targetOutlierDetection(
  datacenter: string,
  cluster: ResolvedCluster,
  upstream: Pick<ResolvedUpstream, 'Config'>,
  options: {
    hasInstances?: (target: ResolvedTarget) => boolean
    hasSessions?: boolean
    isTcp?: boolean
    hasSlowStart?: boolean
  } = {},
): OutlierDetection[] {
  const { Targets, ClusterSet } = cluster
  const { hasInstances, hasSessions, isTcp, hasSlowStart = false } = options
  const sessions = hasSessions ? TOLERATE_BROKEN_PAGE : undefined
  const tcp = isTcp ? ONE_CONNECT_FAILURE : undefined
  const configured = configuredOutlierDetection(upstream)
  if (Object.keys(configured).length > 0)
    return Targets.map(() => ({ ...EJECT_ANY, ...ALWAYS_EJECT_ONE_HOST, ...configured }))
  return Targets.map((target) => {
    const remote = isInRemoteDatacenter(datacenter, target)
    const instances = hasInstances?.(target)
    const dialsInstances = instances || (target.Gateway === 'none' && !target.Peer)
    const refusals = dialsInstances && !isTcp ? alsoForRefusals(hasSessions) : undefined
    // A cluster of remote instances stays the same when it loses its endpoints.
    const usable = Targets.filter((each) => healthyCount(each.Endpoints) > 0 || (instances && each === target))
    // Any 5xx response may move calls to another target only if they can return to a local one.
    const canReturn = usable.length > 1 && usable.some((each) => isLocalFallback(cluster, each))
    const canLeave = ClusterSet || (usable.includes(target) && (canReturn || target !== usable.at(-1)))
    if (!canLeave) {
      if (instances) return { ...EJECT_REMOTE_INSTANCES, ...sessions }
      if (remote) return { ...EJECT_UNREACHABLE, ...tcp, ...refusals }
      return { ...EJECT_ANY, ...(sessions ?? (target.Tiers && UNAVAILABLE_FIRST)), ...tcp }
    }
    if (ClusterSet && !remote) return { ...EJECT_UNREACHABLE, ...refusals }
    const hasSeveral = instances || mayHaveSeveral(target.Endpoints, hasSlowStart)
    return {
      ...(remote ? leavingDatacenter(hasSeveral) : EJECT_FOR_FAILOVER),
      ...tcp,
      ...(canReturn ? { ...ALSO_FOR_5XX, ...(sessions ?? UNAVAILABLE_FIRST) } : refusals),
    }
  })
}

/** Without it, a configured limit such as 10% would eject nothing from a small cluster. */
const ALWAYS_EJECT_ONE_HOST: OutlierDetection = { always_eject_one_host: true }

const healthyCount = (endpoints: Endpoints): number => healthy.get(endpoints).length

/** Whether a cluster gets the settings for several healthy endpoints. Slow start is of use only with several. */
export const mayHaveSeveral = (endpoints: Endpoints, hasSlowStart: boolean): boolean =>
  hasSlowStart || healthyCount(endpoints) > 1

const healthy = new ChunkedListMemo((endpoints: Endpoints) => endpoints.filter(({ Healthy }) => Healthy))

/** The endpoints that a cluster with panic mode may list. */
export const listedEndpoints = (endpoints: Endpoints): Endpoints => healthy.get(endpoints)
