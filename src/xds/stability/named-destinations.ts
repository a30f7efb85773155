/**
 * Moves the transparent proxy's TLS and HTTP inspectors to separate listeners, with the filter chains that need them.
 *
 * An inspector stalls server-first protocols, so it may run only on the ports of destinations with a host name. Listing
 * those ports in the outbound listener would drain all of its connections whenever the list changes.
 */

import { hash } from 'node:crypto'
import { HTTPS_PORT, type TransparentProxyRules } from '#mesh'
import { celLogFilter } from '../denials/denial-logs.ts'
import { type AnyMessage, packAny } from '../messages.ts'
import { buildCluster, inlineEndpoints, PLAINTEXT_SOCKET } from '../resources/cluster.ts'
import { selectFilterChainAction } from '../resources/connection-matchers.ts'
import { tcpProxyFilter } from '../resources/http-manager.ts'
import type { Cluster, FilterChain, Listener, ProxyResources } from '../resources/kinds.ts'
import { isHttpChain, mapTerminalFilters } from '../resources/listener-settings.ts'
import { isSelectedByName } from '../resources/outbound/destination-matcher.ts'
import { HTTP_INSPECTOR } from '../resources/outbound/destinations.ts'
import { hasSelected, isAddressTable } from '../resources/outbound/table-chains.ts'
import type { CallerConfig } from '../resources/sidecar-parts.ts'
import { buildEnvoyAddress, ORIGINAL_DST_FILTER, TLS_INSPECTOR } from '../resources/values.ts'
import type { ChainMatcher } from './chain-selection.ts'

const TLS_AND_HTTP = 'named_destinations'
/** The listener for ports without an HTTP destination. The HTTP inspector would stall text that has no newline. */
const TLS_ONLY = 'named_destinations_tls'

/** The listener for ports on which a server may speak first. It passes a silent client on, instead of closing it. */
const TLS_OR_SILENT = 'named_destinations_any'
const SHORT_WAIT = { listener_filters_timeout: '1s', continue_on_listener_filters_timeout: true }
const INSPECTING = [TLS_AND_HTTP, TLS_ONLY, TLS_OR_SILENT]

type Rules = Pick<TransparentProxyRules, 'Destinations' | 'Audits' | 'HasTables'>

/** Returns the listener for a port. @param chains - those of the port that are selected by name */
function listenerFor({ Destinations, Audits }: Rules, port: number, chains: readonly FilterChain[]): string {
  if (chains.some(isHttpChain)) return TLS_AND_HTTP
  const isAnyProtocol = Audits || Destinations.some((each) => each.Port === port && each.Ranges)
  return isAnyProtocol && port !== HTTPS_PORT ? TLS_OR_SILENT : TLS_ONLY
}

/** The PROXY protocol carries a connection's original addresses to an inspecting listener. */
const READ_ADDRESSES = {
  name: 'envoy.filters.listener.proxy_protocol',
  typed_config: packAny('envoy.extensions.filters.listener.proxy_protocol.v3.ProxyProtocol', {}),
}
const WRITE_ADDRESSES = {
  name: 'envoy.transport_sockets.upstream_proxy_protocol',
  typed_config: packAny('envoy.extensions.transport_sockets.proxy_protocol.v3.ProxyProtocolUpstreamTransport', {
    config: { version: 'V2' },
    transport_socket: PLAINTEXT_SOCKET,
  }),
}

/**
 * Returns a listener's abstract Unix socket. An internal listener would lose responses: Envoy 1.40 turns the
 * close after `Connection: close` into a reset.
 */
function socketOf({ Datacenter, Node, ProxyID }: CallerConfig, listener: string) {
  const id = hash('sha256', JSON.stringify([Datacenter, Node, ProxyID, listener])).slice(0, 16)
  return buildEnvoyAddress({ Address: '', Port: 0, SocketPath: `@hanse-destinations-${id}` })
}

/** Stands for a socket until withOwnSockets(). Proxies on one host share the namespace of abstract sockets. */
const UNASSIGNED = buildEnvoyAddress({ Address: '', Port: 0, SocketPath: '@hanse-destinations' })

/** Whether a listener was split off the outbound listener, and still needs withOwnSockets(). */
export const isInspectingListener = ({ address }: Listener): boolean => address === UNASSIGNED

/** Gives the inspecting listeners and their clusters the sockets of one proxy. */
export const withOwnSockets = (config: CallerConfig, resources: ProxyResources): ProxyResources => ({
  ...resources,
  listeners: resources.listeners.map((each) =>
    isInspectingListener(each) ? { ...each, address: socketOf(config, each.name ?? '') } : each,
  ),
  clusters: resources.clusters.map((each) =>
    each.name !== undefined && INSPECTING.includes(each.name)
      ? { ...each, load_assignment: inlineEndpoints(each.name, [{ address: socketOf(config, each.name) }]) }
      : each,
  ),
})

/**
 * Splits the inspecting listeners off the outbound listener. They exist even without destinations, because passthrough
 * connections on the port of a removed destination may still use them, and a table may forward before a new one listens.
 */
