/**
 * Tracks outbound stream exchanges that are waiting for a response.
 */

import { gossipError } from '../errors.ts'
import type { EncryptionMismatchKind, StreamMessage } from '../wire/stream.ts'
import type { GossipDestination } from './effects.ts'
import type { PoolCoreRuntime } from './runtime.ts'

/** The peer's response or an error. `problem` is set for an encryption mismatch. */
export interface StreamExchangeResult {
  readonly message?: StreamMessage
  readonly error?: string
  readonly problem?: EncryptionMismatchKind
}

/** Maximum number of concurrent outbound exchanges. Further exchanges fail immediately. */
export const MAX_CONCURRENT_STREAM_EXCHANGES = 256

/** Starts stream exchanges as effects, and calls back when the driver reports their result. */
export class StreamExchangeTracker {
  readonly #runtime: PoolCoreRuntime
  readonly #pending = new Map<number, { to: GossipDestination; done: (result: StreamExchangeResult) => void }>()
  #next = 1

  constructor(runtime: PoolCoreRuntime) {
    this.#runtime = runtime
  }

  /** Sends `bytes` on a new stream. `done` is called exactly once, with the response or an error. */
  open(to: GossipDestination, bytes: Buffer, timeoutMs: number, done: (result: StreamExchangeResult) => void): void {
    if (this.#pending.size >= MAX_CONCURRENT_STREAM_EXCHANGES) {
      done({
        error: gossipError('GOSSIP_STREAM', { reason: `${MAX_CONCURRENT_STREAM_EXCHANGES} streams are already open` })
          .message,
      })
      return
    }
    const exchange = this.#next++
    const { name, address, port } = to
    const destination = { name, address, port }
    this.#pending.set(exchange, { to: destination, done })
    this.#runtime.emit({ kind: 'exchange', exchange, to: destination, bytes, timeoutMs })
  }

  /** The destination of a pending exchange. */
  destination(exchange: number): GossipDestination | undefined {
    return this.#pending.get(exchange)?.to
  }

  close(exchange: number, result: StreamExchangeResult): void {
    const pending = this.#pending.get(exchange)
    this.#pending.delete(exchange)
    pending?.done(result)
  }
}
