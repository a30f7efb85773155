/**
 * Moves the transparent proxy's TLS and HTTP inspectors to a second listener, with the filter chains that need them.
 *
 * An inspector stalls server-first protocols, so it may run only on the ports of destinations with a host name. Listing
 * those ports in the outbound listener would drain all of its connections whenever the list changes.
 */
import { hash } from 'node:crypto'
import type { SidecarConfig } from '#mesh'
import { packAny } from '../messages.ts'
import { buildCluster } from '../resources/cluster.ts'
import { selectFilterChainAction } from '../resources/connection-matchers.ts'
import { tcpProxyFilter } from '../resources/http-manager.ts'
import type { Cluster, FilterChain, Listener } from '../resources/kinds.ts'
import { isSelectedByName } from '../resources/outbound/destination-matcher.ts'
import { HTTP_INSPECTOR } from '../resources/outbound/destinations.ts'
import { buildEnvoyAddress, ORIGINAL_DST_FILTER, TLS_INSPECTOR } from '../resources/values.ts'
import type { ChainMatcher } from './chain-selection.ts'

const NAME = 'named_destinations'

/** The PROXY protocol carries a connection's original addresses to the second listener. */
const READ_ADDRESSES = {
  name: 'envoy.filters.listener.proxy_protocol',
  typed_config: packAny('envoy.extensions.filters.listener.proxy_protocol.v3.ProxyProtocol', {}),
}
const WRITE_ADDRESSES = {
  name: 'envoy.transport_sockets.upstream_proxy_protocol',
  typed_config: packAny('envoy.extensions.transport_sockets.proxy_protocol.v3.ProxyProtocolUpstreamTransport', {
    config: { version: 'V2' },
    transport_socket: {
      name: 'envoy.transport_sockets.raw_buffer',
      typed_config: packAny('envoy.extensions.transport_sockets.raw_buffer.v3.RawBuffer', {}),
    },
  }),
}

/**
 * Returns the second listener's abstract Unix socket. An internal listener would lose responses: Envoy 1.40 turns the
 * close after `Connection: close` into a reset.
 */
function socketOf({ Datacenter, Node, ProxyID }: SidecarConfig) {
  const id = hash('sha256', JSON.stringify([Datacenter, Node, ProxyID])).slice(0, 16)
  return buildEnvoyAddress({ Address: '', Port: 0, SocketPath: `@hanse-destinations-${id}` })
}

/**
 * Splits the outbound listener in two. The second listener exists even without destinations, because passthrough
 * connections on the port of a removed destination may still use it.
 */
export function splitOffNamedDestinations(
  config: SidecarConfig,
  outbound: Listener,
): { listeners: Listener[]; clusters: Cluster[] } {
  const { filter_chains: chains = [], filter_chain_matcher: matcher = {}, default_filter_chain, access_log } = outbound
  const address = socketOf(config)
  const named = chains.filter(isSelectedByName)
  // The matcher by port follows the matcher by address, if there is one (destination-matcher.ts).
  const byPort = named.length === 0 ? undefined : (matcher.on_no_match?.matcher ?? matcher)
  const forwarding: FilterChain = {
    name: NAME,
    filters: [tcpProxyFilter('passthrough', NAME, { cluster: NAME })],
  }
  const outer = byPort && byPort !== matcher ? { ...matcher, on_no_match: { matcher: forwarded(byPort) } } : undefined
  const listeners: Listener[] = [
    {
      ...outbound,
      listener_filters: [ORIGINAL_DST_FILTER],
      filter_chains: [...chains.filter((chain) => !isSelectedByName(chain)), forwarding],
      filter_chain_matcher: outer ?? (byPort ? forwarded(byPort) : matcher),
    },
  ]
  if (byPort || default_filter_chain) {
    listeners.push({
      name: NAME,
      address,
      stat_prefix: NAME,
      enable_reuse_port: false,
      traffic_direction: 'OUTBOUND',
      listener_filters: [READ_ADDRESSES, TLS_INSPECTOR, HTTP_INSPECTOR],
      filter_chains: named,
      filter_chain_matcher: byPort ?? {},
      ...(default_filter_chain && { default_filter_chain }),
      ...(access_log && { access_log }),
    })
  }
  const cluster = buildCluster('internal', { name: NAME, endpoints: [{ address }], transport_socket: WRITE_ADDRESSES })
  return { listeners, clusters: byPort ? [cluster] : [] }
}

function forwarded({ matcher_tree: tree }: ChainMatcher): ChainMatcher {
  const ports = Object.keys(tree?.exact_match_map?.map ?? {})
  const map = Object.fromEntries(ports.map((port) => [port, selectFilterChainAction(NAME)]))
  return { matcher_tree: { ...tree, exact_match_map: { map } } }
}
