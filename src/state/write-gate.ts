/**
 * Per-key FIFO locks that serialize local writers of the same key, so that they do not conflict in the store.
 *
 * A key is locked from when its commit is submitted until the commit returns. A blocked writer waits without holding
 * any key and then retries, so there is no deadlock. This is only an optimization: the store still checks every
 * condition.
 */

interface Waiter {
  readonly turn: number
  readonly wake: () => void
}

export class KeyWriteLocks {
  readonly #held = new Set<string>()
  readonly #queues = new Map<string, Waiter[]>()
  #turns = 0

  /**
   * Returns an arrival sequence number. A writer passes the same number to every waitFor() call, so it keeps its
   * priority.
   */
  nextTurn(): number {
    return this.#turns++
  }

  /**
   * Returns the first key that another writer holds or is waiting for. Once a writer has waited (`waitedKey` is set),
   * only locked keys block it, not queued writers. Without this rule, writers that need the same two unlocked keys
   * could bounce between the two queues forever and block the event loop.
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

  /**
   * Unlocks keys and wakes the first waiter of each key, oldest waiter first. If waiters were woken in key order
   * instead, the writers queued on the first key could keep locking the other keys too, and starve the writers in the
   * other queues.
   */
  release(keys: Iterable<string>): void {
    const awaited: { readonly key: string; readonly turn: number }[] = []
    for (const key of keys) {
      this.#held.delete(key)
      const first = this.#queues.get(key)?.[0]
      if (first) awaited.push({ key, turn: first.turn })
    }
    for (const { key } of awaited.sort((a, b) => a.turn - b.turn)) this.wakeNext(key)
  }

  /**
   * Waits until a key is unlocked. After retrying its write, the caller must call wakeNext() with the key, whether or
   * not the write locked the key.
   */
  waitFor(key: string, turn: number): Promise<void> {
    return new Promise((wake) => {
      const queue = this.#queues.get(key) ?? []
      this.#queues.set(key, queue)
      const isLast = (queue.at(-1)?.turn ?? turn) <= turn
      queue.splice(isLast ? queue.length : queue.findIndex((other) => other.turn > turn), 0, { turn, wake })
    })
  }

  /** Wakes the next waiter. Does nothing if the key is held, because release() then wakes the waiter. */
  wakeNext(key: string): void {
    if (this.#held.has(key)) return
    const queue = this.#queues.get(key)
    const next = queue?.shift()
    if (queue?.length === 0) this.#queues.delete(key)
    next?.wake()
  }
}
