/**
 * Outlier detection: which endpoints Envoy may eject from a cluster, and for which failures.
 *
 * Ejection must not cause an outage. Clusters never fall back to unhealthy endpoints (`HEALTHY_ONLY`), and Envoy counts those too when
 * it applies `max_ejection_percent`. So the limits here depend on how many endpoints are healthy, and always spare one of them, unless
 * a failover target can take the requests.
 */
import { MadeInStretches } from '#base'
import type { RulesetCluster, RulesetEndpoint, RulesetTarget, RulesetUpstream } from '#mesh'
import type { Cluster } from './kinds.ts'
import { passiveHealthCheck } from './upstream-limits.ts'

type OutlierDetection = NonNullable<Cluster['outlier_detection']>
type Endpoints = readonly RulesetEndpoint[]

const ENVOY_DEFAULT_PERCENT = 10
const ALL = 100

/** Counts connection failures and ignores responses: a 5xx comes from the application, whichever gateway carried it. */
const UNREACHABLE: OutlierDetection = {
  split_external_local_origin_errors: true,
  // Fewer than the attempts of one request, so that its retries go elsewhere.
  consecutive_local_origin_failure: 2,
  enforcing_consecutive_5xx: 0,
  max_ejection_percent: ALL,
  interval: '1s',
  base_ejection_time: '1s',
  max_ejection_time: '30s',
}

/** No health check reports a silent datacenter, and each new attempt to reach it costs requests a connect timeout. */
const UNREACHABLE_DATACENTER: OutlierDetection = { ...UNREACHABLE, base_ejection_time: '10s', max_ejection_time: '60s' }

/** For a cluster of service instances: ejects a failing one, also one of two. */
export const instanceOutliers = (endpoints: Endpoints): OutlierDetection => sparingOne(endpoints, {})

/**
 * For a cluster of gateways: ejects those that cannot be reached. A gateway whose service has no instance looks the same, so one stays;
 * otherwise requests would go on failing when the service is back.
 */
export const gatewayOutliers = (endpoints: Endpoints): OutlierDetection => sparingOne(endpoints, UNREACHABLE)

/** Whether a target is in another datacenter than the proxy. */
export const isRemote = (datacenter: string, { SNI }: RulesetTarget): boolean =>
  SNI.includes('.internal.') && !SNI.includes(`.${datacenter}.internal.`)

/** The outlier detection of each target of an upstream's cluster, in failover order. */
export function targetOutliers(
  datacenter: string,
  { Targets }: RulesetCluster,
  upstream: Pick<RulesetUpstream, 'Config'>,
): OutlierDetection[] {
  const configured = passiveHealthCheck(upstream)
  const isConfigured = Object.keys(configured).length > 0
  const lastUsable = Targets.findLastIndex(({ Endpoints }) => healthyCount(Endpoints) > 0)
  return Targets.map((target, index) => {
    const { Endpoints } = target
    const remote = isRemote(datacenter, target)
    if (index >= lastUsable) {
      return remote && !isConfigured ? gatewayOutliers(Endpoints) : sparingOne(Endpoints, configured)
    }
    // A passive health check beside a failover asks to fail over on 5xx responses too.
    if (isConfigured) return { ...(remote ? { max_ejection_percent: ALL } : {}), ...ONE_AT_LEAST, ...configured }
    if (remote) return UNREACHABLE_DATACENTER
    // Envoy has one limit for both kinds of failure, and 5xx responses alone must not start a failover.
    return healthyCount(Endpoints) > 1 ? instanceOutliers(Endpoints) : UNREACHABLE
  })
}

/** Equal for two versions of a cluster whose outlier detection is equal under every configuration. */
export const outlierInputs = ({ Targets }: RulesetCluster): readonly (readonly number[])[] =>
  Targets.map(({ Endpoints }) => [Math.min(healthyCount(Endpoints), 2), safePercent(Endpoints)])

/** Without it Envoy ejects nothing from a cluster of fewer than ten endpoints. */
const ONE_AT_LEAST: OutlierDetection = { always_eject_one_host: true }

function sparingOne(endpoints: Endpoints, detection: OutlierDetection): OutlierDetection {
  const safe = safePercent(endpoints)
  return {
    ...detection,
    ...((detection.max_ejection_percent ?? ENVOY_DEFAULT_PERCENT) > safe ? { max_ejection_percent: safe } : {}),
    ...(healthyCount(endpoints) > 1 ? ONE_AT_LEAST : {}),
  }
}

/** The highest percentage of all endpoints that is less than the healthy ones. */
const safePercent = (endpoints: Endpoints): number =>
  Math.ceil((ALL * Math.max(healthyCount(endpoints), 1)) / Math.max(hostCounts(endpoints).all, 1)) - 1

const healthyCount = (endpoints: Endpoints): number => hostCounts(endpoints).healthy

interface HostCounts {
  readonly all: number
  readonly healthy: number
}

const counted = new WeakMap<Endpoints, HostCounts>()
const addresses = new MadeInStretches((endpoints: Endpoints) =>
  endpoints.map(({ Address, Port, Healthy }) => ({ address: `${Address}:${Port}`, Healthy })),
)

/** Envoy keeps only the first of several endpoints with one address, such as gateways behind a load balancer. */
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
