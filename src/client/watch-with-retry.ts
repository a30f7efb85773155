/**
 * Watches a stream of values, such as a blocking query, with retries, until the signal is aborted.
 *
 * When the source or `onValue` fails, the source is reopened after a backoff, and its first value covers anything that
 * was missed. A repeated failure is reported only once, as is the recovery.
 */
import { type BackoffLimits, type RetryDependencies, RetryLoop } from '#base'

/** The callbacks and the retry backoff of a watch. */
export interface WatchWithRetryOptions<T> extends RetryDependencies {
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
  const { signal, retry, onValue, onFailure, onRecovery } = options
  const loop = new RetryLoop({ name: 'watch', ...retry }, options)
  const attempt = async () => {
    for await (const value of open()) {
      signal.throwIfAborted()
      await onValue(value)
      if (loop.reset()) onRecovery?.()
    }
    throw new Error('the watched source ended unexpectedly')
  }
  await loop.run(signal, attempt, ({ error, delayMs, isRepeated }) => {
    if (!isRepeated) onFailure(error, delayMs)
  })
}
