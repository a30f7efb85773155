/**
 * Lets the component that verified a connection tell the connection's user to stop starting calls on it. Calls in
 * flight continue, so a certificate can be replaced without a failed call.
 */
import type { Duplex } from 'node:stream'

const retired = new WeakSet<Duplex>()
const listeners = new WeakMap<Duplex, () => void>()

/** Asks the user of a connection to move to a new connection. */
export function retireConnection(stream: Duplex): void {
  if (retired.has(stream)) return
  retired.add(stream)
  listeners.get(stream)?.()
}

/** Calls back once when a connection is retired, or at once if it already is. */
export function onRetired(stream: Duplex, listener: () => void): void {
  if (retired.has(stream)) listener()
  else listeners.set(stream, listener)
}
