/**
 * Exponential backoff with a cap and jitter, so that many clients waiting for the same thing do not retry at the same
 * moment.
 */
import type { Random } from './random.ts'

/** The initial and maximum delay, before jitter. */
export interface BackoffLimits {
  readonly minMs: number
  readonly maxMs: number
}

const GROWTH = 2
/** The fraction of each delay that is randomized. */
const JITTER_FRACTION = 0.3

/**
 * Returns the retry delay in milliseconds. `failures` counts the earlier consecutive failures, so it is 0 for the first
 * retry.
 */
export function backoffMs({ minMs, maxMs }: BackoffLimits, failures: number, random: Random): number {
  return Math.min(maxMs, minMs * GROWTH ** failures) * (1 - JITTER_FRACTION * random.float())
}

/** Counts consecutive failures and returns the delay after each. Call `reset()` after a success. */
export class Backoff {
  readonly #limits: BackoffLimits
  readonly #random: Random
  #failures = 0

  constructor(limits: BackoffLimits, random: Random) {
    this.#limits = limits
    this.#random = random
  }

  /** The number of failures since the last success. */
  get failures(): number {
    return this.#failures
  }

  /** Counts a failure. @returns the delay before the next attempt, in milliseconds */
  nextMs(): number {
    return backoffMs(this.#limits, this.#failures++, this.#random)
  }

  /** Records a success, so that the next delay is the initial one. */
  reset(): void {
    this.#failures = 0
  }
}
