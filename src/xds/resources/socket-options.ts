/**
 * Linux socket options, mostly to detect a dead peer. Envoy passes their numbers to the kernel, and fails the
 * connection or listener if the kernel does not know one. So an Envoy on an unknown system gets none.
 */

import type { EnvoyFeatures } from '#mesh'
import type { Message } from '../messages.ts'
import type { PeerSettings, ServerSettings } from './hops.ts'

type SocketOption = Message<'envoy.config.core.v3.SocketOption'>

const SO_KEEPALIVE = { level: 1, name: 9 }
const TCP_KEEPIDLE = { level: 6, name: 4 }
const TCP_KEEPINTVL = { level: 6, name: 5 }
const TCP_KEEPCNT = { level: 6, name: 6 }
const TCP_SYNCNT = { level: 6, name: 7 }
const TCP_USER_TIMEOUT = { level: 6, name: 18 }
const TCP_NOTSENT_LOWAT = { level: 6, name: 25 }
const TCP_RTO_MAX_MS = { level: 6, name: 44 }
const SO_PRIORITY = { level: 1, name: 12 }

/** IP_BIND_ADDRESS_NO_PORT. Without it, each closed connection keeps a port of its source address for a minute. */
export const LATE_PORT_OPTION: SocketOption = { level: 0, name: 24, int_value: 1 }
/** SO_BINDTODEVICE with the value `lo`. */
export const BIND_TO_LOOPBACK_OPTION: SocketOption = { level: 1, name: 25, buf_value: btoa('lo') }

/** Marks a socket's packets for the pod's rules. */
export const socketMark = (int_value: number): SocketOption => ({ ...SO_PRIORITY, int_value })

/** With this cap on the backoff, the 15 retransmissions of `tcp_retries2` take about 22 s instead of 15 minutes. */
const MAX_RETRANSMISSION_INTERVAL_MS = 1_500

/**
 * The TCP_USER_TIMEOUT of HTTP/2 connections. The option also closes a live connection whose receiver has stopped
 * reading, which is how TCP and HTTP/1.1 apply backpressure. HTTP/2 has its own flow control, and keeps reading.
 */
export const HTTP2_USER_TIMEOUT_MS = 20_000

/** Returns the options that limit how long data may stay unacknowledged. */
export function retransmissionOptions(peer: ServerSettings, envoy: EnvoyFeatures, userTimeoutMs = 0): SocketOption[] {
  if (!envoy.linuxSocketOptions || !peer.limitsRetransmission) return []
  if (userTimeoutMs > 0) return [{ ...TCP_USER_TIMEOUT, int_value: userTimeoutMs }]
  if (!envoy.capsRetransmissionInterval) return []
  return [{ ...TCP_RTO_MAX_MS, int_value: MAX_RETRANSMISSION_INTERVAL_MS }]
}

/** Returns the option that limits how often the kernel repeats a SYN. */
export const synRetryOptions = (envoy: EnvoyFeatures, int_value: number): SocketOption[] =>
  envoy.linuxSocketOptions ? [{ ...TCP_SYNCNT, int_value }] : []

/** Returns the option with which the kernel aborts a connection whose client has read nothing for that long. */
export const unreadDataOptions = (envoy: EnvoyFeatures, timeoutMs: number): SocketOption[] =>
  envoy.linuxSocketOptions ? [{ ...TCP_USER_TIMEOUT, int_value: timeoutMs }] : []

/** Returns the option that limits the unsent data in the kernel, which counts against a container's memory limit. */
export const unsentDataOptions = (envoy: EnvoyFeatures, int_value: number | undefined): SocketOption[] =>
  envoy.linuxSocketOptions && int_value ? [{ ...TCP_NOTSENT_LOWAT, int_value }] : []

/**
 * Returns the options of a listening socket, which accepted connections inherit. They do not limit retransmission: with
 * TCP_RTO_MAX_MS, Linux discards the unsent data of a closed socket as soon as the client pauses for three seconds.
 */
export function listenerSocketOptions(peer: PeerSettings, envoy: EnvoyFeatures): SocketOption[] {
  if (!envoy.linuxSocketOptions || !peer.keepalive) return []
  return [
    { ...SO_KEEPALIVE, int_value: 1 },
    { ...TCP_KEEPIDLE, int_value: peer.keepalive.keepalive_time },
    { ...TCP_KEEPINTVL, int_value: peer.keepalive.keepalive_interval },
    { ...TCP_KEEPCNT, int_value: peer.keepalive.keepalive_probes },
  ]
}
