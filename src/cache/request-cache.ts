/**
 * The request cache: maps the raw bytes of a repeated request to its parsed form (the read plan). This works because
 * polling clients send identical bytes every time.
 *
 * Parsing a request costs more than the rest of an in-memory read (`npm run bench -- http`). Blocking queries are not
 * cached: their URLs change with every index, and they block far longer than parsing takes.
 */
import { BoundedMap, type Clock } from '#base'
import { idleLimit } from './idle-limit.ts'

/** Maximum cached requests. The oldest is evicted first. */
export const MAX_CACHED_REQUESTS = 8192
/** Maximum size of a cacheable request. */
const MAX_CACHEABLE_BYTES = 2048
const [FIRST_OF_GET = 0] = Buffer.from('G')
/** Memory limit for the cached requests and their read plans, without response bodies. */
export const MAX_REQUEST_CACHE_BYTES = 16 * 1024 * 1024
/** Memory limit for the response bodies that the cached read plans retain. */
export const MAX_CACHED_BODY_BYTES = 64 * 1024 * 1024
/** Approximate size of a plan with its arguments and response headers. */
const PLAN_BYTES = 1_536

/** A parsed request. The cache needs to know only how much memory its response takes. */
export interface RequestWithResponseSize {
  readonly plan: { readonly heldBytes: number }
}

/** Returns the cache key for the first chunk of a request, or an empty string if the request is not cacheable. */
export function requestCacheKey(chunk: Buffer): string {
  return chunk[0] === FIRST_OF_GET && chunk.length <= MAX_CACHEABLE_BYTES ? chunk.toString('latin1') : ''
}

interface Entry<R> {
  readonly request: R
  /**
   * The size of the retained response body. Requests that differ only in headers share a body, but it is counted for
   * each of them.
   */
  readonly heldBytes: number
}

/**
 * Estimates an entry's memory. The request text counts twice, because the plan holds substrings that keep a second copy
 * of the text alive.
 */
const requestBytes = (bytes: string): number => 2 * bytes.length + PLAN_BYTES

/** Whether a raw HTTP request may be cached. False for a blocking query, which has `index=` in its request line. */
export const isCacheableRequest = (bytes: string): boolean => !bytes.slice(0, bytes.indexOf('\r')).includes('index=')

/** A FIFO cache of parsed requests by their raw bytes, bounded by count and by memory. */
export class RequestCache<R extends RequestWithResponseSize> {
  readonly #entries: BoundedMap<string, Entry<R>>
  #heldBytes = 0

  constructor(clock: Clock) {
    this.#entries = new BoundedMap({
      maxIdle: idleLimit(clock),
      maxEntries: MAX_CACHED_REQUESTS,
      maxWeight: MAX_REQUEST_CACHE_BYTES,
      weigh: (_, bytes) => requestBytes(bytes),
      onRemoved: ({ heldBytes }) => {
        this.#heldBytes -= heldBytes
      },
    })
  }

  get size(): number {
    return this.#entries.size
  }

  get(bytes: string): R | undefined {
    return this.#entries.get(bytes)?.request
  }

  /**
   * Caches a request, then evicts the oldest requests until the cache is within its limits. Call `store()` again
   * whenever the request's plan has produced a new response.
   */
  store(bytes: string, request: R): void {
    if (!isCacheableRequest(bytes)) return
    this.#entries.delete(bytes)
    const { heldBytes } = request.plan
    if (heldBytes > MAX_CACHED_BODY_BYTES) return
    this.#entries.set(bytes, { request, heldBytes })
    this.#heldBytes += heldBytes
    while (this.#heldBytes > MAX_CACHED_BODY_BYTES) this.#entries.evictOldest()
  }
}
