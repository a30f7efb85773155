/**
 * How much a filter may cost: whoever may ask for a list may also send a filter with it, and everybody else waits while it
 * runs.
 *
 * A filter counts its steps over all records of one list. A step is one comparison, or one character of a text that a
 * regular expression reads: some twenty nanoseconds.
 */
import { filterError } from './bexpr-errors.ts'

/** Steps over all records: some 100 ms. One short pattern on 10,000 instances takes about 200,000. */
export const MAX_FILTER_STEPS = 4_000_000
/** States of all regular expressions of a filter together, after `{n,m}` is written out. */
export const MAX_FILTER_STATES = 10_000
/** Characters that are searched, or compared, in one step. */
const CHARACTERS_PER_STEP = 16

/** Counts the steps of one filter over one list, and ends it with an error at the limit. */
export class FilterWork {
  readonly #limit: number
  #steps = 0
  #states = 0

  /** @param limit - steps over all records */
  constructor(limit = MAX_FILTER_STEPS) {
    this.#limit = limit
  }

  /** @throws HanseError FILTER_TOO_COSTLY */
  take(steps: number): void {
    if (!this.tryTake(steps)) throw filterError('FILTER_TOO_COSTLY', { limit: this.#limit })
  }

  /** Counts a text before it is compared or searched. @throws HanseError FILTER_TOO_COSTLY */
  takeText(characters: number): void {
    this.take(1 + Math.floor(characters / CHARACTERS_PER_STEP))
  }

  /** Counts the steps of compiling a pattern, and returns whether they are within the limit. */
  tryTake(steps: number): boolean {
    this.#steps += steps
    return this.#steps <= this.#limit
  }

  /** Counts the states of a pattern, and returns whether they are within the limit. */
  addStates(states: number): boolean {
    this.#states += states
    return this.#states <= MAX_FILTER_STATES
  }
}
