/**
 * Limits the number of blocking queries on a server. When all slots are taken, the oldest query of the client with the
 * most queries is evicted, so no client can starve the others.
 */
import { clientNetworkKey, FairEvictionSet, type Metrics } from '#base'
import { cacheError } from './errors.ts'

/** A blocked request. */
export interface BlockedRequest {
  /** Completes the request as if it had timed out, if a result is available locally. */
  finish(): void
  /** Fails the request with an error. */
  fail(error: unknown): void
}

/** The slots for blocked requests, shared fairly among clients. */
export class BlockingQueryLimiter {
  readonly #metrics: Metrics
  readonly #slots: FairEvictionSet<BlockedRequest>

  constructor({ metrics, limit }: { readonly metrics: Metrics; readonly limit: number }) {
    this.#metrics = metrics
    this.#slots = new FairEvictionSet(limit)
  }

  get taken(): number {
    return this.#slots.taken
  }

  /** Takes a slot. This may evict another request, which fails with TOO_MANY_WAITERS. */
  take(client: string, waiting: BlockedRequest): void {
    const evicted = this.#slots.acquire(client, waiting)
    if (evicted === undefined) return
    this.#metrics.count('hanse.endpoints.waits_ended')
    evicted.fail(cacheError('TOO_MANY_WAITERS', { limit: this.#slots.limit }))
  }

  /** Completes all blocked requests with their current results, for server shutdown. */
  finishAll(): void {
    for (const waiting of this.#slots.items()) waiting.finish()
  }

  leave(client: string, waiting: BlockedRequest): void {
    this.#slots.release(client, waiting)
  }

  /**
   * Holds a slot while `wait` runs.
   *
   * @param wait - receives a signal that aborts when the request is cancelled or the slot is evicted
   * @throws HanseError TOO_MANY_WAITERS; errors from `wait`
   */
  async withSlot<T>(
    client: string,
    signal: AbortSignal | undefined,
    wait: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const end = new AbortController()
    // `finish` is a no-op, because only `wait` can produce the result (for example, by forwarding the query).
    const waiting = { finish: () => {}, fail: (error: unknown) => end.abort(error) }
    this.take(client, waiting)
    try {
      const waited = await wait(signal === undefined ? end.signal : AbortSignal.any([signal, end.signal]))
      end.signal.throwIfAborted()
      return waited
    } catch (error) {
      throw end.signal.aborted ? end.signal.reason : error
    } finally {
      this.leave(client, waiting)
    }
  }
}

/**
 * Returns the key that blocking queries are counted under: the client's address plus, if known, its token. Neither the
 * address nor the token identifies a client by itself. A whole fleet may share a token, and the clients behind a
 * gateway or on one host share an address.
 */
export function blockingQueryClientKey(remoteAddress = '', accessor = ''): string {
  return `${clientNetworkKey(remoteAddress)} ${accessor}`
}
