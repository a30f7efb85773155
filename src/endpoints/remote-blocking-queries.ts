/**
 * Coalesces identical blocking queries to another datacenter into one RPC call.
 *
 * Queries are identical if they would send the same operation, arguments and token. A request that joins later may
 * return before its own timeout, which any blocking query may do. Each call uses one of a limited number of slots per
 * datacenter, which are shared fairly between clients.
 */
import { createHash } from 'node:crypto'
import { type Metrics, raceWithAbort } from '#base'
import { BlockingQueryLimiter, cacheError } from '#cache'

/**
 * Maximum concurrent blocking queries per datacenter. It is below the connection pool's limit on calls to one server,
 * so that non-blocking calls still get through.
 */
export const MAX_REMOTE_BLOCKING_QUERIES = 3_072

export interface RemoteQuery {
  readonly datacenter: string
  readonly method: string
  /** The encoded arguments. */
  readonly body: Buffer
  /**
   * Whether the result must include every write made before the request. Such a query cannot join a call that is
   * already in flight.
   */
  readonly consistent: boolean
  /** The client whose share of the blocking query slots this query counts against. */
  readonly client: string
}

interface SharedCall {
  readonly client: string
  readonly response: Promise<Buffer>
  readonly end: AbortController
  /** The number of requests waiting for the response. */
  waiting: number
}

export class RemoteBlockingQueryCoalescer {
  readonly #metrics: Metrics
  readonly #limit: number
  readonly #shared = new Map<string, SharedCall>()
  /** Slots by datacenter, only for datacenters with queries in flight. */
  readonly #slots = new Map<string, BlockingQueryLimiter>()
  #sequence = 0

  constructor(metrics: Metrics, limit = MAX_REMOTE_BLOCKING_QUERIES) {
    this.#metrics = metrics
    this.#limit = limit
  }

  /**
   * Returns the reply to a query, joining an identical call in flight or starting a new call.
   *
   * @param send - makes the call; its signal is aborted when no request is waiting for it any more
   * @throws TOO_MANY_WAITERS, REQUEST_CANCELLED; errors from `send`
   */
  async call(query: RemoteQuery, signal: AbortSignal, send: (signal: AbortSignal) => Promise<Buffer>): Promise<Buffer> {
    const { datacenter, method, body, consistent, client } = query
    const about = JSON.stringify([datacenter, method, consistent ? ++this.#sequence : 0])
    const key = createHash('sha256').update(about).update(body).digest('base64')
    for (;;) {
      const shared = this.#shared.get(key) ?? this.#begin(key, query, send)
      try {
        return await this.#join(key, shared, { operation: method, signal })
      } catch (error) {
        // The client that started the shared call exceeded its share of slots. Other clients that joined the call must
        // not fail because of that, so they retry.
        if (shared.client === client || !cacheError.is(error, 'TOO_MANY_WAITERS')) throw error
      }
    }
  }

  #begin(key: string, { datacenter, client }: RemoteQuery, send: (signal: AbortSignal) => Promise<Buffer>): SharedCall {
    const slots =
      this.#slots.get(datacenter) ?? new BlockingQueryLimiter({ metrics: this.#metrics, limit: this.#limit })
    this.#slots.set(datacenter, slots)
    const end = new AbortController()
    const response = slots.withSlot(client, end.signal, send).finally(() => {
      this.#forget(key, shared)
      if (slots.taken === 0) this.#slots.delete(datacenter)
    })
    const shared: SharedCall = { client, response, end, waiting: 0 }
    this.#shared.set(key, shared)
    return shared
  }

  async #join(
    key: string,
    shared: SharedCall,
    { operation, signal }: { readonly operation: string; readonly signal: AbortSignal },
  ): Promise<Buffer> {
    shared.waiting++
    try {
      return await raceWithAbort(shared.response, signal)
    } catch (error) {
      throw signal.aborted ? cacheError('REQUEST_CANCELLED', { operation }, signal.reason) : error
    } finally {
      shared.waiting--
      if (shared.waiting === 0) {
        this.#forget(key, shared)
        shared.end.abort(signal.reason)
      }
    }
  }

  #forget(key: string, shared: SharedCall): void {
    if (this.#shared.get(key) === shared) this.#shared.delete(key)
  }
}
