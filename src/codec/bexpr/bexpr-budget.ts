/**
 * Limits the CPU time of a `?filter=` expression. The limit is needed because any client that may list records may also
 * send a filter, and the filter blocks the event loop while it runs.
 *
 * Steps are counted across all records of one list. A step is one comparison, or one character read by a regular
 * expression: about 20 ns.
 */
import { filterError } from './bexpr-errors.ts'

/**
 * Maximum evaluation steps of one filter across all records of a list, equivalent to about 100 ms. For comparison,
 * matching a short pattern against 10,000 service instances takes about 200,000 steps.
 */
export const MAX_FILTER_EVALUATION_STEPS = 4_000_000
/**
 * Maximum number of automaton states across all regular expressions in a filter, counted after `{n,m}` repetitions are
 * expanded.
 */
export const MAX_FILTER_REGEX_STATES = 10_000
/** Characters searched or compared per step. */
const CHARACTERS_PER_STEP = 16

/** Counts the steps of one filter on one list, and throws when they exceed the limit. */
export class FilterEvaluationBudget {
  readonly #limit: number
  #steps = 0
  #states = 0

  /** @param limit - maximum steps across all records */
  constructor(limit = MAX_FILTER_EVALUATION_STEPS) {
    this.#limit = limit
  }

  /** Charges `steps` to the budget. @throws HanseError FILTER_TOO_COSTLY if the limit is exceeded */
  take(steps: number): void {
    if (!this.tryTake(steps)) throw filterError('FILTER_TOO_COSTLY', { limit: this.#limit })
  }

  /** Charges the budget for comparing or searching a string of this length. @throws HanseError FILTER_TOO_COSTLY */
  takeText(characters: number): void {
    this.take(1 + Math.floor(characters / CHARACTERS_PER_STEP))
  }

  /** Charges the budget for compiling a pattern. Returns false if the step limit is exceeded. */
  tryTake(steps: number): boolean {
    this.#steps += steps
    return this.#steps <= this.#limit
  }

  /** Adds a pattern's automaton states to the filter's total. Returns false if the state limit is exceeded. */
  addStates(states: number): boolean {
    this.#states += states
    return this.#states <= MAX_FILTER_REGEX_STATES
  }
}
