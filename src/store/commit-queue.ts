/**
 * A bounded FIFO queue of transactions waiting to be committed in batches (group commit).
 *
 * One fsync costs the same for one transaction as for a hundred, so the transactions that arrive during one fsync form
 * the next batch. In memory only.
 */
import type { CommitResult, Transaction } from './engine.ts'
import { storeError } from './errors.ts'

/** Maximum queued transactions. Further ones are rejected with STORE_BUSY (backpressure). */
export const MAX_QUEUED_TRANSACTIONS = 4096
/** Maximum queued bytes of keys and values. */
export const MAX_QUEUED_BYTES = 67_108_864
/** Maximum transactions and bytes per batch. These limits bound the latency that batching adds to a transaction. */
const MAX_BATCH_TRANSACTIONS = 512
const MAX_BATCH_BYTES = 8_388_608

export interface QueuedTransaction {
  readonly transaction: Transaction
  readonly bytes: number
  readonly resolve: (result: CommitResult) => void
  readonly reject: (error: unknown) => void
}

export class CommitQueue {
  #queue: QueuedTransaction[] = []
  #bytes = 0

  get length(): number {
    return this.#queue.length
  }

  /** Enqueues a transaction, unless the queue is full. @throws STORE_BUSY */
  add(queued: QueuedTransaction): void {
    if (this.#queue.length >= MAX_QUEUED_TRANSACTIONS) {
      const limit = MAX_QUEUED_TRANSACTIONS
      throw storeError('STORE_BUSY', { queued: this.#queue.length, limit, unit: 'transactions' })
    }
    if (this.#bytes + queued.bytes > MAX_QUEUED_BYTES) {
      throw storeError('STORE_BUSY', { queued: this.#bytes, limit: MAX_QUEUED_BYTES, unit: 'bytes' })
    }
    this.#queue.push(queued)
    this.#bytes += queued.bytes
  }

  /** Dequeues the next batch, with at least one transaction unless the queue is empty. */
  take(): { batch: readonly QueuedTransaction[]; bytes: number } {
    let count = 0
    let bytes = 0
    for (const queued of this.#queue) {
      if (count >= MAX_BATCH_TRANSACTIONS || (count > 0 && bytes + queued.bytes > MAX_BATCH_BYTES)) break
      count++
      bytes += queued.bytes
    }
    const batch = this.#queue.slice(0, count)
    this.#queue = this.#queue.slice(count)
    this.#bytes -= bytes
    return { batch, bytes }
  }

  /** Dequeues the transactions for which `accepts` returns true, in order. The first transaction is always included. */
  takeAccepted(accepts: (queued: QueuedTransaction) => boolean): readonly QueuedTransaction[] {
    const taken: QueuedTransaction[] = []
    const left: QueuedTransaction[] = []
    for (const [position, queued] of this.#queue.entries()) {
      const asked = position < MAX_BATCH_TRANSACTIONS && accepts(queued)
      if (asked || position === 0) taken.push(queued)
      else left.push(queued)
    }
    this.#queue = left
    for (const { bytes } of taken) this.#bytes -= bytes
    return taken
  }

  /** Requeues uncommitted transactions at the front, ignoring the limits. */
  requeueFront(queued: readonly QueuedTransaction[]): void {
    this.#queue = [...queued, ...this.#queue]
    for (const { bytes } of queued) this.#bytes += bytes
  }

  /** Requeues one transaction at the back, ignoring the limits. */
  requeueBack(queued: QueuedTransaction): void {
    this.#queue.push(queued)
    this.#bytes += queued.bytes
  }

  /** Rejects all queued transactions. */
  fail(error: unknown): void {
    const queue = this.#queue
    this.#queue = []
    this.#bytes = 0
    for (const { reject } of queue) reject(error)
  }
}
