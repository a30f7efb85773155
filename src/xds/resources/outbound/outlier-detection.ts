/**
 * Outlier detection: which endpoints Envoy may eject from a cluster, and for which failures.
 *
 * Ejection must not cause an outage. Clusters never fall back to unhealthy endpoints (`PANIC_MODE_DISABLED`), but Envoy
 * counts unhealthy endpoints too when it applies `max_ejection_percent`. The limits here therefore depend on how many
 * endpoints are healthy. They always leave one healthy endpoint in the cluster, unless a failover target can take the
 * requests.
 */
import { ChunkedListMemo } from '#base'
import type { ResolvedCluster, ResolvedEndpoint, ResolvedTarget, ResolvedUpstream } from '#mesh'
import type { Cluster } from '../kinds.ts'
import { configuredOutlierDetection } from './upstream-limits.ts'

type OutlierDetection = NonNullable<Cluster['outlier_detection']>
type Endpoints = readonly ResolvedEndpoint[]

const ENVOY_DEFAULT_PERCENT = 10
const ALL = 100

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
 * Uses a longer ejection time for an unreachable datacenter. No health check reports that a datacenter is unreachable,
 * and each new attempt to reach the datacenter delays a request by the connect timeout.
 */
const EJECT_UNREACHABLE_DATACENTER: OutlierDetection = {
  ...EJECT_UNREACHABLE,
  base_ejection_time: '10s',
  max_ejection_time: '60s',
}

/**
 * Outlier detection for a cluster of service instances. Ejects a failing instance even if the cluster has only two
 * instances.
 */
export const instanceOutlierDetection = (endpoints: Endpoints): OutlierDetection =>
  leavingOneHealthyEndpoint(endpoints, {})

/**
 * Outlier detection for a cluster of gateways: ejects unreachable gateways, but always keeps one gateway. A gateway
 * also looks unreachable if the service behind the gateway has no instances. If all gateways were ejected, requests
 * would keep failing after that service recovers.
 */
export const gatewayOutlierDetection = (endpoints: Endpoints): OutlierDetection =>
  leavingOneHealthyEndpoint(endpoints, EJECT_UNREACHABLE)

/**
 * Outlier detection for the mesh gateways through which a ServiceImport reaches an exporting datacenter. With several
 * gateways, each is ejected after one failure, so that a call can fail over from an unreachable datacenter before it
 * runs out of attempts.
 */
const exporterOutlierDetection = (endpoints: Endpoints): OutlierDetection => ({
  ...EJECT_UNREACHABLE_DATACENTER,
  ...(healthyCount(endpoints) > 1 ? { consecutive_local_origin_failure: 1 } : {}),
})

/**
 * Raises the ejection limit to 50% for zone-aware routing. Envoy retries only in the nearest zone that has a usable
 * instance, so it must be able to eject a whole zone. A higher limit would let 5xx responses push all calls onto a few
 * instances.
 */
const zoneEjection = ({ Tiers }: ResolvedTarget): OutlierDetection => (Tiers ? { max_ejection_percent: ALL / 2 } : {})

/** Whether a target is in a different datacenter than the proxy. */
export const isInRemoteDatacenter = (datacenter: string, { SNI }: ResolvedTarget): boolean =>
  SNI.includes('.internal.') && !SNI.includes(`.${datacenter}.internal.`)

/** The outlier detection of each target of an upstream's cluster, in failover order. */
export function targetOutlierDetection(
  datacenter: string,
  { Targets, ClusterSet }: ResolvedCluster,
  upstream: Pick<ResolvedUpstream, 'Config'>,
): OutlierDetection[] {
  const configured = configuredOutlierDetection(upstream)
  const isConfigured = Object.keys(configured).length > 0
  const lastUsable = Targets.findLastIndex(({ Endpoints }) => healthyCount(Endpoints) > 0)
  return Targets.map((target, index) => {
    const { Endpoints } = target
    const remote = isInRemoteDatacenter(datacenter, target)
    if (ClusterSet && isConfigured) return { max_ejection_percent: ALL, ...ALWAYS_EJECT_ONE_HOST, ...configured }
    if (ClusterSet) return remote ? exporterOutlierDetection(Endpoints) : EJECT_UNREACHABLE
    if (index >= lastUsable) {
      return remote && !isConfigured
        ? gatewayOutlierDetection(Endpoints)
        : leavingOneHealthyEndpoint(Endpoints, { ...zoneEjection(target), ...configured })
    }
    // If the user configured both a passive health check and failover, 5xx responses should trigger failover too.
    if (isConfigured)
      return {
        ...(remote ? { max_ejection_percent: ALL } : zoneEjection(target)),
        ...ALWAYS_EJECT_ONE_HOST,
        ...configured,
      }
    if (remote) return EJECT_UNREACHABLE_DATACENTER
    // Never let 5xx responses eject the last healthy endpoint, because they alone must not start a failover. Envoy has
    // a single ejection limit, which covers both connection failures and 5xx responses.
    return healthyCount(Endpoints) > 1 ? leavingOneHealthyEndpoint(Endpoints, zoneEjection(target)) : EJECT_UNREACHABLE
  })
}

/**
 * The inputs of outlier detection. Two versions of a cluster with equal inputs get the same outlier detection, whatever
 * the upstream's configuration.
 */
export const outlierDetectionInputs = ({ Targets }: ResolvedCluster): readonly (readonly number[])[] =>
  Targets.map(({ Endpoints, Tiers }) => [Math.min(healthyCount(Endpoints), 2), safePercent(Endpoints), Tiers ? 1 : 0])

/**
 * Lets Envoy eject at least one endpoint. With the default limit of 10%, Envoy ejects nothing from a cluster of fewer
 * than ten endpoints.
 */
const ALWAYS_EJECT_ONE_HOST: OutlierDetection = { always_eject_one_host: true }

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
  Math.ceil((ALL * Math.max(healthyCount(endpoints), 1)) / Math.max(hostCounts(endpoints).all, 1)) - 1

const healthyCount = (endpoints: Endpoints): number => hostCounts(endpoints).healthy

interface HostCounts {
  readonly all: number
  readonly healthy: number
}

const counted = new WeakMap<Endpoints, HostCounts>()
const addresses = new ChunkedListMemo((endpoints: Endpoints) =>
  endpoints.map(({ Address, Port, Healthy }) => ({ address: `${Address}:${Port}`, Healthy })),
)

/**
 * Counts distinct addresses, because Envoy keeps only the first of several endpoints with the same address, such as
 * gateways behind a load balancer.
 */
function hostCounts(endpoints: Endpoints): HostCounts {
  const known = counted.get(endpoints)
  if (known) return known
  const seen = new Set<string>()
  let healthy = 0
  for (const { address, Healthy } of addresses.get(endpoints)) {
    if (Healthy && !seen.has(address)) healthy++
    seen.add(address)
  }
  const counts = { all: seen.size, healthy }
  counted.set(endpoints, counts)
  return counts
}
