/**
 * Generation counters in shared memory, through which the main thread invalidates the cached responses of worker
 * threads.
 *
 * A response is published with a slot and that slot's current generation. Invalidation increments the generation before
 * any client can learn of the change, so a worker never serves a stale response to a client that has seen the new one.
 */

import type { Clock } from '#base'

/** Maximum entries in the shared cache. */
export const MAX_SHARED_CACHE_ENTRIES = 16_384

/**
 * Maximum staleness at which a worker serves from its cache. If the data are staler than this, requests go to the main
 * thread.
 */
export const MAX_WORKER_CACHE_STALENESS_MS = 2_000

/**
 * Refers to a shared cache entry. The handle is valid while the slot's generation counter equals the handle's
 * generation.
 */
export interface CacheHandle {
  readonly slot: number
  readonly generation: number
}

/** Generation counters, one per slot of the shared cache. The main thread writes them, and worker threads read them. */
export class CacheGenerationCounters {
  readonly buffer: SharedArrayBuffer
  /** The wall-clock time at which the state was last known to be current. */
  readonly #current: Float64Array
  readonly #generations: Int32Array
  readonly #uses: Int32Array

  constructor(buffer = new SharedArrayBuffer(8 + 2 * 4 * MAX_SHARED_CACHE_ENTRIES)) {
    this.buffer = buffer
    this.#current = new Float64Array(buffer, 0, 1)
    this.#generations = new Int32Array(buffer, 8, MAX_SHARED_CACHE_ENTRIES)
    this.#uses = new Int32Array(buffer, 8 + 4 * MAX_SHARED_CACHE_ENTRIES, MAX_SHARED_CACHE_ENTRIES)
  }

  /** Returns an upper bound on the staleness of all cached responses. */
  ageMs(clock: Clock): number {
    return Math.max(0, clock.wallMs() - (this.#current[0] ?? 0))
  }

  /**
   * Publishes the staleness of the state to worker threads.
   * @param ageMs - the current staleness: 0 if the state is always current, +∞ to disable all cached responses
   */
  setAge(ageMs: number, clock: Clock): void {
    this.#current[0] = ageMs === 0 ? Number.POSITIVE_INFINITY : clock.wallMs() - ageMs
  }

  of(slot: number): CacheHandle {
    return { slot, generation: Atomics.load(this.#generations, slot) }
  }

  isValid({ slot, generation }: CacheHandle): boolean {
    return Atomics.load(this.#generations, slot) === generation
  }

  invalidate({ slot }: CacheHandle): void {
    Atomics.add(this.#generations, slot, 1)
  }

  /** Counts a response that a worker served. */
  used({ slot }: CacheHandle): void {
    Atomics.add(this.#uses, slot, 1)
  }

  /** Returns an entry's hit count and resets it. */
  takeUses({ slot }: CacheHandle): number {
    return Atomics.exchange(this.#uses, slot, 0)
  }
}

/**
 * Per-slot reference counts (pins) on the cached response bodies that one worker thread is currently sending. The main
 * thread does not reuse the memory of a pinned body.
 *
 * The worker pins and then checks the generation; the main thread increments the generation and then checks the pins.
 * At least one of the two threads therefore sees the other's write. Each worker has its own pins, which disappear if
 * the worker dies.
 */
export class CachedBodyRefCounts {
  readonly buffer: SharedArrayBuffer
  readonly #counts: Int32Array

  constructor(buffer = new SharedArrayBuffer(4 * MAX_SHARED_CACHE_ENTRIES)) {
    this.buffer = buffer
    this.#counts = new Int32Array(buffer)
  }

  pin({ slot }: CacheHandle): void {
    Atomics.add(this.#counts, slot, 1)
  }

  unpin({ slot }: CacheHandle): void {
    Atomics.sub(this.#counts, slot, 1)
  }

  has({ slot }: CacheHandle): boolean {
    return Atomics.load(this.#counts, slot) > 0
  }
}
