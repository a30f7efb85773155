/**
 * Compiles an upstream's discovery chain to the route model.
 */
import { escapeRegex, NS_PER_MS } from '#base'
import type { DiscoveryGraphNode, HeaderModifiers, RouteDestination, RouteHttpMatch, ServiceRoute } from '#codec'
import { resolveTextMatch, type StringMatchCondition } from '../calls/text-match.ts'
import { getClusterSetLbPolicy } from '../proxy-config/cluster-set.ts'
import type { ResolvedUpstream } from '../proxy-config/types.ts'
import { withHashedSplit } from './hashed-splits.ts'
import type {
  ForwardingPolicy,
  HeaderChanges,
  PathRewrite,
  RequestMatch,
  ResolvedRoute,
  RetryPolicy,
  ValueMatch,
} from './model.ts'
import { asWholeSegments, resolvePathRewrite } from './path-rewrite.ts'
import { defaultRetryOf, resolveRetry, resolveTimeout, SERVICE_IMPORT_RETRY } from './policies.ts'

/** The weight that equals 100%. Config entries use percentages with two decimals. */
const TOTAL_WEIGHT = 10_000
const ANY_PATH = { type: 'prefix', value: '/' } as const

/** Returns a chain's routes in match order. */
export function resolveChainRoutes(upstream: ResolvedUpstream): ResolvedRoute[] {
  const start = upstream.Chain.Nodes?.[upstream.Chain.StartNode]
  if (!start) return []
  if (start.Type !== 'router') return [routeTo(upstream, upstream.Chain.StartNode, null)]
  return (start.Routes ?? []).flatMap((route) => (route ? routeTo(upstream, route.NextNode, route.Definition) : []))
}

function routeTo(upstream: ResolvedUpstream, node: string, route: ServiceRoute | null): ResolvedRoute {
  const clusters = chainClusters(upstream, node)
  const written = route?.Match?.HTTP ? matchOf(route.Match.HTTP) : { path: ANY_PATH }
  const rewrites = [route?.Destination, ...clusters.map((each) => each.destination)].some((each) => each?.PrefixRewrite)
  const bySegments = upstream.IsHttpRoute && rewrites
  const match = bySegments ? { ...written, path: asWholeSegments(written.path) } : written
  const rewriteTo = (value = ''): PathRewrite | undefined => {
    if (value === '') return undefined
    return upstream.IsHttpRoute ? resolvePathRewrite(match.path, value) : { type: 'prefix', value }
  }
  // An API gateway rule without backends responds with 500, so that its requests do not fall through to the next rule.
  if (node === '') return { match, branches: [{ fraction: 1, action: { status: 500 } }] }
  const routeHeaders = resolveHeaderModifiers(route?.Destination)
  const branches = clusters.map(({ name, percent, headers, resolver, destination: own }) => {
    const weight = Math.round(percent * (TOTAL_WEIGHT / 100))
    const destination = own ?? route?.Destination
    const forward = forwardingOf(upstream, resolver, destination, rewriteTo(destination?.PrefixRewrite))
    const action = { forward, ...routeHeaders }
    return { fraction: weight / TOTAL_WEIGHT, cluster: { name, weight, ...headers }, action }
  })
  return withHashedSplit({ match, branches, poolsBranches: upstream.Chain.Nodes?.[node]?.Type === 'splitter' })
}

/** Returns the clusters behind a splitter or resolver node, each with the settings of its split and its resolver. */
export function chainClusters({ Chain: { Nodes }, ClusterOfNode }: ResolvedUpstream, node: string) {
  return (Nodes?.[node]?.Splits ?? [{ Weight: 100, NextNode: node, Definition: null }]).flatMap((split) => {
    if (!split) return []
    // For a backend service with its own filters, an API gateway puts a single-route router after the split.
    const own = Nodes?.[split.NextNode]?.Routes?.[0]
    const next = own?.NextNode ?? split.NextNode
    const [resolver, name] = [Nodes?.[next], ClusterOfNode[next]]
    if (!resolver || name === undefined) return []
    const headers = resolveHeaderModifiers(split.Definition)
    return { name, percent: split.Weight, headers, resolver, destination: own?.Definition?.Destination }
  })
}

