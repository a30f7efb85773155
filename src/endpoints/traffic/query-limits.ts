/**
 * Bounds the cost of traffic queries: identical queries share one result, different queries are queued fairly per
 * client, and reads of the traffic store are throttled to a fraction of the server's time.
 */
import { type Clock, type Metrics, sleep } from '#base'
import { FairSemaphore } from '../fair-semaphore.ts'
import { trafficError } from './errors.ts'

/**
 * Maximum tallies that one server or datacenter returns for a query. A tally holds the counts for one
 * source-destination edge in one time step.
 */
export const MAX_EDGE_COUNTERS_PER_RESPONSE = 50_000
/**
 * Maximum length of a datacenter's list of silent services, which are services with instances that send no traffic
 * reports.
 */
export const MAX_NON_REPORTING_SERVICES = 2_000

/** Maximum concurrent queries per queue. Several run at once, because a query mostly waits for other servers. */
const MAX_RUNNING = 16
const MAX_WAITING = 64
/** How long a query result is cached. The traffic store publishes new data only once a second. */
export const TRAFFIC_QUERY_CACHE_TTL_MS = 1_000
/** The pause after each read of the traffic store, as a multiple of that read's duration. */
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

/**
 * A fair queue for one kind of traffic query. Queries with the same key share one execution and its briefly cached
 * result.
 */
export class CoalescingQueryQueue<R> {
  readonly #clock: Clock
  readonly #queue: FairSemaphore
  readonly #results = new Map<string, Promise<R>>()

  constructor({ clock, metrics }: Dependencies) {
    this.#clock = clock
    this.#queue = queue(MAX_RUNNING, metrics)
  }

  /**
   * Queues a query, or returns the pending or cached result for the same key.
   *
   * @param key - everything that the result depends on, including the token and its permissions
   * @param client - the client key for fair queuing
   * @throws HanseError TOO_MANY_TRAFFIC_QUERIES
   */
  run(key: string, client: string, query: () => Promise<R>): Promise<R> {
    const known = this.#results.get(key)
    if (known !== undefined) return known
    const result = this.#queue.run(client, query)
    const forget = () => this.#results.delete(key)
    const expiresMs = this.#clock.nowMs() + TRAFFIC_QUERY_CACHE_TTL_MS
    this.#results.set(key, result)
    result.then(() => this.#clock.after(expiresMs - this.#clock.nowMs(), forget), forget)
    return result
  }
}

/** Runs reads of the traffic store one at a time, and pauses between them to leave the server time for other work. */
export class ThrottledReadQueue {
  readonly #clock: Clock
  readonly #queue: FairSemaphore
  #restsUntilMs = 0

  constructor({ clock, metrics }: Dependencies) {
    this.#clock = clock
    this.#queue = queue(1, metrics)
  }

  /**
   * Queues a read, and runs it once the pause after the previous read is over.
   * @throws HanseError TOO_MANY_TRAFFIC_QUERIES
   */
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
