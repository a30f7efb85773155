/**
 * Limits the queries in flight to recursors, so that no single client or domain can starve the others.
 *
 * Queries are counted per domain, because many well-behaved clients may query one domain whose name servers are
 * unresponsive. They are also counted per client, because one client may query many different domains. At the limit,
 * the oldest query of the client or domain with the most queries is aborted.
 */
import { clientNetworkKey, FairEvictionSet } from '#base'

/** Maximum queries in flight to recursors. */
export const MAX_RECURSOR_QUERIES = 512
/** The number of trailing labels that identify a name's domain. */
const DOMAIN_LABELS = 2

interface PendingQuery {
  readonly client: string
  readonly domain: string
  readonly lost: AbortController
}

export interface RecursorQuerySource {
  readonly address: string
  readonly labels: readonly string[]
  /** Aborted when the answer is no longer needed. */
  readonly signal?: AbortSignal
}

export class RecursorQueryLimiter {
  readonly #byClient = new FairEvictionSet<PendingQuery>(Number.POSITIVE_INFINITY)
  readonly #byDomain = new FairEvictionSet<PendingQuery>(Number.POSITIVE_INFINITY)

  get taken(): number {
    return this.#byClient.taken
  }

  /**
   * Runs a recursor query (`work`), counting it against the limit on in-flight queries.
   * @param work - receives a signal that is aborted when the query is evicted or the answer is no longer needed
   */
  async withSlot<T>(
    { address, labels, signal }: RecursorQuerySource,
    work: (lost: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const domain = labels.slice(-DOMAIN_LABELS).join('.').toLowerCase()
    const slot = { client: clientNetworkKey(address), domain, lost: new AbortController() }
    this.#byClient.acquire(slot.client, slot)
    this.#byDomain.acquire(slot.domain, slot)
    if (this.taken > MAX_RECURSOR_QUERIES) this.#evict()
    try {
      const { signal: lost } = slot.lost
      return await work(signal === undefined ? lost : AbortSignal.any([lost, signal]))
    } finally {
      this.#leave(slot)
    }
  }

  #evict(): void {
    const [ofClient, ofDomain] = [this.#byClient.next, this.#byDomain.next]
    if (ofClient === undefined || ofDomain === undefined) return
    const isClient = this.#byClient.heldBy(ofClient.client) >= this.#byDomain.heldBy(ofDomain.domain)
    const slot = isClient ? ofClient : ofDomain
    this.#leave(slot)
    slot.lost.abort()
  }

  #leave(slot: PendingQuery): void {
    this.#byClient.release(slot.client, slot)
    this.#byDomain.release(slot.domain, slot)
  }
}
