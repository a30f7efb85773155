/**
 * A memory budget shared by many consumers (holders). When the budget is exceeded, the holder that uses the most memory
 * is evicted.
 */

/** Tracks the bytes that each holder uses, and picks the largest holder when the total exceeds the limit. */
export class FairMemoryBudget<T> {
  readonly limitBytes: number
  readonly #held = new Map<T, number>()
  #totalBytes = 0

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes
  }

  get totalBytes(): number {
    return this.#totalBytes
  }

  /**
   * Sets the number of bytes that a holder uses; 0 bytes removes the holder.
   *
   * @returns the evicted holder, which is no longer counted and must free its memory; undefined while there is room
   */
  hold(holder: T, bytes: number): T | undefined {
    this.#totalBytes += bytes - (this.#held.get(holder) ?? 0)
    if (bytes > 0) this.#held.set(holder, bytes)
    else this.#held.delete(holder)
    return this.#totalBytes > this.limitBytes ? this.#evictLargest() : undefined
  }

  /**
   * Scans all holders to find the largest. The scan happens only above the limit, and evicting the largest holder frees
   * as much as a single eviction can.
   */
  #evictLargest(): T | undefined {
    let [most, largest]: [T | undefined, number] = [undefined, 0]
    for (const [holder, bytes] of this.#held) if (bytes > largest) [most, largest] = [holder, bytes]
    if (most !== undefined) this.hold(most, 0)
    return most
  }
}
