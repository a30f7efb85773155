/**
 * Compiles HTTPRoutes and GRPCRoutes into a route table: their rules in the Gateway API's order of precedence.
 *
 * A table refers to its backends by upstream ID, so that each backend's splitter and resolver apply. The backend's
 * service-router does not apply.
 */
import type { GatewayFilters, GatewayRouteMatch, GatewayTarget, GatewayValueMatch, KubernetesRoute } from '#codec'
import type { UpstreamQuery } from '../proxy-config/upstreams.ts'
import { unsealRule } from './access.ts'
import { routeTraitsOf } from './route-kinds.ts'
import type { RouteTableEntry, RouteTableFilters, RouteTableTarget } from './route-table-types.ts'

export type * from './route-table-types.ts'

/** Returns the upstream query for a target of a route, or undefined if the target is invalid. */
export type RouteTargetResolver<Q = UpstreamQuery> = (target: GatewayTarget, route: KubernetesRoute) => Q | undefined

/** Routes, and the distinct queries for the upstreams that they refer to. */
export interface CompiledRoutes<Q = UpstreamQuery> {
  readonly routes: readonly RouteTableEntry[]
  readonly queries: readonly Q[]
}

const ANY_REQUEST: GatewayRouteMatch = {
  Path: { Name: '', Type: 'prefix', Value: '/' },
  Method: '',
  Headers: null,
  Query: null,
}

const compareText = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0)

/** Orders routes from the oldest to the newest, and then by namespace and name. */
export const compareRoutesOldestFirst = (a: KubernetesRoute, b: KubernetesRoute): number =>
  compareText(a.CreatedAt, b.CreatedAt) || compareText(`${a.Namespace}/${a.Name}`, `${b.Namespace}/${b.Name}`)

/**
 * Compiles Gateway API routes, given in any order, into route table entries sorted by precedence. Does not filter by
 * hostname or parent. Each rule of an L4 route becomes a route that matches everything.
 *
 * @param options.originatesTls - whether the proxy applies a backend's `TLS` and `InvalidTLS`, and a rule's `Access`
 *   (true for gateways only)
 */
export function compileRoutes<Q extends Pick<UpstreamQuery, 'id'>>(
  records: readonly KubernetesRoute[],
  resolve: RouteTargetResolver<Q>,
  { originatesTls = false } = {},
): CompiledRoutes<Q> {
  const queries = new Map<string, Q>()
  const routes = records.toSorted(compareRoutesOldestFirst).flatMap((record) => {
    const { ID, Kind, Rules } = record
    const targetOf = (given: GatewayTarget, route = record): RouteTableTarget => {
      const target = originatesTls ? given : { ...given, TLS: null }
      const query = originatesTls && given.InvalidTLS ? undefined : resolve(target, route)
      if (query) queries.set(query.id, query)
      return query ? { Upstream: query.id, TLS: target.TLS } : { Upstream: '', TLS: null }
    }
    const filtersOf = ({ Mirrors, ...filters }: GatewayFilters): RouteTableFilters => ({
      ...filters,
      Mirrors: (Mirrors ?? [])
        .flatMap(({ Target, Percent }) => (Percent > 0 ? [{ ...targetOf(Target), Percent }] : []))
        .filter(({ Upstream }) => Upstream !== ''),
    })
    const rules = (Rules ?? []).map((rule) => (originatesTls ? unsealRule(rule) : { ...rule, Access: null }))
    return rules.flatMap(({ Name: _, Matches, Filters, Backends, Access, ...settings }, Rule) => {
      const auth = Access?.ExternalAuth
      const rule = {
        ...settings,
        Route: ID,
        Rule,
        IsGrpc: routeTraitsOf(Kind)?.isGrpc === true,
        Filters: filtersOf(Filters),
        Backends: (Backends ?? [])
          .filter(({ Weight }) => Weight > 0)
          .map(({ Target, Weight, Filters: own }) => ({ ...targetOf(Target), Weight, Filters: filtersOf(own) })),
        ...(Access?.JWT?.length && { JWT: Access.JWT }),
        // The filter's protocol decides the HTTP version, as a route's kind does for its backends.
        ...(auth && {
          ExternalAuth: {
            ...auth,
            ...targetOf(auth.Target, { ...record, Kind: auth.IsGrpc ? 'GRPCRoute' : 'HTTPRoute' }),
          },
        }),
      }
      return (Matches?.length ? Matches : [ANY_REQUEST]).map((match) => ({ ...rule, Match: normalized(match) }))
    })
  })
  return { routes: routes.sort(compareMatchPrecedence), queries: [...queries.values()] }
}

/** Strips trailing slashes from a path prefix, and keeps only the first condition on each header or query parameter. */
function normalized({ Path, Method, Headers, Query }: GatewayRouteMatch): GatewayRouteMatch {
  const isPrefix = Path.Type !== 'exact' && Path.Type !== 'regex'
  return {
    Path: isPrefix ? { Name: '', Type: 'prefix', Value: withoutTrailingSlashes(Path.Value) || '/' } : Path,
    Method,
    Headers: firstOfEach(Headers, (name) => name.toLowerCase()),
    Query: firstOfEach(Query, String),
  }
}

/** Removes the slashes at the end of a path, so that `/` becomes empty. */
export function withoutTrailingSlashes(path: string): string {
  let end = path.length
  while (path[end - 1] === '/') end--
  return path.slice(0, end)
}

const firstOfEach = (matches: readonly GatewayValueMatch[] | null, keyOf: (name: string) => string) =>
  [...Map.groupBy(matches ?? [], ({ Name }) => keyOf(Name)).values()].map((same) => same[0]!)

type Ranked = Pick<RouteTableEntry, 'Match' | 'IsGrpc'>

/**
 * Ranks a path match; lower ranks win. The Gateway API does not define the precedence of a regex. In an HTTPRoute, a
 * regex ranks above all prefixes, as in an `http-route` entry. In a GRPCRoute, a regex may match on the method alone,
 * so it ranks below prefixes, which match on the gRPC service.
 */
function pathRank({ Match: { Path }, IsGrpc }: Ranked): number {
  if (Path.Type === 'exact') return 0
  if (Path.Type === 'regex') return IsGrpc ? 3 : 1
  return Path.Value === '/' ? 4 : 2
}

/**
 * Orders matches from the most to the least specific. The sort is stable, so the older route and then the earlier rule
 * wins a tie.
 */
export const compareMatchPrecedence = (a: Ranked, b: Ranked): number =>
  pathRank(a) - pathRank(b) ||
  b.Match.Path.Value.length - a.Match.Path.Value.length ||
  Number(b.Match.Method !== '') - Number(a.Match.Method !== '') ||
  (b.Match.Headers?.length ?? 0) - (a.Match.Headers?.length ?? 0) ||
  (b.Match.Query?.length ?? 0) - (a.Match.Query?.length ?? 0)

/** Returns the targets of a route: its backends and all mirrors. */
export const listBackendsAndMirrors = ({ Filters, Backends }: RouteTableEntry): readonly RouteTableTarget[] => [
  ...Filters.Mirrors,
  ...Backends.flatMap((backend) => [backend, ...backend.Filters.Mirrors]),
]
