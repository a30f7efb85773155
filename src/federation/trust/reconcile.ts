/**
 * The reconcile loop of the trust components: runs a function again whenever its inputs change, and retries failures.
 */
import { type Logger, type RetryDependencies, type RetryFailure, RetryLoop, type RetryPolicy } from '#base'
import type { ReadTx, State } from '#state'

const RETRY: RetryPolicy = { name: 'trust', minMs: 100, maxMs: 2_000, debounceMs: 10 }
const RESYNC_MS = 30_000

export interface ReconcileDependencies extends RetryDependencies {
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
  const loop = new RetryLoop(RETRY, dependencies)
  const attempt = () => work().then(() => RESYNC_MS)
  const report = ({ level, reason }: RetryFailure) => dependencies.log[level](`failed to ${action}`, { error: reason })
  // Defer the first run, because `work` may call the trigger function that is returned below.
  queueMicrotask(() => void loop.run(signal, attempt, report))
  return () => loop.trigger()
}
