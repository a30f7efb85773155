/**
 * Compiles the entries of a Gateway API route table to the route model. A backend's filters win over its rule's.
 */
import { hash } from 'node:crypto'
import { NS_PER_MS } from '#base'
import type { GatewayHeaderFilter, GatewayPathChange, GatewayRedirect, GatewayValueMatch } from '#codec'
import type { RouteTable, RouteTableEntry, RouteTableTarget } from '../gateway-api/route-table-types.ts'
import { firstChainNodeAfterRouter } from '../proxy-config/api-gateway-chain.ts'
import { isServiceImportUpstream } from '../proxy-config/cluster-set.ts'
import type { ResolvedUpstream } from '../proxy-config/types.ts'
import { chainClusters, resolveChainRoutes } from './chain-routes.ts'
import { withHashedSplit } from './hashed-splits.ts'
import type {
  AddedHeader,
  PathRewrite,
  RequestMatch,
  ResolvedRoute,
  RetryPolicy,
  RouteBranch,
  ValueMatch,
} from './model.ts'
import { resolvePathRewrite } from './path-rewrite.ts'
import { defaultRetryOf, resolveRetry, resolveTimeout, SERVICE_IMPORT_RETRY } from './policies.ts'

type Backend = RouteTableEntry['Backends'][number]
/** A table's settings, and the upstreams of its backends by ID. */
type Table = Omit<RouteTable, 'Routes'> & { readonly upstreams: ReadonlyMap<string, ResolvedUpstream> }

const TOTAL_WEIGHT = 1_000_000
/** The Gateway API's default for how long browsers may cache a preflight response. */
const CORS_MAX_AGE_SECONDS = 5
const DEFAULT_IDLE_TIMEOUT_MS = 300_000
/** The retry conditions under which no backend has processed the request. */
const UNPROCESSED = ['connect-failure', 'refused-stream']
/** Envoy's own statuses after a protocol error, a reset and a timeout. Its condition `reset` covers all three. */
const LOST_RESPONSE_CODES = [502, 503, 504]

/** Returns an upstream's routes in match order: from its route table if it has one, and otherwise from its chain. */
export function resolveUpstreamRoutes(upstream: ResolvedUpstream): ResolvedRoute[] {
  const { Routing } = upstream
  if (!Routing) return resolveChainRoutes(upstream)
  const table = { ...Routing.Table, upstreams: new Map(Routing.Upstreams.map((each) => [each.ID, each])) }
  return table.Routes.map((entry) => resolveTableRoute(entry, table))
}

/** Returns the route for one entry of a table. */
export function resolveTableRoute(entry: RouteTableEntry, table: Table): ResolvedRoute {
  const backends = entry.Filters.Redirect ? [] : entry.Backends
  const total = backends.reduce((sum, { Weight }) => sum + Weight, 0)
  const branches = backends.flatMap((backend) => branchesOf(entry, table, backend.Weight / total, backend))
  return withHashedSplit({
    match: matchOf(entry),
    branches: branches.length > 0 ? branches : branchesOf(entry, table, 1),
  })
}

function matchOf({ Match: { Path, Method, Headers, Query } }: RouteTableEntry): RequestMatch {
  const method = Method === '' ? [] : [{ Name: ':method', Type: 'exact', Value: Method }]
  const prefix = Path.Value === '/' ? 'prefix' : 'segments'
  return {
    path: { type: Path.Type === 'exact' || Path.Type === 'regex' ? Path.Type : prefix, value: Path.Value },
    headers: [...(Headers ?? []), ...method].map(valueMatchOf),
    query: Query?.map(valueMatchOf),
  }
}

const valueMatchOf = ({ Name, Type, Value }: GatewayValueMatch): ValueMatch => ({
  name: Name,
  text: { type: Type === 'regex' ? Type : 'exact', value: Value },
})

