/** Chooses a hop's HTTP/2 windows, stream limits and buffer limits, which decide whom a slow reader delays. */
import type { Defaults } from '#base'
import type { EnvoyFeatures, ProxyConfig } from '#mesh'
import { HOPS, type Hop, HTTP2_WINDOWS } from './hops.ts'
import type { Cluster } from './kinds.ts'

/** The proxy whose resources get the settings. A bootstrap's resources have none of these facts. */
export interface FlowScope {
  readonly kind?: ProxyConfig['Kind']
  readonly envoy?: EnvoyFeatures
  readonly defaults?: Defaults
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

/** Returns the settings of a hop's listener. */
export function clientFlowControl(hop: Hop, { defaults }: FlowScope): FlowControl {
  const { http2Streams, http2Windows } = HOPS[hop].client
  return { http2: { max_concurrent_streams: http2Streams, ...(defaults?.isolatesHttp2Streams && http2Windows) } }
}

/** Returns the settings of a hop's cluster. */
export function serverFlowControl(_hop: Hop, _cluster: Cluster, { defaults }: FlowScope): FlowControl {
  return { http2: defaults?.isolatesHttp2Streams ? HTTP2_WINDOWS : {} }
}
