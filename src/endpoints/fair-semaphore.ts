/**
 * A fair semaphore. Waiting tasks are served round-robin by client, so a client with thousands of tasks does not delay
 * the others. When the queue is full, the newest task of the client with the most queued tasks is rejected.
 */

/** The limits of a `FairSemaphore`. */
export interface SemaphoreLimits {
  /** Maximum concurrent tasks. */
  readonly running: number
  /** Maximum queued tasks, across all clients. */
  readonly waiting: number
}

interface WaitingTask {
  begin(): void
  refuse(): void
}

/** Runs a limited number of tasks at once, and queues the others by client. */
export class FairSemaphore {
  readonly #limits: SemaphoreLimits
  readonly #rejection: () => Error
  /** Queued tasks per client, in round-robin order. */
  readonly #clients = new Map<string, WaitingTask[]>()
  #running = 0
  #waiting = 0

  /** @param rejection - creates the error for a rejected task */
  constructor(limits: SemaphoreLimits, rejection: () => Error) {
    this.#limits = limits
    this.#rejection = rejection
  }

  /** Runs a task once a slot is free. @throws the rejection error, or the task's error */
  async run<T>(client: string, task: () => Promise<T>): Promise<T> {
    if (this.#running < this.#limits.running) this.#running++
    else await this.#enqueue(client)
    try {
      return await task()
    } finally {
      // Hand the slot directly to the next task.
      const next = this.#next()
      if (next === undefined) this.#running--
      else next.begin()
    }
  }

  #enqueue(client: string): Promise<void> {
    return new Promise((resolve, reject) => {
      const queue = this.#clients.get(client) ?? []
      this.#clients.set(client, queue)
      queue.push({ begin: resolve, refuse: () => reject(this.#rejection()) })
      if (++this.#waiting > this.#limits.waiting) this.#rejectOne()
    })
  }

  #next(): WaitingTask | undefined {
    for (const [client, queue] of this.#clients) {
      this.#clients.delete(client)
      const next = queue.shift()
      if (queue.length > 0) this.#clients.set(client, queue)
      if (next === undefined) continue
      this.#waiting--
      return next
    }
    return undefined
  }

  /** Rejects the newest task of the client with the longest queue. */
  #rejectOne(): void {
    let longest: WaitingTask[] = []
    for (const queue of this.#clients.values()) if (queue.length > longest.length) longest = queue
    const refused = longest.pop()
    if (refused === undefined) return
    this.#waiting--
    refused.refuse()
  }
}
