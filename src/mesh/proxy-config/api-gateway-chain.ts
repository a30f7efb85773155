/**
 * Compiles the http-route rules for one host into a discovery chain.
 *
 * An http-route uses the splitter and resolver of each backend service, and takes the place of that service's router.
 * The rules do not compile directly to the route model, because the HTTP API serves this chain in the proxy config.
 */
import { ObjectIdentityMemo } from '#base'
import {
  CompiledDiscoveryChain,
  DiscoveryGraphNode,
  DiscoveryRoute,
  DiscoverySplit,
  HeaderModifiers,
  type HttpRoute,
  RouteDestination,
  RouteHttpMatch,
  RouteMatch,
  ServiceRoute,
  ServiceSplit,
} from '#codec'
import { inheritHeaderModifiers } from '../chains/routes.ts'
import { firstChainNodeAfterRouter } from '../entries/gateway-size.ts'
import { entryRuleJwtRequirements } from '../gateway-api/access.ts'
import type { ResolvedUpstream } from './types.ts'
import { scaleWeights } from './weights.ts'

/** One rule of an http-route: request matches and their backend services. */
export type HttpRouteEntryRule = NonNullable<HttpRoute['Rules']>[number]
type Match = NonNullable<HttpRouteEntryRule['Matches']>[number]
type Filters = Pick<HttpRouteEntryRule, 'Filters' | 'ResponseFilters'>

const upstreamsById = new ObjectIdentityMemo<ReadonlyMap<string, ResolvedUpstream>>()

/**
 * Builds the synthetic upstream for a host.
 *
 * @param services - the upstreams that the rules reference, identified by `ID`
 */
export function buildVirtualHostUpstream(
  id: string,
  rules: readonly HttpRouteEntryRule[],
  services: readonly ResolvedUpstream[],
): ResolvedUpstream {
  const byName = upstreamsById.get([services], () => new Map(services.map((service) => [service.ID, service])))
  const named = new Set(rules.flatMap(({ Services }) => (Services ?? []).map(({ Name }) => Name)))
  const behind = [...named].flatMap((name) => byName.get(name) ?? [])
  const nodes = new Map(behind.flatMap(nodesAfterRouter))
  const routes = rules.flatMap((rule, index) => {
    const { next, own } = nextNode(`splitter:${id}:${index}`, rule, byName, nodes)
    const Destination = destinationOf(own ? [rule, own] : [rule])
    const matches = rule.Matches?.length ? rule.Matches : [undefined]
    return matches.map((match) => ({
      match,
      jwt: entryRuleJwtRequirements(rule),
      route: routeOf(match, Destination, next),
    }))
  })
  const start = `router:${id}`
  const Routes = routes.sort((a, b) => compare(rankOf(a.match), rankOf(b.match))).map(({ route }) => route)
  nodes.set(start, DiscoveryGraphNode.of({ Type: 'router', Name: id, Routes }))
  return {
    ID: id,
    Name: id,
    Datacenter: behind[0]?.Datacenter ?? '',
    Listener: { Name: id, Address: '', Port: 0, SocketPath: '', SocketMode: '' },
    Protocol: 'http',
    Chain: CompiledDiscoveryChain.of({
      ServiceName: id,
      Protocol: 'http',
      StartNode: start,
      Nodes: Object.fromEntries(nodes),
    }),
    ClusterOfNode: Object.fromEntries(
      behind.flatMap((service) =>
        nodesAfterRouter(service).flatMap(([key]) => {
          const cluster = service.ClusterOfNode[key]
          return cluster === undefined ? [] : [[key, cluster]]
        }),
      ),
    ),
    Splits: [],
    Limits: { MaxConnections: 0, MaxPendingRequests: 0, MaxConcurrentRequests: 0 },
    Config: {},
    IsHttpRoute: true,
    ...(routes.some(({ jwt }) => jwt.length > 0) && { RouteJWTs: routes.map(({ jwt }) => jwt) }),
  }
}

export { firstChainNodeAfterRouter }

/** Returns the nodes of a service's chain that a rule can reach. Each host has a copy of them. */
function nodesAfterRouter(service: ResolvedUpstream): [string, DiscoveryGraphNode | null][] {
  const { Nodes } = service.Chain
  const first = firstChainNodeAfterRouter(service)
  const keys = [first, ...(Nodes?.[first]?.Splits ?? []).flatMap((split) => split?.NextNode ?? [])]
  return keys.flatMap((key) => (Nodes?.[key] ? [[key, Nodes[key]]] : []))
}

/**
 * Returns the next node for a rule: the node of its backend service, or a splitter if the rule has several services. If
 * the rule has a single service, `own` holds that service's filters.
 */
