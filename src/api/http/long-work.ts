/**
 * Work that would hold up every other request, such as writing a list of 100,000 checks: it goes on for a moment in each turn of
 * the event loop. What is over within its first moment is there at once, so that short answers pay nothing for it.
 */
import type { Clock } from '#base'

/** Work that may pause after each step, where it tells about how many are left. */
export type Steps<T> = Generator<number, T, undefined>

/** How long work goes on before others have their turn. */
export const MOMENT_MS = 4
/** Each holds what it has made so far. A further one is done at once, which keeps its asker from starting more. */
export const MAX_PAUSED = 32

interface Paused {
  left: number
  /** Goes on for a moment. @returns whether it is over */
  resume(): boolean
}

export class LongWork {
  readonly #clock: Clock
  /** The oldest first. */
  readonly #paused: Paused[] = []
  #isTurnOfOldest = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** What the work gives, at once or in time. @throws what it throws in its first moment */
  run<T>(steps: Steps<T>): T | Promise<T> {
    const first = this.#advance(steps, this.#paused.length < MAX_PAUSED ? MOMENT_MS : Number.POSITIVE_INFINITY)
    if (first.done) return first.value
    const { promise, resolve, reject } = Promise.withResolvers<T>()
    const paused: Paused = {
      left: first.value,
      resume: () => {
        try {
          const step = this.#advance(steps, MOMENT_MS)
          if (step.done) resolve(step.value)
          else paused.left = step.value
          return step.done === true
        } catch (thrown) {
          reject(thrown)
          return true
        }
      },
    }
    if (this.#paused.push(paused) === 1) setImmediate(() => this.#turn())
    return promise
  }

  #advance<T>(steps: Steps<T>, forMs: number): IteratorResult<number, T> {
    const untilMs = this.#clock.nowMs() + forMs
    let step = steps.next()
    while (!step.done && this.#clock.nowMs() < untilMs) step = steps.next()
    return step
  }

  /** The shortest and the oldest take turns: none waits behind a longer one, none for ever, and few are half made at a time. */
  #turn(): void {
    this.#isTurnOfOldest = !this.#isTurnOfOldest
    const next = this.#paused.reduce((best, each) => (!this.#isTurnOfOldest && each.left < best.left ? each : best))
    if (next.resume()) this.#paused.splice(this.#paused.indexOf(next), 1)
    if (this.#paused.length > 0) setImmediate(() => this.#turn())
  }
}

/** Goes on with what is there at once, or in time. */
export function andThen<T, U>(value: T | Promise<T>, next: (value: T) => U | Promise<U>): U | Promise<U> {
  return value instanceof Promise ? value.then(next) : next(value)
}
