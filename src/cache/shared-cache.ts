/**
 * The shared response cache: the main thread's index of the responses that worker threads may serve until they are
 * invalidated.
 */
import { type CacheGenerationCounters, type CacheHandle, MAX_SHARED_CACHE_ENTRIES } from './generations.ts'
import { SharedBodyAllocator } from './shared-bodies.ts'

const NO_BODY = Buffer.alloc(0)
/**
 * Minimum eviction budget. To make room for a new body, the cache evicts at most twice that body's size or this many
 * bytes, whichever is more.
 */
const EVICTION_BYTES = 64 * 1024

export interface SharedCacheEntryInput {
  /** An object that identifies the response. Publishing the same object again reuses its cache slot. */
  readonly answer: object
  /** The response body, which is stored in shared memory for the lifetime of the entry. */
  readonly body?: Buffer
  /** Calls back when the response is invalidated. @returns a function that cancels the subscription */
  readonly onInvalidated: (callback: () => void) => () => void
  /** Called periodically with the number of times that worker threads served the response. */
  readonly used: (times: number) => void
}

/** An entry's handle and the offset of its body in shared memory. */
export interface SharedCacheEntryLocation {
  readonly cacheHandle: CacheHandle
  readonly offset: number
}

interface SharedEntry extends SharedCacheEntryLocation, Pick<SharedCacheEntryInput, 'used'> {
  readonly body: Buffer
  readonly unwatch: () => void
}

/** Publishes responses to worker threads, and withdraws them when they are invalidated or evicted. */
export class SharedCache {
  readonly #generations: CacheGenerationCounters
  readonly #isPinned: (handle: CacheHandle) => boolean
  readonly bodies: SharedBodyAllocator
  readonly #free: number[] = []
  /** The first slot that has never been used. */
  #next = 0
  /** The published entries, in insertion order. */
  readonly #entries = new Map<object, SharedEntry>()
  /** Invalidated entries whose body a worker is still sending. They keep their slot and their memory. */
  readonly #pinned: SharedEntry[] = []
  #uses = 0

  /** @param isPinned - returns whether any worker is sending the entry's body */
  constructor(
    generations: CacheGenerationCounters,
    isPinned: (handle: CacheHandle) => boolean,
    bodies = new SharedBodyAllocator(),
  ) {
    this.#generations = generations
    this.#isPinned = isPinned
    this.bodies = bodies
  }

  get size(): number {
    return this.#entries.size
  }

  /**
   * The number of responses that workers have served. The total lags behind the workers' counters until `countUses()`
   * collects them.
   */
  get uses(): number {
    return this.#uses
  }

  /**
   * Publishes a response, evicting the oldest entries if needed. @returns undefined if there is still no room; the main
   * thread then serves the response itself
   */
  publish({
    answer,
    body = NO_BODY,
    onInvalidated,
    used,
  }: SharedCacheEntryInput): SharedCacheEntryLocation | undefined {
    const known = this.#entries.get(answer)
    if (known !== undefined) return known
    if (this.#isFull) this.#evictOldest()
    const offset = this.#isFull ? undefined : this.#store(body)
    if (offset === undefined) return undefined
    const handle = this.#generations.of(this.#free.pop() ?? this.#next++)
    const entry = { cacheHandle: handle, offset, body, used, unwatch: onInvalidated(() => this.#invalidate(answer)) }
    this.#entries.set(answer, entry)
    return entry
  }

  /** Invalidates all entries, for a change that affects which client may get which response. */
  invalidateAll(): void {
    for (const answer of [...this.#entries.keys()]) this.#invalidate(answer)
  }

  countUses(): void {
    for (const entry of this.#entries.values()) this.#count(entry)
  }

  /** Frees the invalidated entries that workers have finished sending. */
  reclaim(): void {
    for (const entry of this.#pinned.splice(0)) this.#release(entry)
  }

  get #isFull(): boolean {
    return this.#free.length === 0 && this.#next === MAX_SHARED_CACHE_ENTRIES
  }

  #store(body: Buffer): number | undefined {
    // Limit how much is evicted. Otherwise a large body that never fits between the pinned bodies would empty the cache
    // on every request.
    let evictable = Math.max(EVICTION_BYTES, 2 * body.length)
    for (;;) {
      const offset = this.bodies.acquire(body)
      if (offset !== undefined || evictable <= 0 || this.#entries.size === 0) return offset
      evictable -= this.#evictOldest()
    }
  }

  /** Evicts the oldest entry. @returns the length of the evicted body */
  #evictOldest(): number {
    const [oldest] = this.#entries
    if (oldest !== undefined) this.#invalidate(oldest[0])
    return oldest?.[1].body.length ?? 0
  }

  #invalidate(answer: object): void {
    const entry = this.#entries.get(answer)
    if (entry === undefined) return
    this.#entries.delete(answer)
    this.#generations.invalidate(entry.cacheHandle)
    entry.unwatch()
    this.#count(entry)
    this.#release(entry)
  }

  /**
   * Frees an entry's slot and body, unless a worker has pinned the body. Call only after the slot's generation has been
   * incremented: see `CachedBodyRefCounts`.
   */
  #release(entry: SharedEntry): void {
    if (this.#isPinned(entry.cacheHandle)) {
      this.#pinned.push(entry)
      return
    }
    this.#free.push(entry.cacheHandle.slot)
    this.bodies.release(entry.body)
  }

  #count({ cacheHandle: handle, used }: SharedEntry): void {
    const times = this.#generations.takeUses(handle)
    this.#uses += times
    if (times > 0) used(times)
  }
}
