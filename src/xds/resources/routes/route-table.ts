/**
 * Converts a Gateway API route table to Envoy routes: matches, weighted backends, timeouts, retries and mirrors.
 */
import { NS_PER_MS } from '#base'
import type { GatewayRouteMatch, GatewayValueMatch } from '#codec'
import {
  firstChainNodeAfterRouter,
  type ResolvedUpstream,
  type RouteTable,
  type RouteTableBackend,
  type RouteTableEntry,
  type RouteTableTarget,
} from '#mesh'
import type { Message } from '../../messages.ts'
import type { Route } from '../kinds.ts'
import { isServiceImportUpstream } from '../outbound/cluster-set.ts'
import { backendTlsClusterName } from '../tls/backend-tls.ts'
import { msToProtoDuration, routeTimeout } from '../values.ts'
import { corsRouteFields, headerModifierRouteFields, redirectRoutes, urlRewriteActionFields } from './route-filters.ts'
import {
  DEFAULT_RETRY_POLICY,
  hashPolicies,
  RETRY_OTHER_HOST,
  SERVICE_IMPORT_RETRY_POLICY,
  toEnvoyHeaderFields,
} from './routes.ts'

type Action = Message<'envoy.config.route.v3.RouteAction'>
type Match = Message<'envoy.config.route.v3.RouteMatch'>
type WeightedCluster = Message<'envoy.config.route.v3.WeightedCluster.ClusterWeight'>
type Upstreams = ReadonlyMap<string, ResolvedUpstream>

const FRACTIONS = 10_000
const MILLION = 1_000_000

/** Returns the Envoy routes of a table, in match order. */
export const renderRouteTable = (table: RouteTable, upstreams: Upstreams): Route[] =>
  table.Routes.flatMap((route) => renderRouteTableEntry(route, table, upstreams))

/** A fraction of a rule's requests, with the Envoy routes and the cluster that handle it. */
interface Share {
  /** The fraction of the rule's requests. The fractions of one rule add up to 1. */
  readonly fraction: number
  /**
   * The Envoy routes, with no cluster set yet. There is exactly one route, except that a redirect may need two with
   * different matches.
   */
  readonly routes: readonly Route[]
  readonly cluster?: WeightedCluster
}

/**
 * Returns the Envoy routes for one route of a table. Most Envoy settings are per route rather than per weighted
 * cluster, so backends with different settings each get their own route. Envoy compares every `runtime_fraction` with
 * the same random number, which makes the fractions cumulative.
 */
export function renderRouteTableEntry(
  route: RouteTableEntry,
  table: Omit<RouteTable, 'Routes'>,
  upstreams: Upstreams,
): Route[] {
  const shares = sharesOf(route, table, upstreams)
  const first = shares[0]!
  const settings = JSON.stringify(first.routes)
  if (shares.every(({ routes }) => JSON.stringify(routes) === settings)) return withClusters(first.routes, shares)
  let sum = 0
  return shares.flatMap((share, index) => {
    sum += share.fraction
    const routes = withClusters(share.routes, [share])
    if (index === shares.length - 1) return routes
    const default_value = { numerator: Math.round(sum * FRACTIONS), denominator: 'TEN_THOUSAND' } as const
    return routes.map((each) => ({ ...each, match: { ...each.match, runtime_fraction: { default_value } } }))
  })
}

function withClusters(routes: readonly Route[], shares: readonly Share[]): Route[] {
  const clusters = shares.flatMap(({ cluster, fraction }) =>
    cluster ? [{ ...cluster, weight: Math.max(1, Math.round(fraction * MILLION)) }] : [],
  )
  const { name, weight: _, ...headers } = clusters[0] ?? {}
  if (name === undefined) return [...routes]
  const isPlain = clusters.length === 1 && Object.keys(headers).length === 0
  const destination: Action = isPlain ? { cluster: name } : { weighted_clusters: { clusters } }
  return routes.map((each) => ({ ...each, route: { ...destination, ...each.route } }))
}

