/**
 * Helps a port through a burst of new connections, such as after a restart.
 */
import type { Duplex } from 'node:stream'
import { readBuffered } from './chunks.ts'

/** Node accepts one connection per event-loop tick, so a tick without one shows that the kernel's queue is empty. */
export class AcceptActivity {
  #recent = 0

  /** Whether further connections are probably waiting. */
  get isBusy(): boolean {
    return this.#recent > 0
  }

  accepted(): void {
    this.#recent++
    setImmediate(() => setImmediate(() => this.#recent--))
  }
}

/**
 * Starts the TLS handshake of a connection whose first bytes have arrived, unless its client has left. Envoy abandons a
 * connection after a second, and the handshake is most of a connection's cost.
 */
export function startUnlessAbandoned(socket: Duplex, start: () => void, onAbandoned: () => void): void {
  // A socket reports its end only once its data has been read, and at the earliest in the next tick.
  const hello = readBuffered(socket)
  const begin = () => {
    if (socket.readableEnded || socket.destroyed) return onAbandoned()
    socket.unshift(hello)
    start()
  }
  setImmediate(() => setImmediate(begin))
}
