/**
 * Where a request to an upstream goes: by path, header, query and method as service-router says, by weight as
 * service-splitter says.
 *
 * Conditions mean what they mean in Envoy.
 *
 * Source: Consul's documentation of service-router and service-splitter.
 */
import type { Random } from '#base'
import type { CompiledDiscoveryChain, DiscoveryRoute, HeaderModifiers, RouteDestination, RouteHttpMatch } from '#codec'
import type { RulesetUpstream } from '../rulesets/ruleset.ts'
import { pickWeighted } from './dial-plan.ts'
import { type CallRequest, routedValues } from './request-headers.ts'
import { isAboutPresence, matchesWhole, textFits } from './text-match.ts'

const NS_PER_MS = 1e6

/** The way of one request. */
export interface RequestRoute {
  /** The name of the cluster that it goes to; empty where a chain leads nowhere. */
  readonly cluster: string
  /** Path and query as the cluster is to see them. */
  readonly target: string
  /** How long the whole answer may take once the request is sent; 0 for as long as it likes. */
  readonly timeoutMs: number
  /** Changes of headers, in the order in which they are made. */
  readonly requestHeaders: readonly HeaderModifiers[]
  readonly responseHeaders: readonly HeaderModifiers[]
  /** How often the request may be made again. */
  readonly retries: number
  /** Whether it is to be made again after an answer with this status, or without any. */
  readonly isRetried: (status: number | undefined) => boolean
}

/** The node that a request comes to behind the router of a chain, if it has one; and the route that leads there. */
export function routedNode(
  { Nodes, StartNode }: CompiledDiscoveryChain,
  request: CallRequest,
): { readonly node: string; readonly route: DiscoveryRoute | undefined } {
  const routes = Nodes?.[StartNode]?.Routes
  if (!routes) return { node: StartNode, route: undefined }
  const [path = '', ...query] = request.target.split('?')
  const route = routes.find(
    (each) => each && matches(each.Definition?.Match?.HTTP ?? null, request, path, query.join('?')),
  )
  return { node: route?.NextNode ?? '', route: route ?? undefined }
}

/** Finds the way of a request through the chain of its upstream. */
export function routeRequest(upstream: RulesetUpstream, request: CallRequest, random: Random): RequestRoute {
  const nodes = upstream.Chain.Nodes ?? {}
  const [path = '', ...query] = request.target.split('?')
  const { node: routed, route } = routedNode(upstream.Chain, request)
  const split = pickWeighted(
    (nodes[routed]?.Splits ?? []).flatMap((each) => each ?? []),
    random,
  )
  const node = split?.NextNode ?? routed
  const destination = route?.Definition?.Destination ?? undefined
  // Envoy applies the split's changes first, so the route's win.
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

/** All conditions have to hold; a pattern that is too costly to match fits nothing. */
function matches(match: RouteHttpMatch | null, request: CallRequest, path: string, query: string): boolean {
  if (match === null) return true
  const methods = match.Methods ?? []
  return (
    (methods.length === 0 || methods.includes(request.method)) &&
    pathMatches(match, path) &&
    (match.Header ?? []).every((condition) => {
      const values = routedValues(request, condition.Name)
      // An absent header matches no condition on its value, inverted or not.
      if (!values) return condition.Invert && isAboutPresence(condition)
      return values.some((value) => textFits(condition, value, false)) !== condition.Invert
    }) &&
    (match.QueryParam ?? []).every((condition) => {
      const value = parameterOf(query, condition.Name)
      return value !== undefined && textFits(condition, value, false)
    })
  )
}

/** The first value of a query parameter. Neither names nor values are decoded. */
function parameterOf(query: string, name: string): string | undefined {
  const found = query.split('&').find((parameter) => parameter.split('=', 1)[0] === name)
  return found?.slice(name.length + 1)
}

function pathMatches({ PathExact, PathPrefix, PathRegex, CaseInsensitive }: RouteHttpMatch, path: string): boolean {
  if (PathRegex !== '') return matchesWhole(CaseInsensitive ? `(?i)${PathRegex}` : PathRegex, path, false)
  if (PathExact === '' && PathPrefix === '') return true
  return textFits({ Exact: PathExact, Prefix: PathPrefix, IgnoreCase: CaseInsensitive }, path, false)
}

/** Returns the path with the matched part replaced; all of it where the match is exact. */
function rewritten(path: string, match: RouteHttpMatch | null | undefined, prefix = ''): string {
  if (prefix === '') return path
  // Characters that a path may not hold are percent-encoded.
  const encoded = prefix.toWellFormed().replace(/[^!-~]/gu, encodeURIComponent)
  return encoded + path.slice((match?.PathExact || match?.PathPrefix || '/').length)
}

/** The known conditions of RetryOn, each with the answers that it means. Connections are tried at every endpoint anyway. */
const RETRY_ON: Readonly<Record<string, (status: number | undefined) => boolean>> = {
  '5xx': (status) => status === undefined || status >= 500,
  'gateway-error': (status) => status === 502 || status === 503 || status === 504,
  'retriable-4xx': (status) => status === 409,
  'connect-failure': () => false,
  reset: (status) => status === undefined,
}

/** The conditions of RetryOn that routeRequest() knows. */
export const KNOWN_RETRY_CONDITIONS: ReadonlySet<string> = new Set(Object.keys(RETRY_ON))

function isRetried({ RetryOn, RetryOnStatusCodes }: RouteDestination, status: number | undefined): boolean {
  if (status !== undefined && RetryOnStatusCodes?.includes(status)) return true
  return (RetryOn ?? []).some((condition) => RETRY_ON[condition]?.(status) ?? false)
}
