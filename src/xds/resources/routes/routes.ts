/**
 * Converts an upstream's discovery chain to Envoy routes (RDS): matches, traffic splits, retries, timeouts and header
 * changes.
 */
import { NS_PER_MS } from '#base'
import type {
  DiscoveryGraphNode,
  DiscoveryRoute,
  DiscoverySplit,
  HeaderModifiers,
  LoadBalancer,
  RouteDestination,
  RouteHttpMatch,
} from '#codec'
import { escapeUnsafeFormatVariables, type ResolvedUpstream } from '#mesh'
import { type Message, packAny } from '../../messages.ts'
import type { Route, RouteConfiguration } from '../kinds.ts'
import { isServiceImportResolverNode, SERVICE_IMPORT_CONNECT_ATTEMPTS } from '../outbound/cluster-set.ts'
import { msToProtoDuration, routeTimeout } from '../values.ts'
import { toHeaderMatcher, toMethodMatcher } from './matches.ts'

type Action = Message<'envoy.config.route.v3.RouteAction'>
type Match = Message<'envoy.config.route.v3.RouteMatch'>

/** The Envoy weight that equals 100%. Config entries use percentages with two decimals, but Envoy needs integers. */
const TOTAL_WEIGHT = 10_000
const ALL: Match = { prefix: '/' }

/** The route configuration of an upstream. */
export function upstreamRouteConfiguration(
  upstream: ResolvedUpstream,
  name: string,
  host: string,
  routes = renderDiscoveryChainRoutes(upstream),
): RouteConfiguration {
  return {
    name,
    virtual_hosts: [{ name: host, domains: ['*'], routes }],
    // Makes Envoy keep its current routes rather than accept a route to an unknown cluster.
    validate_clusters: true,
  }
}

/** Returns a chain's routes in match order. */
export function renderDiscoveryChainRoutes(upstream: ResolvedUpstream): Route[] {
  const nodes = upstream.Chain.Nodes ?? {}
  const start = nodes[upstream.Chain.StartNode]
  if (!start) return []
  if (start.Type !== 'router') return routeTo(upstream, upstream.Chain.StartNode, ALL, undefined)
  return (start.Routes ?? []).flatMap((route) => (route ? routerRoute(upstream, route) : []))
}

function routerRoute(upstream: ResolvedUpstream, { Definition, NextNode }: DiscoveryRoute): Route[] {
  const destination = Definition?.Destination ?? undefined
  return routeTo(upstream, NextNode, matchOf(Definition?.Match?.HTTP ?? null), destination)
}

function routeTo(
  upstream: ResolvedUpstream,
  nodeName: string,
  match: Match,
  destination: RouteDestination | undefined,
): Route[] {
  // An API gateway rule without backends responds with 500, so that its requests do not fall through to the next rule.
  if (nodeName === '') return [{ match, direct_response: { status: 500 } }]
  const node = upstream.Chain.Nodes?.[nodeName]
  if (!node) return []
  const headers = toEnvoyHeaderFields(destination)
  if (node.Type === 'splitter') {
    const groups = splitGroups(upstream, node.Splits ?? [], destination)
    return splitRoutes(groups, match).map((route) => ({ ...route, ...headers }))
  }
  const cluster = upstream.ClusterOfNode[nodeName]
  return cluster === undefined ? [] : [{ match, route: { cluster, ...actionOf(destination, node) }, ...headers }]
}

type WeightedCluster = Message<'envoy.config.route.v3.WeightedCluster.ClusterWeight'>

/** A group of traffic splits whose requests get the same timeouts, retries and hash policies. */
interface SplitGroup {
  readonly action: Action
  readonly clusters: WeightedCluster[]
  weight: number
}

