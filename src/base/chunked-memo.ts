/**
 * Chunked memoization for transforming long lists in which few items change at a time. A chunk's output is reused
 * wherever the same items appear in sequence.
 *
 * Items are compared by identity. An output list remembers its chunks, so a second transformation of that list skips
 * unchanged chunks without reading their items.
 */

/**
 * The target number of items per chunk. As items are inserted, a chunk can grow to twice this size before it is split.
 * Each change recomputes the whole chunk.
 */
export const TARGET_ITEMS_PER_CHUNK = 64

type Items = readonly object[]

/** Maps an item to the most recently created chunk that starts with that item. */
const chunkAt = new WeakMap<object, Items>()
/** The chunks that each output list was assembled from. */
const chunksOf = new WeakMap<Items, readonly Items[]>()

/** Memoizes a list transformation chunk by chunk. */
export class ChunkedListMemo<I extends object, O extends object> {
  readonly #make: (items: readonly I[]) => readonly O[]
  /** Memoized output per chunk. */
  readonly #outputs = new WeakMap<Items, readonly O[]>()

  /** @param make - transforms one chunk; it must not depend on where the list is split */
  constructor(make: (items: readonly I[]) => readonly O[]) {
    this.#make = make
  }

  /** Returns the transformed list, in order and frozen. */
  get(list: readonly I[]): readonly O[] {
    const made = chunked(list).map((chunk) => {
      const known = this.#outputs.get(chunk)
      if (known) return known
      const fresh = this.#make(chunk)
      this.#outputs.set(chunk, fresh)
      return fresh
    })
    const joined = Object.freeze(([] as O[]).concat(...made))
    chunksOf.set(joined, made)
    return joined
  }
}

function chunked<I extends object>(list: readonly I[]): readonly (readonly I[])[] {
  // The casts are safe because the chunks recorded for a list or an item consist of items of the same type.
  const known = chunksOf.get(list) as readonly (readonly I[])[] | undefined
  if (known) return known
  const chunks: (readonly I[])[] = []
  for (let from = 0; from < list.length;) {
    const first = list[from]!
    let chunk = chunkAt.get(first) as readonly I[] | undefined
    if (!chunk || !matchesAt(list, from, chunk)) {
      chunk = list.slice(from, chunkEnd(list, from))
      chunkAt.set(first, chunk)
    }
    chunks.push(chunk)
    from += chunk.length
  }
  return chunks
}

/**
 * Returns the end of the chunk that starts at `from`. The chunk ends before the next item that starts an existing
 * chunk, so that the chunks after a changed item stay the same.
 */
function chunkEnd(list: Items, from: number): number {
  const most = Math.min(from + 2 * TARGET_ITEMS_PER_CHUNK, list.length)
  for (let end = from + 1; end < most; end++) if (chunkAt.has(list[end]!)) return end
  return most === list.length ? most : from + TARGET_ITEMS_PER_CHUNK
}

function matchesAt(list: Items, from: number, items: Items): boolean {
  if (from + items.length > list.length) return false
  for (let index = 0; index < items.length; index++) if (items[index] !== list[from + index]) return false
  return true
}
