/**
 * A Map that evicts its oldest entries to stay within limits. It is a FIFO cache when read with `get()`, and an LRU
 * cache when read with `touch()`.
 */
import type { Clock } from './clock.ts'

interface BoundedMapOptions<K, V> {
  readonly maxEntries?: number
  /** The limit for the sum of `weigh()` over all entries, usually in bytes. */
  readonly maxWeight?: number
  readonly weigh?: (value: V, key: K) => number
  /** Makes `set()` evict the entries that have been neither stored nor touched for this long. There is no timer. */
  readonly maxIdle?: { readonly ms: number; readonly clock: Clock }
  /** Called after an entry has been evicted, deleted or replaced. */
  readonly onRemoved?: (value: V) => void
}

/** An entry that alone exceeds the weight limit evicts all entries, including itself. */
export class BoundedMap<K, V extends NonNullable<unknown>> extends Map<K, V> {
  readonly #options: BoundedMapOptions<K, V>
  readonly #maxEntries: number
  /** When each entry became the newest; undefined without `maxIdle`. */
  readonly #usedMs: Map<K, number> | undefined
  /** A lower bound of the times in `#usedMs`. */
  #oldestMs = Number.NEGATIVE_INFINITY
  #maxWeight: number
  #weight = 0

  constructor(options: BoundedMapOptions<K, V>) {
    super()
    this.#options = options
    this.#usedMs = options.maxIdle && new Map()
    this.#maxEntries = options.maxEntries ?? Number.POSITIVE_INFINITY
    this.#maxWeight = options.maxWeight ?? Number.POSITIVE_INFINITY
  }

  get weight(): number {
    return this.#weight
  }

  /** Stores an entry as the newest one, even if the key exists. */
  override set(key: K, value: V): this {
    this.delete(key)
    this.#evictIdle()
    this.#append(key, value)
    this.addWeight(this.#options.weigh?.(value, key) ?? 0)
    return this
  }

  /** Returns a value, and makes its entry the newest one. */
  touch(key: K): V | undefined {
    const value = this.get(key)
    if (value === undefined) return undefined
    super.delete(key)
    this.#append(key, value)
    return value
  }

  #append(key: K, value: V): void {
    super.set(key, value)
    const { maxIdle } = this.#options
    if (maxIdle) this.#usedMs?.set(key, maxIdle.clock.nowMs())
  }

  #evictIdle(): void {
    const { maxIdle } = this.#options
    if (!maxIdle) return
    const idleSinceMs = maxIdle.clock.nowMs() - maxIdle.ms
    // Finding the first key is slow after many deletions.
    if (this.#oldestMs > idleSinceMs) return
    for (const key of this.keys()) {
      this.#oldestMs = this.#usedMs?.get(key) ?? idleSinceMs
      if (this.#oldestMs > idleSinceMs) return
      this.delete(key)
    }
  }

  /** Like `touch()`, but creates and stores a missing value. */
  touchOrCreate(key: K, create: (key: K) => V): V {
    const known = this.touch(key)
    if (known !== undefined) return known
    const value = create(key)
    this.set(key, value)
    return value
  }

  override delete(key: K): boolean {
    const value = this.get(key)
    if (value === undefined) return false
    super.delete(key)
    this.#usedMs?.delete(key)
    this.#weight -= this.#options.weigh?.(value, key) ?? 0
    this.#options.onRemoved?.(value)
    return true
  }

  override clear(): void {
    for (const key of [...this.keys()]) this.delete(key)
  }

  /** Must be called after a stored value has changed in place, with the difference in its weight. */
  addWeight(difference: number): void {
    this.#weight += difference
    while (this.size > this.#maxEntries || (this.#weight > this.#maxWeight && this.size > 0)) this.evictOldest()
  }

  setMaxWeight(maxWeight: number): void {
    this.#maxWeight = maxWeight
    this.addWeight(0)
  }

  evictOldest(): void {
    const oldest = this.keys().next()
    if (!oldest.done) this.delete(oldest.value)
  }
}
