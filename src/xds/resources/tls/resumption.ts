/**
 * TLS session resumption between proxies.
 *
 * A resumed handshake verifies no client certificate. That is safe because each Envoy encrypts tickets with a key that
 * lives in its TLS context, and builds a new context whenever its CAs or allowed SANs change. A key that all instances
 * of a service shared would resume more sessions, but outlive those changes. Only a certificate's expiry changes no
 * context, and so needs a check of its own.
 *
 * A ticket is thus good for one instance. A caller finds it again by that instance's SNI (mesh/instance-routing.ts).
 */
import type { EnvoyFeatures, ProxyConfig } from '#mesh'
import { checksCertificatePerConnection, typedStruct } from '../authorization/issuer-rbac.ts'
import { isPeerTls } from '../inbound/peer-chains.ts'
import type { Cluster, Filter, FilterChain, ProxyResources } from '../kinds.ts'
import { mapFilterChains } from '../listener-settings.ts'
import type { RenderContext } from '../render-context.ts'
import { isMeshTls } from './issuer-secrets.ts'
import { sendsHostSni } from './tls.ts'

/** Envoy uses a TLS 1.3 ticket once, so with its default of one ticket, only the first connection of a burst resumes. */
const MAX_SESSION_KEYS = 32
/**
 * All SNIs of a cluster share one LRU cache, to which each handshake adds two tickets, so this suffices for 64 instances.
 * It does not follow their number, because a changed cluster loses its connection pools, its ejections and this cache.
 */
const MAX_SESSION_KEYS_BY_SNI = 128

function caching(cluster: Cluster, envoy: EnvoyFeatures): Cluster {
  const socket = cluster.transport_socket
  if (!isMeshTls(socket)) return cluster
  const size = envoy.cachesSessionsBySni && sendsHostSni(socket) ? MAX_SESSION_KEYS_BY_SNI : MAX_SESSION_KEYS
  const typed_config = { ...socket.typed_config!, max_session_keys: socket.typed_config?.['max_session_keys'] ?? size }
  return { ...cluster, transport_socket: { ...socket, typed_config } }
}

/** The pipeline stage that enlarges the session caches. It must precede the issuer checks, which rename the roots. */
export const withSessionCaches = (_: unknown, resources: ProxyResources, { envoy }: RenderContext): ProxyResources => ({
  ...resources,
  clusters: resources.clusters.map((cluster) => caching(cluster, envoy)),
})

/** The name of the RBAC policy that closes a connection whose session has outlived its certificate. */
export const EXPIRED_POLICY = 'expired_certificate'

/** Filter state with two times, in a format that sorts as text. */
const TIMES = { caller_expires: 'DOWNSTREAM_PEER_CERT_V_END', caller_connected: 'START_TIME' }

const filterStateExpression = (string_value: string, id: number) => ({
  id,
  call_expr: {
    function: '_[_]',
    args: [
      { id: id + 1, ident_expr: { name: 'filter_state' } },
      { id: id + 2, const_expr: { string_value } },
    ],
  },
})

const HAS_EXPIRED = {
  id: 1,
  call_expr: {
    function: '_<=_',
    args: [filterStateExpression('caller_expires', 10), filterStateExpression('caller_connected', 20)],
  },
}

const EXPIRY_FILTERS: readonly Filter[] = [
  {
    name: 'hanse_certificate_expiry',
    typed_config: typedStruct('envoy.extensions.filters.network.set_filter_state.v3.Config', {
      on_downstream_tls_handshake: Object.entries(TIMES).map(([object_key, command]) => ({
        object_key,
        factory_key: 'envoy.string',
        format_string: { text_format_source: { inline_string: `%${command}%` } },
      })),
    }),
  },
  {
    name: 'envoy.filters.network.rbac',
    typed_config: typedStruct('envoy.extensions.filters.network.rbac.v3.RBAC', {
      stat_prefix: EXPIRED_POLICY,
      rules: {
        action: 'DENY',
        policies: {
          [EXPIRED_POLICY]: { permissions: [{ any: true }], principals: [{ any: true }], condition: HAS_EXPIRED },
        },
      },
    }),
  },
]

/** The pipeline stage that refuses expired certificates also in resumed sessions. */
export function withExpiryChecks(
  config: ProxyConfig,
  resources: ProxyResources,
  { envoy }: RenderContext,
): ProxyResources {
  if (config.Kind !== 'connect-proxy') return resources
  const checksAll = checksCertificatePerConnection(config, envoy)
  if (!checksAll && !config.Services.some(({ Peers }) => Peers)) return resources
  const checked = (chain: FilterChain): FilterChain =>
    (checksAll && isMeshTls(chain.transport_socket)) || isPeerTls(chain.transport_socket)
      ? { ...chain, filters: [...EXPIRY_FILTERS, ...(chain.filters ?? [])] }
      : chain
  return { ...resources, listeners: resources.listeners.map((each) => mapFilterChains(each, checked)) }
}
