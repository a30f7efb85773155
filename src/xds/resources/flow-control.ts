/**
 * Chooses a hop's HTTP/2 windows, stream limits and buffer limits, which decide whom a slow reader delays.
 *
 * A connection's window holds the windows of all its streams. A stream's window is also
 * Envoy's limit for the data that it has yet to send, so a stalled stream takes the windows of both its hops.
 */
import type { EnvoyFeatures, ProxyConfig } from '#mesh'
import { HOPS, type Hop, STREAM_WINDOWS, UNLIMITED } from './hops.ts'
import type { Cluster } from './kinds.ts'
import { speaksHttp2 } from './values.ts'

/** The proxy whose resources get the settings. A bootstrap's resources have none of these facts. */
export interface FlowScope {
  readonly kind?: ProxyConfig['Kind']
  readonly envoy?: EnvoyFeatures
}

/** The settings for one end of a hop. */
export interface FlowControl {
  /** Fields of its HTTP/2 protocol options. */
  readonly http2: {
    readonly max_concurrent_streams?: number
    readonly initial_stream_window_size?: number
    readonly initial_connection_window_size?: number
  }
  /** Fields of the listener or cluster itself. */
  readonly buffers?: { readonly per_connection_buffer_limit_bytes: number }
}

/** Envoy renews a connection's window only after half of it was read, so stalled streams may take the other half. */
export const STREAMS_PER_CONNECTION = Math.floor(UNLIMITED / 2 / STREAM_WINDOWS.far)

/**
 * The connection buffers of a gateway with a memory limit. The overload manager cannot reset HTTP/1.1 downloads, so each
 * must stay small. These buffers do not limit throughput, because the kernel's hold the data in flight.
 */
export const GATEWAY_BUFFERS = { per_connection_buffer_limit_bytes: 64 << 10 }
/** Envoy's default buffer limit. */
const HTTP1_RETRY_BYTES = 1 << 20

const hasGatewayBuffers = (hop: Hop, { envoy }: FlowScope) =>
  envoy?.hasMemoryLimit && (hop === 'ingress' || hop === 'externalService')

const windowsOf = (initial_stream_window_size: number) => ({
  initial_stream_window_size,
  initial_connection_window_size: UNLIMITED,
})

/** Returns the settings of a hop's listener. */
export function clientFlowControl(hop: Hop, scope: FlowScope): FlowControl {
  const { envoy } = scope
  const { http2Streams, http2Windows, streamWindow } = HOPS[hop].client
  const windows =
    envoy?.retryListeners && streamWindow
      ? windowsOf(STREAM_WINDOWS[streamWindow === 'far' && envoy.hasMemoryLimit ? 'near' : streamWindow])
      : http2Windows
  return {
    http2: { max_concurrent_streams: http2Streams, ...windows },
    ...(hasGatewayBuffers(hop, scope) && { buffers: GATEWAY_BUFFERS }),
  }
}

/** Returns the settings of a hop's cluster. */
export function serverFlowControl(hop: Hop, cluster: Cluster, scope: FlowScope): FlowControl {
  const { kind, envoy } = scope
  if (!kind) return { http2: {} }
  const isGateway = kind !== 'connect-proxy'
  const buffers = isGateway && envoy?.hasMemoryLimit && { buffers: GATEWAY_BUFFERS }
  const { far, near, small } = STREAM_WINDOWS
  const [remote, local] = isGateway || envoy?.hasMemoryLimit ? [near, small] : [far, near]
  // Envoy could not open the further connections, so calls would wait that fit on fewer.
  const limitsConnections = cluster.circuit_breakers?.thresholds?.[0]?.max_connections !== undefined
  const http2 = {
    ...windowsOf(HOPS[hop].server.isFar ? remote : local),
    ...(!limitsConnections && { max_concurrent_streams: STREAMS_PER_CONNECTION }),
  }
  return { http2, ...buffers }
}

/** Returns the size up to which Envoy must retry a request, if its listener's window or buffer is less than that. */
export function retryBufferBytes(hop: Hop, protocol: string, scope: FlowScope): number | undefined {
  const { envoy } = scope
  if (hasGatewayBuffers(hop, scope)) return HTTP1_RETRY_BYTES
  if (!envoy?.retryListeners) return undefined
  if (hop === 'externalService') return HTTP1_RETRY_BYTES
  // gRPC's default limit of a message.
  return hop === 'upstream' && speaksHttp2(protocol) && !envoy.hasMemoryLimit ? STREAM_WINDOWS.far : undefined
}