function nextNode(
  key: string,
  rule: HttpRouteEntryRule,
  services: ReadonlyMap<string, ResolvedUpstream>,
  nodes: Map<string, DiscoveryGraphNode | null>,
): { readonly next: string; readonly own?: Filters } {
  const known = (rule.Services ?? []).flatMap((backend) => {
    const service = services.get(backend.Name)
    return service ? [{ said: backend, node: firstChainNodeAfterRouter(service) }] : []
  })
  const [only] = known
  if (!only) return { next: '' }
  if (known.length === 1) return { next: only.node, own: only.said }
  const shares = sharesOf(known.map(({ said: backend }) => Number(backend.Weight)))
  const splits = known.flatMap(({ said: backend, node }, index) => {
    const Definition = ServiceSplit.of({ Service: backend.Name, ...headersOf([backend]) })
    const inner = nodes.get(node)?.Splits
    const own = inner
      ? inner.flatMap((split) =>
          split
            ? [
                {
                  ...split,
                  Definition: inheritHeaderModifiers(Definition, split.Definition),
                  Weight: shares[index]! * split.Weight,
                },
              ]
            : [],
        )
      : [{ Definition, Weight: shares[index]! * PERCENT, NextNode: node }]
    const { RetryFilter, TimeoutFilter, URLRewrite } = backend.Filters
    if (!RetryFilter && !TimeoutFilter && !URLRewrite) return own
    // A split supports only header modifiers. The backend service's other filters go into a router with a single route,
    // placed after the split.
    return own.map((split, position) => {
      const NextNode = `router:${key}:${index}:${position}`
      const Routes = [routeOf(undefined, destinationOf([rule, backend]), split.NextNode)]
      nodes.set(NextNode, DiscoveryGraphNode.of({ Type: 'router', Name: NextNode, Routes }))
      return { ...split, NextNode }
    })
  })
  const weights = sharesOf(splits.map(({ Weight }) => Weight))
  const Splits = splits.map((split, index) => DiscoverySplit.of({ ...split, Weight: weights[index]! / PERCENT }))
  nodes.set(key, DiscoveryGraphNode.of({ Type: 'splitter', Name: key, Splits }))
  return { next: key }
}

const TOTAL = 10_000
const PERCENT = 100

const sharesOf = (weights: readonly number[]) => scaleWeights(weights, TOTAL)

const PATHS: Readonly<Record<string, 'PathExact' | 'PathPrefix' | 'PathRegex'>> = {
  exact: 'PathExact',
  prefix: 'PathPrefix',
  regex: 'PathRegex',
}

function routeOf(match: Match | undefined, Destination: RouteDestination, NextNode: string): DiscoveryRoute {
  const path = PATHS[match?.Path.Match ?? '']
  const HTTP = RouteHttpMatch.of({
    ...(match && path ? { [path]: match.Path.Value } : { PathPrefix: '/' }),
    Header: (match?.Headers ?? []).map(({ Match: how, Name, Value }) => ({
      ...{ Name, Invert: false, Present: how === 'present' },
      Exact: how === 'exact' ? Value : '',
      Prefix: how === 'prefix' ? Value : '',
      Suffix: how === 'suffix' ? Value : '',
      Regex: how === 'regex' ? Value : '',
    })),
    QueryParam: (match?.Query ?? []).map(({ Match: how, Name, Value }) => ({
      ...{ Name, Present: how === 'present' },
      Exact: how === 'exact' ? Value : '',
      Regex: how === 'regex' ? Value : '',
    })),
    Methods: match?.Method ? [match.Method] : null,
  })
  return DiscoveryRoute.of({ Definition: ServiceRoute.of({ Match: RouteMatch.of({ HTTP }), Destination }), NextNode })
}

/** Merges filters into a route destination. A service's filters override the rule's. */
function destinationOf(backend: readonly Filters[]): RouteDestination {
  const last = <T>(read: (filters: Filters['Filters']) => T | null) =>
    backend.map(({ Filters: filters }) => read(filters)).findLast((value) => value !== null) ?? null
  const retry = last(({ RetryFilter }) => RetryFilter)
  const timeout = last(({ TimeoutFilter }) => TimeoutFilter)
  return RouteDestination.of({
    ...headersOf(backend),
    PrefixRewrite: last(({ URLRewrite }) => URLRewrite)?.Path ?? '',
    ...(retry ?? {}),
    ...(timeout ?? {}),
  })
}

function headersOf(backend: readonly Filters[]): Pick<RouteDestination, 'RequestHeaders' | 'ResponseHeaders'> {
  return {
    RequestHeaders: mergeModifiers(backend.flatMap(({ Filters: { Headers } }) => Headers ?? [])),
    ResponseHeaders: mergeModifiers(backend.flatMap(({ ResponseFilters: { Headers } }) => Headers ?? [])),
  }
}

const mergeModifiers = (all: readonly HeaderModifiers[]): HeaderModifiers | null =>
  all.length === 0
    ? null
    : HeaderModifiers.of({
        Add: Object.assign({}, ...all.map(({ Add }) => Add)),
        Set: Object.assign({}, ...all.map(({ Set: set }) => set)),
        Remove: all.flatMap(({ Remove }) => Remove ?? []),
      })

const KINDS = ['exact', 'regex', 'prefix']

/**
 * Sort key for matches, most specific first: path match type, path length, method, number of headers, number of query
 * parameters. Equal matches keep their order.
 */
function rankOf(match: Match | undefined): readonly number[] {
  if (!match) return [KINDS.length - 1, -1, 0, 0, 0]
  const kind = KINDS.indexOf(match.Path.Match)
  return [
    kind < 0 ? KINDS.length - 1 : kind,
    kind < 0 ? -1 : -match.Path.Value.length,
    match.Method === '' ? 0 : -1,
    -(match.Headers?.length ?? 0),
    -(match.Query?.length ?? 0),
  ]
}

function compare(a: readonly number[], b: readonly number[]): number {
  const differing = a.findIndex((value, index) => value !== b[index])
  return differing < 0 ? 0 : a[differing]! - b[differing]!
}
