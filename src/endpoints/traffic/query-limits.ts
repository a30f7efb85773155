/**
 * Bounds the cost of traffic queries: identical queries share one result, the others queue fairly, and reading the
 * store never takes more than a part of the server's time.
 */
import { type Clock, type Metrics, sleep } from '#base'
import { FairSemaphore } from '../fair-semaphore.ts'
import { trafficError } from './errors.ts'

/** The most tallies (one edge in one step) that a server or a datacenter contributes to a query. */
export const MAX_TALLIES_PER_PART = 50_000
/** The most silent services that a datacenter lists. */
export const MAX_SILENT_SERVICES = 2_000

/** Most of a query's time is spent waiting for other servers, so several run at once. */
const MAX_RUNNING = 16
const MAX_WAITING = 64
/** The store shows new data once a second, so a result stays current for that long. */
export const RESULT_TTL_MS = 1_000
/** After a read, the next one waits this many times as long as the read took. */
const REST_FACTOR = 2

interface Dependencies {
  readonly clock: Clock
  readonly metrics: Metrics
}

function queue(running: number, metrics: Metrics): FairSemaphore {
  return new FairSemaphore({ running, waiting: MAX_WAITING }, () => {
    metrics.count('hanse.traffic.queries_rejected')
    return trafficError('TOO_MANY_TRAFFIC_QUERIES', { limit: MAX_WAITING })
  })
}

/** Runs queries of one kind, and shares the result among those with the same key. */
export class SharedQueries<R> {
  readonly #clock: Clock
  readonly #queue: FairSemaphore
  readonly #results = new Map<string, Promise<R>>()

  constructor({ clock, metrics }: Dependencies) {
    this.#clock = clock
    this.#queue = queue(MAX_RUNNING, metrics)
  }

  /**
   * @param key - everything that the result depends on, including the token and its permissions
   * @param client - whose turn the query takes
   * @throws HanseError TOO_MANY_TRAFFIC_QUERIES
   */
  run(key: string, client: string, query: () => Promise<R>): Promise<R> {
    const known = this.#results.get(key)
    if (known !== undefined) return known
    const result = this.#queue.run(client, query)
    const forget = () => this.#results.delete(key)
    const expiresMs = this.#clock.nowMs() + RESULT_TTL_MS
    this.#results.set(key, result)
    result.then(() => this.#clock.after(expiresMs - this.#clock.nowMs(), forget), forget)
    return result
  }
}

/** Runs reads of the store one at a time, with pauses in which the server does its other work. */
export class PacedReads {
  readonly #clock: Clock
  readonly #queue: FairSemaphore
  #restsUntilMs = 0

  constructor({ clock, metrics }: Dependencies) {
    this.#clock = clock
    this.#queue = queue(1, metrics)
  }

  /** @throws HanseError TOO_MANY_TRAFFIC_QUERIES */
  run<R>(client: string, read: () => R): Promise<R> {
    const clock = this.#clock
    return this.#queue.run(client, async () => {
      const restMs = this.#restsUntilMs - clock.nowMs()
      if (restMs > 0) await sleep(clock, restMs)
      const startedMs = clock.nowMs()
      const result = read()
      const endedMs = clock.nowMs()
      this.#restsUntilMs = endedMs + (endedMs - startedMs) * REST_FACTOR
      return result
    })
  }
}
