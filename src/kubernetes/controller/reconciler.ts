/**
 * One duty of the controller: makes a part of the state what it should be, again whenever something it depends on changes,
 * after a failure, and from time to time, because what nobody tells of may have changed as well.
 *
 * Runs never overlap. A failure is told when it has lasted for some seconds, and again from time to time.
 */
import { Backoff, type Clock, HanseError, type Logger, messageOf, type Random, sleep, untilAborted } from '#base'
import { Progress } from '../api/progress.ts'
import { RepeatFilter } from './repeat-filter.ts'

/** Other components start only after what a duty makes, and one try costs next to nothing. */
const RETRY = { minMs: 100, maxMs: 1_000 }
/** What is not right for so long is told; before that, duties wait for each other and for servers that start. */
const PATIENCE_MS = 5_000
/** Changes that come together make one run. */
const SETTLE_MS = 20
/** A run is stuck when it has neither finished nor waited for the Kubernetes API or the servers for this long. */
export const STUCK_AFTER_MS = 120_000

/** Something that is kept as it should be. */
export interface Duty {
  /** What it keeps, for the log and the status: "the federation secret". */
  readonly name: string
  /** How often it looks though nothing changed, in milliseconds. */
  readonly everyMs: number
  /** Makes it right, or throws what keeps it from being so. Does nothing where all is right. */
  run(signal: AbortSignal): Promise<void>
  /** Called when the reason of failure changes, and from time to time while it lasts; undefined: it works (again). */
  onProblem?(problem: unknown): void
}

export interface ReconcilerDependencies {
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly signal: AbortSignal
}

export class Reconciler {
  readonly #duty: Duty
  readonly #dependencies: ReconcilerDependencies
  readonly #done: Promise<void>
  #wanted = Promise.withResolvers<void>()
  readonly #repeatFilter: RepeatFilter
  /** Whether all was right at the last run; undefined before the first one. */
  #isRight: boolean | undefined
  #failingSinceMs: number | undefined
  /** Undefined between runs. */
  #progress: Progress | undefined

  constructor(duty: Duty, dependencies: ReconcilerDependencies) {
    this.#duty = duty
    this.#dependencies = dependencies
    this.#repeatFilter = new RepeatFilter(dependencies.clock)
    this.trigger()
    this.#done = this.#keep()
  }

  /** Something that the duty depends on has changed: it looks again at once. */
  trigger(): void {
    this.#wanted.resolve()
  }

  get name(): string {
    return this.#duty.name
  }

  /** Whether the current run hangs for a reason inside this process. */
  get isStuck(): boolean {
    return (this.#progress?.stalledMs ?? 0) > STUCK_AFTER_MS
  }

  /** Resolves when the signal is aborted. A run in flight is abandoned: its clients must be bound to the same signal. */
  get done(): Promise<void> {
    return this.#done
  }

  async #keep(): Promise<void> {
    const { signal } = this.#dependencies
    const backoff = new Backoff(RETRY, this.#dependencies)
    while (!signal.aborted) {
      await this.#change(this.#duty.everyMs)
      await sleep(this.#dependencies.clock, SETTLE_MS, signal).catch(() => undefined)
      while (!signal.aborted && !(await this.#succeeded(signal))) await this.#change(backoff.nextMs())
      backoff.reset()
    }
  }

  async #succeeded(signal: AbortSignal): Promise<boolean> {
    this.#wanted = Promise.withResolvers<void>()
    this.#progress = new Progress(this.#dependencies.clock)
    try {
      await untilAborted(
        this.#progress.track(() => this.#duty.run(signal)),
        signal,
      )
      this.#tell(undefined)
      return true
    } catch (error) {
      if (!signal.aborted) this.#tell(error)
      return false
    } finally {
      this.#progress = undefined
    }
  }

  #tell(problem: unknown): void {
    const { clock, log } = this.#dependencies
    const { name, onProblem } = this.#duty
    if (problem === undefined) {
      this.#failingSinceMs = undefined
      this.#repeatFilter.forget()
      if (this.#isRight) return
      // The first time there is nothing new, but an event of another controller may have to be taken back.
      if (this.#isRight === false) log.info(`${name}: right again`)
      this.#isRight = true
      onProblem?.(undefined)
      return
    }
    const reason = messageOf(problem)
    this.#failingSinceMs ??= clock.nowMs()
    if (clock.nowMs() - this.#failingSinceMs < PATIENCE_MS) {
      log.debug(`${name}: waits`, { reason })
      return
    }
    if (!this.#repeatFilter.isDue(reason)) return
    log.warn(`${name}: not right`, { reason, remedy: problem instanceof HanseError ? problem.hint : undefined })
    this.#isRight = false
    onProblem?.(problem)
  }

  /** Resolves at the next trigger, at the end, or after the time. */
  async #change(atMostMs: number): Promise<void> {
    const { clock, signal } = this.#dependencies
    const waiting = new AbortController()
    const either = AbortSignal.any([signal, waiting.signal])
    await Promise.race([this.#wanted.promise, sleep(clock, atMostMs, either).catch(() => undefined)])
    waiting.abort()
  }
}
