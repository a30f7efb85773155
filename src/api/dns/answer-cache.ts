/**
 * Encoded answers by the bytes of their question, so that a repeated question costs a copy.
 *
 * An entry holds several encodings of one resolution, each in another random order; they are used in turn, and from time to time
 * one is made anew, so that over many questions every instance has its share. An entry is good until something that it was made
 * from changes: records, the token of DNS, or that token's rights.
 */
import type { Resolution } from './resolution.ts'

/** Questions kept; the oldest goes first. */
export const MAX_ENTRIES = 4096
/**
 * Memory for answers and what they are made from. One name has very many spellings, and a large service long answers over TCP: by
 * number alone they would take gigabytes.
 */
export const MAX_KEPT_BYTES = 64 * 1024 * 1024
/** What a unit of a resolution takes, which its entry keeps to encode it anew. */
const UNIT_BYTES = 512
/** Approximate size of an entry with its parsed question and closures. */
const ENTRY_BYTES = 1024
/** Longest question that is kept. */
export const MAX_KEY_BYTES = 320
/** Orders kept per question. */
const VARIANTS = 8
/** An order is made anew after this many answers from the entry. It shares no factor with VARIANTS, so that each has its turn. */
const RENEW_EVERY = 65

interface CachedAnswer {
  readonly sources: NonNullable<Resolution['sources']>
  readonly encode: () => Buffer
  readonly balanced: boolean
  readonly variants: Buffer[]
  uses: number
  /** All that it holds. */
  bytes: number
  /** Told when it is forgotten, for those to whom it was lent. */
  onDropped: (() => void) | undefined
}

/** An entry that others may answer from, until it is outdated. */
export interface LendableEntry {
  readonly entry: object
  /** Whether its answers are in many orders, to be used in turn. */
  readonly isBalanced: boolean
  readonly onOutdated: (callback: () => void) => () => void
}

export class AnswerCache {
  readonly #entries = new Map<string, CachedAnswer>()
  readonly #token: () => string
  /** The token that all entries were made with. */
  #madeWith = ''
  #bytes = 0

  /** @param token - gives the token whose rights DNS answers have */
  constructor(token: () => string) {
    this.#token = token
  }

  get size(): number {
    return this.#entries.size
  }

  /** A copy of a kept answer with the question's ID, or undefined. */
  answer(key: string, message: Buffer): Buffer | undefined {
    const token = this.#token()
    if (token !== this.#madeWith) {
      this.#madeWith = token
      this.clear()
    }
    const entry = this.#entries.get(key)
    if (entry === undefined) return undefined
    for (const source of entry.sources) {
      if (source.outdated) {
        this.#drop(key)
        return undefined
      }
    }
    const before = entry.bytes
    const variant = next(entry)
    this.#bytes += entry.bytes - before
    this.#bound()
    const out = Buffer.allocUnsafe(variant.length)
    variant.copy(out)
    out[0] = message[0] ?? 0
    out[1] = message[1] ?? 0
    return out
  }

  /** What is kept for a question, where it was answered from there a moment ago. */
  lend(key: string): LendableEntry | undefined {
    const entry = this.#entries.get(key)
    if (entry === undefined) return undefined
    const onOutdated = (callback: () => void) => {
      const cancels = entry.sources.map((source) => source.onOutdated(callback))
      entry.onDropped = callback
      return () => {
        entry.onDropped = undefined
        for (const cancel of cancels) cancel()
      }
    }
    return { entry, isBalanced: entry.balanced, onOutdated }
  }

  /** @param encode - makes the answer in a new random order each time */
  keep(key: string, found: Resolution, encode: () => Buffer): void {
    if (found.sources === undefined) return
    this.#drop(key)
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
    this.#bytes += bytes
    this.#bound()
  }

  clear(): void {
    for (const key of [...this.#entries.keys()]) this.#drop(key)
  }

  #bound(): void {
    while (this.#entries.size > MAX_ENTRIES || this.#bytes > MAX_KEPT_BYTES) {
      const oldest = this.#entries.keys().next().value
      if (oldest === undefined) return
      this.#drop(oldest)
    }
  }

  #drop(key: string): void {
    const entry = this.#entries.get(key)
    if (entry === undefined) return
    this.#entries.delete(key)
    this.#bytes -= entry.bytes
    entry.onDropped?.()
  }
}

function next(entry: CachedAnswer): Buffer {
  const use = entry.uses++
  const slot = entry.balanced ? use % VARIANTS : 0
  const known = entry.variants[slot]
  // Also where there is only one order: the answer may hold the serial of the zone, which moves on.
  const renew = known === undefined || use % RENEW_EVERY === RENEW_EVERY - 1
  if (!renew) return known
  const made = unpooled(entry.encode())
  entry.variants[slot] = made
  entry.bytes += made.length - (known?.length ?? 0)
  return made
}

/** A slice of Node's buffer pool would keep the whole pool alive, which the byte limit does not count. */
function unpooled(bytes: Buffer): Buffer {
  return bytes.length === bytes.buffer.byteLength ? bytes : Buffer.from(new Uint8Array(bytes).buffer)
}
