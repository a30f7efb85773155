/**
 * Static clusters and listeners in Envoy's bootstrap configuration, for the xDS server and the admin interface.
 */
import { isIP } from 'node:net'
import { type HostPort, SECOND_MS } from '#base'
import { resolveEnvoyFeatures } from '#mesh'
import type { Message } from '../messages.ts'
import { buildCluster, type ClusterOptions, inlineEndpoints } from '../resources/cluster.ts'
import { withServerSettings } from '../resources/hop-clusters.ts'
import { withClientSettings } from '../resources/hop-settings.ts'
import { HOPS, type Hop } from '../resources/hops.ts'
import { httpConnectionManager } from '../resources/http-manager.ts'
import type { Cluster, HttpFilter, Listener, Route } from '../resources/kinds.ts'
import { buildEnvoyAddress } from '../resources/values.ts'

type Address = Message<'envoy.config.core.v3.Address'>

export const toEnvoyAddress = ({ host, port }: HostPort): Address => buildEnvoyAddress({ Address: host, Port: port })

/**
 * Returns a single-endpoint cluster. If the address is a host name, Envoy resolves it with DNS.
 * Without `linux`, the cluster has no socket options.
 *
 * @param fallback - tried if `address` refuses the connection; both must be IP addresses
 */
export function singleEndpointCluster(
  hop: Hop,
  address: Address,
  { discovery, transport_socket, linux, ...options }: ClusterOptions & { readonly linux?: string | undefined },
  fallback?: Address,
): Cluster {
  const endpoint = { address, ...(fallback ? { additional_addresses: [{ address: fallback }] } : {}) }
  const host = address.socket_address?.address
  const type = host === undefined || isIP(host) !== 0 ? 'STATIC' : 'STRICT_DNS'
  const load_assignment = inlineEndpoints(options.name, [endpoint])
  const trailing = { ...(transport_socket && { transport_socket }), load_assignment }
  return withServerSettings(
    buildCluster(hop, { ...options, discovery: { type, ...discovery } }, trailing),
    resolveEnvoyFeatures({ version: '', linux }),
    userTimeoutOf(hop),
  )
}

/** Unacknowledged data suspends the keepalive probes, so it gets as long as they would take. */
function userTimeoutOf(hop: Hop) {
  const { keepalive } = HOPS[hop].server
  if (!keepalive) return {}
  const { keepalive_time, keepalive_interval, keepalive_probes } = keepalive
  return { envoy_tcp_user_timeout_ms: (keepalive_time + keepalive_interval * keepalive_probes) * SECOND_MS }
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
  const routeConfig = { name: 'self_admin_route', virtual_hosts: [{ name: 'self_admin', domains: ['*'], routes }] }
  const manager = httpConnectionManager('admin', { statPrefix, protocol: 'http', routes: routeConfig, filters })
  const bothFamilies = { socket_address: { address: at.host, port_value: at.port, ipv4_compat: true } }
  return {
    name,
    address: options.acceptsIPv4 && at.host === '::' ? bothFamilies : toEnvoyAddress(at),
    filter_chains: [{ filters: [withClientSettings(manager)] }],
  }
}
