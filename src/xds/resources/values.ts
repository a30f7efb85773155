/**
 * Small values that many resources have: addresses, times, and where more is to be asked for.
 */
import { type Message, typed } from '../messages.ts'
import type { Cluster, Listener } from './kinds.ts'

/** Resources of other kinds come by the same stream. */
export const ADS: Message<'envoy.config.core.v3.ConfigSource'> = { ads: {}, resource_api_version: 'V3' }

/** An address and port, or the path of a Unix socket, which is taken where it is not empty. */
export function addressOf(place: {
  readonly Address: string
  readonly Port: number
  readonly SocketPath?: string
  /** Octal digits. */
  readonly SocketMode?: string
}): Message<'envoy.config.core.v3.Address'> {
  const { Address, Port, SocketPath = '', SocketMode = '' } = place
  if (SocketPath === '') return { socket_address: { address: Address, port_value: Port } }
  return { pipe: { path: SocketPath, ...(SocketMode === '' ? {} : { mode: Number.parseInt(SocketMode, 8) }) } }
}

/** Envoy rejects durations of about 292 years and more. */
const MAX_DURATION_MS = 9e12

/** A duration as protobuf's JSON has it: at most nine decimals, and no exponent. */
export const seconds = (ms: number): string =>
  `${(Math.min(ms, MAX_DURATION_MS) / 1000).toFixed(9).replace(/\.?0+$/, '')}s`

/**
 * A timeout of a route. In config entries 0 keeps Envoy's default and a negative value turns the timeout off, for which Envoy uses 0.
 * Envoy counts whole milliseconds, so a fraction of one is rounded up.
 */
export function routeTimeout(
  field: 'timeout' | 'idle_timeout',
  ms: number,
): Pick<Message<'envoy.config.route.v3.RouteAction'>, typeof field> {
  return ms === 0 ? {} : { [field]: seconds(ms < 0 ? 0 : Math.ceil(ms)) }
}

/** Turns off both timeouts of a route. */
export const NO_TIMEOUTS: Message<'envoy.config.route.v3.RouteAction'> = { timeout: '0s', idle_timeout: '0s' }

/** Whether connections speak HTTP/2, so that both sides have to know it from the beginning. */
export const speaksHttp2 = (protocol: string): boolean => protocol === 'http2' || protocol === 'grpc'

/** Instances that fail, or are not ready yet, are never called in place of those that are, nor where there are no others. */
export const HEALTHY_ONLY: Pick<Cluster, 'common_lb_config'> = { common_lb_config: { healthy_panic_threshold: {} } }

/** Has connections shared out evenly among Envoy's threads, where somebody asks for it. */
export const balanced = (said: unknown): Pick<Listener, 'connection_balance_config'> =>
  said === 'exact_balance' ? { connection_balance_config: { exact_balance: {} } } : {}

/** Tells where a redirected connection was to go. */
export const ORIGINAL_DESTINATION: Message<'envoy.config.listener.v3.ListenerFilter'> = {
  name: 'envoy.filters.listener.original_dst',
  typed_config: typed('envoy.extensions.filters.listener.original_dst.v3.OriginalDst', {}),
}

/** Tells which server name a connection asks for. */
export const TLS_INSPECTOR: Message<'envoy.config.listener.v3.ListenerFilter'> = {
  name: 'envoy.filters.listener.tls_inspector',
  typed_config: typed('envoy.extensions.filters.listener.tls_inspector.v3.TlsInspector', {}),
}

/** The cluster that passes a redirected connection on to where it was to go. */
export const ELSEWHERE = 'original-destination'
