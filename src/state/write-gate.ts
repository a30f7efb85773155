/**
 * Per-key FIFO locks that serialize local writers of the same key, so that they do not conflict in the store.
 *
 * A key is locked from when its commit is submitted until the commit returns. A blocked writer waits without holding
 * any key and then retries, so there is no deadlock. This is only an optimization: the store still checks every
 * condition.
 */

export class WriteGate {
  readonly #held = new Set<string>()
  readonly #queues = new Map<string, (() => void)[]>()

  /**
   * Returns the first key that another writer holds or is waiting for. A writer that has waited yields only to holders.
   * Otherwise, writers that need two free keys could move between the two queues for ever, and block the event loop.
   */
  blockedBy(keys: Iterable<string>, waitedKey?: string): string | undefined {
    for (const key of keys) {
      if (this.#held.has(key) || (waitedKey === undefined && this.#queues.has(key))) return key
    }
    return undefined
  }

  hold(keys: Iterable<string>): void {
    for (const key of keys) this.#held.add(key)
  }

  release(keys: Iterable<string>): void {
    for (const key of keys) {
      this.#held.delete(key)
      this.wakeNext(key)
    }
  }

  /**
   * Waits until a key is unlocked. After retrying its write, the caller must call wakeNext() with the key, whether or
   * not the write locked the key.
   */
  waitFor(key: string): Promise<void> {
    return new Promise((resolve) => {
      const queue = this.#queues.get(key)
      if (queue) queue.push(resolve)
      else this.#queues.set(key, [resolve])
    })
  }

  /** Wakes the next waiter. Does nothing if the key is held, because release() then wakes the waiter. */
  wakeNext(key: string): void {
    if (this.#held.has(key)) return
    const queue = this.#queues.get(key)
    const next = queue?.shift()
    if (queue?.length === 0) this.#queues.delete(key)
    next?.()
  }
}
