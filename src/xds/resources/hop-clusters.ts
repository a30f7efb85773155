/**
 * Applies a hop's `server` settings to a cluster: circuit breakers, dead peer detection and HTTP protocol options.
 * Also adapts the cluster's DNS lookups to Envoy's network.
 */
import { type EnvoyFeatures, isL7Protocol, type ProxyConfig, resolveEnvoyFeatures } from '#mesh'
import { type Message, packAny } from '../messages.ts'
import { HTTP_OPTIONS, httpOptionsOf } from './cluster.ts'
import { faithfulHttp1 } from './faithful-http.ts'
import { faithfulHttp2 } from './faithful-http2.ts'
import { serverFlowControl } from './flow-control.ts'
import { HOP_TAG, HOPS, NO_CIRCUIT_BREAKERS, REPLACEABLE, type ServerSettings, type Tagged } from './hops.ts'
import type { Cluster } from './kinds.ts'
import { withIpv6Lookups } from './outbound/discovery.ts'
import { HTTP2_USER_TIMEOUT_MS, retransmissionOptions, synRetryOptions } from './socket-options.ts'
import { msToProtoDuration, speaksHttp2 } from './values.ts'

type Config = ProxyConfig['Config']
type HttpOptions = Message<typeof HTTP_OPTIONS>

/** Linux rejects higher values, and Envoy would then fail every connection. */
const MAX_KEEPALIVE_SECONDS = 32_767
const MAX_KEEPALIVE_PROBES = 127
const MAX_USER_TIMEOUT_MS = 2 ** 31 - 1
const ANY_ENVOY = resolveEnvoyFeatures({ version: '' })

/**
 * Applies the settings of a tagged cluster's hop, and removes the tag. The cluster's own fields take precedence.
 *
 * @param kind - without it, the cluster keeps Envoy's own flow control
 */
export function withServerSettings(
  tagged: Tagged<Cluster>,
  envoy: EnvoyFeatures = ANY_ENVOY,
  config: Config = {},
  kind?: ProxyConfig['Kind'],
): Cluster {
  const tag = tagged[HOP_TAG]
  if (!tag) return tagged
  const { [HOP_TAG]: _, ...untagged } = tagged
  const cluster = envoy.ipv6Lookups ? withIpv6Lookups(untagged) : untagged
  const { hop, protocol, isReplaceable } = tag
  const { server: defaults, isRevocable, hasKeepaliveKeys } = HOPS[hop]
  // A server upgrade must not replace this cluster: a later deny could not close the connections that are open now.
  const isClosedByDeny = isRevocable && !isL7Protocol(protocol)
  if (isClosedByDeny && !envoy.inboundTcpSettings) return cluster
  const server = hasKeepaliveKeys ? withConfiguredKeepalive(defaults, config) : defaults
  const [configured, ...otherPriorities] = cluster.circuit_breakers?.thresholds ?? []
  const thresholds = [{ ...NO_CIRCUIT_BREAKERS, ...configured }, ...otherPriorities]
  const isQuick = isReplaceable && server.limitsRetransmission && envoy.linuxSocketOptions
  const keepsReading = speaksHttp2(protocol) && !server.isRelay
  const quick = isQuick && keepsReading ? REPLACEABLE.http2 : undefined
  const keepalive = quick?.keepalive ?? server.keepalive
  // TCP_USER_TIMEOUT would override the number of keepalive probes that the user has configured.
  const userTimeoutMs =
    positiveInteger(config['envoy_tcp_user_timeout_ms'], MAX_USER_TIMEOUT_MS) ??
    quick?.userTimeoutMs ??
    (keepsReading && server === defaults ? HTTP2_USER_TIMEOUT_MS : 0)
  const socket_options = [
    ...retransmissionOptions(server, envoy, userTimeoutMs),
    ...(isReplaceable && server.limitsRetransmission ? synRetryOptions(envoy, REPLACEABLE.synRetries) : []),
  ]
  const isBalanced = cluster.outlier_detection !== undefined || cluster.common_lb_config !== undefined
  const address = cluster.load_assignment?.endpoints?.[0]?.lb_endpoints?.[0]?.endpoint?.address
  const usesTcp = address === undefined || address.socket_address !== undefined
  const http = httpOptionsOf(cluster)
  const flow = serverFlowControl(hop, cluster, { kind, envoy })
  return {
    ...flow.buffers,
    ...cluster,
    circuit_breakers: { ...cluster.circuit_breakers, thresholds },
    ...(quick && { connect_timeout: msToProtoDuration(quick.connectTimeoutMs) }),
    // By default, Envoy holds an ejection or another change of health back for up to a second.
    ...(isBalanced &&
      !isClosedByDeny && { common_lb_config: { ...cluster.common_lb_config, update_merge_window: '0s' } }),
    ...(usesTcp && keepalive && { upstream_connection_options: { tcp_keepalive: keepalive } }),
    ...(usesTcp && socket_options[0] && { upstream_bind_config: { socket_options, ...cluster.upstream_bind_config } }),
    ...(isL7Protocol(protocol) && {
      typed_extension_protocol_options: {
        [HTTP_OPTIONS]: packAny(
          HTTP_OPTIONS,
          httpOptions(server, faithfulHttp1(hop), { ...faithfulHttp2(hop, { envoy }), ...flow.http2 }, http),
        ),
      },
    }),
  }
}

