/**
 * A sidecar's inbound resources: the public mTLS listener and the clusters for the local application.
 */
import {
  type InboundPeer,
  type InboundPort,
  type InboundService,
  inboundPolicyOf,
  isL7Protocol,
  type PublicListener,
  podFactsIn,
  primaryService,
  type SidecarConfig,
  XFCC_CERTIFICATES_CONFIG_KEY,
} from '#mesh'
import { packAny } from '../../messages.ts'
import { anyServiceSanMatchers, callerSanMatchers } from '../authorization/caller-sans.ts'
import { networkRbacFilter } from '../authorization/intentions.ts'
import { withClientHttpVersion } from '../cluster.ts'
import { singleClusterRoutes, tcpProxyFilter } from '../http-manager.ts'
import type { Cluster, Filter, FilterChain, HttpFilter, Listener } from '../kinds.ts'
import type { RenderContext } from '../render-context.ts'
import { alpnProtocols, downstreamMtlsSocket } from '../tls/tls.ts'
import { buildEnvoyAddress, connectionBalanceConfig, msToProtoDuration, ORIGINAL_DST_FILTER } from '../values.ts'
import { inboundPortClusterName, usesPerServiceResourceNames } from './inbound-groups.ts'
import { inboundConnectionManager } from './inbound-http.ts'
import {
  acceptsPlaintext,
  CLOSE_CONNECTION_CHAIN,
  inboundFilterChainMatching,
  inboundFilterChainName,
  permissiveFilterChainName,
  selectsInboundPortBySni,
} from './inbound-selection.ts'
import { LOCAL_APP_CLUSTER, localAppAtPort, localAppCluster } from './local-cluster.ts'
import { asPeerChain, peerListenerOf, peersOfPort } from './peer-chains.ts'
import { rateLimitFilter, supportedRateLimits, withRateLimits } from './rate-limits.ts'

const PUBLIC_LISTENER = 'public_listener'
export const PERMISSIVE_STAT_PREFIX = 'permissive_public_listener'
/**
 * Extracts the downstream service's SPIFFE ID from the XFCC header that Envoy adds, so that logs and filters can use
 * the ID's components.
 */
const CALLER_SPIFFE_ID_REGEX = '.*URI=spiffe://([^/]+.[^/]+)(?:/ap/([^/]+))?/ns/([^/]+)/dc/([^/]+)/svc/([^/;,]+).*'
const CALLER_PARTS = ['trust-domain', 'partition', 'namespace', 'datacenter', 'service']

/** Builds the public listener, which accepts mTLS connections from the mesh. */
export function publicListener(
  proxyConfig: SidecarConfig,
  ports: readonly InboundPort[],
  context: RenderContext,
): Listener {
  const { Public, Config } = primaryService(proxyConfig)
  return {
    name: Public.Name,
    address: buildEnvoyAddress(Public),
    ...(selectsInboundPortBySni(proxyConfig)
      ? selectedChains(proxyConfig, ports, context)
      : mainPortChains(proxyConfig, ports[0], context)),
    traffic_direction: 'INBOUND',
    ...connectionBalanceConfig(Config['balance_inbound_connections']),
  }
}

function mainPortChains(proxyConfig: SidecarConfig, main: InboundPort | undefined, context: RenderContext): Listener {
  if (!main) return { filter_chains: [CLOSE_CONNECTION_CHAIN] }
  if (!acceptsPlaintext(main)) return { filter_chains: [meshChain(proxyConfig, main, context)] }
  const atOwnPort = { filter_chain_match: { destination_port: main.port }, ...plaintextChain(main) }
  return { filter_chains: [meshChain(proxyConfig, main, context), atOwnPort], listener_filters: [ORIGINAL_DST_FILTER] }
}

const selectedChains = (
  proxyConfig: SidecarConfig,
  ports: readonly InboundPort[],
  context: RenderContext,
): Listener => ({
  filter_chains: [
    ...ports.map((port) => ({ name: inboundFilterChainName(port), ...meshChain(proxyConfig, port, context) })),
    ...ports.flatMap((port) =>
      peersOfPort(port).map((peer) => asPeerChain(meshChain(proxyConfig, port, context, peer), port.service, peer)),
    ),
    ...ports
      .filter(acceptsPlaintext)
      .map((port) => ({ name: permissiveFilterChainName(port), ...plaintextChain(port) })),
    CLOSE_CONNECTION_CHAIN,
  ],
  ...inboundFilterChainMatching(proxyConfig, ports),
})

const plaintextChain = (port: InboundPort): FilterChain => ({
  filters: [tcpProxyFilter('application', PERMISSIVE_STAT_PREFIX, { cluster: inboundPortClusterName(port) })],
})

/** The filter chain for mTLS connections to one port, from this mesh or from a peer. */
function meshChain(
  proxyConfig: SidecarConfig,
  port: InboundPort,
  context: RenderContext,
  peer?: InboundPeer,
): FilterChain {
  const [{ TLS }, { TrustDomain }] = [proxyConfig, peer ?? proxyConfig]
  const { Service } = port.service
  const Public = peer ? peerListenerOf(port.service, peer) : inboundPolicyOf(port).listener
  const RateLimits = supportedRateLimits(Public.RateLimits, context)
  const listener = { ...Public, RateLimits, Protocol: port.protocol, Untimed: port.isUntimed }
  const callers = isL7Protocol(port.protocol)
    ? anyServiceSanMatchers(TrustDomain)
    : callerSanMatchers(Public, TrustDomain)
  const namesCaller = isCallerRead(proxyConfig, port.service)
  return {
    filters: publicFilters(listener, port.service.Config, { cluster: inboundPortClusterName(port), namesCaller }),
    transport_socket: downstreamMtlsSocket(Service, alpnProtocols(port.protocol), TLS.Incoming, callers),
  }
}

