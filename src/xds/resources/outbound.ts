/**
 * A sidecar's outbound resources: one local listener and route configuration per upstream.
 */
import { PREPARED_QUERY, type RulesetUpstream, type SidecarRuleset, seesRequests } from '#mesh'
import { httpManager, type TcpDestination, tcpProxyToAny } from './http-manager.ts'
import type { Filter, Listener, RouteConfiguration } from './kinds.ts'
import { chainRoutes } from './routes.ts'
import { addressOf, balanced } from './values.ts'

/** Returns all upstreams: explicit ones with their own listeners, and implicit ones that are reached by virtual IP. */
export const allUpstreams = ({ Upstreams, Collector, Transparent }: SidecarRuleset): readonly RulesetUpstream[] => [
  ...Upstreams,
  ...(Collector ? [Collector] : []),
  ...Transparent.Upstreams.map(({ Upstream }) => Upstream),
]

/** The listener of an upstream. */
export const upstreamListener = (ruleset: SidecarRuleset, upstream: RulesetUpstream): Listener => ({
  name: upstream.Listener.Name,
  address: addressOf(upstream.Listener),
  filter_chains: [{ filters: [upstreamFilter(upstream, routesName(ruleset, upstream))] }],
  traffic_direction: 'OUTBOUND',
  ...balanced(upstream.Config['balance_outbound_connections']),
})

/**
 * The route configuration of an upstream. Listeners always get it by RDS, under a name that no config entry changes. With inline
 * routes, a changed chain would replace the listener, and open connections would keep routing to clusters that are removed.
 */
export function upstreamRoutes(ruleset: SidecarRuleset, upstream: RulesetUpstream): RouteConfiguration[] {
  if (!seesRequests(upstream.Protocol)) return []
  const host = upstream.Chain.Default ? hostOf(upstream) : upstream.Name
  return [chainRoutes(upstream, routesName(ruleset, upstream), host)]
}

/**
 * The two possible names of an upstream's route configuration: its ID, or a unique name if another upstream has the
 * same ID.
 */
export const routesNames = ({ ID, Listener }: RulesetUpstream): readonly [shared: string, own: string] => [
  ID,
  Listener.Name === ID ? `${ID}:transparent` : Listener.Name,
]

/** Upstreams with one ID may differ in connect timeout or mesh gateway mode, and so in their clusters. */
export function routesName({ Upstreams, Datacenter }: SidecarRuleset, upstream: RulesetUpstream): string {
  const [shared, own] = routesNames(upstream)
  const first = Upstreams.find(({ ID }) => ID === upstream.ID)
  if (!first || first.Listener.Name === upstream.Listener.Name) return shared
  // A transparent upstream takes its settings from the first explicit one, except for the default gateway mode.
  const isLocalTransparent = upstream.Listener.Name === upstream.ID && upstream.Datacenter === Datacenter
  return isLocalTransparent ? shared : own
}

const hostOf = ({ ID, Name, Datacenter, Chain }: RulesetUpstream) =>
  ID.startsWith(PREPARED_QUERY)
    ? ID
    : `${Name}.${Chain.Namespace || 'default'}.${Chain.Partition || 'default'}.${Datacenter}`

/** The prefix of an upstream's Envoy statistics. */
export const upstreamStatPrefix = (upstream: RulesetUpstream): string =>
  `upstream.${hostOf(upstream).replace(':', '_')}`

/**
 * Returns the network filter for connections to an upstream.
 *
 * @param routes - the name of its route configuration
 */
export function upstreamFilter(upstream: RulesetUpstream, routes = upstream.ID): Filter {
  const { Protocol, Splits } = upstream
  const statPrefix = upstreamStatPrefix(upstream)
  if (!seesRequests(Protocol)) return tcpProxyToAny(statPrefix, tcpDestination(Splits))
  return httpManager({ statPrefix, protocol: Protocol, routes })
}

function tcpDestination(splits: RulesetUpstream['Splits']): TcpDestination {
  if (splits.length === 1) return { cluster: splits[0]!.Cluster }
  return {
    weighted_clusters: {
      clusters: splits.map(({ Weight, Cluster }) => ({ name: Cluster, weight: Math.round(Weight * 100) })),
    },
  }
}
