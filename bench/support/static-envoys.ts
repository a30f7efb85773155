/**
 * Minimal static Envoy configurations for a path between two services through two gateways: mTLS from sidecar to
 * sidecar, gateways that route by SNI, and nothing else.
 */

const LOOPBACK = '127.0.0.1'
const SERVER_NAME = 'api.dc2.internal'
const ROUTER = { name: 'envoy.filters.http.router', typed_config: typed('filters.http.router.v3.Router') }

type Identity = Readonly<Record<'chain' | 'key' | 'roots', string>>

function typed(name: string, value: object = {}): object {
  return { '@type': `type.googleapis.com/envoy.extensions.${name}`, ...value }
}

const at = (port: number) => ({ address: { socket_address: { address: LOOPBACK, port_value: port } } })

const cluster = (name: string, port: number, more: object = {}) => ({
  name,
  load_assignment: { cluster_name: name, endpoints: [{ lb_endpoints: [{ endpoint: at(port) }] }] },
  ...more,
})

const listener = (port: number, chain: object, more: object = {}) => ({
  name: 'in',
  ...at(port),
  filter_chains: [chain],
  ...more,
})

/** HTTP connection manager that applies one route action to all requests. */
const requests = (action: object) => ({
  name: 'http',
  typed_config: typed('filters.network.http_connection_manager.v3.HttpConnectionManager', {
    stat_prefix: 'in',
    route_config: { virtual_hosts: [{ name: 'all', domains: ['*'], routes: [{ match: { prefix: '/' }, ...action }] }] },
    http_filters: [ROUTER],
  }),
})

const forwarding = (protocol: string, cluster: string) =>
  protocol === 'http'
    ? requests({ route: { cluster } })
    : { name: 'tcp', typed_config: typed('filters.network.tcp_proxy.v3.TcpProxy', { stat_prefix: 'in', cluster }) }

const tls = ({ chain, key, roots }: Identity) => ({
  tls_certificates: [{ certificate_chain: { inline_string: chain }, private_key: { inline_string: key } }],
  validation_context: { trusted_ca: { inline_string: roots } },
})

const configured = (listeners: readonly object[], clusters: readonly object[] = []) => ({
  static_resources: { listeners, clusters },
})

/** Stand-in application that responds to every request with one word. */
export const application = (port: number) =>
  configured([
    listener(port, { filters: [requests({ direct_response: { status: 200, body: { inline_string: 'hello' } } })] }),
  ])

export const callingSidecar = (
  port: number,
  gatewayPort: number,
  identity: Identity,
  protocol = 'http',
  more: object = {},
) => {
  const context = typed('transport_sockets.tls.v3.UpstreamTlsContext', {
    // Envoy's upstream TLS defaults to a maximum of version 1.2.
    common_tls_context: { ...tls(identity), tls_params: { tls_maximum_protocol_version: 'TLSv1_3' } },
    sni: SERVER_NAME,
    ...more,
  })
  return configured(
    [listener(port, { filters: [forwarding(protocol, 'api')] })],
    [cluster('api', gatewayPort, { transport_socket: { name: 'tls', typed_config: context } })],
  )
}

/** Gateway that forwards connections by SNI, without terminating TLS. Each name has a filter chain and a cluster. */
export function gateway(port: number, nextPort: number, names: readonly string[] = [SERVER_NAME]): object {
  const filter_chains = names.map((name) => ({
    filter_chain_match: { server_names: [name] },
    filters: [forwarding('tcp', name)],
  }))
  const inspector = { name: 'sni', typed_config: typed('filters.listener.tls_inspector.v3.TlsInspector') }
  return configured(
    [{ name: 'in', ...at(port), filter_chains, listener_filters: [inspector] }],
    names.map((name) => cluster(name, nextPort)),
  )
}

export const calledSidecar = (port: number, applicationPort: number, identity: Identity, protocol = 'http') => {
  const context = typed('transport_sockets.tls.v3.DownstreamTlsContext', {
    common_tls_context: tls(identity),
    require_client_certificate: true,
  })
  const chain = {
    filters: [forwarding(protocol, 'application')],
    transport_socket: { name: 'tls', typed_config: context },
  }
  return configured([listener(port, chain)], [cluster('application', applicationPort)])
}