/** Groups a splitter's splits. Groups with zero weight are omitted, because Envoy rejects them. */
function splitGroups(
  { Chain, ClusterOfNode }: ResolvedUpstream,
  splits: readonly (DiscoverySplit | null)[],
  destination: RouteDestination | undefined,
): SplitGroup[] {
  const groups = new Map<string, SplitGroup>()
  for (const split of splits) {
    if (!split) continue
    // For a backend service with its own filters, an API gateway puts a single-route router after the split.
    const own = Chain.Nodes?.[split.NextNode]?.Routes?.[0]
    const resolver = own?.NextNode ?? split.NextNode
    const [node, name] = [Chain.Nodes?.[resolver], ClusterOfNode[resolver]]
    if (!node || name === undefined) continue
    const action = actionOf(own?.Definition?.Destination ?? destination, node)
    const key = JSON.stringify(action)
    const group = groups.get(key) ?? { action, clusters: [], weight: 0 }
    const weight = Math.round(split.Weight * (TOTAL_WEIGHT / 100))
    group.clusters.push({ name, weight, ...toEnvoyHeaderFields(split.Definition ?? undefined) })
    group.weight += weight
    groups.set(key, group)
  }
  return [...groups.values()].filter(({ weight }) => weight > 0)
}

/**
 * Returns one route per group of splits, because Envoy sets timeouts and hash policies per route and not per weighted
 * cluster. Envoy draws one random number per request and compares every `runtime_fraction` with that number, so the
 * fractions are cumulative. The last route takes the remaining requests.
 */
function splitRoutes(groups: readonly SplitGroup[], match: Match): Route[] {
  let numerator = 0
  return groups.map(({ action, clusters, weight }, index) => {
    numerator += weight
    const fraction: Match = { runtime_fraction: { default_value: { numerator, denominator: 'TEN_THOUSAND' } } }
    return {
      match: index === groups.length - 1 ? match : { ...match, ...fraction },
      route: { weighted_clusters: { clusters, total_weight: weight }, ...action },
    }
  })
}

function matchOf(http: RouteHttpMatch | null): Match {
  if (http === null) return ALL
  const { PathExact, PathPrefix, PathRegex, CaseInsensitive, Header, QueryParam, Methods } = http
  const path: Match =
    PathExact !== ''
      ? { path: PathExact }
      : PathPrefix !== ''
        ? { prefix: PathPrefix }
        : PathRegex !== ''
          ? { safe_regex: { regex: CaseInsensitive ? `(?i)${PathRegex}` : PathRegex } }
          : ALL
  const headers = [...(Header ?? []).map(toHeaderMatcher), ...(Methods?.length ? [toMethodMatcher(Methods)] : [])]
  const parameters = (QueryParam ?? []).map(({ Name, Exact, Regex }) => {
    const found = Exact !== '' ? { exact: Exact } : Regex !== '' ? { safe_regex: { regex: Regex } } : undefined
    return { name: Name, ...(found ? { string_match: found } : { present_match: true }) }
  })
  return {
    ...path,
    ...(CaseInsensitive && !path.safe_regex ? { case_sensitive: false } : {}),
    ...(headers.length === 0 ? {} : { headers }),
    ...(parameters.length === 0 ? {} : { query_parameters: parameters }),
  }
}

/** The settings of a route to a resolver node. The route's own RequestTimeout overrides the resolver's. */
function actionOf(destination: RouteDestination | undefined, node: DiscoveryGraphNode): Action {
  const { Resolver, LoadBalancer } = node
  return {
    ...hashPolicies(LoadBalancer),
    ...(destination?.PrefixRewrite ? { prefix_rewrite: destination.PrefixRewrite } : {}),
    ...routeTimeout('timeout', Number(destination?.RequestTimeout || Resolver?.RequestTimeout || 0) / NS_PER_MS),
    ...routeTimeout('idle_timeout', Number(destination?.IdleTimeout ?? 0) / NS_PER_MS),
    ...(isServiceImportResolverNode(node) ? SERVICE_IMPORT_RETRY_POLICY : retryPolicy(destination)),
  }
}

type RetryPolicy = NonNullable<Action['retry_policy']>

/** Retries a failed request on a different instance, if there is one. */
export const RETRY_OTHER_HOST: RetryPolicy = {
  retry_host_predicate: [
    {
      name: 'envoy.retry_host_predicates.previous_hosts',
      typed_config: packAny('envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate', {}),
    },
  ],
  host_selection_retry_max_attempts: 5,
}
/**
 * The default retry policy: retry a request that failed to connect. An instance may have just stopped, or a gateway may
 * be gone.
 */
export const DEFAULT_RETRY_POLICY: Action = {
  retry_policy: { retry_on: 'connect-failure', num_retries: 3, ...RETRY_OTHER_HOST },
}