export function splitOffNamedDestinations(
  outbound: Listener,
  rules: Rules,
): { listeners: Listener[]; clusters: Cluster[] } {
  const { filter_chains: chains = [], filter_chain_matcher: matcher = {}, default_filter_chain, access_log } = outbound
  const named = chains.filter(isSelectedByName)
  // The matcher by port follows all matchers by address (destination-matcher.ts). Address tables take its place,
  // because pods may use the same ports.
  const { on_no_match: tables, ...byPort } = named.length === 0 ? {} : byPortOf(matcher)
  const others = chains.filter((chain) => !isSelectedByName(chain))
  const chainsByPort = Map.groupBy(named, ({ name = '' }) => name.split(':').at(-1)!)
  const targets = new Map(Array.from(chainsByPort, ([port, own]) => [port, listenerFor(rules, Number(port), own)]))
  // All have the TLS chains, so that nothing drains when their port gains or loses an HTTP destination.
  const tls = { inspectors: [TLS_INSPECTOR], own: named.filter((chain) => !isHttpChain(chain)) }
  const inspecting = [
    { name: TLS_AND_HTTP, inspectors: [TLS_INSPECTOR, HTTP_INSPECTOR], own: named },
    { name: TLS_ONLY, ...tls },
    ...(rules.HasTables || [...targets.values()].includes(TLS_OR_SILENT) ? [{ name: TLS_OR_SILENT, ...tls }] : []),
  ]
  const forwarding = inspecting.map(({ name }) => ({
    name,
    filters: [tcpProxyFilter('passthrough', name, { cluster: name })],
  }))
  const listeners: Listener[] = [
    {
      ...outbound,
      listener_filters: [ORIGINAL_DST_FILTER],
      filter_chains: [...(tables ? others.map(withoutForwardedLogs) : others), ...forwarding],
      filter_chain_matcher:
        named.length === 0 ? matcher : withByPort(matcher, tables?.matcher ?? forwarded(byPort, targets)),
    },
  ]
  const clusters: Cluster[] = []
  for (const { name, inspectors, own } of inspecting) {
    if (own.length === 0 && !default_filter_chain) continue
    const address = UNASSIGNED
    listeners.push({
      name,
      address,
      stat_prefix: name,
      enable_reuse_port: false,
      traffic_direction: 'OUTBOUND',
      listener_filters: [READ_ADDRESSES, ...inspectors],
      ...(name === TLS_OR_SILENT && SHORT_WAIT),
      filter_chains: own,
      filter_chain_matcher: byPort,
      ...(default_filter_chain && { default_filter_chain }),
      ...(access_log && { access_log }),
    })
    if (own.length === 0) continue
    clusters.push(buildCluster('internal', { name, endpoints: [{ address }], transport_socket: WRITE_ADDRESSES }))
  }
  return { listeners, clusters }
}

const isByPort = ({ matcher_tree: tree }: ChainMatcher) => tree?.input?.name === 'DestinationPort'

const byPortOf = (matcher: ChainMatcher): ChainMatcher =>
  isByPort(matcher) || !matcher.on_no_match?.matcher ? matcher : byPortOf(matcher.on_no_match.matcher)

const withByPort = (matcher: ChainMatcher, instead: ChainMatcher): ChainMatcher =>
  isByPort(matcher) || !matcher.on_no_match?.matcher
    ? instead
    : { ...matcher, on_no_match: { matcher: withByPort(matcher.on_no_match.matcher, instead) } }

function forwarded({ matcher_tree: tree }: ChainMatcher, targets: ReadonlyMap<string, string>): ChainMatcher {
  const map = Object.fromEntries(Array.from(targets, ([port, name]) => [port, selectFilterChainAction(name)]))
  return { matcher_tree: { ...tree, exact_match_map: { map } } }
}

/** Returns the clusters to which an address table forwards. @param external - the chains of all destinations */
export function inspectingClustersByPort(external: readonly FilterChain[], rules: Rules): ReadonlyMap<number, string> {
  const named = external.filter(({ filter_chain_match: match }) => !match?.prefix_ranges?.length)
  const byPort = Map.groupBy(named, ({ filter_chain_match: match }) => match?.destination_port ?? 0)
  return new Map([...byPort].map(([port, chains]) => [port, listenerFor(rules, port, chains)]))
}

const NOT_FORWARDED = celLogFilter(`!(${hasSelected(...INSPECTING)})`)

/** An inspecting listener logs the connections that a table's chain forwards to it. */
function withoutForwardedLogs(chain: FilterChain): FilterChain {
  if (!isAddressTable(chain.name)) return chain
  return mapTerminalFilters(
    chain,
    (manager) => manager,
    (proxy: AnyMessage & Pick<Listener, 'access_log'>) => ({
      ...proxy,
      access_log: proxy.access_log?.map((log) => ({ filter: NOT_FORWARDED, ...log })),
    }),
  )
}
