/**
 * Local rate limits for the requests to one instance: in total, for each caller, and at a gateway for each client
 * address. Excess requests get status 429 and the time to retry. The limits are in the route tables, so that an edit
 * changes no listener.
 */
import { isDeepStrictEqual } from 'node:util'
import { isKeyedRateLimit, type RateLimit, REFUSED_HEADER, rateLimitPathRegex, type TokenRate } from '#mesh'
import { type AnyMessage, packAny } from '../../messages.ts'
import { typedStruct } from '../authorization/issuer-rbac.ts'
import type { HttpFilter, Route, RouteConfiguration } from '../kinds.ts'
import type { HttpConnectionManagerConfig } from '../listener-settings.ts'
import type { RenderContext } from '../render-context.ts'
import { msToProtoDuration } from '../values.ts'

/** The filter name that routes refer to. The rate limit extension uses a different name and has its own limit. */
export const RATE_LIMIT_FILTER_NAME = 'instance_rate_limits'
const STAT_PREFIX = 'local_ratelimit'
/**
 * The value of the refusal header for the retry condition `envoy-ratelimited`. No application can write or pass on that
 * header. Other routes read the value as a withdrawn mark, and no count of bytes or attempts has a leading zero.
 * Envoy's own `x-envoy-ratelimited` would stop the retries of the routes that list status 429.
 */
export const RATE_LIMITED_MARK = '0429'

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

/**
 * Returns the headers of a rejected request's response. Envoy refills a bucket continuously, so `seconds` need only
 * cover one token.
 *
 * @param format - turns a value into a format string. Envoy omits a header whose value is empty.
 */
export const retryHeaders = (seconds: number, format = (value: string) => value) =>
  Object.entries({
    'retry-after': seconds,
    'grpc-retry-pushback-ms': seconds * 1_000,
    [REFUSED_HEADER]: RATE_LIMITED_MARK,
  }).map(([key, value]) => ({
    header: { key, value: format(String(value)) },
    append_action: 'OVERWRITE_IF_EXISTS_OR_ADD' as const,
  }))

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
export function withRateLimits(routes: RouteConfiguration, limits: readonly RateLimit[]): RouteConfiguration {
  const shared = limitsSharingCallers(limits)
  const virtual_hosts = (routes.virtual_hosts ?? []).map((host) => ({
    ...host,
    routes: (host.routes ?? []).flatMap((route) => limitedRoutes(route, limits, shared)),
    ...(shared.length > 0 && {
      typed_per_filter_config: { ...host.typed_per_filter_config, [RATE_LIMIT_FILTER_NAME]: sharedLimits(shared) },
    }),
  }))
  return { ...routes, virtual_hosts }
}

/** Returns the limits that have the instance's `Callers` and can share a configuration, if there are several. */
function limitsSharingCallers(limits: readonly RateLimit[]): readonly RateLimit[] {
  const last = limits.at(-1)
  if (!last?.Callers.length) return []
  const inherits = ({ PerCaller, Callers }: RateLimit) =>
    isDeepStrictEqual([PerCaller, Callers], [last.PerCaller, last.Callers])
  const shared = limits.filter((limit) => inherits(limit) && sparesTotal(limit))
  return shared.length > 1 ? shared : []
}

/**
 * Whether a caller's rejected requests leave the total alone, also if that is a descriptor. Envoy tries the slower
 * bucket first, and a caller's bucket that is at least as fast and as large rejects nothing.
 */
const sparesTotal = ({ PerSecond, Burst, PerCaller, Callers }: RateLimit): boolean =>
  PerSecond === 0 || [PerCaller, ...Callers].every((rate) => !rate || rate.PerSecond < PerSecond || rate.Burst >= Burst)

function limitedRoutes(route: Route, limits: readonly RateLimit[], shared: readonly RateLimit[]): readonly Route[] {
  const positions = new Map(shared.map((limit, position) => [limit, String(position)]))
  const routes = limits.map((limit): Route => {
    const matched = { ...route, match: matchOf(limit) ?? route.match ?? {} }
    const position = positions.get(limit)
    if (position)
      return { ...matched, metadata: { filter_metadata: { [RATE_LIMIT_FILTER_NAME]: { [PATH]: position } } } }
    const config = isKeyedRateLimit(limit) ? callerLimits(limit) : totalLimit(limit)
    return { ...matched, typed_per_filter_config: { [RATE_LIMIT_FILTER_NAME]: config } }
  })
  return limits.some((limit) => !matchOf(limit)) ? routes : [...routes, route]
}

