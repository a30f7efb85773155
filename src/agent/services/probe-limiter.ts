/**
 * A fair concurrency limiter for probes, so that one service's slow checks do not delay the checks of other services.
 *
 * A service gets another slot only if the number of slots that it holds is less than the number of free slots. A single
 * busy service therefore gets half of the slots, two busy services get a third each, and some slots always stay free
 * for a service that has none. No running probe is ever aborted. Waiting services get slots in round-robin order.
 */

export class ProbeLimiter<T> {
  readonly #limit: number
  readonly #held = new Map<string, number>()
  readonly #waiting = new Map<string, Set<T>>()
  #taken = 0

  constructor(limit: number) {
    this.#limit = limit
  }

  get taken(): number {
    return this.#taken
  }

  /** Queues an item until `next()` gives it a slot. */
  wait(service: string, item: T): void {
    const waiting = this.#waiting.get(service)
    if (waiting) waiting.add(item)
    else this.#waiting.set(service, new Set([item]))
  }

  /** Removes an item from the queue. */
  forget(service: string, item: T): void {
    const waiting = this.#waiting.get(service)
    if (waiting?.delete(item) && waiting.size === 0) this.#waiting.delete(service)
  }

  /** Assigns a slot to a queued item. @returns undefined if no queued item is eligible */
  next(): T | undefined {
    // This loop stays short even if many services are waiting. It skips a service only if that service holds a slot, so
    // the number of slots bounds the iterations.
    for (const [service, waiting] of this.#waiting) {
      const held = this.#held.get(service) ?? 0
      if (held >= this.#limit - this.#taken) continue
      const [item] = waiting
      if (item === undefined) continue
      waiting.delete(item)
      // If the service has more queued items, move the service to the back of the queue.
      this.#waiting.delete(service)
      if (waiting.size > 0) this.#waiting.set(service, waiting)
      this.#held.set(service, held + 1)
      this.#taken++
      return item
    }
    return undefined
  }

  /** Releases a slot. */
  release(service: string): void {
    const held = this.#held.get(service) ?? 0
    if (held > 1) this.#held.set(service, held - 1)
    else this.#held.delete(service)
    this.#taken--
  }
}