/** The retry policy for a ServiceImport, to which no service-router applies. */
export const SERVICE_IMPORT_RETRY_POLICY: Action = {
  retry_policy: { ...DEFAULT_RETRY_POLICY.retry_policy, num_retries: SERVICE_IMPORT_CONNECT_ATTEMPTS - 1 },
}

function retryPolicy(destination: RouteDestination | undefined): Action {
  if (!destination) return DEFAULT_RETRY_POLICY
  const { NumRetries, RetryOnConnectFailure, RetryOn, RetryOnStatusCodes } = destination
  const codes = RetryOnStatusCodes ?? []
  const conditions = [
    ...(RetryOn ?? []),
    ...(RetryOnConnectFailure ? ['connect-failure'] : []),
    ...(codes.length > 0 ? ['retriable-status-codes'] : []),
  ]
  if (conditions.length === 0 && NumRetries === 0) return DEFAULT_RETRY_POLICY
  return {
    retry_policy: {
      ...RETRY_OTHER_HOST,
      // Default to `connect-failure`, because without a `retry_on` condition Envoy retries nothing, regardless of
      // NumRetries.
      retry_on: conditions.join(',') || 'connect-failure',
      ...(NumRetries > 0 ? { num_retries: NumRetries } : {}),
      ...(codes.length > 0 ? { retriable_status_codes: codes } : {}),
    },
  }
}

/** The request and response header modifiers of a route or split. */
export interface HeaderChanges {
  readonly RequestHeaders: HeaderModifiers | null
  readonly ResponseHeaders: HeaderModifiers | null
}

/** Converts header modifiers to the fields of an Envoy route or weighted cluster. */
export function toEnvoyHeaderFields(
  changes: HeaderChanges | undefined,
): Pick<
  Route,
  'request_headers_to_add' | 'request_headers_to_remove' | 'response_headers_to_add' | 'response_headers_to_remove'
> {
  const request = changes?.RequestHeaders
  const response = changes?.ResponseHeaders
  const [requestAdds, responseAdds] = [added(request), added(response)]
  return {
    ...(requestAdds.length > 0 ? { request_headers_to_add: requestAdds } : {}),
    ...(request?.Remove?.length ? { request_headers_to_remove: request.Remove } : {}),
    ...(responseAdds.length > 0 ? { response_headers_to_add: responseAdds } : {}),
    ...(response?.Remove?.length ? { response_headers_to_remove: response.Remove } : {}),
  }
}

function added(headers: HeaderModifiers | null | undefined): Message<'envoy.config.core.v3.HeaderValueOption'>[] {
  const option =
    (append_action: 'APPEND_IF_EXISTS_OR_ADD' | 'OVERWRITE_IF_EXISTS_OR_ADD') =>
    ([key, value]: readonly [string, string]) => ({
      header: { key, value: escapeUnsafeFormatVariables(value) },
      append_action,
    })
  return [
    ...Object.entries(headers?.Add ?? {}).map(option('APPEND_IF_EXISTS_OR_ADD')),
    ...Object.entries(headers?.Set ?? {}).map(option('OVERWRITE_IF_EXISTS_OR_ADD')),
  ]
}

/** Returns the hash policies for consistent-hash load balancing (session affinity). */
export function hashPolicies(balancer: LoadBalancer | null): Action {
  const policies = (balancer?.HashPolicies ?? []).map(({ Field, FieldValue, CookieConfig, SourceIP, Terminal }) => {
    const terminal = Terminal ? { terminal: true } : {}
    if (SourceIP) return { connection_properties: { source_ip: true }, ...terminal }
    if (Field === 'header') return { header: { header_name: FieldValue }, ...terminal }
    if (Field === 'query_parameter') return { query_parameter: { name: FieldValue }, ...terminal }
    const { Session = false, TTL = 0, Path = '' } = CookieConfig ?? {}
    const ttl = Session ? { ttl: '0s' } : Number(TTL) > 0 ? { ttl: msToProtoDuration(Number(TTL) / NS_PER_MS) } : {}
    return { cookie: { name: FieldValue, ...ttl, ...(Path ? { path: Path } : {}) }, ...terminal }
  })
  return policies.length === 0 ? {} : { hash_policy: policies }
}
