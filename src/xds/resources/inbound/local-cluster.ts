/**
 * The Envoy cluster for one port of a sidecar's local application.
 */
import type { LocalApp } from '#mesh'
import { type Message, packAny } from '../../messages.ts'
import type { Cluster, TransportSocket } from '../kinds.ts'
import { buildEnvoyAddress, msToProtoDuration, speaksHttp2 } from '../values.ts'

/** The cluster for the application's main port. */
export const LOCAL_APP_CLUSTER = 'local_app'

/** Returns a copy of the local application's settings with a different TCP port. */
export const localAppAtPort = (app: LocalApp, Port: number): LocalApp => ({ ...app, Port, SocketPath: '' })

/** Builds a static cluster for the application's address. */
export function localAppCluster(name: string, app: LocalApp, protocol: string): Cluster {
  const fallback = buildEnvoyAddress({ Address: app.FallbackAddress, Port: app.Port })
  const endpoint = {
    address: buildEnvoyAddress(app),
    // Envoy tries the addresses in order, and moves on as soon as a connection is refused.
    ...(app.FallbackAddress && app.SocketPath === '' ? { additional_addresses: [{ address: fallback }] } : {}),
  }
  return {
    name,
    type: 'STATIC',
    connect_timeout: msToProtoDuration(app.ConnectTimeoutMs),
    load_assignment: { cluster_name: name, endpoints: [{ lb_endpoints: [{ endpoint }] }] },
    ...http2Options(protocol),
  }
}

/** Enables HTTP/2 on a cluster whose protocol requires it. */
export const http2Options = (
  protocol: string,
  http2_protocol_options: Message<'envoy.config.core.v3.Http2ProtocolOptions'> = {},
): Pick<Cluster, 'typed_extension_protocol_options'> =>
  speaksHttp2(protocol)
    ? {
        typed_extension_protocol_options: {
          'envoy.extensions.upstreams.http.v3.HttpProtocolOptions': packAny(
            'envoy.extensions.upstreams.http.v3.HttpProtocolOptions',
            { explicit_http_config: { http2_protocol_options } },
          ),
        },
      }
    : {}

/**
 * Skips certificate verification, because the application is local and the SANs in its certificate do not match the
 * local address.
 */
export const UNVERIFIED_TLS_SOCKET: TransportSocket = {
  name: 'tls',
  typed_config: packAny('envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext', {
    common_tls_context: { tls_params: { tls_maximum_protocol_version: 'TLSv1_3' } },
  }),
}
