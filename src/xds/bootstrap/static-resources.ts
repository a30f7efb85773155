/**
 * Clusters and listeners that an Envoy has from its start: the way to its server, and to what it says of itself.
 */
import { isIP } from 'node:net'
import type { HostPort } from '#base'
import { type Message, typed } from '../messages.ts'
import type { Cluster, HttpFilter, Listener, Route } from '../resources/kinds.ts'
import { addressOf } from '../resources/values.ts'

type Address = Message<'envoy.config.core.v3.Address'>

const HTTP_OPTIONS = 'envoy.extensions.upstreams.http.v3.HttpProtocolOptions'
const speaking = (
  explicit_http_config: NonNullable<Message<typeof HTTP_OPTIONS>['explicit_http_config']>,
): Partial<Cluster> => ({
  typed_extension_protocol_options: { [HTTP_OPTIONS]: typed(HTTP_OPTIONS, { explicit_http_config }) },
})
/** Spoken by what offers gRPC. */
export const HTTP2 = speaking({ http2_protocol_options: {} })
/** Spoken by Envoy's own interface for administrators. */
export const HTTP1 = speaking({ http_protocol_options: {} })

export const addressAt = ({ host, port }: HostPort): Address => addressOf({ Address: host, Port: port })

/** A cluster of one endpoint, whose name Envoy looks up where it has one. */
export function clusterAt(name: string, address: Address, more: Partial<Cluster>): Cluster {
  const host = address.socket_address?.address
  return {
    name,
    type: host === undefined || isIP(host) !== 0 ? 'STATIC' : 'STRICT_DNS',
    ...more,
    load_assignment: { cluster_name: name, endpoints: [{ lb_endpoints: [{ endpoint: { address } }] }] },
  }
}

/** What one listener shows of a cluster on this machine. */
export interface ShownPath {
  readonly name: string
  readonly statPrefix: string
  readonly at: HostPort
  readonly match: Message<'envoy.config.route.v3.RouteMatch'>
  readonly cluster: string
  readonly path: string
  /** What else is answered there. */
  readonly besides?: readonly Route[]
  /** What answers instead of the cluster. */
  readonly filters?: readonly HttpFilter[]
  /** Whether a listener on `::` accepts IPv4 too, which is not Envoy's default. */
  readonly acceptsIPv4?: boolean
}

/** A listener for single paths: the rest of the interface stays closed. */
export function pathListener(shown: ShownPath): Listener {
  const { name, statPrefix, at, match, cluster, path, besides = [], filters = [] } = shown
  const routes = [
    { match, route: { cluster, prefix_rewrite: path } },
    ...besides,
    { match: { prefix: '/' }, direct_response: { status: 404 } },
  ]
  const manager = typed('envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager', {
    stat_prefix: statPrefix,
    codec_type: 'HTTP1',
    route_config: { name: 'self_admin_route', virtual_hosts: [{ name: 'self_admin', domains: ['*'], routes }] },
    http_filters: [
      ...filters,
      { name: 'envoy.filters.http.router', typed_config: typed('envoy.extensions.filters.http.router.v3.Router', {}) },
    ],
  })
  const bothFamilies = { socket_address: { address: at.host, port_value: at.port, ipv4_compat: true } }
  return {
    name,
    address: shown.acceptsIPv4 && at.host === '::' ? bothFamilies : addressAt(at),
    filter_chains: [{ filters: [{ name: 'envoy.filters.network.http_connection_manager', typed_config: manager }] }],
  }
}
