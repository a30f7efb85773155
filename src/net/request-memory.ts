/**
 * A server-wide memory budget for requests that are incomplete, unread or still being handled. One request may be
 * large, but the total across all connections is bounded.
 */
import { FairMemoryBudget, type HanseError, type Metrics } from '#base'
import { netError } from './errors.ts'

/** The default budget: twice the maximum size of an RPC message. */
export const MAX_REQUEST_MEMORY_BYTES = 128 * 1024 * 1024

/** A connection or stream whose request bytes are counted. */
export interface RequestMemoryOwner {
  /**
   * Closes the connection or stream. Called when the budget is exceeded and this connection or stream uses the most
   * memory.
   */
  evict(error: HanseError): void
}

/**
 * Counts the request bytes that a server holds. Above the limit, it closes the connection or stream that uses the most
 * memory.
 */
export class RequestMemoryBudget {
  readonly #bytes: FairMemoryBudget<RequestMemoryOwner>
  readonly #metrics: Metrics | undefined

  constructor(options: { readonly limitBytes?: number; readonly metrics?: Metrics } = {}) {
    this.#bytes = new FairMemoryBudget(options.limitBytes ?? MAX_REQUEST_MEMORY_BYTES)
    this.#metrics = options.metrics
  }

  get totalBytes(): number {
    return this.#bytes.totalBytes
  }

  /** Records how many bytes a connection or stream currently uses. */
  hold(holder: RequestMemoryOwner, bytes: number): void {
    const evicted = this.#bytes.hold(holder, bytes)
    if (evicted === undefined) return
    this.#metrics?.count('hanse.server_port.memory_full')
    evicted.evict(netError('REQUEST_MEMORY_FULL', { limitBytes: this.#bytes.limitBytes }))
  }
}
