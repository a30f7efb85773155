/**
 * The Envoy cluster for one port of a sidecar's local application.
 */
import type { LocalApp } from '#mesh'
import { buildCluster, type ClusterFields, upstreamTlsSocket } from '../cluster.ts'
import type { Hop } from '../hops.ts'
import type { Cluster, TransportSocket } from '../kinds.ts'
import { buildEnvoyAddress } from '../values.ts'

/** The cluster for the application's main port. */
export const LOCAL_APP_CLUSTER = 'local_app'

/** Returns a copy of the local application's settings with a different TCP port. */
export const localAppAtPort = (app: LocalApp, Port: number): LocalApp => ({ ...app, Port, SocketPath: '' })

/** Builds a static cluster for the application's address. Only exposed paths and probes can use `https`. */
export function localAppCluster(
  hop: Hop,
  name: string,
  app: LocalApp,
  protocol: string,
  more?: ClusterFields,
): Cluster {
  const fallback = buildEnvoyAddress({ Address: app.FallbackAddress, Port: app.Port })
  const endpoint = {
    address: buildEnvoyAddress(app),
    // Envoy tries the addresses in order, and moves on as soon as a connection is refused.
    ...(app.FallbackAddress && app.SocketPath === '' ? { additional_addresses: [{ address: fallback }] } : {}),
  }
  const options = { name, endpoints: [endpoint], connectTimeoutMs: app.ConnectTimeoutMs, protocol }
  const usesTls = protocol === 'https' && hop !== 'application'
  const tls = usesTls && { protocol: 'http', transport_socket: unverifiedTlsSocket() }
  return buildCluster(hop, { ...options, ...tls }, more)
}

/**
 * Skips certificate verification, because the application is local and the SANs in its certificate do not match the
 * local address.
 */
export const unverifiedTlsSocket = (alpn?: string): TransportSocket =>
  upstreamTlsSocket({
    common_tls_context: {
      tls_params: { tls_maximum_protocol_version: 'TLSv1_3' },
      ...(alpn && { alpn_protocols: [alpn] }),
    },
  })