function branchesOf(entry: RouteTableEntry, table: Table, fraction: number, backend?: Backend): RouteBranch[] {
  const [rule, own] = [entry.Filters, backend?.Filters]
  const [addToRequest, removeFromRequest] = mergeHeaderFilters([rule.RequestHeaders, own?.RequestHeaders])
  const [addToResponse, removeFromResponse] = mergeHeaderFilters([rule.ResponseHeaders, own?.ResponseHeaders])
  const policy = own?.CORS ?? rule.CORS
  const cors = policy ? { ...policy, MaxAgeSeconds: policy.MaxAgeSeconds || CORS_MAX_AGE_SECONDS } : undefined
  const common = { addToRequest, removeFromRequest, addToResponse, removeFromResponse, cors }
  const redirect = own?.Redirect ?? rule.Redirect
  if (redirect) return [{ fraction, action: { ...common, redirect: redirectOf(redirect, entry, table) } }]
  if (backend && table.upstreams.get(backend.Upstream)?.IsDenied)
    return [{ fraction, action: { ...common, status: 403 } }]
  const clusters = backend ? clustersOf(backend, entry, table) : []
  // Use 503 for gRPC routes, because it converts to the gRPC status UNAVAILABLE.
  if (clusters.length === 0) return [{ fraction, action: { ...common, status: entry.IsGrpc ? 503 : 500 } }]
  const shared = {
    hostRewrite: own?.Rewrite?.Hostname || rule.Rewrite?.Hostname || undefined,
    pathRewrite: pathRewriteOf(own?.Rewrite?.Path ?? rule.Rewrite?.Path, entry),
    mirrors: [...rule.Mirrors, ...(own?.Mirrors ?? [])].flatMap((mirror) => {
      const cluster = largestClusterOf(mirror, entry, table)
      return cluster ? { cluster, percent: mirror.Percent } : []
    }),
  }
  return clusters.map(({ name, percent, headers, resolver }) => {
    const { LoadBalancer, Resolver } = resolver
    const retry = retryOf(entry, table, defaultRetryOf(table.upstreams.get(backend!.Upstream)!.Chain, resolver))
    const share = fraction * (percent / 100)
    const cluster = { name, ...headers, weight: Math.max(1, Math.round(share * TOTAL_WEIGHT)) }
    const hashPolicies = backend?.TLS ? null : LoadBalancer?.HashPolicies
    const timeouts = timeoutsOf(entry, table, Number(Resolver?.RequestTimeout ?? 0) / NS_PER_MS)
    return { fraction: share, cluster, action: { ...common, forward: { ...shared, retry, hashPolicies, ...timeouts } } }
  })
}

/** A mirror or an authorization service has a single cluster: with a service-splitter, that of the largest split. */
export const largestClusterOf = (...args: Parameters<typeof clustersOf>): string | undefined =>
  clustersOf(...args).sort((a, b) => b.percent - a.percent)[0]?.name

/** Returns the clusters of a backend or a mirror; empty if the target is invalid. */
function clustersOf(
  { Upstream, TLS }: RouteTableTarget,
  { IsGrpc }: Pick<RouteTableEntry, 'IsGrpc'>,
  { upstreams }: Pick<Table, 'upstreams'>,
) {
  const upstream = upstreams.get(Upstream)
  if (!upstream) return []
  const clusters = chainClusters(upstream, firstChainNodeAfterRouter(upstream)).filter(({ percent }) => percent)
  if (!TLS || !clusters[0]) return clusters
  return [{ ...clusters[0], name: backendTlsClusterName(upstream, TLS, IsGrpc), percent: 100, headers: {} }]
}

/** The name of the cluster that speaks TLS to an upstream's application. */
export const backendTlsClusterName = ({ ID }: ResolvedUpstream, tls: Backend['TLS'], isGrpc: boolean): string =>
  `backend_tls_${hash('sha256', JSON.stringify([ID, tls, isGrpc])).slice(0, 32)}`

