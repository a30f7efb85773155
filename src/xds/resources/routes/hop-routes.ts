/**
 * Applies a hop's default request timeout and its retries to routes.
 */
import { isDeepStrictEqual } from 'node:util'
import { ALREADY_SENT, DEFAULT_RETRY, FAILOVER_RETRY, REFUSED_HEADER } from '#mesh'
import type { HopSettings } from '../hops.ts'
import { RATE_LIMITED_MARK } from '../inbound/rate-limits.ts'
import type { Route, RouteConfiguration } from '../kinds.ts'
import { renderForwarding } from './routes.ts'

/**
 * Envoy cannot distinguish a stale connection from a crash during the request. PUT and DELETE are therefore not
 * retried, because many APIs do not make them idempotent.
 */
const SAFE_METHOD = { name: ':method', string_match: { safe_regex: { regex: 'GET|HEAD|OPTIONS|TRACE' } } }
/** Retries only once (RFC 9110 §9.2.2), because a caller's own retry policy multiplies the attempts. */
const SAFE_RETRY = { retry_on: 'reset', num_retries: 1, retriable_request_headers: [SAFE_METHOD] }
/** The retry policies of routes that configure none. */
export const DEFAULT_POLICIES = [DEFAULT_RETRY, FAILOVER_RETRY].map((retry) => renderForwarding({ retry }).retry_policy)
/** An absent header does not match an inverted range either. */
const REFUSED = [{ name: REFUSED_HEADER, range_match: ALREADY_SENT, invert_match: true }]
const RATE_LIMITED = { name: REFUSED_HEADER, string_match: { exact: RATE_LIMITED_MARK } }
/** The conditions that {@link withRefusalRetries} appends to `retry_on`. */
export const REFUSAL_CONDITIONS = 'refused-stream,retriable-headers'

/** Returns a route configuration with the defaults of its listener's hop. */
export function withRouteSettings(table: RouteConfiguration, row: HopSettings): RouteConfiguration {
  const change = (each: Route): Route[] => {
    if (!each.route) return [each]
    const route = { ...each, route: { ...each.route, timeout: each.route.timeout ?? '0s' } }
    return row.retriesSafeRequests ? withSafeRetry(route) : [route]
  }
  return mapRoutes(table, change)
}

/**
 * Extends every retry policy to the requests that could not connect, or that a sidecar or a closing HTTP/2 connection
 * has refused. No application has processed them, so their method does not matter.
 */
export const withRefusalRetries = (table: RouteConfiguration): RouteConfiguration => ({
  ...mapRoutes(table, (each) => {
    const policy = each.route?.retry_policy
    if (!policy) return [each]
    const missing = policy.retry_on?.includes(DEFAULT_RETRY.conditions) ? [] : [DEFAULT_RETRY.conditions]
    const retry_on = [policy.retry_on, REFUSAL_CONDITIONS, ...missing].join()
    const retriable_headers = retry_on.includes('envoy-ratelimited') ? [...REFUSED, RATE_LIMITED] : REFUSED
    return [{ ...each, route: { ...each.route, retry_policy: { ...policy, retry_on, retriable_headers } } }]
  }),
  // An application that reflects its request's headers would otherwise write the marker for any client.
  request_headers_to_remove: [...(table.request_headers_to_remove ?? []), REFUSED_HEADER],
  // An application that proxies the response would otherwise pass the marker on, and have its own request repeated.
  response_headers_to_remove: [...(table.response_headers_to_remove ?? []), REFUSED_HEADER],
})

/** Sets the size of the largest request that Envoy retries. Without it, the listener's window or buffer decides. */
export const withRetryBuffer = (table: RouteConfiguration, bytes: number | undefined): RouteConfiguration =>
  bytes === undefined
    ? table
    : { ...table, virtual_hosts: table.virtual_hosts?.map((host) => ({ request_body_buffer_limit: bytes, ...host })) }

function mapRoutes(table: RouteConfiguration, change: (route: Route) => Route[]): RouteConfiguration {
  const hosts = table.virtual_hosts ?? []
  return { ...table, virtual_hosts: hosts.map((host) => ({ ...host, routes: (host.routes ?? []).flatMap(change) })) }
}

/** Returns the routes that also retry a safe request after a reset, unless the route has a configured policy. */
export function withSafeRetry(each: Route): Route[] {
  const policy = each.route?.retry_policy
  if (!policy) return [{ ...each, route: { ...each.route, retry_policy: SAFE_RETRY } }]
  if (!DEFAULT_POLICIES.some((other) => isDeepStrictEqual(policy, other))) return [each]
  // A route has one policy, and the other methods must keep their retries after a failure to connect.
  const match = { ...each.match, headers: [...(each.match?.headers ?? []), SAFE_METHOD] }
  return [
    { ...each, match, route: { ...each.route, retry_policy: { ...policy, retry_on: `${policy.retry_on},reset` } } },
    each,
  ]
}
