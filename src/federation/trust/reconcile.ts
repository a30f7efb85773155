/**
 * The reconcile loop of the trust components: runs a function again whenever its inputs change, and retries failures.
 */
import {
  Backoff,
  type BackoffLimits,
  type Clock,
  errorMessageOf,
  InterruptibleSleep,
  type Logger,
  type Random,
  sleep,
} from '#base'
import type { ReadTx, State } from '#state'
import { PersistentFailureTracker } from '../replication/persistent-failure.ts'

const RETRY: BackoffLimits = { minMs: 100, maxMs: 2_000 }
/** Delay that coalesces a burst of changes into one run. */
const DEBOUNCE_MS = 10
const RESYNC_MS = 30_000

export interface ReconcileDependencies {
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
}

/** Calls `listener` with the query's result now, and again after each change. @returns a function that stops it */
export function watchState<T>(state: State, query: (tx: ReadTx) => T, listener: (value: T) => void): () => void {
  let cancel = () => {}
  let stopped = false
  const follow = () => {
    const { value, watch } = state.read(query)
    listener(value)
    if (!stopped) cancel = watch.onFire(follow)
  }
  follow()
  return () => {
    stopped = true
    cancel()
  }
}

/**
 * Runs `work` now, after each call of the returned function and every 30 seconds, until `signal` aborts. Runs never
 * overlap.
 *
 * @param action - completes the log message "failed to …"
 */
export function startReconcileLoop(
  action: string,
  signal: AbortSignal,
  work: () => Promise<void>,
  dependencies: ReconcileDependencies,
): () => void {
  const { clock, log } = dependencies
  const pause = new InterruptibleSleep(clock)
  const backoff = new Backoff(RETRY, dependencies)
  const failure = new PersistentFailureTracker(clock)
  let isDue = false
  const run = async () => {
    while (!signal.aborted) {
      isDue = false
      let delayMs = RESYNC_MS
      try {
        await work()
        backoff.reset()
        failure.succeeded()
      } catch (error) {
        if (signal.aborted) return
        log[failure.failed()](`failed to ${action}`, { error: errorMessageOf(error) })
        delayMs = backoff.nextMs()
      }
      if (!isDue) await pause.wait(delayMs, signal)
      await sleep(clock, DEBOUNCE_MS, signal).catch(() => undefined)
    }
  }
  // Defer the first run, because `work` may call the trigger function that is returned below.
  queueMicrotask(() => void run())
  return () => {
    isDue = true
    pause.end()
  }
}