function matchOf(http: RouteHttpMatch): RequestMatch {
  const { CaseInsensitive, Header, Methods, QueryParam } = http
  const path = pathOf(http)
  return {
    path,
    ignorePathCase: CaseInsensitive && path.type !== 'regex',
    headers: [...(Header ?? []).map(resolveValueMatch), ...(Methods?.length ? [resolveMethodMatch(Methods)] : [])],
    query: QueryParam?.map((condition) => resolveValueMatch({ ...condition, Present: true })),
  }
}

function pathOf({ PathExact, PathPrefix, PathRegex, CaseInsensitive }: RouteHttpMatch): RequestMatch['path'] {
  if (PathExact !== '') return { type: 'exact', value: PathExact }
  if (PathPrefix !== '') return { type: 'prefix', value: PathPrefix }
  return PathRegex === '' ? ANY_PATH : { type: 'regex', value: CaseInsensitive ? `(?i)${PathRegex}` : PathRegex }
}

/** Resolves a config entry's condition on a header or a query parameter. */
export function resolveValueMatch(condition: StringMatchCondition & { Name: string; Invert?: boolean }): ValueMatch {
  const text = resolveTextMatch(condition)
  return { name: condition.Name, text, present: !text && condition.Present, invert: condition.Invert }
}

/** Matches any of the methods. Config entries written by earlier Hanse versions can contain any string as a method. */
export const resolveMethodMatch = (methods: readonly string[], ignoresCase = false): ValueMatch => ({
  name: ':method',
  text: { type: 'regex', value: `${ignoresCase ? '(?i)' : ''}${methods.map(escapeRegex).join('|')}` },
})

/** The settings of a route to a resolver node. The route's own RequestTimeout overrides the resolver's. */
const forwardingOf = (
  { Chain }: ResolvedUpstream,
  node: DiscoveryGraphNode,
  destination: RouteDestination | null | undefined,
  pathRewrite: PathRewrite | undefined,
): ForwardingPolicy => ({
  hashPolicies: node.LoadBalancer?.HashPolicies,
  pathRewrite,
  timeoutMs: resolveTimeout(Number(destination?.RequestTimeout || node.Resolver?.RequestTimeout || 0) / NS_PER_MS),
  idleTimeoutMs: resolveTimeout(Number(destination?.IdleTimeout ?? 0) / NS_PER_MS),
  retry: getClusterSetLbPolicy(node) ? SERVICE_IMPORT_RETRY : retryOf(defaultRetryOf(Chain, node), destination),
})

function retryOf(byDefault: RetryPolicy, destination?: RouteDestination | null): RetryPolicy {
  if (!destination) return byDefault
  const { NumRetries, RetryOnConnectFailure, RetryOn, RetryOnStatusCodes: codes } = destination
  const on = [...(RetryOn ?? []), ...(RetryOnConnectFailure ? ['connect-failure'] : [])]
  if (on.length === 0 && !codes?.length && NumRetries === 0) return byDefault
  const own = resolveRetry(on, NumRetries, codes)
  // An error of one page must not send its retries to another datacenter.
  return own.conditions === byDefault.conditions ? { ...own, attemptsPerPriority: byDefault.attemptsPerPriority } : own
}

type Modifiers = Pick<RouteDestination, 'RequestHeaders' | 'ResponseHeaders'>

/** Resolves the header modifiers of a route, a split or a virtual host. */
export function resolveHeaderModifiers(modifiers?: Modifiers | null): HeaderChanges {
  const { RequestHeaders: request, ResponseHeaders: response } = modifiers ?? {}
  return {
    ...(request && { addToRequest: added(request), removeFromRequest: request.Remove }),
    ...(response && { addToResponse: added(response), removeFromResponse: response.Remove }),
  }
}

const added = (headers: HeaderModifiers) => [
  ...Object.entries(headers.Add ?? {}).map(([name, value]) => ({ name, value, append: true })),
  ...Object.entries(headers.Set ?? {}).map(([name, value]) => ({ name, value, append: false })),
]
