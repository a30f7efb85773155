/**
 * Cooperative time slicing for work that would block the event loop, such as encoding a list of 100,000 checks. Work
 * that finishes within its first slice returns synchronously, so small responses pay nothing.
 */
import type { Clock } from '#base'

/** Work that can pause after each step. It yields the approximate number of remaining steps. */
export type PausableWork<T> = Generator<number, T, undefined>

/** How long work runs before it yields to the event loop. */
export const TIME_SLICE_MS = 4
/**
 * Maximum paused tasks, since each holds its partial output. Further tasks run to completion synchronously, which
 * applies backpressure to their clients.
 */
export const MAX_PAUSED_TASKS = 32

interface Paused {
  left: number
  /** Runs for one time slice. @returns whether the task has finished */
  resume(): boolean
}

export class TimeSlicer {
  readonly #clock: Clock
  /** The paused tasks, oldest first. */
  readonly #paused: Paused[] = []
  #oldestIsNext = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Runs the work and returns its result, synchronously if it fits in one slice.
   * @throws errors from the first slice
   */
  run<T>(steps: PausableWork<T>): T | Promise<T> {
    const first = this.#advance(
      steps,
      this.#paused.length < MAX_PAUSED_TASKS ? TIME_SLICE_MS : Number.POSITIVE_INFINITY,
    )
    if (first.done) return first.value
    const { promise, resolve, reject } = Promise.withResolvers<T>()
    const paused: Paused = {
      left: first.value,
      resume: () => {
        try {
          const step = this.#advance(steps, TIME_SLICE_MS)
          if (step.done) resolve(step.value)
          else paused.left = step.value
          return step.done === true
        } catch (thrown) {
          reject(thrown)
          return true
        }
      },
    }
    if (this.#paused.push(paused) === 1) setImmediate(() => this.#runSlice())
    return promise
  }

  #advance<T>(steps: PausableWork<T>, forMs: number): IteratorResult<number, T> {
    const untilMs = this.#clock.nowMs() + forMs
    let step = steps.next()
    while (!step.done && this.#clock.nowMs() < untilMs) step = steps.next()
    return step
  }

  /**
   * Runs one time slice, alternating between the shortest and the oldest task. Short tasks then do not wait behind long
   * tasks, no task starves, and few tasks are half done at once.
   */
  #runSlice(): void {
    this.#oldestIsNext = !this.#oldestIsNext
    const next = this.#paused.reduce((best, each) => (!this.#oldestIsNext && each.left < best.left ? each : best))
    if (next.resume()) this.#paused.splice(this.#paused.indexOf(next), 1)
    if (this.#paused.length > 0) setImmediate(() => this.#runSlice())
  }
}

/** Chains a function onto a value or a promise, staying synchronous for a value. */
export function chainMaybePromise<T, U>(value: T | Promise<T>, next: (value: T) => U | Promise<U>): U | Promise<U> {
  return value instanceof Promise ? value.then(next) : next(value)
}
