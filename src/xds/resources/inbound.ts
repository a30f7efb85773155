/**
 * A sidecar's inbound resources: the public mTLS listener and the clusters for the local application.
 */
import { isL7Protocol, type PublicListener, type SidecarConfig } from '#mesh'
import { typed } from '../messages.ts'
import { anyServiceSanMatchers, callerSanMatchers } from './caller-sans.ts'
import { exposedClusters } from './exposed-paths.ts'
import { singleClusterRoutes, tcpProxy } from './http-manager.ts'
import { inboundConnectionManager } from './inbound-http.ts'
import { networkRbacFilter } from './intentions.ts'
import { jwksClusters } from './json-web-tokens.ts'
import type { Cluster, Filter, FilterChain, HttpFilter, Listener } from './kinds.ts'
import { atPort, LOCAL_APP_CLUSTER, localCluster } from './local-cluster.ts'
import { rateLimitFilter, withRateLimits } from './rate-limits.ts'
import { downstreamTls } from './tls.ts'
import { addressOf, connectionBalance, ORIGINAL_DESTINATION, seconds, speaksHttp2, TLS_INSPECTOR } from './values.ts'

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
    ...localCluster(LOCAL_APP_CLUSTER, LocalApp, Protocol),
    ...(MaxInboundConnections === 0
      ? {}
      : { circuit_breakers: { thresholds: [{ max_connections: MaxInboundConnections }] } }),
  }
  const named = Public.Ports.filter(({ Port }) => Port !== LocalApp.Port).map(({ Name, Port }) =>
    localCluster(namedPortClusterName(Name), atPort(LocalApp, Port), 'tcp'),
  )
  return [app, ...named, ...exposedClusters(proxyConfig), ...jwksClusters(Public)]
}