function httpOptions(server: ServerSettings, spelling: object, windows: object, own: HttpOptions = {}): HttpOptions {
  const { idleTimeoutMs, http1IdleTimeoutMs = idleTimeoutMs, headers, ping } = server
  const { http_protocol_options: http1, http2_protocol_options: http2 } = own.explicit_http_config ?? {}
  const http_protocol_options = { enable_trailers: true, ...spelling, ...http1 }
  const http2_protocol_options = { ...windows, ...(ping && { connection_keepalive: pingSettings(ping) }), ...http2 }
  return {
    ...own,
    common_http_protocol_options: {
      idle_timeout: msToProtoDuration(http2 ? idleTimeoutMs : http1IdleTimeoutMs),
      max_headers_count: headers.count,
      max_response_headers_kb: headers.kilobytes,
      ...own.common_http_protocol_options,
    },
    ...(own.use_downstream_protocol_config
      ? { use_downstream_protocol_config: { http_protocol_options, http2_protocol_options } }
      : { explicit_http_config: http2 ? { http2_protocol_options } : { http_protocol_options } }),
  }
}

/**
 * Copies the deprecated HTTP fields of an HTTP/1.1 cluster into its typed options. A property override can patch only
 * those fields, and Envoy ignores them if the cluster has typed options.
 */
export function withPatchedHttpOptions(cluster: Cluster): Cluster {
  const own = httpOptionsOf(cluster)
  const http1 = own?.explicit_http_config?.http_protocol_options
  if (!own || !http1) return cluster
  const { explicit_http_config: _, common_http_protocol_options: common, ...others } = own
  const { upstream_http_protocol_options, http2_protocol_options, protocol_selection } = cluster
  const http_protocol_options = { ...http1, ...cluster.http_protocol_options }
  // The kubelet's probes, which get a connection for each request, stay on HTTP/1.1.
  const http2 = common?.max_requests_per_connection !== 1 && http2_protocol_options && { http2_protocol_options }
  const options: HttpOptions = {
    ...others,
    ...(upstream_http_protocol_options && { upstream_http_protocol_options }),
    common_http_protocol_options: { ...common, ...cluster.common_http_protocol_options },
    ...(protocol_selection === 'USE_DOWNSTREAM_PROTOCOL'
      ? { use_downstream_protocol_config: { http_protocol_options, ...http2 } }
      : { explicit_http_config: http2 || { http_protocol_options } }),
  }
  const typed = { ...cluster.typed_extension_protocol_options, [HTTP_OPTIONS]: packAny(HTTP_OPTIONS, options) }
  return { ...cluster, typed_extension_protocol_options: typed }
}

const pingSettings = ({ afterMs, timeoutMs, isPeriodic }: NonNullable<ServerSettings['ping']>) => ({
  [isPeriodic ? 'interval' : 'connection_idle_interval']: msToProtoDuration(afterMs),
  timeout: msToProtoDuration(timeoutMs),
})

/** Applies Consul's keepalive keys. Returns the same object if none is set. */
function withConfiguredKeepalive(server: ServerSettings, config: Config): ServerSettings {
  const read = (name: string) => config[`envoy_gateway_remote_tcp_${name}`]
  if (String(read('enable_keepalive')) === 'false') return { ...server, keepalive: undefined }
  const time = positiveInteger(read('keepalive_time'), MAX_KEEPALIVE_SECONDS)
  const interval = positiveInteger(read('keepalive_interval'), MAX_KEEPALIVE_SECONDS)
  const probes = positiveInteger(read('keepalive_probes'), MAX_KEEPALIVE_PROBES)
  const base = server.keepaliveKeyDefaults ?? server.keepalive
  if (!base || !(time ?? interval ?? probes)) return server
  const keepalive = {
    keepalive_time: time ?? base.keepalive_time,
    keepalive_interval: interval ?? base.keepalive_interval,
    keepalive_probes: probes ?? base.keepalive_probes,
  }
  return { ...server, keepalive }
}

function positiveInteger(value: unknown, max: number): number | undefined {
  const number = typeof value === 'string' || typeof value === 'number' ? Math.trunc(Number(value)) : 0
  return number > 0 ? Math.min(number, max) : undefined
}
