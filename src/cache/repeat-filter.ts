/**
 * Admission filter for request caches. It counts requests in a table of fixed size, so that a request that does not
 * repeat leaves nothing on the heap. A cache that admitted every request would promote all of them to V8's old
 * generation, only to evict them unused.
 *
 * The table is a count-min sketch with two probes. A collision admits a request too early, which is harmless because
 * every cache is bounded.
 */
import { crc32 } from 'node:zlib'

/**
 * A request is admitted to the cache once it has been seen this many times. A threshold of two would be too low,
 * because a single retry would reach it.
 */
export const CACHE_ADMISSION_THRESHOLD = 3
const INDEX_BITS = 18
/**
 * The table is cleared after this many requests have been counted. The number is low enough that collisions stay rare,
 * and high enough to admit as many keys as a full cache holds.
 */
const COUNTS_PER_RESET = 32_768
const GOLDEN_RATIO = 0x9e3779b1

/** Admits a request to a cache once it has been seen `CACHE_ADMISSION_THRESHOLD` times. */
export class CacheAdmissionFilter {
  readonly #counts = new Uint8Array(2 ** INDEX_BITS)
  #counted = 0

  /** Counts a request. @returns whether it has been seen often enough recently to be cached */
  admits(request: string | Buffer): boolean {
    const hash = crc32(request)
    const first = hash >>> (32 - INDEX_BITS)
    const second = Math.imul(hash, GOLDEN_RATIO) >>> (32 - INDEX_BITS)
    const counts = this.#counts
    const seen = Math.min(counts[first] ?? 0, counts[second] ?? 0) + 1
    if (seen >= CACHE_ADMISSION_THRESHOLD) return true
    if (++this.#counted > COUNTS_PER_RESET) {
      this.#counted = 0
      counts.fill(0)
    } else {
      counts[first] = Math.max(counts[first] ?? 0, seen)
      counts[second] = Math.max(counts[second] ?? 0, seen)
    }
    return false
  }
}
