/**
 * A sidecar's inbound resources: the public mTLS listener, the listeners for exposed paths, and the clusters for the
 * local application.
 */
import {
  type ExposedCheck,
  type ExposedPath,
  exposedPathsAndChecks,
  isL7Protocol,
  type PublicListener,
  type SidecarConfig,
} from '#mesh'
import { typed } from '../messages.ts'
import { anyServiceSanMatchers, callerSanMatchers } from './caller-sans.ts'
import { httpConnectionManager, singleClusterRoutes, tcpProxy } from './http-manager.ts'
import { inboundConnectionManager } from './inbound-http.ts'
import { networkRbacFilter } from './intentions.ts'
import { jwksClusters } from './json-web-tokens.ts'
import type { Cluster, Filter, FilterChain, HttpFilter, Listener, TransportSocket } from './kinds.ts'
import { rateLimitFilter, withRateLimits } from './rate-limits.ts'
import { downstreamTls } from './tls.ts'
import { addressOf, connectionBalance, ORIGINAL_DESTINATION, seconds, speaksHttp2, TLS_INSPECTOR } from './values.ts'

export const LOCAL_APP_CLUSTER = 'local_app'
const PUBLIC_LISTENER = 'public_listener'
/**
 * Extracts the downstream service's SPIFFE ID from the XFCC header that Envoy adds, so that logs and filters can use
 * the ID's components.
 */
const CALLER_SPIFFE_ID_REGEX = '.*URI=spiffe://([^/]+.[^/]+)(?:/ap/([^/]+))?/ns/([^/]+)/dc/([^/]+)/svc/([^/;,]+).*'
const CALLER_PARTS = ['trust-domain', 'partition', 'namespace', 'datacenter', 'service']

/** Builds the public listener, which accepts mTLS connections from the mesh. */
export function publicListener(proxyConfig: SidecarConfig): Listener {
  const { Public, Config } = proxyConfig
  const atOwnPort: FilterChain = {
    filter_chain_match: { destination_port: Public.LocalApp.Port },
    filters: [tcpProxy('permissive_public_listener', { cluster: LOCAL_APP_CLUSTER })],
  }
  const listener_filters = [
    ...(Public.Permissive ? [ORIGINAL_DESTINATION] : []),
    ...(Public.Ports.length > 0 ? [TLS_INSPECTOR] : []),
  ]
  return {
    name: Public.Name,
    address: addressOf(Public),
    filter_chains: [
      defaultPortChain(proxyConfig),
      ...namedPortChains(proxyConfig),
      ...(Public.Permissive ? [atOwnPort] : []),
    ],
    ...(listener_filters.length > 0 ? { listener_filters } : {}),
    traffic_direction: 'INBOUND',
    ...connectionBalance(Config['balance_inbound_connections']),
  }
}

/** The filter chain for connections that select no named port. */
function defaultPortChain(proxyConfig: SidecarConfig): FilterChain {
  const { Public, Service, TLS, Config, TrustDomain } = proxyConfig
  const callers = isL7Protocol(Public.Protocol)
    ? anyServiceSanMatchers(TrustDomain)
    : callerSanMatchers(Public, TrustDomain)
  return {
    filters: publicFilters(Public, Config, { namesCaller: isCallerRead(proxyConfig) }),
    transport_socket: downstreamTls(Service, alpnProtocols(Public), TLS.Incoming, callers),
  }
}

/**
 * Whether an extension, or a log or tracing format that uses metadata, could read the components of the downstream
 * service's SPIFFE ID. If nothing reads them, the SPIFFE ID is not parsed, because parsing costs more than everything
 * else that a sidecar does per request.
 */
const isCallerRead = ({ Extensions, AccessLogs, Config }: SidecarConfig): boolean =>
  Extensions.length > 0 ||
  [AccessLogs.JSONFormat, AccessLogs.TextFormat, Config['envoy_listener_tracing_json']].some((text) =>
    /metadata/i.test(String(text)),
  )

/**
 * Filter chains for named ports. The default port gets the same L7 filters as the service. Other ports are proxied at
 * L4, so their connections are denied if a required extension must inspect HTTP requests.
 */
function namedPortChains(proxyConfig: SidecarConfig): FilterChain[] {
  const { Public, Service, TLS, Config, TrustDomain } = proxyConfig
  const isGuarded = proxyConfig.Extensions.some(({ Required }) => Required)
  const named = Public.Ports.flatMap(({ Name, SNI, Port }): FilterChain[] => {
    const filter_chain_match = { server_names: [SNI.toLowerCase()] }
    if (Port === Public.LocalApp.Port) return [{ filter_chain_match, ...defaultPortChain(proxyConfig) }]
    if (isGuarded) return []
    const filters = publicFilters({ ...Public, Protocol: 'tcp' }, Config, { cluster: namedPortClusterName(Name) })
    const transport_socket = downstreamTls(Service, [], TLS.Incoming, callerSanMatchers(Public, TrustDomain))
    return [{ filter_chain_match, filters, transport_socket }]
  })
  return [...named, ...unservedPortChains(proxyConfig)]
}

