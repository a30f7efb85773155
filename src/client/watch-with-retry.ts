/**
 * Watches a stream of values, such as a blocking query, with retries, until the signal is aborted.
 *
 * When the source or `onValue` fails, the source is reopened after a backoff, and its first value covers anything that
 * was missed. A repeated failure is reported only once, as is the recovery.
 */
import { Backoff, type BackoffLimits, type Clock, errorMessageOf, type Random, sleep } from '#base'

/** The callbacks and the retry backoff of a watch. */
export interface WatchWithRetryOptions<T> {
  readonly clock: Clock
  readonly random: Random
  readonly signal: AbortSignal
  readonly retry: BackoffLimits
  /** Called for each value. Calls are sequential: each call starts only after the previous call has finished. */
  onValue(value: T): unknown
  /**
   * Called when the watch fails, unless the error repeats the previous one.
   * @param pauseMs - the delay until the next attempt
   */
  onFailure(error: unknown, pauseMs: number): void
  /** Called when a value is processed after a reported failure. */
  onRecovery?(): void
}

/**
 * Passes each value of a source to `onValue`, and reopens the source when it fails or ends. Resolves once the signal
 * is aborted and `onValue` has finished.
 *
 * @param open - opens the source, whose first value is the current state
 */
export async function watchWithRetry<T>(
  open: () => AsyncIterable<T>,
  options: WatchWithRetryOptions<T>,
): Promise<void> {
  const { clock, signal, retry, onValue, onFailure, onRecovery } = options
  const backoff = new Backoff(retry, options)
  let reported: string | undefined
  while (!signal.aborted) {
    try {
      for await (const value of open()) {
        if (signal.aborted) return
        await onValue(value)
        backoff.reset()
        if (reported !== undefined) onRecovery?.()
        reported = undefined
      }
      throw new Error('the watched source ended unexpectedly')
    } catch (error) {
      if (signal.aborted) return
      const pauseMs = backoff.nextMs()
      if (errorMessageOf(error) !== reported) onFailure(error, pauseMs)
      reported = errorMessageOf(error)
      await sleep(clock, pauseMs, signal).catch(() => undefined)
    }
  }
}
