/**
 * Post-quantum hybrid key exchange (X25519MLKEM768), which protects recorded traffic against future quantum computers.
 * Envoy offers the hybrid group first, and uses it if the peer supports it too.
 */
import type { Cluster, FilterChain, ProxyResources } from '../kinds.ts'
import { mapFilterChains } from '../listener-settings.ts'
import type { RenderContext } from '../render-context.ts'
import { type CommonTlsContext, commonTlsContextOf, withCommonTlsFields } from './tls.ts'

const GROUPS = ['X25519MLKEM768', 'X25519', 'P-256']

/**
 * Adds the key exchange groups to every TLS context that does not configure its own groups, if this Envoy supports the
 * hybrid groups.
 */
export function withHybridKeyExchange(_: unknown, resources: ProxyResources, { envoy }: RenderContext): ProxyResources {
  if (!envoy.hybridKeyExchange) return resources
  return {
    ...resources,
    clusters: resources.clusters.map((cluster) => withGroups(cluster, ALLOW_TLS_1_3)),
    listeners: resources.listeners.map((listener) => mapFilterChains(listener, (chain) => withGroups(chain))),
  }
}

type Parameters = NonNullable<CommonTlsContext['tls_params']>

/**
 * Enables TLS 1.3, which hybrid key exchange needs. As a client, Envoy uses TLS 1.3 only if it is explicitly enabled.
 */
const ALLOW_TLS_1_3: Parameters = { tls_maximum_protocol_version: 'TLSv1_3' }

/**
 * Adds the key exchange groups to the transport socket of a cluster or a filter chain.
 *
 * @param more - default TLS parameters. A TLS version that the user set takes precedence. The defaults are ignored if
 *   the user set cipher suites, because cipher suites imply TLS 1.2.
 */
function withGroups<T extends Cluster | FilterChain>(owner: T, more: Parameters = {}): T {
  const socket = owner.transport_socket
  const common = commonTlsContextOf(socket)
  const configured = common?.tls_params
  if (!socket || !common || configured?.ecdh_curves) return owner
  const tls_params = { ...(configured?.cipher_suites ? {} : more), ...configured, ecdh_curves: GROUPS }
  return { ...owner, transport_socket: withCommonTlsFields(socket, { tls_params }) }
}
