/**
 * Outlier detection: which endpoints Envoy may eject from a cluster, and for which failures.
 *
 * Ejection must not cause an outage. Clusters never fall back to unhealthy endpoints (`PANIC_MODE_DISABLED`), but Envoy
 * counts unhealthy endpoints too when it applies `max_ejection_percent`. The limits here therefore depend on how many
 * endpoints are healthy. They always leave one healthy endpoint in the cluster, unless a failover target can take the
 * requests (see last-resort.ts).
 *
 * Envoy replaces a cluster whose settings change, which restarts every slow start window. A cluster with slow start
 * therefore lists only healthy endpoints, and has constant limits.
 */
import { ChunkedListMemo } from '#base'
import type { LoadBalancer } from '#codec'
import type { ResolvedCluster, ResolvedEndpoint, ResolvedTarget, ResolvedUpstream } from '#mesh'
import type { Cluster } from '../kinds.ts'
import { hasLastResort } from './last-resort.ts'
import { configuredOutlierDetection } from './upstream-limits.ts'

type OutlierDetection = NonNullable<Cluster['outlier_detection']>
type Endpoints = readonly ResolvedEndpoint[]

const ENVOY_DEFAULT_PERCENT = 10
const ALL = 100
const HALF: OutlierDetection = { max_ejection_percent: ALL / 2 }

/**
 * Ejects on connection failures only. A 5xx response comes from the application, so the response says nothing about the
 * health of the gateway in between.
 */
const EJECT_UNREACHABLE: OutlierDetection = {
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

/**
 * Outlier detection for a cluster of service instances. Ejects a failing instance even if the cluster has only two
 * instances.
 */
export const instanceOutlierDetection = (
  endpoints: Endpoints,
  hasSessions = false,
  hasSlowStart = false,
): OutlierDetection => limited(endpoints, hasSlowStart, hasSessions ? TOLERATE_BROKEN_PAGE : {})

/**
 * Outlier detection for a cluster of gateways: ejects unreachable gateways, but always keeps one gateway. A gateway
 * also looks unreachable if the service behind the gateway has no instances. If all gateways were ejected, requests
 * would keep failing after that service recovers.
 */
export const gatewayOutlierDetection = (endpoints: Endpoints): OutlierDetection =>
  leavingOneHealthyEndpoint(endpoints, EJECT_UNREACHABLE)

/** Outlier detection for the mesh gateways that all clusters of remote instances share. Only TCP failures reach it. */
export const SHARED_GATEWAY_OUTLIER_DETECTION: OutlierDetection = {
  ...EJECT_UNREACHABLE,
  consecutive_local_origin_failure: 1,
  base_ejection_time: '3s',
}

const ALSO_FOR_5XX: OutlierDetection = { enforcing_consecutive_5xx: ALL }

/**
 * Outlier detection for remote instances without a further target. The ejection outlasts the connect timeout that
 * each attempt at a dead instance costs. Only healthy instances are listed, so the limit need not depend on their number.
 */
const EJECT_REMOTE_INSTANCES: OutlierDetection = {
  ...EJECT_FOR_FAILOVER,
  ...ALSO_FOR_5XX,
  ...HALF,
}

/**
 * Outlier detection for a remote target that calls can leave. With several endpoints, each is ejected after one
 * failure, so that a call can fail over from an unreachable datacenter before it runs out of attempts.
 */
const leavingDatacenter = (hasSeveral: boolean): OutlierDetection => ({
  ...EJECT_FOR_FAILOVER,
  ...(hasSeveral ? { consecutive_local_origin_failure: 1 } : {}),
})

/**
 * Raises the ejection limit to 50% for zone-aware routing. Envoy retries only in the nearest zone that has a usable
 * instance, so it must be able to eject a whole zone. A higher limit would let 5xx responses push all calls onto a few
 * instances.
 */
const zoneEjection = ({ Tiers }: ResolvedTarget): OutlierDetection => (Tiers ? HALF : {})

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
  const isConfigured = Object.keys(configured).length > 0
  return Targets.map((target) => {
    const { Endpoints } = target
    const remote = isInRemoteDatacenter(datacenter, target)
    const instances = hasInstances?.(target)
    // A cluster of remote instances stays the same when it loses its endpoints.
    const usable = Targets.filter((each) => healthyCount(each.Endpoints) > 0 || (instances && each === target))
    // A 5xx response may eject a whole target only if calls can return to a last resort.
    const canReturn = usable.length > 1 && usable.some((each) => hasLastResort(cluster, each))
    const canLeave = ClusterSet || (usable.includes(target) && (canReturn || target !== usable.at(-1)))
    if (!canLeave) {
      if (instances)
        return isConfigured ? { ...ALWAYS_EJECT_ONE_HOST, ...configured } : { ...EJECT_REMOTE_INSTANCES, ...sessions }
      if (remote && !isConfigured) return { ...limited(Endpoints, hasSlowStart, EJECT_UNREACHABLE), ...tcp }
      if (isConfigured) return limited(Endpoints, hasSlowStart, { ...zoneEjection(target), ...configured })
      const thresholds = { ...(sessions ?? (target.Tiers && UNAVAILABLE_FIRST)), ...tcp }
      // Also without zones, since a lost node can have several instances.
      return limited(Endpoints, hasSlowStart, { ...HALF, ...thresholds })
    }
    if (isConfigured) return { max_ejection_percent: ALL, ...ALWAYS_EJECT_ONE_HOST, ...configured }
    if (ClusterSet && !remote) return EJECT_UNREACHABLE
    return {
      ...(remote ? leavingDatacenter(instances || mayHaveSeveral(Endpoints, hasSlowStart)) : EJECT_FOR_FAILOVER),
      ...tcp,
      ...(canReturn && { ...ALSO_FOR_5XX, ...(sessions ?? UNAVAILABLE_FIRST) }),
    }
  })
}

