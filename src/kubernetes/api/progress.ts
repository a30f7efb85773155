/**
 * Distinguishes a stuck reconciler from one that is waiting for the Kubernetes API or the Hanse servers.
 *
 * Restarting the controller helps only a stuck reconciler. The Kubernetes client and the Hanse API client mark their
 * pending requests with `awaitWithWatchdogPaused()`. AsyncLocalStorage attributes each request to the reconciler run
 * that made it, so reconcilers need no code for this.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import type { Clock } from '#base'

const current = new AsyncLocalStorage<ReconcileProgress>()

/** The progress of one run of a reconciler. */
export class ReconcileProgress {
  readonly #clock: Clock
  #waits = 0
  #lastMs: number

  constructor(clock: Clock) {
    this.#clock = clock
    this.#lastMs = clock.nowMs()
  }

  /** Time since the run last waited for an external system; 0 while it is waiting. */
  get stalledMs(): number {
    return this.#waits > 0 ? 0 : this.#clock.nowMs() - this.#lastMs
  }

  track<T>(run: () => T): T {
    return current.run(this, run)
  }

  waitFor(promise: Promise<unknown>): void {
    const settled = () => {
      this.#waits--
      this.#lastMs = this.#clock.nowMs()
    }
    this.#waits++
    promise.then(settled, settled)
  }
}

/**
 * Marks a promise as a wait for the Kubernetes API or the Hanse servers. While the promise is pending, the current
 * reconciler run does not count as stuck.
 */
export function awaitWithWatchdogPaused<T>(promise: Promise<T>): Promise<T> {
  current.getStore()?.waitFor(promise)
  return promise
}
