/**
 * The parts of a sidecar that serve cluster peers. Each peer has its own filter chain for a service's main port, with its
 * own roots, intentions, rate limit buckets and lanes. No other chain learns the peer's roots.
 */
import type { InboundPeer, InboundPort, InboundService, ProxyConfig, PublicListener, RateLimit } from '#mesh'
import type { FilterChain, Secret, TransportSocket } from '../kinds.ts'
import { mapTerminalFilters } from '../listener-settings.ts'
import { commonTlsContextOf, sdsSecret, withCommonTlsFields } from '../tls/tls.ts'

/** Separates a service's or cluster's name from a peer's. It starts the name of a peer's secret. */
export const PEER_MARK = '~peer~'
/** A gateway passes TLS through, so a pooled connection would otherwise never reach a new instance. */
const MAX_CONNECTION_AGE = '300s'
/** Inside the mesh, an ingress gateway vouches for these. */
const UNTRUSTED_HEADERS = [
  'forwarded',
  'x-forwarded-for',
  'x-forwarded-host',
  'x-forwarded-port',
  'x-real-ip',
  'x-envoy-external-address',
]

/** It has the ID, so that a later peering of the same name inherits no connection. */
const suffixOf = ({ Name, ID }: InboundPeer) => `${PEER_MARK}${Name}~${ID}`

/** The name of a peer's filter chain, and of the intention policy that it enforces. */
export const peerChainName = ({ Service }: InboundService, peer: InboundPeer): string => Service + suffixOf(peer)

const PEER_POLICY = new RegExp(`${PEER_MARK}([a-z0-9-]+)~[^~:]+$`)

/** Returns the peer in the name of a filter chain or policy, and the suffix that has it; undefined for any other name. */
export function peerInName(name = ''): { readonly peer: string; readonly suffix: string } | undefined {
  const [suffix, peer] = PEER_POLICY.exec(name) ?? []
  return suffix && peer ? { peer, suffix } : undefined
}

/** Returns the peers that may connect to a port. */
export const peersOfPort = ({ isMain, service }: InboundPort): readonly InboundPeer[] => (isMain && service.Peers) || []

/** Whether a transport socket verifies a peer's identity. */
export const isPeerTls = (socket: TransportSocket | undefined): boolean =>
  commonTlsContextOf(socket)?.combined_validation_context?.validation_context_sds_secret_config?.name?.startsWith(
    PEER_MARK,
  ) ?? false

export const peerRootsSecret = (peer: InboundPeer): Secret => ({
  name: suffixOf(peer),
  validation_context: { trusted_ca: { inline_string: peer.Roots.map((pem) => `${pem.trimEnd()}\n`).join('') } },
})

/** A limit for a named caller means this mesh's service of that name. */
const withoutNamedCallers = (limit: RateLimit): RateLimit[] =>
  limit.PerSecond > 0 || limit.PerCaller ? [{ ...limit, Callers: [] }] : []

/** Returns a service's listener as a peer sees it. */
export const peerListenerOf = ({ Public }: InboundService, { Rules, JwtProviders }: InboundPeer): PublicListener => ({
  ...Public,
  Rules,
  JwtProviders,
  DefaultAllow: false,
  IsAudited: false,
  RateLimits: Public.RateLimits.flatMap(withoutNamedCallers),
})

/** Completes a filter chain that was built from peerListenerOf() and the peer's trust domain. */
export function asPeerChain(chain: FilterChain, service: InboundService, peer: InboundPeer): FilterChain {
  const socket = chain.transport_socket!
  const combined_validation_context = {
    ...commonTlsContextOf(socket)?.combined_validation_context,
    validation_context_sds_secret_config: sdsSecret(suffixOf(peer)),
  }
  const { filters } = mapTerminalFilters(chain, (manager) => ({
    ...manager,
    route_config: { ...manager.route_config, request_headers_to_remove: UNTRUSTED_HEADERS },
    common_http_protocol_options: {
      ...manager.common_http_protocol_options,
      max_connection_duration: MAX_CONNECTION_AGE,
    },
    // The handshake restricts only the URI. The peer chooses its certificate's other names freely.
    ...(manager.forward_client_cert_details && { set_current_client_cert_details: { uri: true } }),
  }))
  const transport_socket = withCommonTlsFields(socket, { combined_validation_context })
  return { name: peerChainName(service, peer), filters, transport_socket }
}

/** Removes all peers from a config. Returns the same object if it has none. */
export function withoutPeers(config: ProxyConfig): ProxyConfig {
  if (config.Kind !== 'connect-proxy' || !config.Services.some(({ Peers }) => Peers)) return config
  const alone = ({ Peers: _, ...service }: InboundService) => service
  const [first, ...others] = config.Services
  return { ...config, Services: [alone(first), ...others.map(alone)] }
}
