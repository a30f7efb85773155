/**
 * Tells a lasting failure of a tunnel's streams from a transient one.
 */
import { type Clock, MINUTE_MS, SECOND_MS } from '#base'

/** Failures that are closer together may have one brief cause. */
export const LASTING_MS = 5 * SECOND_MS
/** How long a failure is reported. Longer than the grace period of the status. */
const MEMORY_MS = 30 * SECOND_MS
const UNRELATED_AFTER_MS = 2 * MINUTE_MS

/** Failures of one kind, with no success between them. */
export class FailureStreak {
  readonly #clock: Clock
  readonly #lastingMs: number
  #reason = ''
  #firstMs = 0
  #lastMs = -Infinity

  constructor(clock: Clock, lastingMs = LASTING_MS) {
    this.#clock = clock
    this.#lastingMs = lastingMs
  }

  /** Empty unless the failures are lasting and recent. */
  get reason(): string {
    const isLasting = this.#lastMs - this.#firstMs >= this.#lastingMs
    return isLasting && this.#clock.nowMs() - this.#lastMs < MEMORY_MS ? this.#reason : ''
  }

  fail(reason: string): void {
    const nowMs = this.#clock.nowMs()
    if (nowMs - this.#lastMs >= UNRELATED_AFTER_MS) this.#firstMs = nowMs
    this.#lastMs = nowMs
    this.#reason = reason
  }

  succeed(): void {
    this.#lastMs = -Infinity
  }
}
