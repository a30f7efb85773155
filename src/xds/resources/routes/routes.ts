/**
 * Renders the route model as Envoy routes (RDS): traffic splits, header changes, retries, timeouts and mirrors.
 */
import { NS_PER_MS } from '#base'
import type { ForwardingPolicy, HeaderChanges, ResolvedRoute, RetryPolicy, RouteAction, RouteBranch } from '#mesh'
import { type Message, packAny } from '../../messages.ts'
import type { Route } from '../kinds.ts'
import { msToProtoDuration } from '../values.ts'
import { fieldRenderer } from './field-renderer.ts'
import { toRouteMatch } from './matches.ts'
import { corsRouteFields, HEADER_FIELDS, pathRewriteFields, redirectRoutes } from './route-filters.ts'
import { withSplitCookie } from './split-cookies.ts'

type Action = Message<'envoy.config.route.v3.RouteAction'>
type WeightedCluster = Message<'envoy.config.route.v3.WeightedCluster.ClusterWeight'>
/** A branch and its Envoy routes, which have no cluster yet. Only a redirect may need more than one route. */
type RenderedBranch = Omit<RouteBranch, 'action'> & { readonly routes: readonly Route[] }

/** Returns the Envoy routes for one route. */
export const renderRoute = (route: ResolvedRoute): Route[] => withSplitCookie(route).flatMap(renderBranches)

/**
 * Most Envoy settings are per route rather than per weighted cluster, so branches with different actions get separate
 * routes. Envoy compares every `runtime_fraction` with the same random number, which makes the fractions cumulative.
 * The last route takes the remaining requests.
 */
function renderBranches({ match, branches, poolsBranches = false, isHashed = false }: ResolvedRoute): Route[] {
  const routeMatch = toRouteMatch(match)
  const rendered = branches.map(({ fraction, cluster, action: { redirect, ...action } }) => {
    const route = { match: routeMatch, ...renderAction(action) }
    return { fraction, cluster, routes: redirect ? redirectRoutes(route, redirect) : [route] }
  })
  let sum = 0
  return groupBranches(rendered, poolsBranches).flatMap((group, index, groups) => {
    const routes = withClusters(group, poolsBranches, isHashed)
    if (index === groups.length - 1) return routes
    for (const { fraction } of group) sum += fraction
    const default_value = { numerator: Math.round(sum * 10_000), denominator: 'TEN_THOUSAND' } as const
    return routes.map((each) => ({ ...each, match: { ...each.match, runtime_fraction: { default_value } } }))
  })
}

/** Groups the branches that share an Envoy route. Pools with zero weight are omitted, because Envoy rejects them. */
function groupBranches(branches: RenderedBranch[], pools: boolean): RenderedBranch[][] {
  if (branches.length === 1 && !pools) return [branches]
  const groups = [...Map.groupBy(branches, ({ routes }) => JSON.stringify(routes)).values()]
  if (pools) return groups.filter((group) => totalWeight(group) > 0)
  return groups.length === 1 ? groups : branches.map((branch) => [branch])
}

const totalWeight = (group: RenderedBranch[]) => group.reduce((sum, { cluster }) => sum + (cluster?.weight ?? 0), 0)

function withClusters(group: RenderedBranch[], isPool: boolean, isHashed: boolean): readonly Route[] {
  const { routes } = group[0]!
  const clusters = group.flatMap(({ cluster }) => (cluster ? renderCluster(cluster) : []))
  const { name, weight: _, ...headers } = clusters[0] ?? {}
  if (name === undefined) return routes
  const isPlain = !isPool && clusters.length === 1 && Object.keys(headers).length === 0
  // An Envoy before 1.36 ignores the field, and chooses at random.
  const weighted_clusters = { clusters, ...(isHashed && { use_hash_policy: true }) }
  const destination: Action = isPlain ? { cluster: name } : { weighted_clusters }
  return routes.map((each) => ({ ...each, route: { ...destination, ...each.route } }))
}

