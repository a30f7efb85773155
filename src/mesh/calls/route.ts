/**
 * L7 routing in the built-in proxy: picks the cluster for an upstream request by path, header, query and method
 * (service-router) and by weight (service-splitter).
 *
 * Match conditions have the same semantics as in Envoy.
 *
 * Source: Consul's documentation of service-router and service-splitter.
 */
import { NS_PER_MS, type Random } from '#base'
import type { CompiledDiscoveryChain, DiscoveryRoute, HeaderModifiers, RouteDestination, RouteHttpMatch } from '#codec'
import type { ResolvedUpstream } from '../proxy-config/types.ts'
import { pickWeighted } from './dial-plan.ts'
import { type MatchableRequest, routeHeaderValues } from './request-headers.ts'
import { isFullRegexMatch, isPresenceOnly, matchesStringCondition } from './text-match.ts'

/** The routing decision for one request. */
export interface RequestRoute {
  /** Name of the destination cluster; empty if the discovery chain has no matching target. */
  readonly cluster: string
  /** Path and query after rewriting. */
  readonly target: string
  /** Timeout for the complete response, counted from when the request is sent; 0 disables it. */
  readonly timeoutMs: number
  /** Header modifications, in the order in which they are applied. */
  readonly requestHeaders: readonly HeaderModifiers[]
  readonly responseHeaders: readonly HeaderModifiers[]
  /** Maximum number of retries. */
  readonly retries: number
  /** Whether to retry after a response with this status, or after no response (undefined). */
  readonly isRetried: (status: number | undefined) => boolean
}

/** Applies the chain's router, if it has one. Returns the next node and the route that matched. */
export function applyChainRouter(
  { Nodes, StartNode }: CompiledDiscoveryChain,
  request: MatchableRequest,
): { readonly node: string; readonly route: DiscoveryRoute | undefined } {
  const routes = Nodes?.[StartNode]?.Routes
  if (!routes) return { node: StartNode, route: undefined }
  const [path = '', ...query] = request.target.split('?')
  const route = routes.find(
    (each) => each && matches(each.Definition?.Match?.HTTP ?? null, request, path, query.join('?')),
  )
  return { node: route?.NextNode ?? '', route: route ?? undefined }
}

/** Routes a request through its upstream's discovery chain. */
export function routeRequest(upstream: ResolvedUpstream, request: MatchableRequest, random: Random): RequestRoute {
  const nodes = upstream.Chain.Nodes ?? {}
  const [path = '', ...query] = request.target.split('?')
  const { node: routed, route } = applyChainRouter(upstream.Chain, request)
  const split = pickWeighted(
    (nodes[routed]?.Splits ?? []).flatMap((each) => each ?? []),
    random,
  )
  const node = split?.NextNode ?? routed
  const destination = route?.Definition?.Destination ?? undefined
  // Envoy applies the split's header modifications first, so the route's modifications take precedence.
  const modifiers = [split?.Definition, destination]
  const timeoutNs = Number(destination?.RequestTimeout || nodes[node]?.Resolver?.RequestTimeout || 0)
  return {
    cluster: upstream.ClusterOfNode[node] ?? '',
    target: [rewritten(path, route?.Definition?.Match?.HTTP, destination?.PrefixRewrite), ...query].join('?'),
    timeoutMs: Math.max(0, timeoutNs / NS_PER_MS),
    requestHeaders: modifiers.flatMap((each) => each?.RequestHeaders ?? []),
    responseHeaders: modifiers.flatMap((each) => each?.ResponseHeaders ?? []),
    retries: destination?.NumRetries || 1,
    isRetried: (status) => destination !== undefined && isRetried(destination, status),
  }
}

/** All conditions must match. A regex that exceeds the matching budget does not match. */
function matches(match: RouteHttpMatch | null, request: MatchableRequest, path: string, query: string): boolean {
  if (match === null) return true
  const methods = match.Methods ?? []
  return (
    (methods.length === 0 || methods.includes(request.method)) &&
    pathMatches(match, path) &&
    (match.Header ?? []).every((condition) => {
      const values = routeHeaderValues(request, condition.Name)
      // A missing header never matches a condition on the header's value, even if the condition is inverted.
      if (!values) return condition.Invert && isPresenceOnly(condition)
      return values.some((value) => matchesStringCondition(condition, value, false)) !== condition.Invert
    }) &&
    (match.QueryParam ?? []).every((condition) => {
      const value = parameterOf(query, condition.Name)
      return value !== undefined && matchesStringCondition(condition, value, false)
    })
  )
}

/** The first value of a query parameter. Neither names nor values are decoded. */
function parameterOf(query: string, name: string): string | undefined {
  const found = query.split('&').find((parameter) => parameter.split('=', 1)[0] === name)
  return found?.slice(name.length + 1)
}

function pathMatches({ PathExact, PathPrefix, PathRegex, CaseInsensitive }: RouteHttpMatch, path: string): boolean {
  if (PathRegex !== '') return isFullRegexMatch(CaseInsensitive ? `(?i)${PathRegex}` : PathRegex, path, false)
  if (PathExact === '' && PathPrefix === '') return true
  return matchesStringCondition({ Exact: PathExact, Prefix: PathPrefix, IgnoreCase: CaseInsensitive }, path, false)
}

/** Replaces the matched prefix of the path, or the whole path for an exact match. */
function rewritten(path: string, match: RouteHttpMatch | null | undefined, prefix = ''): string {
  if (prefix === '') return path
  // Percent-encode characters that are not valid in a path.
  const encoded = prefix.toWellFormed().replace(/[^!-~]/gu, encodeURIComponent)
  return encoded + path.slice((match?.PathExact || match?.PathPrefix || '/').length)
}

/**
 * The supported RetryOn conditions and the statuses that trigger them. Connect failures are always retried on other
 * endpoints.
 */
const RETRY_ON: Readonly<Record<string, (status: number | undefined) => boolean>> = {
  '5xx': (status) => status === undefined || status >= 500,
  'gateway-error': (status) => status === 502 || status === 503 || status === 504,
  'retriable-4xx': (status) => status === 409,
  'connect-failure': () => false,
  reset: (status) => status === undefined,
}

/** The RetryOn conditions that routeRequest() supports. */
export const KNOWN_RETRY_CONDITIONS: ReadonlySet<string> = new Set(Object.keys(RETRY_ON))

function isRetried({ RetryOn, RetryOnStatusCodes }: RouteDestination, status: number | undefined): boolean {
  if (status !== undefined && RetryOnStatusCodes?.includes(status)) return true
  return (RetryOn ?? []).some((condition) => RETRY_ON[condition]?.(status) ?? false)
}
