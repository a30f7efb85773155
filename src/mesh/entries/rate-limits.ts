/**
 * The `RateLimits` of service-defaults: their validation, and the list of limits that proxies apply.
 */
import type { RateLimits, RequestRate, RouteRateLimits } from '#codec'
import type { RateLimit, TokenRate } from '../proxy-config/types.ts'

/** Maximum rate limit that Envoy supports (uint32). */
const MAX_RATE = 2 ** 32 - 1
/** Callers' names and gateways' paths become a CEL expression, whose size Envoy limits. */
const MAX_CALLERS = 64
const MAX_GATEWAY_ROUTES = 32
const CALLER_NAME = /^[\w.-]{1,256}$/
const GATEWAY_PATH = /^[!-~]{0,256}$/

type Limits = Omit<RouteRateLimits, 'PathExact' | 'PathPrefix' | 'PathRegex'>

export function* rateLimitProblems({ InstanceLevel }: RateLimits): Generator<string> {
  const routes = InstanceLevel.Routes ?? []
  const isGateway = [InstanceLevel, ...routes].some(({ PerAddress }) => PerAddress)
  yield* limitProblems(InstanceLevel, false)
  if (isGateway && routes.length > MAX_GATEWAY_ROUTES)
    yield `with PerAddress, there can be at most ${MAX_GATEWAY_ROUTES} Routes`
  for (const [index, route] of routes.entries()) {
    const at = `Routes[${index}]`
    const paths = [route.PathExact, route.PathPrefix, route.PathRegex].filter((path) => path !== '')
    if (paths.length !== 1) yield `${at} needs exactly one of PathExact, PathPrefix and PathRegex`
    if (isGateway && (route.PathRegex !== '' || !paths.every((path) => GATEWAY_PATH.test(path))))
      yield `${at}: with PerAddress, a route needs a PathExact or PathPrefix of at most 256 visible ASCII characters`
    const isKeyed = route.PerCaller || route.PerAddress || route.Callers?.length
    for (const problem of limitProblems(route, !isKeyed)) yield `${at}: ${problem}`
    if (route.Callers?.length && (withInherited(route, InstanceLevel).Callers?.length ?? 0) > MAX_CALLERS)
      yield `${at}: there can be at most ${MAX_CALLERS} Callers, including those of InstanceLevel`
  }
}

function* limitProblems(limits: Limits, needsTotal: boolean): Generator<string> {
  if (needsTotal || limits.RequestsPerSecond !== 0 || limits.RequestsMaxBurst !== 0) yield* rateProblems('', limits)
  if (limits.PerCaller) yield* rateProblems('PerCaller.', limits.PerCaller)
  if (limits.PerAddress) yield* rateProblems('PerAddress.', limits.PerAddress)
  const callers = limits.Callers ?? []
  if (callers.length > MAX_CALLERS) yield `there can be at most ${MAX_CALLERS} Callers`
  for (const [index, caller] of callers.entries()) {
    if (!CALLER_NAME.test(caller.Name))
      yield `Callers[${index}].Name must name one service, in letters, digits, "_", "." and "-"`
    yield* rateProblems(`Callers[${index}].`, caller)
  }
}

function* rateProblems(at: string, { RequestsPerSecond: rate, RequestsMaxBurst: burst }: RequestRate) {
  if (rate < 1 || rate > MAX_RATE) yield `${at}RequestsPerSecond must be from 1 to ${MAX_RATE}`
  else if (burst !== 0 && (burst < rate || burst > MAX_RATE)) {
    yield `${at}RequestsMaxBurst must be between RequestsPerSecond and ${MAX_RATE}`
  }
}

const tokenRate = ({ RequestsPerSecond, RequestsMaxBurst }: RequestRate): TokenRate => ({
  PerSecond: RequestsPerSecond,
  Burst: RequestsMaxBurst || RequestsPerSecond,
})

/** Whether a limit has a bucket for each caller or address. */
export const isKeyedRateLimit = ({ PerCaller, Callers, PerAddress }: RateLimit): boolean =>
  Boolean(PerCaller || Callers?.length || PerAddress)

/** Fills in the limits that a route leaves unset. Otherwise a limit for a path would lift the other limits there. */
function withInherited(route: RouteRateLimits, instance: Limits): RouteRateLimits {
  const { RequestsPerSecond, RequestsMaxBurst } = route.RequestsPerSecond === 0 ? instance : route
  return {
    ...route,
    RequestsPerSecond,
    RequestsMaxBurst,
    PerCaller: route.PerCaller ?? instance.PerCaller,
    Callers: [...(route.Callers ?? []), ...((!route.PerCaller && instance.Callers) || [])],
    PerAddress: route.PerAddress ?? instance.PerAddress,
  }
}

/** Returns the limits in match order: those of paths, and then the one for all other requests. */
export function rateLimitsOf({ InstanceLevel: { Routes, ...others } }: RateLimits): RateLimit[] {
  return [
    ...(Routes ?? []).map((route) => withInherited(route, others)),
    { ...others, PathExact: '', PathPrefix: '', PathRegex: '' },
  ]
    .map(({ PathExact, PathPrefix, PathRegex, PerCaller, Callers, PerAddress, ...total }) => ({
      PathExact,
      PathPrefix,
      PathRegex,
      ...tokenRate(total),
      PerCaller: PerCaller && tokenRate(PerCaller),
      Callers: (Callers ?? []).map((each) => ({ Name: each.Name, ...tokenRate(each) })),
      PerAddress: PerAddress && tokenRate(PerAddress),
    }))
    .filter((limit) => limit.PerSecond > 0 || isKeyedRateLimit(limit))
}

/** Returns the limits of a sidecar, whose callers' addresses may be those of mesh gateways. */
export const sidecarRateLimits = (limits: RateLimits): RateLimit[] =>
  rateLimitsOf(limits)
    .map((limit) => ({ ...limit, PerAddress: null }))
    .filter((limit) => limit.PerSecond > 0 || isKeyedRateLimit(limit))

/** Returns the limits of an ingress or API gateway. `PerAddress` turns them on, because gateways used to ignore them. */
export function gatewayRateLimits(limits: RateLimits): RateLimit[] {
  const all = rateLimitsOf(limits).filter(({ PerSecond, PerAddress }) => PerSecond > 0 || PerAddress)
  return all.some(({ PerAddress }) => PerAddress) ? all.map((each) => ({ ...each, PerCaller: null, Callers: [] })) : []
}

/** Returns what Consul can store and apply. */
export function withoutKeyedRateLimits({ InstanceLevel }: RateLimits): RateLimits {
  const none = { PerCaller: null, Callers: null, PerAddress: null }
  const routes = InstanceLevel.Routes?.filter(({ RequestsPerSecond }) => RequestsPerSecond > 0)
  return { InstanceLevel: { ...InstanceLevel, ...none, Routes: routes?.map((each) => ({ ...each, ...none })) ?? null } }
}