function sharesOf(route: RouteTableEntry, table: Omit<RouteTable, 'Routes'>, upstreams: Upstreams): readonly Share[] {
  const match = matchOf(route.Match)
  const sharesFor = (backend: RouteTableBackend | undefined, fraction: number): readonly Share[] => {
    const filters = backend ? [route.Filters, backend.Filters] : [route.Filters]
    const common: Route = { match, ...headerModifierRouteFields(filters), ...corsRouteFields(filters) }
    const redirect = filters.findLast(({ Redirect }) => Redirect)?.Redirect
    if (redirect) return [{ fraction, routes: redirectRoutes(common, redirect, route.Match.Path, table) }]
    const parts = backend ? partsOf(backend, route.IsGrpc, upstreams) : []
    // Use 503 for gRPC routes, because Envoy converts it to the gRPC status UNAVAILABLE.
    const failure = { ...common, direct_response: { status: route.IsGrpc ? 503 : 500 } }
    if (parts.length === 0) return [{ fraction, routes: [failure] }]
    const mirrors = filters.flatMap(({ Mirrors }) => Mirrors)
    const action: Action = {
      ...urlRewriteActionFields(filters, route.Match.Path),
      ...retryFields(route, upstreams),
      ...mirrorFields(mirrors, route.IsGrpc, upstreams),
    }
    return parts.map((part) => ({
      fraction: fraction * part.fraction,
      cluster: part.cluster,
      routes: [{ ...common, route: { ...action, ...part.hashing, ...timeoutFields(route, part.timeoutMs, table) } }],
    }))
  }
  if (route.Filters.Redirect || route.Backends.length === 0) return sharesFor(undefined, 1)
  const total = route.Backends.reduce((sum, { Weight }) => sum + Weight, 0)
  return route.Backends.flatMap((backend) => sharesFor(backend, backend.Weight / total))
}

/** One cluster of a backend, with the settings of the backend's splitter and resolver. */
interface Part {
  readonly fraction: number
  readonly cluster: WeightedCluster
  readonly hashing: Action
  readonly timeoutMs: number
}

/** Returns a backend's weighted clusters; empty if the backend is invalid. */
function partsOf(target: RouteTableTarget, isGrpc: boolean, upstreams: Upstreams): readonly Part[] {
  const upstream = upstreams.get(target.Upstream)
  if (!upstream) return []
  const nodes = upstream.Chain.Nodes ?? {}
  const entry = firstChainNodeAfterRouter(upstream)
  const splits = nodes[entry]?.Splits ?? [{ Weight: 100, NextNode: entry, Definition: null }]
  const parts = splits.flatMap((split) => {
    const [node, name] = [nodes[split?.NextNode ?? ''], upstream.ClusterOfNode[split?.NextNode ?? '']]
    if (!split?.Weight || !node || name === undefined) return []
    return {
      fraction: split.Weight / 100,
      cluster: { name, ...toEnvoyHeaderFields(split.Definition ?? undefined) },
      hashing: hashPolicies(node.LoadBalancer),
      timeoutMs: Number(node.Resolver?.RequestTimeout ?? 0) / NS_PER_MS,
    }
  })
  if (!target.TLS) return parts
  const cluster = { name: backendTlsClusterName(upstream, target.TLS, isGrpc) }
  return parts.slice(0, 1).map(({ timeoutMs }) => ({ fraction: 1, cluster, hashing: {}, timeoutMs }))
}

const valueMatch = ({ Name, Type, Value }: GatewayValueMatch) => ({
  name: Name,
  string_match: Type === 'regex' ? { safe_regex: { regex: Value } } : { exact: Value },
})

function matchOf({ Path, Method, Headers, Query }: GatewayRouteMatch): Match {
  const method = Method === '' ? [] : [{ Name: ':method', Type: 'exact', Value: Method }]
  const headers = [...(Headers ?? []), ...method].map(valueMatch)
  return {
    ...pathMatch(Path),
    ...(headers.length > 0 ? { headers } : {}),
    ...(Query?.length ? { query_parameters: Query.map(valueMatch) } : {}),
  }
}

