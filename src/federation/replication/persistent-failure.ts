/**
 * Chooses the log level for a failure that is being retried: a warning is logged only once the failure has persisted. A
 * starting server's first attempts fail until the mesh gateways are up, and operators would learn to ignore a warning
 * that appears at every start.
 */
import type { Clock } from '#base'

/** How long attempts may fail without a warning. */
export const FAILURE_WARNING_DELAY_MS = 10_000

export class PersistentFailureTracker {
  readonly #clock: Pick<Clock, 'nowMs'>
  /** Time of the first failure since the last success, on the monotonic clock. */
  #sinceMs: number | undefined
  #hasWarned = false

  constructor(clock: Pick<Clock, 'nowMs'>) {
    this.#clock = clock
  }

  /**
   * Records a failure.
   * @returns the log level: `warn` exactly once when the failure persists, otherwise `debug`
   */
  failed(): 'debug' | 'warn' {
    const nowMs = this.#clock.nowMs()
    this.#sinceMs ??= nowMs
    if (this.#hasWarned || nowMs - this.#sinceMs < FAILURE_WARNING_DELAY_MS) return 'debug'
    this.#hasWarned = true
    return 'warn'
  }

  succeeded(): void {
    this.#sinceMs = undefined
    this.#hasWarned = false
  }
}
