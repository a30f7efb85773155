/**
 * The change stream: delivers every batch to all subscribers in order, and retains recent batches for late subscribers.
 *
 * A subscriber that starts at a revision that is no longer retained gets an error and reloads, so no subscriber ever
 * sees a gap. In memory only; the owning engine decides when a batch is durable.
 */
import type { ChangeBatch } from './engine.ts'
import { storeError } from './errors.ts'

/** Default maximum number of batches retained for late subscribers. */
export const MAX_RETAINED_BATCHES = 1024
/** Maximum bytes of keys and values in the retained batches. */
export const MAX_RETAINED_BYTES = 16_777_216
/**
 * Higher retention limits that apply while a subscriber is loading the store, because that subscriber will need every
 * batch committed during the load.
 */
const MAX_HELD_BATCHES = 131_072
const MAX_HELD_BYTES = 268_435_456

/** A node in the linked list of retained batches. */
interface RetainedBatch {
  readonly batch: ChangeBatch
  readonly bytes: number
  next: RetainedBatch | undefined
}

interface Subscriber {
  readonly onBatch: (batch: ChangeBatch) => void
  readonly onLost: (error: unknown) => void
}

function bytesOf({ changes }: ChangeBatch): number {
  let bytes = 0
  for (const { key, value } of changes) bytes += key.length + (value?.byteLength ?? 0)
  return bytes
}

export class ChangeLog {
  readonly #subscribers = new Set<Subscriber>()
  /**
   * The head of the list of retained batches. A linked list is used because most writes append one batch and evict
   * another from the front.
   */
  #oldest: RetainedBatch | undefined
  #newest: RetainedBatch | undefined
  readonly #maxBatches: number
  #retainedBatches = 0
  #retainedBytes = 0
  #holds = 0
  /**
   * The revision before the oldest retained batch. This is the lowest `after` value that subscribe() can serve without
   * a gap.
   */
  #floor: number
  #revision: number
  #lastBatch: number

  /**
   * @param revision - the store's initial revision; subscriptions cannot start earlier
   * @param maxBatches - the number of batches to retain while no subscriber is loading (see hold())
   */
  constructor(revision: number, maxBatches = MAX_RETAINED_BATCHES) {
    this.#maxBatches = maxBatches
    this.#floor = revision
    this.#revision = revision
    this.#lastBatch = revision
  }

  /** The revision up to which all changes have been delivered. */
  get revision(): number {
    return this.#revision
  }

  /** The revision of the last batch, or the initial revision. */
  get lastBatch(): number {
    return this.#lastBatch
  }

  /** Advances the revision without a batch. Used when the skipped revisions changed only keys outside this store. */
  advance(revision: number): void {
    this.#revision = Math.max(this.#revision, revision)
  }

  /** Whether a retained batch has this revision. */
  has(revision: number): boolean {
    return this.#retained().some((batch) => batch.revision === revision)
  }

  /**
   * Appends a batch, whose revision must be higher than all earlier ones, and delivers it synchronously to all
   * subscribers.
   */
  append(batch: ChangeBatch): void {
    this.#revision = batch.revision
    this.#lastBatch = batch.revision
    const kept: RetainedBatch = { batch, bytes: bytesOf(batch), next: undefined }
    if (this.#newest) this.#newest.next = kept
    this.#newest = kept
    this.#oldest ??= kept
    this.#retainedBatches++
    this.#retainedBytes += kept.bytes
    this.#evict()
    for (const subscriber of [...this.#subscribers]) this.#deliver(subscriber, batch)
  }

  #retained(): readonly ChangeBatch[] {
    const batches: ChangeBatch[] = []
    for (let kept = this.#oldest; kept; kept = kept.next) batches.push(kept.batch)
    return batches
  }

  /** Evicts the oldest batches until the limits are met. */
  #evict(): void {
    const isHeld = this.#holds > 0
    const maxBatches = isHeld ? MAX_HELD_BATCHES : this.#maxBatches
    const maxBytes = isHeld ? MAX_HELD_BYTES : MAX_RETAINED_BYTES
    while (this.#oldest && (this.#retainedBatches > maxBatches || this.#retainedBytes > maxBytes)) {
      const { batch, bytes, next } = this.#oldest
      // Clear the evicted node's `next` pointer. The node may be in V8's old generation, which is rarely
      // garbage-collected, and until then the pointer would keep all later nodes alive.
      this.#oldest.next = undefined
      this.#oldest = next
      this.#retainedBatches--
      this.#retainedBytes -= bytes
      this.#floor = batch.revision
    }
    if (this.#oldest === undefined) this.#newest = undefined
  }

  /** Retains all new batches for a subscriber that is still loading, until the returned function is called. */
  hold(): () => void {
    this.#holds++
    return () => {
      this.#holds--
      this.#evict()
    }
  }

  /** Implements StoreEngine.subscribe(). Retained batches are delivered before this returns. */
  subscribe(after: number, onBatch: Subscriber['onBatch'], onLost: Subscriber['onLost']): () => void {
    const subscriber: Subscriber = { onBatch, onLost }
    this.#subscribers.add(subscriber)
    const unsubscribe = () => {
      this.#subscribers.delete(subscriber)
    }
    if (after < this.#floor || after > this.#revision) {
      const gone = storeError('STORE_HISTORY_GONE', { after, from: this.#floor, to: this.#revision })
      this.#lose(subscriber, gone)
      return unsubscribe
    }
    for (const batch of this.#retained()) {
      if (batch.revision > after) this.#deliver(subscriber, batch)
    }
    return unsubscribe
  }

  #deliver(subscriber: Subscriber, batch: ChangeBatch): void {
    if (!this.#subscribers.has(subscriber)) return
    try {
      subscriber.onBatch(batch)
    } catch (error) {
      this.#lose(subscriber, error)
    }
  }

  /**
   * Ends a subscription and calls its `onLost` in a microtask, so that an exception from the callback does not appear
   * to be a failed write.
   */
  #lose(subscriber: Subscriber, error: unknown): void {
    if (this.#subscribers.delete(subscriber)) queueMicrotask(() => subscriber.onLost(error))
  }

  /** Handles a replacement of the whole store: discards history before `revision` and notifies every subscriber. */
  replace(revision: number): void {
    this.#forget(revision)
    this.fail(storeError('STORE_REPLACED', { revision }))
  }

  /** Ends every subscription with an error, because the engine failed or restarted. */
  fail(error: unknown): void {
    for (const subscriber of [...this.#subscribers]) this.#lose(subscriber, error)
  }

  /** Drops all subscribers without notifying them, when the engine closes. */
  close(): void {
    this.#subscribers.clear()
    this.#forget(this.#revision)
  }

  #forget(revision: number): void {
    this.#oldest = undefined
    this.#newest = undefined
    this.#retainedBatches = 0
    this.#retainedBytes = 0
    this.#floor = revision
    this.#revision = revision
  }
}
