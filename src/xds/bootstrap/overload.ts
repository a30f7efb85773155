/**
 * Configures Envoy's overload manager, so that slow readers lose their streams before Envoy exceeds its memory limit.
 */
import { ENVOY_MEMORY_LIMIT_VARIABLE } from '#mesh'
import { type Message, packAny } from '../messages.ts'
import { type Environment, invalidSettingError } from './settings.ts'

type OverloadManager = Message<'envoy.config.overload.v3.OverloadManager'>

/** The cgroup's monitor would also count the page cache, which a log file can fill for good. */
const HEAP = 'envoy.resource_monitors.fixed_heap'

/** Shares of the memory limit that Envoy's heap takes. The rest is for the kernel's socket buffers and for bursts. */
export const HEAP_SHARES = { shedding: 0.6, refusing: 0.7, closing: 0.75 }
/** The idle timeouts of a public gateway fall to this while its heap grows from `shedding` to `refusing`. */
export const SHORTEST_IDLE_SECONDS = 3

const above = (value: number) => [{ name: HEAP, threshold: { value } }]
const rising = (saturation_threshold: number) => [
  { name: HEAP, scaled: { scaling_threshold: HEAP_SHARES.shedding, saturation_threshold } },
]

/** Envoy resets the largest streams first, and only while the trigger's value changes, so it must never saturate. */
const RESET_STREAMS = { name: 'envoy.overload_actions.reset_high_memory_stream', triggers: rising(1) }

const TIMERS = ['HTTP_DOWNSTREAM_STREAM_IDLE', 'HTTP_DOWNSTREAM_CONNECTION_IDLE', 'TRANSPORT_SOCKET_CONNECT'] as const
const SHORTEN_TIMEOUTS = {
  name: 'envoy.overload_actions.reduce_timeouts',
  triggers: rising(HEAP_SHARES.refusing),
  typed_config: packAny('envoy.config.overload.v3.ScaleTimersOverloadActionConfig', {
    timer_scale_factors: TIMERS.map((timer) => ({ timer, min_timeout: `${SHORTEST_IDLE_SECONDS}s` })),
  }),
}

/** Only for public gateways. Other proxies check their own health to close denied connections, and that must not fail. */
const LOAD_SHED_POINTS = Object.entries({
  tcp_listener_accept: HEAP_SHARES.refusing,
  http_connection_manager_decode_headers: HEAP_SHARES.refusing,
  // These two stop the bodies of requests that were admitted earlier.
  http1_server_abort_dispatch: HEAP_SHARES.closing,
  http2_server_go_away_and_close_on_dispatch: HEAP_SHARES.closing,
}).map(([point, share]) => ({ name: `envoy.load_shed_points.${point}`, triggers: above(share) }))

/**
 * Returns the overload manager, or undefined if the environment names no memory limit.
 *
 * @param isPublic - whether the proxy is an ingress or API gateway
 * @throws BOOTSTRAP_SETTING
 */
export function overloadManager(environment: Environment, isPublic: boolean): OverloadManager | undefined {
  const limit = environment[ENVOY_MEMORY_LIMIT_VARIABLE]
  if (!limit) return undefined
  if (!/^[1-9]\d{6,14}$/.test(limit))
    throw invalidSettingError(ENVOY_MEMORY_LIMIT_VARIABLE, 'expected a number of bytes, such as 524288000')
  const typed_config = packAny('envoy.extensions.resource_monitors.fixed_heap.v3.FixedHeapConfig', {
    max_heap_size_bytes: Number(limit),
  })
  return {
    // Buffers can grow by several hundred MiB a second.
    refresh_interval: '0.05s',
    resource_monitors: [{ name: HEAP, typed_config }],
    // Envoy tracks eight sizes of stream, from 32 KiB to 4 MiB and more.
    buffer_factory_config: { minimum_account_to_track_power_of_two: 15 },
    actions: isPublic ? [RESET_STREAMS, SHORTEN_TIMEOUTS] : [RESET_STREAMS],
    ...(isPublic && { loadshed_points: LOAD_SHED_POINTS }),
  }
}
