/**
 * Requests that were asked before, byte for byte, and how they are answered: whoever asks again and again sends the same bytes.
 *
 * To read a request costs more than all else that a read of memory does (`npm run bench -- http`). Blocking reads are not
 * known: their URLs change with every index, and they wait far longer than it takes to read one.
 */
import type { ReadPlan } from './read-plan.ts'
import type { RequestTimes } from './request-times.ts'

/** The most requests that are known; the oldest goes first. */
export const MAX_KNOWN_REQUESTS = 8192
/** The longest request that is known by its bytes. */
const MAX_KNOWN_BYTES = 2048
const [FIRST_OF_GET = 0] = Buffer.from('G')
/** All are forgotten at once when they hold more bytes of answers than this. */
const MAX_HELD_BYTES = 64 * 1024 * 1024

export interface KnownRequest {
  readonly plan: ReadPlan
  readonly times: RequestTimes
  readonly gzip: boolean
  /** The agent's own token, where the answer is for its rights because the request brought none. */
  readonly defaultToken: string | undefined
}

/** The first bytes of a request as what it may be known by; empty where it cannot be known. */
export function knownText(chunk: Buffer): string {
  return chunk[0] === FIRST_OF_GET && chunk.length <= MAX_KNOWN_BYTES ? chunk.toString('latin1') : ''
}

export class KnownRequests {
  readonly #known = new Map<string, KnownRequest>()
  /** Bytes that were kept since all were added up. */
  #newBytes = 0

  get size(): number {
    return this.#known.size
  }

  get(bytes: string): KnownRequest | undefined {
    return this.#known.get(bytes)
  }

  /** Keeps how a request was answered, unless its URL has an index. To be told each time that its plan has made an answer. */
  keep(bytes: string, request: KnownRequest): void {
    if (bytes.slice(0, bytes.indexOf('\r')).includes('index=')) return
    this.#known.delete(bytes)
    if (this.#known.size >= MAX_KNOWN_REQUESTS) {
      const oldest = this.#known.keys().next().value
      if (oldest !== undefined) this.#known.delete(oldest)
    }
    this.#known.set(bytes, request)
    this.#newBytes += request.plan.heldBytes
    if (this.#newBytes > MAX_HELD_BYTES) this.#bound()
  }

  #bound(): void {
    this.#newBytes = 0
    // Requests that differ in their headers alone share no plan, but the bytes of its answer, which are counted for each.
    let held = 0
    for (const { plan } of this.#known.values()) held += plan.heldBytes
    if (held > MAX_HELD_BYTES) this.#known.clear()
  }
}