/** Renders the header changes of a virtual host. */
export const renderHostHeaders = fieldRenderer<HeaderChanges, Message<'envoy.config.route.v3.VirtualHost'>>(
  HEADER_FIELDS,
)

const renderCluster = fieldRenderer<NonNullable<RouteBranch['cluster']>, WeightedCluster>({
  ...HEADER_FIELDS,
  name: (name) => ({ name }),
  weight: (weight) => ({ weight }),
})

const renderAction = fieldRenderer<Omit<RouteAction, 'redirect'>, Route>({
  ...HEADER_FIELDS,
  cors: corsRouteFields,
  forward: (policy) => ({ route: renderForwarding(policy) }),
  status: (status) => ({ direct_response: { status } }),
})

/** Renders a route action, except for its cluster. */
export const renderForwarding = fieldRenderer<ForwardingPolicy, Action>({
  hostRewrite: (host) => ({ host_rewrite_literal: host }),
  pathRewrite: pathRewriteFields,
  timeoutMs: (ms) => ({ timeout: msToProtoDuration(ms) }),
  idleTimeoutMs: (ms) => ({ idle_timeout: msToProtoDuration(ms) }),
  retry: (policy) => ({ retry_policy: renderRetry(policy) }),
  hashPolicies: (policies) => ({ hash_policy: policies.map(hashPolicy) }),
  mirrors: (mirrors) => ({ request_mirror_policies: mirrors.map(mirrorPolicy) }),
})

const PREVIOUS_HOSTS = {
  name: 'envoy.retry_host_predicates.previous_hosts',
  typed_config: packAny('envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate', {}),
}

const renderRetry = fieldRenderer<RetryPolicy, NonNullable<Action['retry_policy']>>({
  conditions: (conditions) => ({ retry_on: conditions }),
  // With a hash policy, Envoy walks along the ring, where one instance can have many points in a row.
  prefersOtherInstance: () => ({ retry_host_predicate: [PREVIOUS_HOSTS], host_selection_retry_max_attempts: 20 }),
  attemptsPerPriority: (update_frequency) => ({
    retry_priority: {
      name: 'envoy.retry_priorities.previous_priorities',
      typed_config: packAny('envoy.extensions.retry.priority.previous_priorities.v3.PreviousPrioritiesConfig', {
        update_frequency,
      }),
    },
  }),
  retries: (retries) => ({ num_retries: retries }),
  statusCodes: (codes) => ({ retriable_status_codes: codes }),
  perTryTimeoutMs: (ms) => ({ per_try_timeout: msToProtoDuration(ms) }),
  // Envoy waits for a random time up to `base_interval`, so doubling gives the configured average.
  backoffMs: (ms) => ({ retry_back_off: { base_interval: msToProtoDuration(2 * ms) } }),
})

function hashPolicy(policy: NonNullable<ForwardingPolicy['hashPolicies']>[number]) {
  const { Field, FieldValue, CookieConfig, SourceIP, Terminal } = policy
  const terminal = Terminal ? { terminal: true } : {}
  if (SourceIP) return { connection_properties: { source_ip: true }, ...terminal }
  if (Field === 'header') return { header: { header_name: FieldValue }, ...terminal }
  if (Field === 'query_parameter') return { query_parameter: { name: FieldValue }, ...terminal }
  const { Session = false, TTL = 0, Path = '' } = CookieConfig ?? {}
  const ttl = Session ? { ttl: '0s' } : Number(TTL) > 0 ? { ttl: msToProtoDuration(Number(TTL) / NS_PER_MS) } : {}
  return { cookie: { name: FieldValue, ...ttl, ...(Path ? { path: Path } : {}) }, ...terminal }
}

function mirrorPolicy({ cluster, percent }: NonNullable<ForwardingPolicy['mirrors']>[number]) {
  const default_value = { numerator: Math.round((percent / 100) * 1_000_000), denominator: 'MILLION' } as const
  const fraction = percent < 100 ? { runtime_fraction: { default_value } } : {}
  return { cluster, ...fraction, disable_shadow_host_suffix_append: true }
}
