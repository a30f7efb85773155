/**
 * A sidecar's outbound resources: one local listener and route configuration per upstream.
 */
import { ObjectIdentityMemo } from '#base'
import {
  hasSessionAffinity,
  isL7Protocol,
  PREPARED_QUERY_PREFIX,
  peerOfUpstream,
  type ResolvedUpstream,
  resolveUpstreamRoutes,
  type SidecarConfig,
} from '#mesh'
import type { Hop } from '../hops.ts'
import { httpConnectionManager, type TcpDestination, tcpProxyFilter, weightedTcpDestination } from '../http-manager.ts'
import type { Filter, Listener, RouteConfiguration } from '../kinds.ts'
import { CORS_FILTER } from '../routes/route-filters.ts'
import { renderRoute } from '../routes/routes.ts'
import type { UpstreamSet } from '../sidecar-parts.ts'
import { buildEnvoyAddress, connectionBalanceConfig } from '../values.ts'
import { serviceImportTcpRetries } from './cluster-set.ts'

type RouteNaming = Pick<SidecarConfig, 'Upstreams' | 'Datacenter'>

/** Returns all upstreams: first the explicit ones, which carry the user's settings, then the implicit ones. */
export const allUpstreams = ({ Upstreams, Collector, Transparent }: UpstreamSet): readonly ResolvedUpstream[] => [
  ...Upstreams,
  ...(Collector ? [Collector] : []),
  ...Transparent.Upstreams.map(({ Upstream }) => Upstream),
]

/**
 * Whether Envoy parses an upstream's traffic as HTTP. With a Gateway API route, that is the case even if the port's
 * protocol is `tcp`.
 */
const isHttp = ({ Protocol, Routing }: ResolvedUpstream): boolean => isL7Protocol(Protocol) || Routing !== undefined

/**
 * Whether any route uses CORS. The CORS filter is installed only then, because adding an HTTP filter drains the filter
 * chain's connections.
 */
const hasCors = ({ Routing }: ResolvedUpstream): boolean =>
  Routing?.Table.Routes.some((route) => [route, ...route.Backends].some(({ Filters }) => Filters.CORS)) ?? false

/** The listener of an upstream. */
export const upstreamListener = (proxyConfig: RouteNaming, upstream: ResolvedUpstream): Listener => ({
  name: upstream.Listener.Name,
  address: buildEnvoyAddress(upstream.Listener),
  filter_chains: [{ filters: [upstreamNetworkFilter('upstream', upstream, routeConfigName(proxyConfig, upstream))] }],
  traffic_direction: 'OUTBOUND',
  ...connectionBalanceConfig(upstream.Config['balance_outbound_connections']),
})

/**
 * Returns the route configuration of an upstream. Listeners always get their routes by RDS, under a name that does not
 * depend on config entries. With inline routes, a change to the discovery chain would replace the listener, and
 * connections that are open on the old listener would keep routing to removed clusters.
 */
export function upstreamRoutes(name: string, upstream: ResolvedUpstream): RouteConfiguration[] {
  if (!isHttp(upstream)) return []
  const host = upstream.Chain.Default ? hostOf(upstream) : upstream.Name
  const virtual_hosts = [{ name: host, domains: ['*'], routes: resolveUpstreamRoutes(upstream).flatMap(renderRoute) }]
  // `validate_clusters` makes Envoy keep its current routes rather than accept a route to an unknown cluster.
  return [{ name, virtual_hosts, validate_clusters: true }]
}

/**
 * Returns the two possible names of an upstream's route configuration. The first name is the upstream's ID. The second
 * name is unique, and is used if another upstream has the same ID.
 */
export const candidateRouteConfigNames = ({
  ID,
  Listener,
}: ResolvedUpstream): readonly [shared: string, own: string] => [
  ID,
  Listener.Name === ID ? `${ID}:transparent` : Listener.Name,
]

const upstreamsById = new ObjectIdentityMemo<ReadonlyMap<string, readonly ResolvedUpstream[]>>()

/**
 * Returns the name of an upstream's route configuration. Upstreams with the same ID may need separate route
 * configurations: they may differ in connect timeout or mesh gateway mode, and therefore in their clusters.
 */
export function routeConfigName({ Upstreams, Datacenter }: RouteNaming, upstream: ResolvedUpstream): string {
  const [shared, own] = candidateRouteConfigNames(upstream)
  if (Upstreams.length === 0) return shared
  const first = upstreamsById.get([Upstreams], () => Map.groupBy(Upstreams, ({ ID }) => ID)).get(upstream.ID)?.[0]
  if (!first || first.Listener.Name === upstream.Listener.Name) return shared
  // An implicit (transparent proxy) upstream takes its settings from the first explicit upstream with the same ID, so
  // both can share routes. The exception is an upstream in another datacenter, whose default mesh gateway mode may
  // differ.
  const isLocalTransparent = upstream.Listener.Name === upstream.ID && upstream.Datacenter === Datacenter
  return isLocalTransparent ? shared : own
}

const hostOf = ({ ID, Name, Datacenter, Chain }: ResolvedUpstream) =>
  ID.startsWith(PREPARED_QUERY_PREFIX)
    ? ID
    : `${Name}.${Chain.Namespace || 'default'}.${Chain.Partition || 'default'}.${Datacenter}`

/** The prefix of an upstream's Envoy statistics. */
export const upstreamStatPrefix = (upstream: ResolvedUpstream): string => {
  const peer = peerOfUpstream(upstream)
  return peer ? `upstream_peered.${upstream.Name}.default.${peer}` : `upstream.${hostOf(upstream).replace(':', '_')}`
}

/**
 * Returns the network filter for connections to an upstream.
 *
 * @param routes - the name of the upstream's route configuration
 */
export function upstreamNetworkFilter(hop: Hop, upstream: ResolvedUpstream, routes = upstream.ID): Filter {
  const { Protocol, Splits } = upstream
  const statPrefix = upstreamStatPrefix(upstream)
  if (!isHttp(upstream))
    return tcpProxyFilter(hop, statPrefix, {
      ...weightedTcpDestination(Splits),
      ...tcpHashPolicy(upstream),
      ...serviceImportTcpRetries([upstream]),
    })
  return httpConnectionManager(hop, {
    statPrefix,
    protocol: Protocol,
    routes,
    filters: hasCors(upstream) ? [CORS_FILTER] : [],
  })
}

/**
 * Hashes TCP connections by source IP, but only for Kubernetes session affinity. A service-resolver's hash policy alone
 * does not enable hashing: every connection to an explicit upstream comes from 127.0.0.1, so all would reach the same
 * instance.
 */
function tcpHashPolicy({ Chain }: ResolvedUpstream): TcpDestination {
  if (!hasSessionAffinity(Chain)) return {}
  const policies = Chain.Nodes?.[Chain.StartNode]?.LoadBalancer?.HashPolicies ?? []
  return policies.some(({ SourceIP }) => SourceIP) ? { hash_policy: [{ source_ip: {} }] } : {}
}
