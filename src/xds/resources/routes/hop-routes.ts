/**
 * Applies a hop's request timeout and stale connection retry to the routes that configure neither.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Defaults } from '#base'
import { DEFAULT_RETRY } from '#mesh'
import type { HopSettings } from '../hops.ts'
import type { Route, RouteConfiguration } from '../kinds.ts'
import { renderForwarding } from './routes.ts'

/**
 * Envoy cannot distinguish a stale connection from a crash during the request. PUT and DELETE are therefore not
 * retried, because many APIs do not make them idempotent.
 */
const SAFE_METHOD = { name: ':method', string_match: { safe_regex: { regex: 'GET|HEAD|OPTIONS|TRACE' } } }
/** Retries twice, because the next connection in the pool may be stale too. */
const SAFE_RETRY = { retry_on: 'reset', num_retries: 2, retriable_request_headers: [SAFE_METHOD] }
const CONNECT_RETRY = renderForwarding({ retry: DEFAULT_RETRY }).retry_policy

/** Returns a route configuration with the defaults of its listener's hop. */
export function withRouteSettings(
  table: RouteConfiguration,
  row: HopSettings,
  defaults?: Defaults,
): RouteConfiguration {
  const isUntimed = defaults?.untimedRequests && !row.client.isTimed
  if (!isUntimed && !row.retriesSafeRequests) return table
  const change = (each: Route): Route[] => {
    if (!each.route) return [each]
    const route = isUntimed ? { ...each, route: { ...each.route, timeout: each.route.timeout ?? '0s' } } : each
    return row.retriesSafeRequests ? withSafeRetry(route) : [route]
  }
  const hosts = table.virtual_hosts ?? []
  return { ...table, virtual_hosts: hosts.map((host) => ({ ...host, routes: (host.routes ?? []).flatMap(change) })) }
}

function withSafeRetry(each: Route): Route[] {
  const policy = each.route?.retry_policy
  if (!policy) return [{ ...each, route: { ...each.route, retry_policy: SAFE_RETRY } }]
  if (!isDeepStrictEqual(policy, CONNECT_RETRY)) return [each]
  // A route has one policy, and the other methods must keep their retries after a failure to connect.
  const match = { ...each.match, headers: [...(each.match?.headers ?? []), SAFE_METHOD] }
  return [
    { ...each, match, route: { ...each.route, retry_policy: { ...policy, retry_on: `${policy.retry_on},reset` } } },
    each,
  ]
}