/** A filter chain that denies connections to any named port that no other filter chain serves. */
export function unservedPortChains({ Public, Service, TLS, TrustDomain }: SidecarConfig): FilterChain[] {
  const [first] = Public.Ports
  if (!first) return []
  const nobody = { ...Public, Protocol: 'tcp', DefaultAllow: false, Rules: [] }
  return [
    {
      filter_chain_match: { server_names: [`*${first.SNI.slice(first.Name.length).toLowerCase()}`] },
      filters: [networkRbacFilter(nobody), tcpProxy(PUBLIC_LISTENER, { cluster: LOCAL_APP_CLUSTER })],
      transport_socket: downstreamTls(Service, [], TLS.Incoming, callerSanMatchers(nobody, TrustDomain)),
    },
  ]
}

/** The cluster name for a named port. */
export const namedPortClusterName = (name: string) => `${LOCAL_APP_CLUSTER}_${name}`

/** The ALPN protocols that an L7 listener offers. */
export const alpnProtocols = ({ Protocol }: PublicListener): readonly string[] =>
  !isL7Protocol(Protocol) ? [] : speaksHttp2(Protocol) ? ['h2', 'http/1.1'] : ['http/1.1']

function publicFilters(
  listener: PublicListener,
  config: SidecarConfig['Config'],
  { cluster = LOCAL_APP_CLUSTER, namesCaller = false },
): Filter[] {
  const { Protocol, LocalApp, MaxInboundConnections, RateLimits } = listener
  const limit: Filter[] =
    MaxInboundConnections === 0
      ? []
      : [
          {
            name: 'envoy.filters.network.connection_limit',
            typed_config: typed('envoy.extensions.filters.network.connection_limit.v3.ConnectionLimit', {
              stat_prefix: 'inbound_connection_limit',
              max_connections: MaxInboundConnections,
            }),
          },
        ]
  if (!isL7Protocol(Protocol)) return [...limit, networkRbacFilter(listener), tcpProxy(PUBLIC_LISTENER, { cluster })]
  const forwardsCaller = Protocol !== 'grpc'
  // A timeout configured as 0 is disabled; an unset timeout uses Envoy's default.
  const isTimed = LocalApp.RequestTimeoutMs > 0 || 'local_request_timeout_ms' in config
  const isIdleTimed = LocalApp.IdleTimeoutMs > 0 || 'local_idle_timeout_ms' in config
  const manager = inboundConnectionManager({
    statPrefix: PUBLIC_LISTENER,
    protocol: Protocol,
    routes: withRateLimits(
      singleClusterRoutes(PUBLIC_LISTENER, PUBLIC_LISTENER, LOCAL_APP_CLUSTER, {
        ...(isTimed ? { timeout: seconds(LocalApp.RequestTimeoutMs) } : {}),
        ...(isIdleTimed ? { idle_timeout: seconds(LocalApp.IdleTimeoutMs) } : {}),
      }),
      RateLimits,
    ),
    mesh: listener,
    access: listener,
    forwardsCaller,
    filters: [
      ...rateLimitFilter(RateLimits),
      ...(forwardsCaller && !listener.HidesCaller && namesCaller ? [callerToMetadata()] : []),
    ],
  })
  return [...limit, manager]
}

const callerToMetadata = (): HttpFilter => ({
  name: 'envoy.filters.http.header_to_metadata',
  typed_config: typed('envoy.extensions.filters.http.header_to_metadata.v3.Config', {
    request_rules: CALLER_PARTS.map((key, index) => ({
      header: 'x-forwarded-client-cert',
      on_header_present: {
        metadata_namespace: 'consul',
        key,
        regex_value_rewrite: { pattern: { regex: CALLER_SPIFFE_ID_REGEX }, substitution: `\\${index + 1}` },
      },
    })),
  }),
})

