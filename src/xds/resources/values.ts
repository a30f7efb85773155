/**
 * Small values shared by many xDS resources: addresses, durations, config sources and listener filters.
 */
import { isIPv6 } from 'node:net'
import { type Message, packAny } from '../messages.ts'
import type { Cluster, Listener } from './kinds.ts'

/** Config source for resources that come over the same ADS stream. */
export const ADS_CONFIG_SOURCE: Message<'envoy.config.core.v3.ConfigSource'> = { ads: {}, resource_api_version: 'V3' }

/**
 * Builds an Envoy address from an IP address and port, or from a Unix socket path. The socket path takes precedence if
 * set.
 */
export function buildEnvoyAddress(place: {
  readonly Address: string
  readonly Port: number
  readonly SocketPath?: string
  /** The file mode of the Unix socket, as octal digits. */
  readonly SocketMode?: string
}): Message<'envoy.config.core.v3.Address'> {
  const { Address, Port, SocketPath = '', SocketMode = '' } = place
  if (SocketPath === '') return { socket_address: { address: Address, port_value: Port } }
  return { pipe: { path: SocketPath, ...(SocketMode === '' ? {} : { mode: Number.parseInt(SocketMode, 8) }) } }
}

/** Returns the CIDR range that contains only this IP address. */
export const hostRange = (ip: string) => ({ address_prefix: ip, prefix_len: isIPv6(ip) ? 128 : 32 })

/** Converts a CIDR or an IP address. */
export function cidrRange(network: string) {
  const [ip = '', bits] = network.split('/')
  return { ...hostRange(ip), ...(bits !== undefined && { prefix_len: Number(bits) }) }
}

/** The cap on durations, needed because Envoy rejects durations of about 292 years and more. */
const MAX_DURATION_MS = 9e12

/** Formats a duration for protobuf JSON: at most nine decimals, and no exponent. */
export const msToProtoDuration = (ms: number): string =>
  `${(Math.min(ms, MAX_DURATION_MS) / 1000).toFixed(9).replace(/\.?0+$/, '')}s`

/** Disables both the request timeout and the idle timeout of a route. */
export const NO_TIMEOUTS: Message<'envoy.config.route.v3.RouteAction'> = { timeout: '0s', idle_timeout: '0s' }

/** Whether a protocol uses HTTP/2 with prior knowledge. */
export const speaksHttp2 = (protocol: string): boolean => protocol === 'http2' || protocol === 'grpc'

/** Disables panic mode: unhealthy or unready instances never get traffic, even if no instance is healthy. */
export const PANIC_MODE_DISABLED: Pick<Cluster, 'common_lb_config'> = {
  common_lb_config: { healthy_panic_threshold: {} },
}

/**
 * Gives Envoy's main thread time to eject a failing endpoint. Without it, a worker could spend all attempts of a TCP
 * proxy on endpoints that refuse connections immediately.
 */
export const TCP_RETRY_BACKOFF = { backoff_options: { base_interval: '0.025s', max_interval: '0.250s' } }

/** Balances connections exactly across Envoy's worker threads, if configured. */
export const connectionBalanceConfig = (setting: unknown): Pick<Listener, 'connection_balance_config'> =>
  setting === 'exact_balance' ? { connection_balance_config: { exact_balance: {} } } : {}

/** Restores the original destination of a redirected connection. */
export const ORIGINAL_DST_FILTER: Message<'envoy.config.listener.v3.ListenerFilter'> = {
  name: 'envoy.filters.listener.original_dst',
  typed_config: packAny('envoy.extensions.filters.listener.original_dst.v3.OriginalDst', {}),
}

/** Reads the SNI of a connection. */
export const TLS_INSPECTOR: Message<'envoy.config.listener.v3.ListenerFilter'> = {
  name: 'envoy.filters.listener.tls_inspector',
  typed_config: packAny('envoy.extensions.filters.listener.tls_inspector.v3.TlsInspector', {}),
}

/** The name of the passthrough cluster, which forwards a redirected connection to its original destination. */
export const PASSTHROUGH_CLUSTER = 'original-destination'

/** Sets a key of a new connection's filter state to the last of these formats that gives a valid value. */
export const filterStateSetter = (object_key: string, ...formats: readonly string[]) => ({
  name: 'envoy.filters.network.set_filter_state',
  typed_config: packAny('envoy.extensions.filters.network.set_filter_state.v3.Config', {
    on_new_connection: formats.map((inline_string) => ({
      object_key,
      format_string: { text_format_source: { inline_string } },
    })),
  }),
})

/** The filter state that overrides a cluster's SNI. */
export const SERVER_NAME_KEY = 'envoy.network.upstream_server_name'

/** The filter state from which an ORIGINAL_DST cluster takes its address. */
export const ORIGINAL_DST_KEY = 'envoy.network.transport_socket.original_dst_address'

/** Makes an ORIGINAL_DST cluster connect to another address than the client dialed. */
export const originalDstOverride = (...formats: readonly string[]) => filterStateSetter(ORIGINAL_DST_KEY, ...formats)

/** The public filter chain already buffers for a slow reader. With Envoy's default, each later hop would add megabytes. */
export const INTERNAL_BUFFERS = { per_connection_buffer_limit_bytes: 65_536 }