function pathMatch({ Type, Value }: GatewayValueMatch): Match {
  if (Type === 'exact') return { path: Value }
  if (Type === 'regex') return { safe_regex: { regex: Value } }
  return Value === '/' ? { prefix: '/' } : { path_separated_prefix: Value }
}

const DISABLED = -1
const ENVOY_IDLE_TIMEOUT_MS = 300_000

/**
 * Returns a route's timeout settings. Envoy's per-try timeout stops applying once the response headers arrive. Without
 * retries, the backend timeout is therefore applied as the timeout of the whole request, which also covers the response
 * body.
 */
function timeoutFields(route: RouteTableEntry, resolverMs: number, { Untimed }: Pick<RouteTable, 'Untimed'>): Action {
  const { RequestTimeoutMs: request, BackendTimeoutMs: backend, Retry, IsGrpc } = route
  const limits = [request, Retry ? 0 : backend].filter((ms) => ms > 0)
  const unlimited = request !== 0 || backend !== 0 ? DISABLED : resolverMs || (Untimed || IsGrpc ? DISABLED : 0)
  const ms = limits.length > 0 ? Math.min(...limits) : unlimited
  // Raise or disable the idle timeout if it would expire before the rule's timeout. In other cases a gateway keeps
  // Envoy's default, as protection against slow clients.
  const longest = Math.max(request, backend)
  const idleMs = ms < 0 && (request < 0 || Untimed) ? DISABLED : longest > ENVOY_IDLE_TIMEOUT_MS ? longest : 0
  return { ...routeTimeout('timeout', ms), ...routeTimeout('idle_timeout', idleMs) }
}

function retryFields({ Retry, BackendTimeoutMs, Backends }: RouteTableEntry, upstreams: Upstreams): Action {
  if (!Retry)
    return Backends.some(({ Upstream }) => isServiceImportUpstream(upstreams.get(Upstream)))
      ? SERVICE_IMPORT_RETRY_POLICY
      : DEFAULT_RETRY_POLICY
  const { Attempts, Codes, BackoffMs } = Retry
  return {
    retry_policy: {
      ...RETRY_OTHER_HOST,
      retry_on: `connect-failure,refused-stream,reset${Codes?.length ? ',retriable-status-codes' : ''}`,
      ...(Attempts > 0 ? { num_retries: Attempts } : {}),
      ...(Codes?.length ? { retriable_status_codes: Codes } : {}),
      ...(BackendTimeoutMs > 0 ? { per_try_timeout: msToProtoDuration(BackendTimeoutMs) } : {}),
      // Envoy waits for a random time up to `base_interval`, so doubling makes the first wait BackoffMs on average.
      ...(BackoffMs > 0 ? { retry_back_off: { base_interval: msToProtoDuration(2 * BackoffMs) } } : {}),
    },
  }
}

/**
 * Returns a route's request mirroring settings. Envoy mirrors to a single cluster, so if the service has a
 * service-splitter, mirrored requests go to its largest split.
 */
function mirrorFields(mirrors: RouteTableEntry['Filters']['Mirrors'], isGrpc: boolean, upstreams: Upstreams): Action {
  const policies = mirrors.flatMap((mirror) => {
    const cluster = partsOf(mirror, isGrpc, upstreams).toSorted((a, b) => b.fraction - a.fraction)[0]?.cluster.name
    const default_value = { numerator: Math.round((mirror.Percent / 100) * MILLION), denominator: 'MILLION' } as const
    const fraction = mirror.Percent < 100 ? { runtime_fraction: { default_value } } : {}
    return cluster === undefined ? [] : [{ cluster, ...fraction, disable_shadow_host_suffix_append: true }]
  })
  return policies.length > 0 ? { request_mirror_policies: policies } : {}
}
