/**
 * Names the rate limits and the slow start that apply to a call, and says whether the limits have recently rejected
 * requests.
 */
import type { EffectiveEntry, RateLimitedCaller } from '#codec'
import {
  findSlowStartUnderAffinity,
  findUnusedRateLimits,
  gatewayRateLimits,
  isFullRegexMatch,
  isL7Protocol,
  type RateLimit,
  rateLimitPathRegex,
  sidecarRateLimits,
  slowStartOf,
  type TokenRate,
} from '#mesh'
import { describeSlowStart } from './chain/explain-chain.ts'
import { TRAFFIC_PERIODS } from './diagnose-traffic.ts'
import { type CallFacts, type FetchResult, fetchedValueOr, type ServiceFacts, type TargetFacts } from './facts.ts'
import { type HopDiagnosis, observed, warningHop, workingHop } from './hop.ts'
import { destinationProtocol } from './protocol.ts'

/** Returns the limit that a proxy selects for the request. */
function limitFor({ question }: CallFacts, defaults: EffectiveEntry | undefined, limitsOf: typeof sidecarRateLimits) {
  const entry = defaults?.Entry
  if (entry?.Kind !== 'service-defaults' || !entry.RateLimits) return undefined
  const [path = ''] = question.request.target.split('?')
  return limitsOf(entry.RateLimits).find((limit) => {
    const { PathExact, PathPrefix } = limit
    const regex = rateLimitPathRegex(limit) ?? limit.PathRegex
    if (regex !== '') return isFullRegexMatch(regex, path, false)
    return PathExact === '' ? path.startsWith(PathPrefix) : path === PathExact
  })
}

const rateText = (rate: TokenRate | null, who: string): string[] =>
  rate?.PerSecond ? [`${rate.PerSecond} requests/s (burst ${rate.Burst}) from ${who}`] : []

const recordsOf = (summary: FetchResult<{ RateLimited: readonly RateLimitedCaller[] | null }> | undefined) =>
  (summary && fetchedValueOr(summary, undefined)?.RateLimited) ?? []

/** @param rejected - what the proxies have reported; empty if nothing */
function hopOf(service: string, limit: RateLimit, own: readonly string[], rejected: string): HopDiagnosis[] {
  const rates = [...own, ...rateText(limit, 'all clients together')]
  if (rates.length === 0) return []
  const path = limit.PathExact || limit.PathPrefix || limit.PathRegex
  const text = `each instance of ${service} accepts ${rates.join(', and ')}${path && ` for ${path}`}`
  if (rejected === '') return [workingHop('limit', text)]
  const Hint = `they got status 429; send fewer, add instances, or raise RateLimits in service-defaults/${service}`
  return [observed(warningHop('limit', `${text}; a rate limit rejected ${rejected}`, { Hint }))]
}

const LONGEST_PERIOD = TRAFFIC_PERIODS.at(-1)?.text

function gatewayHops(facts: CallFacts): HopDiagnosis[] {
  const { source, datacenter } = facts.question
  const limit = limitFor(facts, facts.gatewayDefaults, gatewayRateLimits)
  if (!limit) return []
  const isReached = recordsOf(facts.traffic.at(-1)).some(
    ({ Service, Datacenter }) => Service === source && Datacenter === datacenter,
  )
  const rejected = isReached ? `requests from its clients in ${LONGEST_PERIOD}` : ''
  return hopOf(source, limit, rateText(limit.PerAddress, 'each client address'), rejected)
}

/** Says why some of the destination's sidecars count no requests; undefined if all do. */
function whyUnlimited({ question }: CallFacts, { service, ports }: TargetFacts): string | undefined {
  const sidecars = fetchedValueOr(service.meshEndpoints, []).filter(({ Service }) => Service?.Kind === 'connect-proxy')
  if (sidecars.some(({ Service }) => !isL7Protocol(destinationProtocol(ports, question.port, Service ?? undefined))))
    return 'the port is TCP, so its sidecar sees no requests'
  const proxies = fetchedValueOr(service.proxies, undefined)?.Proxies ?? []
  return proxies.some(({ DataPlane }) => DataPlane === 'built-in')
    ? 'the built-in sidecar limits no requests'
    : undefined
}

function sidecarHops(facts: CallFacts, found: TargetFacts): HopDiagnosis[] {
  const { target, defaults, service } = found
  const { source, datacenter } = facts.question
  const limit = limitFor(facts, defaults, sidecarRateLimits)
  const kinds = fetchedValueOr(service.meshEndpoints, []).map(({ Service }) => Service?.Kind)
  if (!limit) return []
  if (!kinds.includes('connect-proxy')) {
    const text = `${target.Service}: RateLimits has no effect: a terminating gateway serves it, and limits no requests`
    return kinds.includes('terminating-gateway') ? [warningHop('limit', text)] : []
  }
  const unapplied = whyUnlimited(facts, found)
  if (unapplied) return [warningHop('limit', `${target.Service}: RateLimits has no effect: ${unapplied}`)]
  const ofTarget = ({ Service, Datacenter }: RateLimitedCaller) =>
    Service === target.Service && Datacenter === target.Datacenter
  const own = rateText(limit.Callers.find(({ Name }) => Name === source) ?? limit.PerCaller, source)
  const isOwnReached = recordsOf(facts.traffic.at(-1))
    .filter(ofTarget)
    .some(({ Caller, CallerDatacenter }) => Caller === source && CallerDatacenter === datacenter)
  if (isOwnReached) return hopOf(target.Service, limit, own, `requests from ${source} in ${LONGEST_PERIOD}`)
  // Without a limit for callers, a sidecar reports only the total.
  const isReached = !limit.PerCaller && limit.Callers.length === 0 && recordsOf(facts.received).some(ofTarget)
  return hopOf(target.Service, limit, own, isReached ? `some callers' requests in ${TRAFFIC_PERIODS[0].text}` : '')
}

const unusedLimitHops = ({ name, instances }: ServiceFacts, defaults: EffectiveEntry | undefined): HopDiagnosis[] =>
  findUnusedRateLimits(defaults?.Entry, fetchedValueOr(instances, []), []).map((text) =>
    warningHop('limit', `${name}: ${text}`),
  )

function slowStartHops({ target: { Service }, balancer, kubernetesServices = [] }: TargetFacts): HopDiagnosis[] {
  const slowStart = slowStartOf(balancer)
  if (!slowStart) return []
  const [unused] = findSlowStartUnderAffinity(Service, kubernetesServices)
  return [(unused ? warningHop : workingHop)('limit', `${Service}: ${unused ?? describeSlowStart(slowStart)}`)]
}

/** Returns a hop for the limits of a calling gateway, and for the limits and the slow start of each destination. */
export function diagnoseRateLimits(facts: CallFacts): HopDiagnosis[] {
  const targets = facts.clusters.flatMap((cluster) => cluster.targets)
  const hasRequests = isL7Protocol(facts.protocol.protocol) || facts.routed
  return [
    ...(hasRequests ? gatewayHops(facts) : []),
    ...targets.flatMap((target) => sidecarHops(facts, target)),
    ...unusedLimitHops(facts.caller, facts.gatewayDefaults),
    ...targets.flatMap((target) => [...unusedLimitHops(target.service, target.defaults), ...slowStartHops(target)]),
  ]
}