/**
 * Whether anything could read the components of the downstream service's SPIFFE ID. Possible readers are extensions,
 * and log or tracing formats that use metadata. If nothing reads them, the SPIFFE ID is not parsed, because parsing
 * costs more than everything else that a sidecar does per request.
 */
const isCallerRead = ({ AccessLogs, Config }: SidecarConfig, { Extensions }: InboundService): boolean =>
  Extensions.length > 0 ||
  [AccessLogs.JSONFormat, AccessLogs.TextFormat, Config['envoy_listener_tracing_json']].some((text) =>
    /metadata/i.test(String(text)),
  )

/**
 * A filter chain that denies connections to any named port. It is added to escape-hatch listeners, which serve only the
 * main port.
 */
export function filterChainsDenyingNamedPorts(proxyConfig: SidecarConfig): FilterChain[] {
  const { TLS, TrustDomain } = proxyConfig
  const { Public, Service } = primaryService(proxyConfig)
  const [first] = Public.Ports
  if (!first) return []
  const nobody = { ...Public, Protocol: 'tcp', DefaultAllow: false, Rules: [] }
  return [
    {
      filter_chain_match: { server_names: [`*${first.SNI.slice(first.Name.length).toLowerCase()}`] },
      filters: [
        networkRbacFilter(nobody),
        tcpProxyFilter('application', PUBLIC_LISTENER, { cluster: LOCAL_APP_CLUSTER }),
      ],
      transport_socket: downstreamMtlsSocket(Service, [], TLS.Incoming, callerSanMatchers(nobody, TrustDomain)),
    },
  ]
}

/** By default, this applies to the services of pods with a fixed identity. */
const omitsCertificates = (config: SidecarConfig['Config']): boolean =>
  String(config[XFCC_CERTIFICATES_CONFIG_KEY] ?? !podFactsIn(config).sharesIntentions) === 'false'

function publicFilters(
  listener: PublicListener,
  config: SidecarConfig['Config'],
  { cluster, namesCaller }: { readonly cluster: string; readonly namesCaller: boolean },
): Filter[] {
  const { Protocol, LocalApp, MaxInboundConnections, RateLimits, Untimed } = listener
  const limit: Filter[] =
    MaxInboundConnections === 0
      ? []
      : [
          {
            name: 'envoy.filters.network.connection_limit',
            typed_config: packAny('envoy.extensions.filters.network.connection_limit.v3.ConnectionLimit', {
              stat_prefix: 'inbound_connection_limit',
              max_connections: MaxInboundConnections,
            }),
          },
        ]
  if (!isL7Protocol(Protocol))
    return [...limit, networkRbacFilter(listener), tcpProxyFilter('application', PUBLIC_LISTENER, { cluster })]
  const forwardsCaller = Protocol !== 'grpc'
  // A timeout configured as 0 is disabled; an unset timeout uses Envoy's default, unless `Untimed` disables that
  // default.
  const isTimed = Untimed || LocalApp.RequestTimeoutMs > 0 || 'local_request_timeout_ms' in config
  const isIdleTimed = Untimed || LocalApp.IdleTimeoutMs > 0 || 'local_idle_timeout_ms' in config
  const manager = inboundConnectionManager('application', {
    statPrefix: PUBLIC_LISTENER,
    protocol: Protocol,
    routes: withRateLimits(
      singleClusterRoutes(PUBLIC_LISTENER, PUBLIC_LISTENER, cluster, {
        ...(isTimed ? { timeout: msToProtoDuration(LocalApp.RequestTimeoutMs) } : {}),
        ...(isIdleTimed ? { idle_timeout: msToProtoDuration(LocalApp.IdleTimeoutMs) } : {}),
      }),
      RateLimits,
    ),
    mesh: listener,
    access: listener,
    forwardsCaller,
    omitsCertificates: omitsCertificates(config),
    filters: [
      ...rateLimitFilter(RateLimits),
      ...(forwardsCaller && !listener.HidesCaller && namesCaller ? [callerToMetadata()] : []),
    ],
  })
  return [...limit, manager]
}

const callerToMetadata = (): HttpFilter => ({
  name: 'envoy.filters.http.header_to_metadata',
  typed_config: packAny('envoy.extensions.filters.http.header_to_metadata.v3.Config', {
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

/** Returns one cluster per application port. */
export const inboundPortClusters = (ports: readonly InboundPort[]): Cluster[] =>
  ports.map((each) => {
    const { service, port, protocol, isMain } = each
    const { LocalApp, MaxInboundConnections: max_connections } = service.Public
    const isLimited = max_connections > 0 && (isMain || isL7Protocol(protocol) || usesPerServiceResourceNames(service))
    const app = isMain ? LocalApp : localAppAtPort(LocalApp, port)
    const limits = isLimited ? { circuit_breakers: { thresholds: [{ max_connections }] } } : {}
    const cluster = localAppCluster('application', inboundPortClusterName(each), app, protocol, limits)
    const kept = podFactsIn(service.Config).keepHttpVersionPorts
    return protocol === 'http' && kept.includes(port) ? withClientHttpVersion(cluster) : cluster
  })
