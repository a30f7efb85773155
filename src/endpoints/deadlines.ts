/**
 * Expiry tracking for renewable items such as session TTLs. Each item has a version, and a new version restarts the
 * item's timer.
 *
 * Items store only durations, so a new leader gives each item its full duration again. Expiry can be late but never
 * early, regardless of clock skew between servers. The module is pure: the current time is passed in as an argument.
 */

/** An item that expires if it has not changed for `durationMs`. */
export interface ExpiringItem {
  readonly key: string
  readonly version: number
  readonly durationMs: number
}

interface Deadline {
  readonly version: number
  readonly atMs: number
}

/** Tracks when each item last changed and reports the expired items. */
export class ExpiryTracker {
  #known = new Map<string, Deadline>()

  /**
   * Replaces the tracked items with `items`, and checks them for expiry.
   *
   * @param nowMs - monotonic time
   * @returns the expired items; each call returns an expired item again until the item changes or is no longer in
   *   `items`
   */
  due(items: Iterable<ExpiringItem>, nowMs: number): ExpiringItem[] {
    const next = new Map<string, Deadline>()
    const over: ExpiringItem[] = []
    for (const item of items) {
      const known = this.#known.get(item.key)
      const kept = known?.version === item.version ? known : undefined
      const deadline = kept ?? { version: item.version, atMs: nowMs + item.durationMs }
      next.set(item.key, deadline)
      if (nowMs >= deadline.atMs) over.push(item)
    }
    this.#known = next
    return over
  }

  /** Postpones an item's expiry until `atMs`, unless the item's version changes first. */
  postpone({ key, version }: ExpiringItem, atMs: number): void {
    this.#known.set(key, { version, atMs })
  }

  /** Whether the last call to `due()` saw no items. */
  get isEmpty(): boolean {
    return this.#known.size === 0
  }

  /** Resets all timers. They restart on the next call to `due()`. */
  forget(): void {
    this.#known.clear()
  }
}
