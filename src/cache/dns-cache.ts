/**
 * Cache of encoded DNS answers, keyed by the query bytes, so that a repeated query costs one buffer copy.
 *
 * An entry holds several encodings of one resolution, each in a different random order. They are served round-robin and
 * periodically regenerated, so that load spreads over all instances. An entry is invalidated when its records, the DNS
 * token or that token's permissions change.
 */
import { BoundedMap, type Clock } from '#base'
import { idleLimit } from './idle-limit.ts'
import { unpooled } from './renderings.ts'
import type { CacheValidity } from './validity.ts'

/** The parts of a resolved DNS query that decide how it is cached. */
export interface CacheableDnsResult {
  /** The query results that the answer was built from; undefined if it must not be cached. */
  readonly sources: readonly CacheValidity[] | undefined
  /** `any` if the records may be returned in any order. */
  readonly choice: 'any' | 'first' | 'no'
  readonly units: readonly unknown[]
}

/** Maximum cached queries. The oldest is evicted first. */
export const MAX_DNS_CACHE_ENTRIES = 4096
/**
 * Memory limit for the cached answers and the records that they were encoded from. One name has many case variants and
 * a large service has long TCP answers, so a count limit alone would allow gigabytes.
 */
export const MAX_DNS_CACHE_BYTES = 64 * 1024 * 1024
/**
 * Approximate size of one record group (an answer record with its additional records), which the entry retains for
 * re-encoding.
 */
const UNIT_BYTES = 512
/** Approximate size of an entry with its parsed question and closures. */
const ENTRY_BYTES = 1024
/** Maximum size of a cacheable DNS query. */
export const MAX_DNS_CACHE_KEY_BYTES = 320
/** The number of differently shuffled encodings (variants) cached per query. */
const VARIANTS = 8
/**
 * One variant is regenerated after this many hits. The number is coprime with VARIANTS, so that every variant is
 * eventually regenerated.
 */
const HITS_PER_REGENERATION = 65

interface CachedAnswer {
  readonly sources: readonly CacheValidity[]
  readonly encode: () => Buffer
  readonly balanced: boolean
  readonly variants: Buffer[]
  uses: number
  /** Total memory retained by the entry. */
  bytes: number
  /** Called on eviction, to invalidate the copies in worker threads. */
  onDropped: (() => void) | undefined
}

/** A cache entry that worker threads may serve until it is invalidated. */
export interface WorkerCacheableDnsEntry {
  readonly entry: object
  /** Whether the answer has several differently shuffled variants, to be served round-robin. */
  readonly isBalanced: boolean
  readonly onInvalidated: (callback: () => void) => () => void
}

/** A FIFO cache of encoded DNS answers, bounded by count and by memory. */
export class DnsCache {
  readonly #entries: BoundedMap<string, CachedAnswer>
  readonly #token: () => string
  /** The token that all current entries were resolved with. */
  #resolvedWith = ''

  /** @param token - returns the ACL token used for DNS queries */
  constructor(token: () => string, clock: Clock) {
    this.#entries = new BoundedMap({
      maxIdle: idleLimit(clock),
      maxEntries: MAX_DNS_CACHE_ENTRIES,
      maxWeight: MAX_DNS_CACHE_BYTES,
      weigh: ({ bytes }) => bytes,
      onRemoved: (entry) => entry.onDropped?.(),
    })
    this.#token = token
  }

  get size(): number {
    return this.#entries.size
  }

  /** Returns a copy of the cached answer with the query's ID, or undefined on a miss. */
  answer(key: string, message: Buffer): Buffer | undefined {
    const token = this.#token()
    if (token !== this.#resolvedWith) {
      this.#resolvedWith = token
      this.clear()
    }
    const entry = this.#entries.get(key)
    if (entry === undefined) return undefined
    for (const source of entry.sources) {
      if (source.invalidated) {
        this.#entries.delete(key)
        return undefined
      }
    }
    const before = entry.bytes
    const variant = next(entry)
    this.#entries.addWeight(entry.bytes - before)
    const out = Buffer.allocUnsafe(variant.length)
    variant.copy(out)
    out[0] = message[0] ?? 0
    out[1] = message[1] ?? 0
    return out
  }

  /** Returns the entry of a query that was just served from the cache, for publishing to worker threads. */
  share(key: string): WorkerCacheableDnsEntry | undefined {
    const entry = this.#entries.get(key)
    if (entry === undefined) return undefined
    const onInvalidated = (callback: () => void) => {
      const cancels = entry.sources.map((source) => source.onInvalidated(callback))
      entry.onDropped = callback
      return () => {
        entry.onDropped = undefined
        for (const cancel of cancels) cancel()
      }
    }
    return { entry, isBalanced: entry.balanced, onInvalidated }
  }

  /** Stores a resolution. @param encode - encodes the answer in a new random order on each call */
  store(key: string, found: CacheableDnsResult, encode: () => Buffer): void {
    if (found.sources === undefined) return
    const balanced = found.choice === 'any' && found.units.length > 1
    const bytes = ENTRY_BYTES + 2 * key.length + found.units.length * UNIT_BYTES
    this.#entries.set(key, {
      sources: found.sources,
      encode,
      balanced,
      variants: [],
      uses: 0,
      bytes,
      onDropped: undefined,
    })
  }

  clear(): void {
    this.#entries.clear()
  }
}

function next(entry: CachedAnswer): Buffer {
  const use = entry.uses++
  const slot = entry.balanced ? use % VARIANTS : 0
  const known = entry.variants[slot]
  // Regenerate the answer even if it has only one variant, because it may contain the zone's SOA serial, which advances
  // with time.
  const renew = known === undefined || use % HITS_PER_REGENERATION === HITS_PER_REGENERATION - 1
  if (!renew) return known
  const made = unpooled(entry.encode())
  entry.variants[slot] = made
  entry.bytes += made.length - (known?.length ?? 0)
  return made
}
