/**
 * The time of a stream's current step, and the earliest deadline that the step waits for. Checking a deadline also
 * schedules its wake-up, so no wait can lack one. Pure.
 */

export class StepClock {
  #nowMs = 0
  #wakeMs = Infinity

  startStep(nowMs: number): void {
    this.#nowMs = nowMs
    this.#wakeMs = Infinity
  }

  get nowMs(): number {
    return this.#nowMs
  }

  get wakeMs(): number | undefined {
    return this.#wakeMs === Infinity ? undefined : this.#wakeMs
  }

  /** Whether a deadline is still in the future. If so, schedules a wake-up for it. */
  isBefore(untilMs: number): boolean {
    if (this.#nowMs >= untilMs) return false
    this.#wakeMs = Math.min(this.#wakeMs, untilMs)
    return true
  }
}
