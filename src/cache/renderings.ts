/**
 * A small LRU cache of the serialized forms (renderings) of one query result, keyed by format. It is bounded because
 * clients can request arbitrary format names.
 */
import { BoundedMap } from '#base'

/** Maximum renderings per result. The least recently used is evicted. */
export const MAX_CACHED_FORMATS_PER_RESULT = 8

/** Returns an upper bound on a string's memory use. */
export const estimateStringBytes = (text: string): number => 2 * text.length

/** Rendered bytes, or a promise of them while rendering is in progress. */
export type RenderedBytes = Buffer | Promise<Buffer>

const lengthOf = (rendered: RenderedBytes): number => (rendered instanceof Promise ? 0 : rendered.length)

const LIMITS = {
  maxEntries: MAX_CACHED_FORMATS_PER_RESULT,
  weigh: (rendered: RenderedBytes, format: string) => estimateStringBytes(format) + lengthOf(rendered),
}

export class RenderedFormatCache {
  readonly #made = new BoundedMap(LIMITS)
  readonly #onGrowth: (byBytes: number) => void

  /** @param onGrowth - called with each change in the number of cached bytes */
  constructor(onGrowth: (byBytes: number) => void) {
    this.#onGrowth = onGrowth
  }

  /** Returns the cached rendering for a format, calling `make` on a miss. */
  get(format: string, make: () => RenderedBytes): RenderedBytes {
    const known = this.#made.touch(format)
    if (known !== undefined) return known
    const rendered = make()
    const made = rendered instanceof Promise ? rendered : unpooled(rendered)
    const before = this.#made.weight
    this.#made.set(format, made)
    this.#onGrowth(this.#made.weight - before)
    if (made instanceof Promise) {
      // Do not rethrow a rendering failure here: the requests that await the promise already receive it.
      made.then(
        (bytes) => this.#settle(format, made, bytes),
        () => this.#settle(format, made, undefined),
      )
    }
    return made
  }

  #settle(format: string, awaited: RenderedBytes, bytes: Buffer | undefined): void {
    if (this.#made.get(format) !== awaited) return
    if (bytes === undefined) this.#made.delete(format)
    else this.#made.set(format, unpooled(bytes))
    this.#onGrowth(bytes?.length ?? -estimateStringBytes(format))
  }
}

/**
 * Returns the bytes in a buffer that is not part of Node's buffer pool. A slice of the pool would keep the whole pool
 * alive, and the cache's byte limit does not count that memory.
 */
export function unpooled(bytes: Buffer): Buffer {
  return bytes.length === bytes.buffer.byteLength ? bytes : Buffer.from(new Uint8Array(bytes).buffer)
}