/**
 * Lets Envoy eject at least one endpoint. With the default limit of 10%, Envoy ejects nothing from a cluster of fewer
 * than ten endpoints.
 */
const ALWAYS_EJECT_ONE_HOST: OutlierDetection = { always_eject_one_host: true }

function limited(endpoints: Endpoints, hasSlowStart: boolean, detection: OutlierDetection): OutlierDetection {
  if (!hasSlowStart) return leavingOneHealthyEndpoint(endpoints, detection)
  const isLower = (detection.max_ejection_percent ?? ALL) < ALL / 2
  return { ...detection, ...(isLower ? ALWAYS_EJECT_ONE_HOST : HALF) }
}

function leavingOneHealthyEndpoint(endpoints: Endpoints, detection: OutlierDetection): OutlierDetection {
  const safe = safePercent(endpoints)
  return {
    ...detection,
    ...((detection.max_ejection_percent ?? ENVOY_DEFAULT_PERCENT) > safe ? { max_ejection_percent: safe } : {}),
    ...(healthyCount(endpoints) > 1 ? ALWAYS_EJECT_ONE_HOST : {}),
  }
}

/** The highest ejection percentage that still leaves one healthy endpoint. */
const safePercent = (endpoints: Endpoints): number =>
  Math.ceil((ALL * Math.max(healthyCount(endpoints), 1)) / Math.max(endpoints.length, 1)) - 1

const healthyCount = (endpoints: Endpoints): number => healthy.get(endpoints).length

/** Whether a cluster gets the settings for several healthy endpoints. Slow start is of use only with several. */
export const mayHaveSeveral = (endpoints: Endpoints, hasSlowStart: boolean): boolean =>
  hasSlowStart || healthyCount(endpoints) > 1

const healthy = new ChunkedListMemo((endpoints: Endpoints) => endpoints.filter(({ Healthy }) => Healthy))

/** The endpoints that a cluster lists. */
export const listedEndpoints = (endpoints: Endpoints, hasSlowStart: boolean): Endpoints =>
  hasSlowStart ? healthy.get(endpoints) : endpoints
