/**
 * The retry loop: runs an attempt again after each failure, with exponential backoff and jitter, and counts the
 * failures in a metric. Attempts never overlap. Only a success resets the backoff, so an attempt that never returns,
 * such as a watch, calls `reset()` when it makes progress.
 *
 * Retries with a fixed delay or their own scheduling, such as those of the store, do not use it and are not counted.
 */
import { Backoff, type BackoffLimits } from './backoff.ts'
import { type Clock, sleep } from './clock.ts'
import { errorMessageOf } from './errors.ts'
import type { Metrics } from './metrics.ts'
import { InterruptibleSleep } from './pause.ts'
import type { Random } from './random.ts'

/** How long attempts may fail before `RetryFailure.level` asks for a warning. */
export const FAILURE_WARNING_DELAY_MS = 10_000
/** The most attempts per `minMs` that run without a pause, so that a watch which never blocks cannot spin. */
export const MAX_UNPAUSED_ATTEMPTS = 100

/** The name and the delays of a loop. */
export interface RetryPolicy extends BackoffLimits {
  /** The `loop` label of the metric. It must be a constant, to bound the number of series. */
  readonly name: string
  /** The delay between `trigger()` and the attempt, which coalesces a burst of changes. */
  readonly debounceMs?: number
  /** Errors that are unlikely to end before the next `trigger()`. They have a backoff of their own, up to this `maxMs`. */
  readonly lasting?: { readonly maxMs: number; readonly includes: (error: unknown) => boolean } | undefined
}

/** The sources of time and jitter, and the registry that counts failures. */
export interface RetryDependencies {
  readonly clock: Clock
  readonly random: Random
  /** Absent in processes that serve no metrics. */
  readonly metrics?: Metrics
}

/** A failed attempt, in the context of the failures since the last success. */
export interface RetryFailure {
  readonly error: unknown
  /** The error's message. */
  readonly reason: string
  /** Whether the previous attempt failed for the same reason. */
  readonly isRepeated: boolean
  /** The number of consecutive failures, including this one. */
  readonly count: number
  readonly failingForMs: number
  /**
   * `warn` exactly once, when the failures persist. A starting server's first attempts fail until its peers are up, and
   * operators would learn to ignore a warning that appears at every start.
   */
  readonly level: 'debug' | 'warn'
  /** The delay until the next attempt. */
  readonly delayMs: number
}

/** Reports a failure, or throws to give up. It is not called once the signal has aborted. */
type FailureHandler = (failure: RetryFailure) => void

/** Retries one task. It holds the backoff of that task, so tasks must not share an instance. */
export class RetryLoop {
  readonly #policy: RetryPolicy
  readonly #dependencies: RetryDependencies
  readonly #backoff: Backoff
  readonly #lastingBackoff: Backoff
  readonly #pause: InterruptibleSleep
  #failing: { readonly sinceMs: number; readonly last: RetryFailure } | undefined
  #isTriggered = false

  constructor(policy: RetryPolicy, dependencies: RetryDependencies) {
    this.#policy = policy
    this.#dependencies = dependencies
    this.#backoff = new Backoff(policy, dependencies.random)
    this.#lastingBackoff = new Backoff({ ...policy, ...policy.lasting }, dependencies.random)
    this.#pause = new InterruptibleSleep(dependencies.clock)
  }

  /** Returns the result of the first attempt that succeeds. @throws the signal's abort reason */
  async untilSuccess<T>(signal: AbortSignal, attempt: () => Promise<T>, onFailure?: FailureHandler): Promise<T> {
    for (;;) {
      signal.throwIfAborted()
      this.#isTriggered = false
      try {
        const result = await attempt()
        this.reset()
        return result
      } catch (error) {
        signal.throwIfAborted()
        const failure = this.#recordFailure(error)
        onFailure?.(failure)
        await this.#wait(failure.delayMs, signal)
      }
    }
  }

  /**
   * Repeats `attempt` after successes too. Resolves once the signal has aborted and the current attempt has settled.
   *
   * @param attempt - returns the milliseconds until its next run, or 'done' to stop the loop
   */
  async run(signal: AbortSignal, attempt: () => Promise<number | 'done'>, onFailure?: FailureHandler): Promise<void> {
    const { clock } = this.#dependencies
    try {
      for (;;) {
        const burstEndMs = clock.nowMs() + this.#policy.minMs
        let next: number | 'done' = 0
        for (let count = 0; next === 0 && count < MAX_UNPAUSED_ATTEMPTS; count++) {
          next = await this.untilSuccess(signal, attempt, onFailure)
        }
        if (next === 'done') return
        await this.#wait(next || burstEndMs - clock.nowMs(), signal)
      }
    } catch (error) {
      if (!signal.aborted) throw error
    }
  }

  /** Records a success in the middle of an attempt, such as an event on a watch. @returns whether it is a recovery */
  reset(): boolean {
    const wasFailing = this.#failing !== undefined
    this.#failing = undefined
    this.#backoff.reset()
    this.#lastingBackoff.reset()
    return wasFailing
  }

  /** Cuts the current pause short. Does nothing during an attempt. */
  wake(): void {
    this.#pause.end()
  }

  /** Requests another attempt after the debounce, even if one is running now. */
  trigger(): void {
    this.#isTriggered = true
    this.wake()
  }

  async #wait(delayMs: number, signal: AbortSignal): Promise<void> {
    const { debounceMs = 0 } = this.#policy
    if (!this.#isTriggered) await this.#pause.wait(delayMs, signal)
    if (this.#isTriggered) await sleep(this.#dependencies.clock, debounceMs, signal)
  }

  #recordFailure(error: unknown): RetryFailure {
    const { clock, metrics } = this.#dependencies
    metrics?.count('hanse.retry.failures', 1, { loop: this.#policy.name })
    const nowMs = clock.nowMs()
    const { sinceMs = nowMs, last } = this.#failing ?? {}
    const reason = errorMessageOf(error)
    const failingForMs = nowMs - sinceMs
    const hasWarned = (last?.failingForMs ?? 0) >= FAILURE_WARNING_DELAY_MS
    const failure: RetryFailure = {
      error,
      reason,
      isRepeated: reason === last?.reason,
      count: (last?.count ?? 0) + 1,
      failingForMs,
      level: !hasWarned && failingForMs >= FAILURE_WARNING_DELAY_MS ? 'warn' : 'debug',
      delayMs: (this.#policy.lasting?.includes(error) ? this.#lastingBackoff : this.#backoff).nextMs(),
    }
    this.#failing = { sinceMs, last: failure }
    return failure
  }
}
