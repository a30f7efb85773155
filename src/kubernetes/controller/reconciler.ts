/**
 * The reconcile loop for one task. It runs when triggered by a change, retries with backoff after a failure, and
 * resyncs periodically to catch changes that send no notification.
 *
 * Runs never overlap. A failure is first reported after it has lasted a few seconds, and then at regular intervals.
 */
import {
  HanseError,
  type Logger,
  type RetryDependencies,
  type RetryFailure,
  RetryLoop,
  raceWithAbort,
  sleep,
} from '#base'
import { ReconcileProgress } from '../api/progress.ts'
import { MessageDeduplicator } from './repeat-filter.ts'

/** The retry backoff. It is short, because other components wait for a task's results and an attempt is cheap. */
const RETRY = { name: 'reconciler', minMs: 100, maxMs: 1_000, debounceMs: 20 }
/** The longest wait after a rejection. The changes that can end one usually trigger a run. */
const MAX_REJECTION_RETRY_MS = 30_000
/** Failures are reported only after this long, since at startup tasks wait for each other and for the servers. */
const FAILURE_GRACE_MS = 5_000
/**
 * A run counts as stuck after this long without progress. Waiting for the Kubernetes API or the Hanse servers counts as
 * progress.
 */
export const RECONCILE_WATCHDOG_TIMEOUT_MS = 120_000

/** A task that repeatedly brings one part of the actual state in line with the desired state. */
export interface ReconcileTask {
  /** The subject of the task in logs and status output, e.g. "the federation secret". */
  readonly name: string
  /** The resync interval. */
  readonly everyMs: number
  /** The longest wait after a failure, for a task whose attempts are not cheap. */
  readonly maxRetryMs?: number | undefined
  /** Whether an error means that the run has done all its work, except for objects that were rejected. */
  readonly isRejection?: ((error: unknown) => boolean) | undefined
  /** Reconciles once, and throws on failure. Must be idempotent. */
  run(signal: AbortSignal): Promise<void>
  /**
   * Called with the task's error whenever the error changes, and periodically while the error persists. Called with
   * undefined on the first success, and on each recovery from a failure.
   */
  onProblem?(problem: unknown): void
}

export interface ReconcilerDependencies extends RetryDependencies {
  readonly log: Logger
  readonly signal: AbortSignal
}

function pendingRun(): PromiseWithResolvers<void> {
  const run = Promise.withResolvers<void>()
  // Usually nobody waits for it.
  run.promise.catch(() => undefined)
  return run
}

export class Reconciler {
  readonly #task: ReconcileTask
  readonly #dependencies: ReconcilerDependencies
  readonly #done: Promise<void>
  readonly #loop: RetryLoop
  readonly #repeatFilter: MessageDeduplicator
  /** Whether the last reported run succeeded; undefined until a run has been reported. */
  #isHealthy: boolean | undefined
  /** The progress of the current run; undefined between runs. */
  #progress: ReconcileProgress | undefined
  /** The run that has yet to start for the last trigger, and the one that started last. */
  #due: PromiseWithResolvers<void> | undefined = pendingRun()
  #latest = Promise.resolve()
  #isBackingOff = false

  constructor(task: ReconcileTask, dependencies: ReconcilerDependencies) {
    this.#task = task
    this.#dependencies = dependencies
    this.#repeatFilter = new MessageDeduplicator(dependencies.clock)
    const { everyMs, maxRetryMs = RETRY.maxMs, isRejection } = task
    const lasting = isRejection && { maxMs: Math.min(everyMs, MAX_REJECTION_RETRY_MS), includes: isRejection }
    this.#loop = new RetryLoop({ ...RETRY, maxMs: maxRetryMs, lasting }, dependencies)
    this.#done = this.#run()
  }

  /** Schedules an immediate run. */
  trigger(): void {
    this.#due ??= pendingRun()
    this.#loop.trigger()
  }

  /** Schedules an immediate run if the task is waiting after a rejection, whose cause may have gone. */
  endBackoff(): void {
    if (this.#isBackingOff) this.trigger()
  }

  /** Waits for a run that started after the last trigger. It may never settle once the signal aborts. @throws that run's error */
  flush(): Promise<void> {
    return this.#due?.promise ?? this.#latest
  }

  get name(): string {
    return this.#task.name
  }

  /** Whether the current run is stuck inside this process, as opposed to waiting for an external system. */
  get isStuck(): boolean {
    return (this.#progress?.stalledMs ?? 0) > RECONCILE_WATCHDOG_TIMEOUT_MS
  }

  /**
   * Resolves when the signal aborts. A run in flight is not awaited, so the API clients that the task uses must be
   * canceled by the same signal.
   */
  get done(): Promise<void> {
    return this.#done
  }

  async #run(): Promise<void> {
    const { clock, signal } = this.#dependencies
    // Debounce the first run too, so that the caller can finish its setup.
    await sleep(clock, RETRY.debounceMs, signal).catch(() => undefined)
    await this.#loop.run(
      signal,
      () => this.#runOnce(signal),
      (failure) => this.#reportFailure(failure),
    )
  }

  async #runOnce(signal: AbortSignal): Promise<number> {
    this.#progress = new ReconcileProgress(this.#dependencies.clock)
    const run = this.#due ?? pendingRun()
    this.#due = undefined
    this.#isBackingOff = false
    this.#latest = run.promise
    try {
      await raceWithAbort(
        this.#progress.track(() => this.#task.run(signal)),
        signal,
      )
      this.#reportSuccess()
      run.resolve()
      return this.#task.everyMs
    } catch (error) {
      this.#isBackingOff = this.#task.isRejection?.(error) ?? false
      run.reject(error)
      throw error
    } finally {
      this.#progress = undefined
    }
  }

  #reportSuccess(): void {
    const { name, onProblem } = this.#task
    this.#repeatFilter.reset()
    if (this.#isHealthy) return
    // The first success is not logged, but is still passed to `onProblem`, which may have to clear a Kubernetes Event
    // left by a previous leader.
    if (this.#isHealthy === false) this.#dependencies.log.info(`reconciled ${name}`)
    this.#isHealthy = true
    onProblem?.(undefined)
  }

  #reportFailure({ error: problem, reason, failingForMs }: RetryFailure): void {
    const { log } = this.#dependencies
    const { name, onProblem } = this.#task
    if (failingForMs < FAILURE_GRACE_MS) {
      log.debug(`waiting to reconcile ${name}`, { reason })
      return
    }
    if (!this.#repeatFilter.isDue(reason)) return
    log.warn(`failed to reconcile ${name}`, {
      reason,
      remedy: problem instanceof HanseError ? problem.hint : undefined,
    })
    this.#isHealthy = false
    onProblem?.(problem)
  }
}
