/**
 * Moves the transparent proxy's TLS and HTTP inspectors to an internal listener, with the filter chains that need them.
 *
 * An inspector stalls server-first protocols, so it may run only on the ports of destinations with a host name. Listing
 * those ports in the outbound listener would drain all of its connections whenever the list changes.
 */
import { packAny } from '../messages.ts'
import { buildCluster } from '../resources/cluster.ts'
import { selectFilterChainAction } from '../resources/connection-matchers.ts'
import { tcpProxyFilter } from '../resources/http-manager.ts'
import type { Cluster, Filter, FilterChain, Listener } from '../resources/kinds.ts'
import { isSelectedByName } from '../resources/outbound/destination-matcher.ts'
import { HTTP_INSPECTOR } from '../resources/outbound/destinations.ts'
import { ORIGINAL_DST_FILTER, TLS_INSPECTOR } from '../resources/values.ts'
import type { ChainMatcher } from './chain-selection.ts'

const NAME = 'named_destinations'

/** On an internal listener, the original destination filter restores a connection's addresses from this state. */
const SHARE_ADDRESSES: Filter = {
  name: 'envoy.filters.network.set_filter_state',
  typed_config: packAny('envoy.extensions.filters.network.set_filter_state.v3.Config', {
    on_new_connection: ['local', 'remote'].map((end) => ({
      object_key: `envoy.filters.listener.original_dst.${end}_ip`,
      format_string: { text_format_source: { inline_string: `%DOWNSTREAM_${end.toUpperCase()}_ADDRESS%` } },
      shared_with_upstream: 'ONCE',
    })),
  }),
}

const internalCluster = (): Cluster =>
  buildCluster('internal', {
    name: NAME,
    endpoints: [{ address: { envoy_internal_address: { server_listener_name: NAME } } }],
    transport_socket: {
      name: 'envoy.transport_sockets.internal_upstream',
      typed_config: packAny('envoy.extensions.transport_sockets.internal_upstream.v3.InternalUpstreamTransport', {
        transport_socket: {
          name: 'envoy.transport_sockets.raw_buffer',
          typed_config: packAny('envoy.extensions.transport_sockets.raw_buffer.v3.RawBuffer', {}),
        },
      }),
    },
  })

/**
 * Splits the outbound listener in two. The internal listener exists even without destinations, because passthrough
 * connections on the port of a removed destination may still use it.
 */
export function splitOffNamedDestinations(outbound: Listener): { listeners: Listener[]; clusters: Cluster[] } {
  const { filter_chains: chains = [], filter_chain_matcher: matcher = {}, default_filter_chain, access_log } = outbound
  const named = chains.filter(isSelectedByName)
  // The matcher by port follows the matcher by address, if there is one (destination-matcher.ts).
  const byPort = named.length === 0 ? undefined : (matcher.on_no_match?.matcher ?? matcher)
  const forwarding: FilterChain = {
    name: NAME,
    filters: [SHARE_ADDRESSES, tcpProxyFilter('passthrough', NAME, { cluster: NAME })],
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
      internal_listener: {},
      traffic_direction: 'OUTBOUND',
      listener_filters: [ORIGINAL_DST_FILTER, TLS_INSPECTOR, HTTP_INSPECTOR],
      filter_chains: named,
      filter_chain_matcher: byPort ?? {},
      ...(default_filter_chain && { default_filter_chain }),
      ...(access_log && { access_log }),
    })
  }
  return { listeners, clusters: byPort ? [internalCluster()] : [] }
}

function forwarded({ matcher_tree: tree }: ChainMatcher): ChainMatcher {
  const ports = Object.keys(tree?.exact_match_map?.map ?? {})
  const map = Object.fromEntries(ports.map((port) => [port, selectFilterChainAction(NAME)]))
  return { matcher_tree: { ...tree, exact_match_map: { map } } }
}
