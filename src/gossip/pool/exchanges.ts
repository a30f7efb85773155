/**
 * Tracks outbound stream exchanges that are waiting for a response.
 */

import { gossipError } from '../errors.ts'
import type { EncryptionMismatchKind, StreamMessage } from '../wire/stream.ts'
import type { Destination } from './effects.ts'
import type { CoreRuntime } from './runtime.ts'

/** The peer's response or an error. `problem` is set for an encryption mismatch. */
export interface ExchangeResult {
  readonly message?: StreamMessage
  readonly error?: string
  readonly problem?: EncryptionMismatchKind
}

/** Maximum number of concurrent outbound exchanges. Further exchanges fail immediately. */
export const MAX_EXCHANGES = 256

/** Starts stream exchanges as effects, and calls back when the driver reports their result. */
export class StreamExchangeTracker {
  readonly #runtime: CoreRuntime
  readonly #pending = new Map<number, { to: Destination; done: (result: ExchangeResult) => void }>()
  #next = 1

  constructor(runtime: CoreRuntime) {
    this.#runtime = runtime
  }

  /** Sends `bytes` on a new stream. `done` is called exactly once, with the response or an error. */
  open(to: Destination, bytes: Buffer, timeoutMs: number, done: (result: ExchangeResult) => void): void {
    if (this.#pending.size >= MAX_EXCHANGES) {
      done({ error: gossipError('GOSSIP_STREAM', { reason: `${MAX_EXCHANGES} streams are already open` }).message })
      return
    }
    const exchange = this.#next++
    const { name, address, port } = to
    const destination = { name, address, port }
    this.#pending.set(exchange, { to: destination, done })
    this.#runtime.emit({ kind: 'exchange', exchange, to: destination, bytes, timeoutMs })
  }

  /** The destination of a pending exchange. */
  destination(exchange: number): Destination | undefined {
    return this.#pending.get(exchange)?.to
  }

  close(exchange: number, result: ExchangeResult): void {
    const pending = this.#pending.get(exchange)
    this.#pending.delete(exchange)
    pending?.done(result)
  }
}
