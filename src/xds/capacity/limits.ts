/**
 * Derives how many xDS streams and gRPC calls a server admits. Pure.
 */

/** The memory of a server without proxies, with room for the garbage of a rollout. bench/fleet/cluster.ts measures it. */
const BASE_BYTES = 320 * 1024 * 1024
/** The memory for one pod: its registrations, token, connections, config and traffic figures. */
const STREAM_BYTES = 352 * 1024
const MIN_STREAMS = 500
/** Beyond this number, the server's main thread is the limit, not its memory. */
const MAX_STREAMS = 30_000
/** The calls that do not belong to an admitted proxy. */
const OTHER_CALLS = 5_000

/** The limits of one server. */
export interface StreamLimits {
  /** The server's capacity. */
  readonly streams: number
  /** The number of streams up to which gateways are still admitted. */
  readonly streamsWithGateways: number
  readonly calls: number
  readonly backgroundCalls: number
}

/**
 * Returns a server's limits.
 *
 * @param configured - `limits.xds_max_streams`; 0 to derive it from the memory
 */
export function deriveStreamLimits(configured: number, memoryBytes: number): StreamLimits {
  const fitting = Math.floor((memoryBytes - BASE_BYTES) / STREAM_BYTES)
  const streams = configured || Math.min(MAX_STREAMS, Math.max(MIN_STREAMS, fitting))
  return {
    streams,
    streamsWithGateways: streams + Math.max(100, Math.ceil(streams / 20)),
    // consul-dataplane also watches the list of servers.
    calls: 2 * streams + OTHER_CALLS,
    // Envoy streams its metrics, and each of its worker threads may stream access logs.
    backgroundCalls: 3 * streams + OTHER_CALLS,
  }
}
