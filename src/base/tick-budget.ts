/**
 * A per-tick budget for starting tasks, shared round-robin between clients. A client that submits thousands of tasks
 * delays only itself.
 */

/** Starts a fixed number of tasks per event-loop tick and queues the rest by client. */
export class PerTickTaskLimiter {
  readonly #perTick: number
  readonly #waiting = new Map<string, (() => void)[]>()
  #begun = 0

  /** @param perTick - the number of tasks that may start per event-loop tick */
  constructor(perTick: number) {
    this.#perTick = perTick
  }

  /** Waits until a task may start. @returns undefined if it may start immediately, which is the usual case */
  wait(client: string): Promise<void> | undefined {
    if (this.#begun < this.#perTick && this.#waiting.size === 0) {
      if (this.#begun++ === 0) setImmediate(() => this.#next())
      return undefined
    }
    return new Promise((resolve) => {
      const queue = this.#waiting.get(client)
      if (queue === undefined) this.#waiting.set(client, [resolve])
      else queue.push(resolve)
    })
  }

  #next(): void {
    this.#begun = 0
    while (this.#begun < this.#perTick) {
      const [first] = this.#waiting
      if (first === undefined) break
      const [client, queue] = first
      // A client with more tasks moves to the back of the queue.
      this.#waiting.delete(client)
      queue.shift()?.()
      if (queue.length > 0) this.#waiting.set(client, queue)
      this.#begun++
    }
    if (this.#begun > 0) setImmediate(() => this.#next())
  }
}
