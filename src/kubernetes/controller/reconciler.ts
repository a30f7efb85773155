/**
 * The reconcile loop for one task. It runs when triggered by a change, retries with backoff after a failure, and
 * resyncs periodically to catch changes that send no notification.
 *
 * Runs never overlap. A failure is first reported after it has lasted a few seconds, and then at regular intervals.
 */
import { Backoff, type Clock, errorMessageOf, HanseError, type Logger, type Random, raceWithAbort, sleep } from '#base'
import { ReconcileProgress } from '../api/progress.ts'
import { MessageDeduplicator } from './repeat-filter.ts'

/** The retry backoff. It is short, because other components wait for a task's results and an attempt is cheap. */
const RETRY = { minMs: 100, maxMs: 1_000 }
/** Failures are reported only after this long, since at startup tasks wait for each other and for the servers. */
const FAILURE_GRACE_MS = 5_000
/** Debounce: changes that arrive together cause one run. */
const DEBOUNCE_MS = 20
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
  /** Reconciles once, and throws on failure. Must be idempotent. */
  run(signal: AbortSignal): Promise<void>
  /**
   * Called with the task's error whenever the error changes, and periodically while the error persists. Called with
   * undefined on the first success, and on each recovery from a failure.
   */
  onProblem?(problem: unknown): void
}

export interface ReconcilerDependencies {
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly signal: AbortSignal
}

export class Reconciler {
  readonly #task: ReconcileTask
  readonly #dependencies: ReconcilerDependencies
  readonly #done: Promise<void>
  #triggered = Promise.withResolvers<void>()
  readonly #repeatFilter: MessageDeduplicator
  /** Whether the last reported run succeeded; undefined until a run has been reported. */
  #isHealthy: boolean | undefined
  #failingSinceMs: number | undefined
  /** The progress of the current run; undefined between runs. */
  #progress: ReconcileProgress | undefined

  constructor(task: ReconcileTask, dependencies: ReconcilerDependencies) {
    this.#task = task
    this.#dependencies = dependencies
    this.#repeatFilter = new MessageDeduplicator(dependencies.clock)
    this.trigger()
    this.#done = this.#loop()
  }

  /** Schedules an immediate run. */
  trigger(): void {
    this.#triggered.resolve()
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

  async #loop(): Promise<void> {
    const { signal } = this.#dependencies
    const backoff = new Backoff(RETRY, this.#dependencies)
    while (!signal.aborted) {
      await this.#waitForTrigger(this.#task.everyMs)
      await sleep(this.#dependencies.clock, DEBOUNCE_MS, signal).catch(() => undefined)
      while (!signal.aborted && !(await this.#runOnce(signal))) await this.#waitForTrigger(backoff.nextMs())
      backoff.reset()
    }
  }

  async #runOnce(signal: AbortSignal): Promise<boolean> {
    this.#triggered = Promise.withResolvers<void>()
    this.#progress = new ReconcileProgress(this.#dependencies.clock)
    try {
      await raceWithAbort(
        this.#progress.track(() => this.#task.run(signal)),
        signal,
      )
      this.#report(undefined)
      return true
    } catch (error) {
      if (!signal.aborted) this.#report(error)
      return false
    } finally {
      this.#progress = undefined
    }
  }

  #report(problem: unknown): void {
    const { clock, log } = this.#dependencies
    const { name, onProblem } = this.#task
    if (problem === undefined) {
      this.#failingSinceMs = undefined
      this.#repeatFilter.reset()
      if (this.#isHealthy) return
      // The first success is not logged, but is still passed to `onProblem`, which may have to clear a Kubernetes Event
      // left by a previous leader.
      if (this.#isHealthy === false) log.info(`reconciled ${name}`)
      this.#isHealthy = true
      onProblem?.(undefined)
      return
    }
    const reason = errorMessageOf(problem)
    this.#failingSinceMs ??= clock.nowMs()
    if (clock.nowMs() - this.#failingSinceMs < FAILURE_GRACE_MS) {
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

  /** Resolves on the next trigger, on abort, or after the timeout. */
  async #waitForTrigger(timeoutMs: number): Promise<void> {
    const { clock, signal } = this.#dependencies
    const waiting = new AbortController()
    const either = AbortSignal.any([signal, waiting.signal])
    await Promise.race([this.#triggered.promise, sleep(clock, timeoutMs, either).catch(() => undefined)])
    waiting.abort()
  }
}
