/**
 * A precondition that reconcilers wait for, such as "components can log in". Waits are canceled when the leadership
 * term ends.
 */
import { raceWithAbort } from '#base'
import { awaitWithWatchdogPaused } from '../api/progress.ts'

export class Latch {
  readonly #opened = Promise.withResolvers<void>()
  readonly #promise: Promise<void>

  constructor(signal: AbortSignal) {
    this.#promise = raceWithAbort(this.#opened.promise, signal)
    this.#promise.catch(() => undefined)
  }

  /**
   * Resolves when the latch opens, or rejects with the signal's reason. Waiting here does not count as being stuck,
   * because the liveness probe already covers the reconciler that opens the latch.
   */
  get promise(): Promise<void> {
    return awaitWithWatchdogPaused(this.#promise)
  }

  resolve(): void {
    this.#opened.resolve()
  }
}
