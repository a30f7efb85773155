/**
 * Post-quantum hybrid key exchange (X25519MLKEM768), which protects recorded traffic against future quantum computers.
 * Envoy offers the hybrid group first, and uses it if the peer supports it too.
 */
import type { ProxyConfig } from '#mesh'
import type { Message } from '../../messages.ts'
import type { Cluster, Listener, ProxyResources, TransportSocket } from '../kinds.ts'
import { mapFilterChains } from '../listener-settings.ts'
import { isVersionAtLeast, type RenderContext } from '../render-context.ts'

const GROUPS = ['X25519MLKEM768', 'X25519', 'P-256']
/**
 * The oldest Envoy version known to accept these key exchange groups. An Envoy that does not accept them would reject
 * every resource that uses TLS.
 */
const MIN_ENVOY_VERSION = [1, 36, 2]
/**
 * The TLS library that supports these key exchange groups. FIPS builds use a different library with different groups.
 */
const SUPPORTED_TLS_LIBRARY = 'BoringSSL'

/**
 * Adds the key exchange groups to every TLS context that does not configure its own groups, if this Envoy supports the
 * hybrid groups.
 */
export function withHybridKeyExchange(
  _: ProxyConfig,
  resources: ProxyResources,
  { envoy }: RenderContext,
): ProxyResources {
  if (envoy.tls !== SUPPORTED_TLS_LIBRARY || !isVersionAtLeast(envoy.version, MIN_ENVOY_VERSION)) return resources
  return {
    ...resources,
    clusters: resources.clusters.map(
      (cluster): Cluster =>
        cluster.transport_socket ? { ...cluster, ...withGroups(cluster, ALLOW_TLS_1_3) } : cluster,
    ),
    listeners: resources.listeners.map(
      (listener): Listener =>
        mapFilterChains(listener, (chain) => (chain.transport_socket ? { ...chain, ...withGroups(chain) } : chain)),
    ),
  }
}

type Context = Message<'envoy.extensions.transport_sockets.tls.v3.CommonTlsContext'>
type Parameters = NonNullable<Context['tls_params']>

/**
 * Enables TLS 1.3, which hybrid key exchange needs. As a client, Envoy uses TLS 1.3 only if it is explicitly enabled.
 */
const ALLOW_TLS_1_3: Parameters = { tls_maximum_protocol_version: 'TLSv1_3' }

/**
 * Adds the key exchange groups to a transport socket.
 *
 * @param more - default TLS parameters. A TLS version that the user set takes precedence. The defaults are ignored if
 *   the user set cipher suites, because cipher suites imply TLS 1.2.
 */
function withGroups(
  { transport_socket: socket }: { readonly transport_socket?: TransportSocket },
  more: Parameters = {},
): { readonly transport_socket?: TransportSocket } {
  const config = socket?.typed_config
  const common = config?.['common_tls_context'] as Context | undefined
  const configured = common?.tls_params
  if (!config || !common || configured?.ecdh_curves) return socket ? { transport_socket: socket } : {}
  const tls_params = { ...(configured?.cipher_suites ? {} : more), ...configured, ecdh_curves: GROUPS }
  const common_tls_context: Context = { ...common, tls_params }
  return { transport_socket: { ...socket, typed_config: { ...config, common_tls_context } } }
}
