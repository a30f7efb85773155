/**
 * A bounded set of slots, shared fairly so that no holder (usually a client) can starve the others.
 *
 * Every new item gets a slot. When all slots are taken, the oldest item of a holder with the most slots is evicted.
 * Holders are bucketed by slot count in powers of two, so eviction needs no search. In exchange, the chosen holder may
 * have only about half as many slots as the largest holder.
 */

/** The number of power-of-two buckets, enough for any slot count that fits into 32 bits. */
const RANKS = 32

/** Holds up to `limit` items, grouped by holder, and picks the item to evict when another is added. */
export class FairEvictionSet<T> {
  readonly limit: number
  /** Each holder's items, oldest first. */
  readonly #holders = new Map<string, Set<T>>()
  readonly #ranks: readonly Set<string>[] = Array.from({ length: RANKS }, () => new Set<string>())
  #taken = 0

  constructor(limit: number) {
    this.limit = limit
  }

  get taken(): number {
    return this.#taken
  }

  items(): T[] {
    return [...this.#holders.values()].flatMap((slots) => [...slots])
  }

  heldBy(holder: string): number {
    return this.#holders.get(holder)?.size ?? 0
  }

  /**
   * Takes a slot.
   *
   * @param holder - the key for fairness, such as an address or a token
   * @returns the item that was evicted to make room, which the caller must close
   */
  acquire(holder: string, item: T): T | undefined {
    let slots = this.#holders.get(holder)
    if (slots === undefined) {
      slots = new Set()
      this.#holders.set(holder, slots)
    }
    slots.add(item)
    this.#taken++
    this.#rerank(holder, slots.size - 1, slots.size)
    return this.#taken > this.limit ? this.#evict() : undefined
  }

  /** Releases a slot. @returns false if the item was already evicted or released */
  release(holder: string, item: T): boolean {
    const slots = this.#holders.get(holder)
    if (!slots?.delete(item)) return false
    this.#taken--
    this.#rerank(holder, slots.size + 1, slots.size)
    if (slots.size === 0) this.#holders.delete(holder)
    return true
  }

  /** The item that would be evicted next. */
  get next(): T | undefined {
    return this.#holders.get(this.#largestHolder())?.values().next().value
  }

  #evict(): T | undefined {
    const { next } = this
    if (next !== undefined) this.release(this.#largestHolder(), next)
    return next
  }

  #largestHolder(): string {
    const [holder = ''] = this.#ranks.findLast((rank) => rank.size > 0) ?? []
    return holder
  }

  #rerank(holder: string, before: number, after: number): void {
    const [from, to] = [rankOf(before), rankOf(after)]
    if (from === to) return
    this.#ranks[from]?.delete(holder)
    this.#ranks[to]?.add(holder)
  }
}

/** Returns 0 for one slot, 1 for two or three, 2 for four to seven, and so on; -1 for none. */
function rankOf(count: number): number {
  return 31 - Math.clz32(count)
}
