/**
 * The stream of changes: hands every batch to all subscribers in order, and keeps the last ones for who comes late.
 *
 * A subscriber that begins at a revision that is no longer kept is told so and loads anew; nobody ever sees a gap.
 * Pure memory; the engine that owns it decides when a batch is durable.
 */
import type { ChangeBatch } from './engine.ts'
import { storeError } from './errors.ts'

/** The most batches that are kept for subscribers that begin behind, unless the engine says otherwise. */
export const MAX_KEPT_BATCHES = 1024
/** The most bytes of keys and values that are kept with them. */
export const MAX_KEPT_BYTES = 16_777_216
/** The limits while somebody loads, who needs all that comes meanwhile. */
const MAX_HELD_BATCHES = 131_072
const MAX_HELD_BYTES = 268_435_456

/** A batch that is kept, and the one after it. */
interface Kept {
  readonly batch: ChangeBatch
  readonly bytes: number
  next: Kept | undefined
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
  /** Linked, because with most writes one is added behind and one is dropped in front. */
  #oldest: Kept | undefined
  #newest: Kept | undefined
  readonly #mostBatches: number
  #keptBatches = 0
  #keptBytes = 0
  #holds = 0
  /** The revision before the oldest kept batch; a subscriber that has seen it misses nothing. */
  #floor: number
  #revision: number
  #lastBatch: number

  /**
   * @param revision - the store's revision at the start; nothing before it can be followed
   * @param mostBatches - that are kept while nobody holds them
   */
  constructor(revision: number, mostBatches = MAX_KEPT_BATCHES) {
    this.#mostBatches = mostBatches
    this.#floor = revision
    this.#revision = revision
    this.#lastBatch = revision
  }

  /** Revision up to which everything was handed over. */
  get revision(): number {
    return this.#revision
  }

  /** Revision of the last batch, or that of the start. */
  get lastBatch(): number {
    return this.#lastBatch
  }

  /** Nothing is missing up to here: the revisions since were of keys that are not ours. */
  advance(revision: number): void {
    this.#revision = Math.max(this.#revision, revision)
  }

  /** Whether one of the batches that are kept has this revision. */
  has(revision: number): boolean {
    return this.#kept().some((batch) => batch.revision === revision)
  }

  /** Appends a batch, of a higher revision than any before, and hands it to everyone before it returns. */
  append(batch: ChangeBatch): void {
    this.#revision = batch.revision
    this.#lastBatch = batch.revision
    const kept: Kept = { batch, bytes: bytesOf(batch), next: undefined }
    if (this.#newest) this.#newest.next = kept
    this.#newest = kept
    this.#oldest ??= kept
    this.#keptBatches++
    this.#keptBytes += kept.bytes
    this.#drop()
    for (const subscriber of [...this.#subscribers]) this.#hand(subscriber, batch)
  }

  #kept(): readonly ChangeBatch[] {
    const batches: ChangeBatch[] = []
    for (let kept = this.#oldest; kept; kept = kept.next) batches.push(kept.batch)
    return batches
  }

  /** Drops the oldest batches that are too many. */
  #drop(): void {
    const isHeld = this.#holds > 0
    const mostBatches = isHeld ? MAX_HELD_BATCHES : this.#mostBatches
    const mostBytes = isHeld ? MAX_HELD_BYTES : MAX_KEPT_BYTES
    while (this.#oldest && (this.#keptBatches > mostBatches || this.#keptBytes > mostBytes)) {
      const { batch, bytes, next } = this.#oldest
      // What is dropped must not hold on to what comes after it: the collector looks at old memory rarely.
      this.#oldest.next = undefined
      this.#oldest = next
      this.#keptBatches--
      this.#keptBytes -= bytes
      this.#floor = batch.revision
    }
    if (this.#oldest === undefined) this.#newest = undefined
  }

  /** Keeps what comes from now on for a subscriber that is still loading, until the returned function is called. */
  hold(): () => void {
    this.#holds++
    return () => {
      this.#holds--
      this.#drop()
    }
  }

  /** See Engine.subscribe(). Batches that are already kept are handed over before this returns. */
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
    for (const batch of this.#kept()) {
      if (batch.revision > after) this.#hand(subscriber, batch)
    }
    return unsubscribe
  }

  #hand(subscriber: Subscriber, batch: ChangeBatch): void {
    if (!this.#subscribers.has(subscriber)) return
    try {
      subscriber.onBatch(batch)
    } catch (error) {
      this.#lose(subscriber, error)
    }
  }

  /**
   * Tells the subscriber in a turn of its own, because what it then throws must not look like a failure of the
   * writer.
   */
  #lose(subscriber: Subscriber, error: unknown): void {
    if (this.#subscribers.delete(subscriber)) queueMicrotask(() => subscriber.onLost(error))
  }

  /** Everything was replaced: nothing before `revision` can be followed, and every subscriber is told. */
  replace(revision: number): void {
    this.#forget(revision)
    this.fail(storeError('STORE_REPLACED', { revision }))
  }

  /** Tells every subscriber that nothing more will come, because the engine failed or began anew. */
  fail(error: unknown): void {
    for (const subscriber of [...this.#subscribers]) this.#lose(subscriber, error)
  }

  /** Forgets the subscribers without telling them, because the engine closes. */
  close(): void {
    this.#subscribers.clear()
    this.#forget(this.#revision)
  }

  #forget(revision: number): void {
    this.#oldest = undefined
    this.#newest = undefined
    this.#keptBatches = 0
    this.#keptBytes = 0
    this.#floor = revision
    this.#revision = revision
  }
}
