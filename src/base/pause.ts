/**
 * An interruptible sleep, for retry loops that can be woken early.
 */
import { type Clock, sleep } from './clock.ts'

/** Sleeps for a given time, or until another component calls `end()`. */
export class InterruptibleSleep {
  readonly #clock: Clock
  #end: () => void = () => {}

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Resolves after `delayMs`, at `end()` or when the signal is aborted, whichever comes first. */
  async wait(delayMs: number, signal: AbortSignal): Promise<void> {
    const ended = new AbortController()
    this.#end = () => ended.abort()
    await sleep(this.#clock, delayMs, AbortSignal.any([signal, ended.signal])).catch(() => undefined)
  }

  /** Ends the current sleep, if there is one. */
  end(): void {
    this.#end()
  }
}