/** Returns the clusters for the local application: its main port, its named ports, and the ports of exposed paths. */
export function applicationClusters(proxyConfig: SidecarConfig): Cluster[] {
  const { Public } = proxyConfig
  const { LocalApp, MaxInboundConnections, Protocol } = Public
  const app = {
    ...staticCluster(LOCAL_APP_CLUSTER, addressOf(LocalApp), LocalApp.ConnectTimeoutMs, Protocol),
    ...(MaxInboundConnections === 0
      ? {}
      : { circuit_breakers: { thresholds: [{ max_connections: MaxInboundConnections }] } }),
  }
  const others = exposedPathsAndChecks(proxyConfig).filter((path) => !usesLocalAppCluster(Public, path))
  const ports = new Map(others.map((path) => [path.LocalPathPort, path.Protocol]))
  const exposed = [...ports].map(([Port, protocol]) => ({
    ...staticCluster(
      exposedCluster(Port),
      addressOf({ Address: LocalApp.Address, Port }),
      LocalApp.ConnectTimeoutMs,
      protocol,
    ),
    ...(protocol === 'https' ? { transport_socket: ANY_CERTIFICATE } : {}),
  }))
  const named = Public.Ports.filter(({ Port }) => Port !== LocalApp.Port).map(({ Name, Port }) =>
    staticCluster(
      namedPortClusterName(Name),
      addressOf({ Address: LocalApp.Address, Port }),
      LocalApp.ConnectTimeoutMs,
      'tcp',
    ),
  )
  return [app, ...named, ...exposed, ...jwksClusters(Public)]
}

/** A static cluster for one local address. */
function staticCluster(
  name: string,
  address: ReturnType<typeof addressOf>,
  connectTimeoutMs: number,
  protocol: string,
): Cluster {
  return {
    name,
    type: 'STATIC',
    connect_timeout: seconds(connectTimeoutMs),
    load_assignment: { cluster_name: name, endpoints: [{ lb_endpoints: [{ endpoint: { address } }] }] },
    ...http2Options(protocol),
  }
}

/** Enables HTTP/2 on a cluster whose protocol requires it. */
export const http2Options = (protocol: string): Pick<Cluster, 'typed_extension_protocol_options'> =>
  speaksHttp2(protocol)
    ? {
        typed_extension_protocol_options: {
          'envoy.extensions.upstreams.http.v3.HttpProtocolOptions': typed(
            'envoy.extensions.upstreams.http.v3.HttpProtocolOptions',
            { explicit_http_config: { http2_protocol_options: {} } },
          ),
        },
      }
    : {}

const exposedCluster = (port: number) => `exposed_cluster_${port}`

/**
 * Whether an exposed path can use the main application cluster. The path must be on the application's main port and use
 * no TLS. It must also not require HTTP/2 if the application uses HTTP/1.1.
 */
const usesLocalAppCluster = ({ LocalApp, Protocol }: PublicListener, path: ExposedPath): boolean =>
  path.LocalPathPort === LocalApp.Port &&
  path.Protocol !== 'https' &&
  (speaksHttp2(Protocol) || !speaksHttp2(path.Protocol))

/**
 * Skips certificate verification, because the application is local and the SANs in its certificate do not match the
 * local address.
 */
const ANY_CERTIFICATE: TransportSocket = {
  name: 'tls',
  typed_config: typed('envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext', {
    common_tls_context: { tls_params: { tls_maximum_protocol_version: 'TLSv1_3' } },
  }),
}

/** Returns one listener per exposed path. These paths are reachable without mTLS. */
export function exposedListeners(proxyConfig: SidecarConfig): Listener[] {
  const { Public } = proxyConfig
  return exposedPathsAndChecks(proxyConfig).map((path) => {
    const short = path.Path.replace(/[^a-zA-Z0-9]/g, '')
    const name = `exposed_path_filter_${short}_${path.ListenerPort}`
    return {
      name: `exposed_path_${short}:${Public.Address}:${path.ListenerPort}`,
      address: addressOf({ Address: Public.Address, Port: path.ListenerPort }),
      filter_chains: [{ ...callersOf(path), filters: [exposedFilter(path, name, Public)] }],
      traffic_direction: 'INBOUND',
    }
  })
}

/** Restricts the source addresses. Other connections match no filter chain and are closed. */
function callersOf({ Callers }: ExposedCheck): Pick<FilterChain, 'filter_chain_match'> {
  if (Callers.length === 0) return {}
  const source_prefix_ranges = Callers.map((network) => {
    const [address_prefix = '', length] = network.split('/')
    return { address_prefix, prefix_len: Number(length) }
  })
  return { filter_chain_match: { source_prefix_ranges } }
}

function exposedFilter(path: ExposedPath, name: string, listener: PublicListener): Filter {
  const { Path, LocalPathPort, Protocol } = path
  const cluster = usesLocalAppCluster(listener, path) ? LOCAL_APP_CLUSTER : exposedCluster(LocalPathPort)
  const routes = [{ match: { path: Path }, route: { cluster } }]
  return httpConnectionManager({
    statPrefix: name,
    protocol: Protocol,
    routes: { name, virtual_hosts: [{ name, domains: ['*'], routes }] },
  })
}
