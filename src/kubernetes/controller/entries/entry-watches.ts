/**
 * Watches the config entries of the cluster's own servers, which include the replicas of other clusters' entries.
 */
import { errorMessageOf, SECOND_MS, sleep } from '#base'
import {
  type BlockingQuery,
  effectiveEntriesResource,
  type SendQuery,
  watchBlockingQuery,
  watchWithRetry,
} from '#client'
import type { InformerDependencies } from '../../api/informer.ts'
import { isEntryRejection } from '../../api/rejections.ts'
import type { Reconciler } from '../reconciler.ts'
import type { ServerApiClientPool } from '../servers.ts'

const MAX_RETRY_MS = 30 * SECOND_MS

interface WatchContext {
  readonly servers: Pick<ServerApiClientPool, 'as'>
  readonly dependencies: InformerDependencies
}

/** Calls `onChange` at the start and after each change, at most once in `pauseMs`. */
export function watchEntries(
  { servers, dependencies }: WatchContext,
  query: BlockingQuery,
  pauseMs: number,
  onChange: () => void,
): void {
  const { clock, log, signal } = dependencies
  const ask: SendQuery = (path, query) => servers.as('local').expect('GET', path, { query, signal })
  void watchWithRetry(() => watchBlockingQuery(query, { ask, clock, signal }), {
    ...dependencies,
    retry: { minMs: pauseMs, maxMs: MAX_RETRY_MS },
    onValue() {
      onChange()
      return sleep(clock, pauseMs, signal)
    },
    onFailure: (error) =>
      log.debug('failed to check for changed config entries', { path: query.path, reason: errorMessageOf(error) }),
  })
}

/**
 * Triggers the tasks that have a rejected entry whenever an entry of any kind changes, because a ServiceRouter, for
 * example, is valid only once its service has an HTTP protocol. The watch runs only while there is such a task.
 */
export class RejectedEntryWatch {
  readonly #context: WatchContext
  readonly #tasks = new Set<Reconciler>()
  #stop = new AbortController()

  constructor(context: WatchContext) {
    this.#context = context
  }

  /** Returns the result of a task's run, and notes it. */
  async track<T>(task: Reconciler, run: Promise<T>): Promise<T> {
    try {
      const result = await run
      this.#set(task, false)
      return result
    } catch (error) {
      this.#set(task, isEntryRejection(error))
      throw error
    }
  }

  #set(task: Reconciler, hasRejection: boolean): void {
    const wasIdle = this.#tasks.size === 0
    if (hasRejection) this.#tasks.add(task)
    else this.#tasks.delete(task)
    if (this.#tasks.size === 0) this.#stop.abort()
    else if (wasIdle) this.#start()
  }

  #start(): void {
    this.#stop = new AbortController()
    const { servers, dependencies } = this.#context
    const signal = AbortSignal.any([dependencies.signal, this.#stop.signal])
    const { path } = effectiveEntriesResource()
    watchEntries({ servers, dependencies: { ...dependencies, signal } }, { path }, SECOND_MS, () => {
      for (const task of this.#tasks) task.trigger()
    })
  }
}