/** Returns the route match for a per-path limit, or undefined for the instance-wide limit. */
function matchOf(limit: RateLimit): Route['match'] | undefined {
  const { PathExact, PathPrefix, PathRegex } = limit
  const regex = rateLimitPathRegex(limit)
  if (regex !== undefined) return { safe_regex: { regex } }
  if (PathExact !== '') return { path: PathExact }
  if (PathPrefix !== '') return { prefix: PathPrefix }
  return PathRegex === '' ? undefined : { safe_regex: { regex: PathRegex } }
}

const totalLimit = ({ Burst, PerSecond }: TokenRate): AnyMessage => ({
  ...localRateLimitConfig({ max: Burst, perFill: PerSecond, fillMs: 1_000 }),
  // Every bucket, also that of a caller or an address, gains at least one token in a second.
  response_headers_to_add: retryHeaders(1),
})

/** Returns the limits that an Envoy can apply, and reports the others. */
export function supportedRateLimits(limits: readonly RateLimit[], { envoy, onProblem }: RenderContext) {
  if (envoy.keyedRateLimits || !limits.some(isKeyedRateLimit)) return limits
  const reason = 'not supported: RateLimits for each caller or address, which need Envoy 1.36 or later'
  onProblem({ kind: 'listeners', names: [], reason })
  // A gateway's totals are descriptors too.
  if (limits.some(({ PerAddress }) => PerAddress)) return []
  return limits
    .filter(({ PerSecond }) => PerSecond > 0)
    .map((limit) => ({ ...limit, PerCaller: null, Callers: [], PerAddress: null }))
}

/** Envoy requires a default bucket. */
const UNLIMITED: TokenRate = { PerSecond: 1e9, Burst: 1e9 }
/** The buckets of one descriptor. Envoy evicts the least recently used one, whose key then starts with a full bucket. */
const MAX_BUCKETS = 10_000
/** The descriptor key whose value selects a limit, so that no request matches two descriptors with a wildcard. */
const RULE = 'rule'

/**
 * A request takes a token from its descriptors' buckets before it takes one from `total`, so a caller's rejected
 * requests cost the others nothing. The generated definitions lack the fields for this.
 *
 * @param actions - each item makes one descriptor from a request
 */
function keyedLimits(
  total: TokenRate,
  actions: readonly object[][],
  descriptors: readonly object[],
  maxBuckets = MAX_BUCKETS,
): AnyMessage {
  const { '@type': _, ...config } = totalLimit(total.PerSecond > 0 ? total : UNLIMITED)
  return typedStruct('envoy.extensions.filters.http.local_ratelimit.v3.LocalRateLimit', {
    ...config,
    rate_limits: actions.map((each) => ({ actions: each })),
    descriptors,
    max_dynamic_descriptors: maxBuckets,
  })
}

/** @param eachOf - the keys for whose every value Envoy keeps a bucket */
const descriptor = (rule: number, { Burst, PerSecond }: TokenRate, ...eachOf: string[]) => ({
  entries: [{ key: RULE, value: String(rule) }, ...eachOf.map((key) => ({ key }))],
  token_bucket: { max_tokens: Burst, tokens_per_fill: PerSecond, fill_interval: '1s' },
})

/** A `generic_key` would accept a format string too, but put all requests in one bucket. */
const celAction = (descriptor_key: string, text: string) => ({
  extension: {
    name: 'envoy.rate_limit_descriptors.expr',
    typed_config: packAny('envoy.extensions.rate_limit_descriptors.expr.v3.Descriptor', { descriptor_key, text }),
  },
})

/** Returns a CEL expression for a sum. It is a balanced tree, because CEL limits nesting. */
function sumOf(terms: readonly string[]): string {
  if (terms.length < 2) return terms[0] ?? '0'
  const half = Math.ceil(terms.length / 2)
  return `(${sumOf(terms.slice(0, half))} + ${sumOf(terms.slice(half))})`
}

const CALLER_ID = 'connection.uri_san_peer_certificate'

/**
 * Returns the actions that describe a request's caller, and the descriptors with the callers' rates. Rule 0 is
 * `PerCaller`. A name matches the end of a SPIFFE ID, and so applies in every datacenter and trust domain.
 *
 * @param eachOf - further keys that separate a caller's buckets
 */