/** Returns the headers to add and to remove. Removals apply first, so they must also cancel earlier additions. */
function mergeHeaderFilters(filters: readonly (GatewayHeaderFilter | null | undefined)[]): [AddedHeader[], string[]] {
  let added: AddedHeader[] = []
  const removed = new Set<string>()
  const add = (name: string, text: string, append: boolean) =>
    added.push({ name: name.toLowerCase(), value: text.replaceAll('%', '%%'), append })
  for (const filter of filters) {
    const names = new Set(filter?.Remove?.map((name) => name.toLowerCase()))
    for (const name of names) removed.add(name)
    added = added.filter(({ name }) => !names.has(name))
    for (const { Name, Value } of filter?.Set ?? []) add(Name, Value, false)
    for (const { Name, Value } of filter?.Add ?? []) add(Name, Value, true)
  }
  return [added, [...removed]]
}

function pathRewriteOf(change: GatewayPathChange | null | undefined, entry: RouteTableEntry): PathRewrite | undefined {
  if (!change) return undefined
  if (change.Type !== 'full') return resolvePathRewrite(matchOf(entry).path, change.Value)
  return { type: 'full', value: change.Value.startsWith('/') ? change.Value : `/${change.Value}` }
}

function redirectOf(filter: GatewayRedirect, entry: RouteTableEntry, table: Table) {
  const { Scheme, Hostname, Port, Path, StatusCode } = filter
  const defaultPort = (Scheme === '' ? table.IsTls : Scheme === 'https') ? 443 : 80
  const port = Port || (Scheme === '' ? table.Port : defaultPort)
  const url = { scheme: Scheme || undefined, host: Hostname || undefined, path: pathRewriteOf(Path, entry), port }
  return { ...url, status: StatusCode, isDefaultPort: port === defaultPort }
}

/**
 * A per-try timeout stops applying once the response headers arrive. Without retries, the backend timeout is therefore
 * applied as the timeout of the whole request, which also covers the response body.
 */
function timeoutsOf(entry: RouteTableEntry, { Untimed }: Table, resolverMs: number) {
  const { RequestTimeoutMs: request, BackendTimeoutMs: backend, Retry, IsGrpc } = entry
  const limits = [request, Retry?.Attempts ? 0 : backend].filter((ms) => ms > 0)
  const ruleMs = limits.length > 0 ? Math.min(...limits) : 0
  const defaultMs = resolveTimeout(resolverMs) ?? (Untimed || IsGrpc ? 0 : undefined)
  const timeoutMs = request === 0 && backend === 0 ? defaultMs : ruleMs
  // Raise or disable the idle timeout if it would expire before the rule's timeout. In other cases a gateway keeps the
  // default, as protection against slow clients.
  if (timeoutMs === 0 && (request < 0 || Untimed)) return { timeoutMs, idleTimeoutMs: 0 }
  const longest = Math.max(request, backend)
  return { timeoutMs, idleTimeoutMs: longest > DEFAULT_IDLE_TIMEOUT_MS ? longest : undefined }
}

function retryOf({ Retry, BackendTimeoutMs, Backends }: RouteTableEntry, { upstreams }: Table, byDefault: RetryPolicy) {
  const isImport = ({ Upstream }: Backend) => isServiceImportUpstream(upstreams.get(Upstream))
  if (!Retry) return Backends.some(isImport) ? SERVICE_IMPORT_RETRY : byDefault
  const repeatsLost = LOST_RESPONSE_CODES.every((code) => Retry.Codes?.includes(code))
  return {
    ...resolveRetry([...UNPROCESSED, repeatsLost ? 'reset' : 'reset-before-request'], Retry.Attempts, Retry.Codes),
    // Zero disables retries, whereas in a config entry it means unset.
    retries: Retry.Attempts,
    perTryTimeoutMs: BackendTimeoutMs > 0 ? BackendTimeoutMs : undefined,
    backoffMs: Retry.BackoffMs > 0 ? Retry.BackoffMs : undefined,
  }
}
