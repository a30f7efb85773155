/**
 * Graceful draining of individual connections. The code that verified a connection's certificate can
 * signal the RPC pool or server port to start no new calls on that connection. In-flight calls continue, so no call
 * fails when a certificate is replaced.
 */
import type { Duplex } from 'node:stream'

const retired = new WeakSet<Duplex>()
const listeners = new WeakMap<Duplex, () => void>()

/** Marks a connection as draining: in-flight calls finish, and new calls must use a new connection. */
export function markConnectionDraining(stream: Duplex): void {
  if (retired.has(stream)) return
  retired.add(stream)
  listeners.get(stream)?.()
}

/**
 * Calls `listener` once when `markConnectionDraining()` is called for the connection, or immediately if that has
 * already happened.
 */
export function onConnectionDraining(stream: Duplex, listener: () => void): void {
  if (retired.has(stream)) listener()
  else listeners.set(stream, listener)
}
