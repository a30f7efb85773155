/**
 * Extends the retention of filter chains to a name migration, whose steps remove chains and rename listeners although
 * the callers and the pods stay the same.
 *
 * The step that removes a name also removes every sign of the migration from the proxy config. The chain history
 * therefore records each chain's alias in advance: the chain that serves the same port under the other name.
 */
import type { EnvoyFeatures, ProxyConfig, TransparentProxyRules } from '#mesh'
import { OTHER_CLIENTS } from '../resources/gateways/ingress-tls.ts'
import { inboundFilterChainName, permissiveFilterChainName } from '../resources/inbound/inbound-selection.ts'
import { flatNameOf, isMigrating, portAliasesOf } from '../resources/inbound/port-aliases.ts'
import type { FilterChain, Listener, RouteConfiguration } from '../resources/kinds.ts'
import { connectionManagerOf } from '../resources/listener-settings.ts'
import { isMeshUpstreamChain, upstreamChainName } from '../resources/outbound/transparent.ts'
import type { OutboundSettings } from '../resources/sidecar-parts.ts'
import { usesLanes } from '../revocation/lanes/lanes.ts'
import { baseChainName, type ChainAliases } from './chain-history.ts'

/** Returns a function that gives the aliases of a listener's chains; none outside a migration. */
export function chainAliasesOf(
  config: ProxyConfig | OutboundSettings,
  envoy: EnvoyFeatures,
  upstreams: TransparentProxyRules['Aliases'] = [],
): (listener: Listener) => ChainAliases {
  if (!isMigrating(config)) return () => []
  const outbound = new Map(upstreams.map(({ ID, Alias }) => [upstreamChainName(ID), upstreamChainName(Alias)]))
  // Without lanes, a deny could not close the connections of a retained inbound chain.
  const ports = 'ProxyID' in config && usesLanes(config, envoy) ? portAliasesOf(config) : []
  const inbound = new Map(
    ports.flatMap(([port, alias]) =>
      [inboundFilterChainName, permissiveFilterChainName].map((nameOf) => [nameOf(port), nameOf(alias)]),
    ),
  )
  return ({ traffic_direction, filter_chains = [] }) =>
    filter_chains.flatMap(({ name = '' }): ChainAliases => {
      if (traffic_direction !== 'OUTBOUND') return inbound.has(name) ? [[name, inbound.get(name)!]] : []
      return isMeshUpstreamChain(name) || name === OTHER_CLIENTS ? [[name, outbound.get(name) ?? '']] : []
    })
}

/**
 * Joins the recorded aliases with the current ones. A recorded alias must outlive the migration in the proxy's own
 * cluster, because other clusters may remove their names later. It ends with its chain, so that an unrelated service
 * cannot inherit connections by taking the name.
 *
 * @param rendered - the names of the rendered chains
 */
export function joinAliases(
  recorded: ChainAliases = [],
  current: ChainAliases,
  rendered: ReadonlySet<string | undefined>,
): ReadonlyMap<string, string> {
  const joined = new Map(recorded.map(([name, alias]) => [name, rendered.has(alias) ? alias : '']))
  for (const [name, alias] of current) joined.set(name, alias || (joined.get(name) ?? ''))
  return joined
}

/** Returns the name of a chain's route table, if it has one. */
const tableNameOf = (chain: FilterChain | undefined): string | undefined =>
  chain?.filters?.map((filter) => connectionManagerOf(filter)?.rds?.route_config_name).find(Boolean)

/** The name that the client has dialed no longer exists. */
const NO_SERVICE = [
  { name: 'removed', domains: ['*'], routes: [{ match: { prefix: '/' }, direct_response: { status: 503 } }] },
]

/** A listener's chains, and their aliases. */
export interface AliasedChains {
  readonly selected: readonly FilterChain[]
  readonly retained: readonly FilterChain[]
  readonly aliases?: ChainAliases
}

/**
 * Adds the route tables that only retained chains still use. Each is a copy of the table of the chain's successor, so
 * that the next request on an old connection is routed and authorized like one on a new connection.
 */
export function withInheritedRoutes(
  routes: readonly RouteConfiguration[],
  listeners: readonly AliasedChains[],
): readonly RouteConfiguration[] {
  const aliased = listeners.filter(({ aliases, retained }) => aliases && retained.length > 0)
  if (aliased.length === 0) return routes
  const tables = new Map(routes.map((table) => [table.name, table]))
  for (const { selected, retained, aliases } of aliased) {
    const [aliasOf, byName] = [new Map(aliases), new Map(selected.map((each) => [baseChainName(each.name), each]))]
    for (const chain of retained) {
      const [name, base] = [tableNameOf(chain), baseChainName(chain.name)]
      if (!name || tables.has(name)) continue
      const successor = byName.get(base) ?? byName.get(aliasOf.get(base) ?? '')
      tables.set(name, { ...(tables.get(tableNameOf(successor)) ?? { virtual_hosts: NO_SERVICE }), name })
    }
  }
  return [...tables.values()]
}

/** An explicit upstream's listener is named `<service>[?dc=<datacenter>]:<address>:<port>`. */
export function flatListenerName(name: string): string {
  const end = Math.max(name.indexOf(':'), 0)
  return flatNameOf(name.slice(0, end)) + name.slice(end)
}

/**
 * Returns a function that gives the name under which Envoy has a listener. Envoy drains a listener that is renamed, so
 * that of an explicit upstream keeps its name when the upstream's name gains or loses its namespace.
 *
 * @param accepted - the versions of Envoy's listeners, by name
 */
export function acceptedListenerNames(accepted: ReadonlyMap<string, string>): (listener: Listener) => string {
  let byFlatName: ReadonlyMap<string, string> | undefined
  return ({ name = '', traffic_direction }) => {
    if (traffic_direction !== 'OUTBOUND' || accepted.has(name)) return name
    const flat = flatListenerName(name)
    // Two qualified names are different services.
    if (flat !== name) return accepted.has(flat) ? flat : name
    byFlatName ??= new Map([...accepted.keys()].map((each) => [flatListenerName(each), each]))
    return byFlatName.get(name) ?? name
  }
}
