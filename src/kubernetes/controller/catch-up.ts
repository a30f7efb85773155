/**
 * The barrier behind `-wait`: makes sure that the servers have everything that was in the cluster when it started.
 */
import { RetryLoop, raceWithAbort, sleep } from '#base'
import type { InformerDependencies } from '../api/informer.ts'
import type { Reconciler } from './reconciler.ts'

/** Longer than the longest chain of tasks: pods, the Gateway API plan, its records, and both again after a conflict. */
const MAX_ROUNDS = 6
const RETRY = { name: 'catch-up', minMs: 200, maxMs: 2_000 }
const STALL_POLL_MS = 100

/** A task that writes the cluster's objects to the servers. */
export interface Publisher {
  readonly task: Reconciler
  /** Whether a failure concerns only objects that report it themselves. One tenant's must not fail the others' waits. */
  readonly isReportedOnObject: (error: unknown) => boolean
  /** Whether the task is waiting for a silent primary. The barrier then passes it, and the objects' conditions show that. */
  readonly isStalled?: () => boolean
}

/** One run of the barrier. It retries until it succeeds or the signal aborts. */
export class CatchUp {
  readonly done: Promise<void>
  readonly #dependencies: InformerDependencies
  readonly #obstacles = new Map<object, string>()

  constructor(publishers: readonly Publisher[], dependencies: InformerDependencies) {
    this.#dependencies = dependencies
    this.done = this.#run(publishers)
  }

  /** What the barrier has been waiting for the longest. */
  get obstacle(): string {
    return this.#obstacles.values().next().value ?? ''
  }

  async #run(publishers: readonly Publisher[]): Promise<void> {
    const { watches, signal } = this.#dependencies
    await watches?.forEachRunning((watch) => this.#step(`watching ${watch.kind}`, () => watch.catchUp(signal)))
    const flush = (publisher: Publisher) =>
      this.#step(`reconciling ${publisher.task.name}`, () =>
        this.#flush(publisher).catch((error: unknown) => {
          if (publisher.isReportedOnObject(error)) return
          publisher.task.endBackoff()
          throw error
        }),
      )
    for (const { task } of publishers) task.endBackoff()
    // Tasks trigger each other, and in a busy cluster they are never all idle.
    for (let round = 0; round < MAX_ROUNDS; round++) await Promise.all(publishers.map(flush))
  }

  async #flush({ task, isStalled }: Publisher): Promise<void> {
    const flushed = task.flush()
    const { clock, signal } = this.#dependencies
    if (isStalled === undefined) return await flushed
    while (!isStalled()) {
      const paused = sleep(clock, STALL_POLL_MS, signal).then(() => false)
      if (await Promise.race([flushed.then(() => true), paused])) return
    }
  }

  async #step(what: string, attempt: () => Promise<void>): Promise<void> {
    const { signal } = this.#dependencies
    this.#obstacles.set(attempt, `is behind in ${what}`)
    await new RetryLoop(RETRY, this.#dependencies).untilSuccess(
      signal,
      () => raceWithAbort(attempt(), signal),
      ({ reason }) => this.#obstacles.set(attempt, `fails in ${what}: ${reason}`),
    )
    this.#obstacles.delete(attempt)
  }
}
