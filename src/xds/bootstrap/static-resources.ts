/**
 * Static clusters and listeners in Envoy's bootstrap configuration, for the xDS server and the admin interface.
 */
import { isIP } from 'node:net'
import type { HostPort } from '#base'
import { type Message, packAny } from '../messages.ts'
import type { Cluster, HttpFilter, Listener, Route } from '../resources/kinds.ts'
import { buildEnvoyAddress } from '../resources/values.ts'

type Address = Message<'envoy.config.core.v3.Address'>

const HTTP_OPTIONS = 'envoy.extensions.upstreams.http.v3.HttpProtocolOptions'
const protocolOptions = (
  explicit_http_config: NonNullable<Message<typeof HTTP_OPTIONS>['explicit_http_config']>,
  more: Message<typeof HTTP_OPTIONS> = {},
): Partial<Cluster> => ({
  typed_extension_protocol_options: { [HTTP_OPTIONS]: packAny(HTTP_OPTIONS, { explicit_http_config, ...more }) },
})
const UPSTREAM_CODEC: HttpFilter = {
  name: 'envoy.filters.http.upstream_codec',
  typed_config: packAny('envoy.extensions.filters.http.upstream_codec.v3.UpstreamCodec', {}),
}
/** Protocol options for gRPC clusters. */
export const HTTP2_PROTOCOL_OPTIONS = protocolOptions({ http2_protocol_options: {} })
/** Protocol options for a gRPC cluster with upstream HTTP filters. */
export const http2OptionsWithFilters = (filters: readonly HttpFilter[], more: Message<typeof HTTP_OPTIONS> = {}) =>
  protocolOptions({ http2_protocol_options: {} }, { ...more, http_filters: [...filters, UPSTREAM_CODEC] })
/** Protocol options for Envoy's admin interface. */
export const HTTP1_PROTOCOL_OPTIONS = protocolOptions({ http_protocol_options: {} })

export const toEnvoyAddress = ({ host, port }: HostPort): Address => buildEnvoyAddress({ Address: host, Port: port })

/**
 * Returns a single-endpoint cluster. If the address is a host name, Envoy resolves it with DNS.
 *
 * @param fallback - tried if `address` refuses the connection; both must be IP addresses
 */
export function singleEndpointCluster(
  name: string,
  address: Address,
  more: Partial<Cluster>,
  fallback?: Address,
): Cluster {
  const endpoint = { address, ...(fallback ? { additional_addresses: [{ address: fallback }] } : {}) }
  const host = address.socket_address?.address
  return {
    name,
    type: host === undefined || isIP(host) !== 0 ? 'STATIC' : 'STRICT_DNS',
    ...more,
    load_assignment: { cluster_name: name, endpoints: [{ lb_endpoints: [{ endpoint }] }] },
  }
}

/** A listener that exposes one path of a local cluster. */
export interface AdminPathListenerOptions {
  readonly name: string
  readonly statPrefix: string
  readonly at: HostPort
  readonly match: Message<'envoy.config.route.v3.RouteMatch'>
  readonly cluster: string
  readonly path: string
  /** Additional routes. */
  readonly extraRoutes?: readonly Route[]
  /** HTTP filters that respond to a request directly instead of forwarding it to the cluster. */
  readonly filters?: readonly HttpFilter[]
  /** Whether a listener on `::` accepts IPv4 too, which is not Envoy's default. */
  readonly acceptsIPv4?: boolean
}

/** Returns a listener that serves only the given paths, so that the rest of the admin interface stays private. */
export function buildAdminPathListener(options: AdminPathListenerOptions): Listener {
  const { name, statPrefix, at, match, cluster, path, extraRoutes = [], filters = [] } = options
  const routes = [
    { match, route: { cluster, prefix_rewrite: path } },
    ...extraRoutes,
    { match: { prefix: '/' }, direct_response: { status: 404 } },
  ]
  const manager = packAny('envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager', {
    stat_prefix: statPrefix,
    codec_type: 'HTTP1',
    route_config: { name: 'self_admin_route', virtual_hosts: [{ name: 'self_admin', domains: ['*'], routes }] },
    http_filters: [
      ...filters,
      {
        name: 'envoy.filters.http.router',
        typed_config: packAny('envoy.extensions.filters.http.router.v3.Router', {}),
      },
    ],
  })
  const bothFamilies = { socket_address: { address: at.host, port_value: at.port, ipv4_compat: true } }
  return {
    name,
    address: options.acceptsIPv4 && at.host === '::' ? bothFamilies : toEnvoyAddress(at),
    filter_chains: [{ filters: [{ name: 'envoy.filters.network.http_connection_manager', typed_config: manager }] }],
  }
}
