/**
 * A timer queue for pure protocol state machines, implemented as a binary heap. The code that drives the state machine
 * polls for the next deadline and runs the due tasks; this module never reads a clock.
 */

/** A handle for cancelling a scheduled task. */
export interface DeadlineHandle {
  cancel(): void
}

interface ScheduledTask {
  readonly atMs: number
  readonly order: number
  task: (() => void) | undefined
}

/** The heap is compacted when more than this fraction of its entries are cancelled. */
const MAX_CANCELLED_SHARE = 0.5
const MIN_ENTRIES_TO_COMPACT = 256

/** A queue of tasks ordered by deadline. */
export class DeadlineQueue {
  #heap: ScheduledTask[] = []
  #order = 0
  #cancelled = 0

  schedule(atMs: number, task: () => void): DeadlineHandle {
    const entry: ScheduledTask = { atMs, order: this.#order++, task }
    this.#heap.push(entry)
    this.#up(this.#heap.length - 1)
    return {
      cancel: () => {
        if (entry.task === undefined) return
        entry.task = undefined
        this.#cancelled++
        this.#clean()
      },
    }
  }

  /** Returns the next deadline, or Infinity if there is none. */
  nextMs(): number {
    while (this.#heap[0] !== undefined && this.#heap[0].task === undefined) {
      this.#pop()
      this.#cancelled--
    }
    return this.#heap[0]?.atMs ?? Number.POSITIVE_INFINITY
  }

  /** Runs the tasks due at `nowMs`, earliest first, including tasks that they schedule for the same time. */
  runDue(nowMs: number): void {
    while (this.nextMs() <= nowMs) {
      const task = this.#pop()?.task
      task?.()
    }
  }

  #clean(): void {
    if (this.#heap.length < MIN_ENTRIES_TO_COMPACT || this.#cancelled < this.#heap.length * MAX_CANCELLED_SHARE) return
    const kept = this.#heap.filter((entry) => entry.task !== undefined)
    this.#heap = []
    this.#cancelled = 0
    for (const entry of kept) {
      this.#heap.push(entry)
      this.#up(this.#heap.length - 1)
    }
  }

  #before(a: number, b: number): boolean {
    const left = this.#heap[a]!
    const right = this.#heap[b]!
    return left.atMs < right.atMs || (left.atMs === right.atMs && left.order < right.order)
  }

  #swap(a: number, b: number): void {
    const held = this.#heap[a]!
    this.#heap[a] = this.#heap[b]!
    this.#heap[b] = held
  }

  #up(index: number): void {
    let at = index
    while (at > 0) {
      const parent = (at - 1) >> 1
      if (!this.#before(at, parent)) return
      this.#swap(at, parent)
      at = parent
    }
  }

  #pop(): ScheduledTask | undefined {
    const top = this.#heap[0]
    const last = this.#heap.pop()
    if (top === undefined || last === undefined || top === last) return top
    this.#heap[0] = last
    let at = 0
    for (;;) {
      const left = at * 2 + 1
      if (left >= this.#heap.length) return top
      const child = left + 1 < this.#heap.length && this.#before(left + 1, left) ? left + 1 : left
      if (!this.#before(child, at)) return top
      this.#swap(at, child)
      at = child
    }
  }
}
