/**
 * Local rate limits for the requests to one instance, across all downstream services. Excess requests get status 429.
 */
import type { RateLimit } from '#mesh'
import { type AnyMessage, packAny } from '../../messages.ts'
import type { HttpFilter, Route, RouteConfiguration } from '../kinds.ts'
import { msToProtoDuration } from '../values.ts'

/** The filter name that routes refer to. The rate limit extension uses a different name and has its own limit. */
export const RATE_LIMIT_FILTER_NAME = 'instance_rate_limits'
const STAT_PREFIX = 'local_ratelimit'

/** A token bucket. */
export interface TokenBucketSettings {
  readonly max: number
  readonly perFill: number
  readonly fillMs: number
  /**
   * `enabled` is the percentage of requests that count against the limit. `enforced` is the percentage of those
   * requests that can be rejected.
   */
  readonly enabled?: number
  readonly enforced?: number
}

/** The filter's configuration, for a whole listener or for a route. */
export function localRateLimitConfig({
  max,
  perFill,
  fillMs,
  enabled = 100,
  enforced = 100,
}: TokenBucketSettings): AnyMessage {
  const share = (numerator: number, runtime_key: string) => ({ default_value: { numerator }, runtime_key })
  return packAny('envoy.extensions.filters.http.local_ratelimit.v3.LocalRateLimit', {
    stat_prefix: STAT_PREFIX,
    token_bucket: { max_tokens: max, tokens_per_fill: perFill, fill_interval: msToProtoDuration(fillMs) },
    filter_enabled: share(enabled, 'local_ratelimit_enabled'),
    filter_enforced: share(enforced, 'local_ratelimit_enforced'),
    // gRPC clients get RESOURCE_EXHAUSTED.
    rate_limited_as_resource_exhausted: true,
  })
}

/** Returns the filter that enforces the per-route rate limits; empty if no limit is configured. */
export const rateLimitFilter = (limits: readonly RateLimit[]): HttpFilter[] =>
  limits.length === 0
    ? []
    : [
        {
          name: RATE_LIMIT_FILTER_NAME,
          typed_config: packAny('envoy.extensions.filters.http.local_ratelimit.v3.LocalRateLimit', {
            stat_prefix: STAT_PREFIX,
          }),
        },
      ]

/** Adds the limits to a route configuration. Each path with its own limit becomes a separate route. */
export const withRateLimits = (routes: RouteConfiguration, limits: readonly RateLimit[]): RouteConfiguration => ({
  ...routes,
  virtual_hosts: (routes.virtual_hosts ?? []).map((host) => ({
    ...host,
    routes: (host.routes ?? []).flatMap((route) => limitedRoutes(route, limits)),
  })),
})

function limitedRoutes(route: Route, limits: readonly RateLimit[]): readonly Route[] {
  const routes = limits.map((limit) => ({
    ...route,
    match: matchOf(limit) ?? route.match ?? {},
    typed_per_filter_config: {
      [RATE_LIMIT_FILTER_NAME]: localRateLimitConfig({ max: limit.Burst, perFill: limit.PerSecond, fillMs: 1_000 }),
    },
  }))
  return limits.some((limit) => !matchOf(limit)) ? routes : [...routes, route]
}

/** Returns the route match for a per-path limit, or undefined for the instance-wide limit. */
function matchOf({ PathExact, PathPrefix, PathRegex }: RateLimit): Route['match'] | undefined {
  if (PathExact !== '') return { path: PathExact }
  if (PathPrefix !== '') return { prefix: PathPrefix }
  return PathRegex === '' ? undefined : { safe_regex: { regex: PathRegex } }
}
