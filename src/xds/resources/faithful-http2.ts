/**
 * Replaces those of Envoy's HTTP/2 and gRPC defaults that clients and applications can notice. Most of them close a whole
 * connection because of one stream, and a connection between proxies carries the calls of many clients.
 */
import type { FlowScope } from './flow-control.ts'
import { FIELD_KB, HOPS, type Hop, UNLIMITED } from './hops.ts'
import type { HttpConnectionManagerConfig } from './listener-settings.ts'

type Options = NonNullable<HttpConnectionManagerConfig['http2_protocol_options']>

/** Their clients have no mesh certificate, so their listeners keep Envoy's protection against floods. */
const PUBLIC_HOPS: readonly Hop[] = ['ingress', 'exposedPath', 'kubelet']
const GRPC_BRIDGE = 'envoy.filters.http.grpc_http1_bridge'

const TOLERANT: Options = {
  override_stream_error_on_invalid_http_message: true,
  // A slow reader's buffer holds up to 75,000 of gRPC's smallest messages. The default is 10,000.
  max_outbound_frames: 250_000,
  max_consecutive_inbound_frames_with_empty_payload: 1_000,
  max_inbound_priority_frames_per_stream: 10_000,
}
/** By default, nghttp2 closes a connection after 1,000 cancelled calls, plus 33 for each second. */
const UNLIMITED_RESETS: Options = { stream_reset_burst: UNLIMITED, stream_reset_rate: UNLIMITED }

/**
 * The runtime of a sidecar. By default, Envoy closes a connection after 250 calls that were cancelled within a second,
 * as they are when deadlines expire in an overload. The value applies to all listeners, so gateways keep the default.
 */
export const SIDECAR_RUNTIME = { 'overload.premature_reset_total_stream_count': UNLIMITED }

/** Envoy rejects a limit for one header that exceeds the limit for all. */
const fieldSize = (headersKb: number, { envoy }: FlowScope): Options =>
  envoy?.http2Limits && headersKb > FIELD_KB.default
    ? { max_header_field_size_kb: Math.min(headersKb, FIELD_KB.max) }
    : {}

/** Returns the HTTP/2 options of a hop's cluster. */
export const faithfulHttp2 = (hop: Hop, scope: FlowScope): Options =>
  scope.envoy?.retryListeners ? { ...TOLERANT, ...fieldSize(HOPS[hop].server.headers.kilobytes, scope) } : {}

/** Changes a hop's connection manager. That changes the listener, so it needs a new proxy. */
export function withFaithfulHttp2<T extends HttpConnectionManagerConfig>(hop: Hop, own: T, scope: FlowScope): T {
  if (hop === 'revocation') return own
  const { envoy } = scope
  const options: Options = PUBLIC_HOPS.includes(hop)
    ? // In a sidecar, only nghttp2 still limits cancelled calls.
      { ...(hop !== 'ingress' && !envoy?.defaultsToNghttp2 && { use_oghttp2_codec: false }) }
    : {
        ...TOLERANT,
        ...(envoy?.http2Limits && UNLIMITED_RESETS),
        // Only a port of HTTP/2 has these options. For an HTTP/1.1 application, the upgrade would lack its key.
        ...(own.http2_protocol_options && { allow_connect: true }),
      }
  const size = fieldSize(own.max_request_headers_kb ?? HOPS[hop].client.headers.kilobytes, scope)
  return {
    ...own,
    http2_protocol_options: { ...options, ...size, ...own.http2_protocol_options },
    // For an HTTP/1.1 client, the bridge buffers a whole stream, and turns an error's status into 503.
    http_filters: own.http_filters?.filter(({ name }) => name !== GRPC_BRIDGE),
  }
}