function callerRules({ Callers, PerCaller }: RateLimit, ...eachOf: string[]) {
  // At most one term of the sum may match.
  const named = [...Map.groupBy(Callers, ({ Name }) => Name).values()].map(([first]) => first!)
  const terms = named.map(
    ({ Name }, at) => `(${CALLER_ID}.endsWith(${JSON.stringify(`/svc/${Name}`)}) ? ${at + 1} : 0)`,
  )
  return {
    actions: [celAction(RULE, sumOf(terms)), celAction('caller', CALLER_ID)],
    descriptors: [PerCaller, ...named].flatMap((rate, rule) =>
      rate ? [descriptor(rule, rate, 'caller', ...eachOf)] : [],
    ),
  }
}

function callerLimits(limit: RateLimit): AnyMessage {
  const { actions, descriptors } = callerRules(limit)
  return keyedLimits(limit, [actions], descriptors)
}

/** The key, in descriptors and in route metadata, whose value is a limit's position among the shared ones. */
const PATH = 'path'

const pathAction = (descriptor_key: string) => ({
  metadata: {
    descriptor_key,
    metadata_key: { key: RATE_LIMIT_FILTER_NAME, path: [{ key: PATH }] },
    source: 'ROUTE_ENTRY',
  },
})

/**
 * Returns one configuration for the limits that have the same callers, which would otherwise be repeated for each path.
 * As at a gateway, the totals are descriptors.
 */
function sharedLimits(limits: readonly RateLimit[]): AnyMessage {
  const { actions, descriptors } = callerRules(limits[0]!, PATH)
  const totals = limits.flatMap((limit, position) => (limit.PerSecond > 0 ? [descriptor(position, limit)] : []))
  const all = [[...actions, pathAction(PATH)], [pathAction(RULE)]]
  return keyedLimits(UNLIMITED, all, [...descriptors, ...totals], MAX_BUCKETS * limits.length)
}

/** Whether a connection manager's inline routes have a limit for callers. */
export const limitsCallers = ({ route_config }: AnyMessage & HttpConnectionManagerConfig): boolean =>
  (route_config?.virtual_hosts ?? [])
    .flatMap((host) => [host, ...(host.routes ?? [])])
    .some(({ typed_per_filter_config: configs }) => configs?.[RATE_LIMIT_FILTER_NAME]?.['type_url'])

/**
 * Returns the action that selects a limit if its path is the first that matches. Envoy's CEL takes only tiny regexes.
 *
 * @param paths - the regex of each limit; undefined for the limit of all other requests
 */
function firstPathAction(paths: readonly (string | undefined)[], index: number): object {
  const pathIs = (regex: string) => ({
    name: ':path',
    string_match: { safe_regex: { regex: `(?:${regex})(?:\\?\\C*)?` } },
  })
  const headers = [
    ...(paths[index] ? [pathIs(paths[index])] : []),
    ...(index > 0 ? [{ ...pathIs(paths.slice(0, index).join('|')), invert_match: true }] : []),
  ]
  const rule = { descriptor_key: RULE, descriptor_value: String(index) }
  return headers.length === 0 ? { generic_key: rule } : { header_value_match: { ...rule, headers } }
}

/** Adds a gateway's limits to a route table. All hosts and routes of the table share the buckets. */
export function withGatewayRateLimits(routes: RouteConfiguration, limits: readonly RateLimit[]): RouteConfiguration {
  if (limits.length === 0) return routes
  const paths = limits.map(rateLimitPathRegex)
  const actions = limits.flatMap((limit, index) => {
    const rule = firstPathAction(paths, index)
    return [...(limit.PerAddress ? [[rule, { remote_address: {} }]] : []), ...(limit.PerSecond > 0 ? [[rule]] : [])]
  })
  // Envoy tries the slower bucket first, so an address's rejected requests do not use up the total.
  const descriptors = limits.flatMap((limit, index) => [
    ...(limit.PerAddress ? [descriptor(index, limit.PerAddress, 'remote_address')] : []),
    ...(limit.PerSecond > 0 ? [descriptor(index, limit)] : []),
  ])
  const config = keyedLimits(UNLIMITED, actions, descriptors)
  return { ...routes, typed_per_filter_config: { ...routes.typed_per_filter_config, [RATE_LIMIT_FILTER_NAME]: config } }
}
