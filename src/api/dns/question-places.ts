/**
 * Limits the queries in flight to recursors, so that no single client or domain can starve the others.
 *
 * Many innocent clients may query one domain with unresponsive servers, and one client may query many different
 * domains. At the limit, the client or domain with the most queries therefore loses its oldest.
 */
import { FairPlaces, networkOf } from '#base'

/** Maximum queries in flight to recursors. */
export const MAX_FORWARDED = 512
/** The number of trailing labels that identify a name's domain. */
const DOMAIN_LABELS = 2

interface QuestionUnderWay {
  readonly client: string
  readonly domain: string
  readonly lost: AbortController
}

export interface Asker {
  readonly address: string
  readonly labels: readonly string[]
  /** Aborted when the answer is no longer needed. */
  readonly signal?: AbortSignal
}

export class QuestionPlaces {
  readonly #byClient = new FairPlaces<QuestionUnderWay>(Number.POSITIVE_INFINITY)
  readonly #byDomain = new FairPlaces<QuestionUnderWay>(Number.POSITIVE_INFINITY)

  get taken(): number {
    return this.#byClient.taken
  }

  /**
   * Runs `work` in a slot. @param work - its signal is aborted when the slot is evicted or the answer is no longer
   * needed
   */
  async within<T>({ address, labels, signal }: Asker, work: (lost: AbortSignal) => Promise<T>): Promise<T> {
    const domain = labels.slice(-DOMAIN_LABELS).join('.').toLowerCase()
    const place = { client: networkOf(address), domain, lost: new AbortController() }
    this.#byClient.take(place.client, place)
    this.#byDomain.take(place.domain, place)
    if (this.taken > MAX_FORWARDED) this.#giveUp()
    try {
      const { signal: lost } = place.lost
      return await work(signal === undefined ? lost : AbortSignal.any([lost, signal]))
    } finally {
      this.#leave(place)
    }
  }

  #giveUp(): void {
    const [ofClient, ofDomain] = [this.#byClient.next, this.#byDomain.next]
    if (ofClient === undefined || ofDomain === undefined) return
    const isClient = this.#byClient.heldBy(ofClient.client) >= this.#byDomain.heldBy(ofDomain.domain)
    const place = isClient ? ofClient : ofDomain
    this.#leave(place)
    place.lost.abort()
  }

  #leave(place: QuestionUnderWay): void {
    this.#byClient.leave(place.client, place)
    this.#byDomain.leave(place.domain, place)
  }
}
