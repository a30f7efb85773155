/**
 * The connections that wait for their TLS handshake, which is most of the cost of a new connection.
 *
 * Envoy abandons a connection after a second, so under overload a FIFO queue would serve only clients that are about to
 * leave. This queue serves the newest connection first, and one that is abandoned while it waits costs no handshake.
 */
import type { Duplex } from 'node:stream'
import { type Clock, SECOND_MS } from '#base'

/** A client that is still there after this time is not Envoy, and gets its handshake even while the queue is paused. */
export const MAX_HANDSHAKE_WAIT_MS = 2 * SECOND_MS

/** Holds connections while it is paused, and releases one per tick. The limit on pending connections bounds it. */
export class HandshakeQueue {
  readonly #clock: Clock
  /** The functions that start the handshakes, oldest first. */
  readonly #waiting: (() => void)[] = []
  #isPaused = false
  /** The handshakes that may start despite the pause. */
  #allowance = 0
  #isScheduled = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Queues a connection whose first bytes have arrived. @param onAbandoned - called instead if the client leaves first */
  add(socket: Duplex, start: () => void, onAbandoned?: () => void): void {
    // A socket reports its end only once its data has been read, and at the earliest in the next tick.
    const hello: Buffer = socket.read()
    const begin = () => {
      if (socket.readableEnded || socket.destroyed) return onAbandoned?.()
      socket.unshift(hello)
      start()
    }
    setImmediate(() => setImmediate(() => (this.#isPaused && !socket.destroyed ? this.#hold(socket, begin) : begin())))
  }

  #hold(socket: Duplex, begin: () => void): void {
    const release = () => {
      timer.cancel()
      socket.off('close', release)
      this.#waiting.splice(this.#waiting.indexOf(release), 1)
      begin()
    }
    const timer = this.#clock.after(MAX_HANDSHAKE_WAIT_MS, release)
    socket.on('close', release)
    this.#waiting.push(release)
    this.#schedule()
  }

  /** Makes new connections wait. */
  pause(): void {
    this.#isPaused = true
  }

  /** Lets one more connection through a paused queue, if one is waiting. */
  allowOne(): void {
    this.#allowance = Math.min(this.#allowance + 1, this.#waiting.length)
    this.#schedule()
  }

  resume(): void {
    this.#isPaused = false
    this.#allowance = 0
    this.#schedule()
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waiting.length === 0) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      if (this.#isPaused && this.#allowance === 0) return
      if (this.#isPaused) this.#allowance--
      this.#waiting.at(-1)?.()
      this.#schedule()
    })
  }
}
