/**
 * A sorted list of rows, stored in chunks so that an insert moves at most one chunk regardless of list size.
 *
 * Rows loaded in order fill their chunks completely. A small list is a single array, and a list that has only ever had
 * one row uses no array.
 */

/** Maximum rows per chunk. A larger chunk is split in two. */
export const MAX_CHUNK_ROWS = 128

export interface SortableRow {
  /** The row's sort key. See toUtf8SortKey(). */
  readonly order: string
}

export class SortedRows<R extends SortableRow> {
  /**
   * The chunks, or the row itself if the list has only one row. Most lists have one row, and wrapping that row in
   * arrays would account for most of the list's memory.
   */
  #held: R[][] | R
  /**
   * A separator key between each pair of adjacent chunks. It is greater than every key in the left chunk, and at most
   * the lowest key in the right chunk. Searching the separators touches a quarter of the memory that searching the
   * chunks would.
   */
  #bounds: string[] | undefined
  #size: number

  constructor(first?: R) {
    this.#held = first ?? []
    this.#size = first ? 1 : 0
  }

  get size(): number {
    return this.#size
  }

  get first(): R | undefined {
    return Array.isArray(this.#held) ? this.#held[0]?.[0] : this.#held
  }

  get #chunks(): R[][] {
    return Array.isArray(this.#held) ? this.#held : [[this.#held]]
  }

  /** Returns the position of the chunk where `order` is or would be. */
  #chunkAt(order: string): number {
    const bounds = this.#bounds
    if (bounds === undefined) return 0
    let low = 0
    let high = bounds.length
    // Fast path: a load inserts rows in order.
    if ((bounds[high - 1] ?? '') <= order) return high
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((bounds[middle] ?? '') <= order) low = middle + 1
      else high = middle
    }
    return low
  }

  /** Inserts a row, or replaces the one with the same key. */
  put(row: R): void {
    if (!Array.isArray(this.#held) && this.#held.order === row.order) {
      this.#held = row
      return
    }
    const chunks = this.#chunks
    this.#held = chunks
    const at = this.#chunkAt(row.order)
    const chunk = chunks[at]
    if (chunk === undefined) {
      chunks.push([row])
      this.#size++
      return
    }
    const position = positionIn(chunk, row.order)
    if (chunk[position]?.order === row.order) {
      chunk[position] = row
      return
    }
    this.#size++
    if (position === chunk.length) chunk.push(row)
    else chunk.splice(position, 0, row)
    if (chunk.length > MAX_CHUNK_ROWS) this.#split(at, chunk, position)
  }

  /** Splits in the middle, or at the end for in-order inserts so that chunks stay full. */
  #split(at: number, chunk: R[], position: number): void {
    const next = chunk.splice(position === chunk.length - 1 ? position : chunk.length >>> 1)
    this.#chunks.splice(at + 1, 0, next)
    this.#bounds ??= []
    this.#bounds.splice(at, 0, next[0]?.order ?? '')
  }

  delete(order: string): void {
    const chunks = this.#chunks
    const at = this.#chunkAt(order)
    const chunk = chunks[at]
    if (chunk === undefined) return
    const position = positionIn(chunk, order)
    if (chunk[position]?.order !== order) return
    this.#held = chunks
    chunk.splice(position, 1)
    this.#size--
    if (chunk.length > 0) return
    chunks.splice(at, 1)
    this.#bounds?.splice(Math.max(0, at - 1), 1)
  }

  *[Symbol.iterator](): Generator<R> {
    for (const chunk of this.#chunks) yield* chunk
  }

  /** Calls `visit` for each row whose sort key (`order`) begins with `prefix`, until `visit` returns false. */
  visit(prefix: string, visit: (row: R) => boolean): void {
    const chunks = this.#chunks
    let at = this.#chunkAt(prefix)
    let position = positionIn(chunks[at] ?? [], prefix)
    for (; at < chunks.length; at++, position = 0) {
      const chunk = chunks[at] ?? []
      for (; position < chunk.length; position++) {
        const row = chunk[position]
        if (row === undefined || !row.order.startsWith(prefix) || !visit(row)) return
      }
    }
  }

  /** Maps each row to a value and omits undefined values. This method is much faster than the iterator. */
  map<T>(make: (row: R) => T | undefined): T[] {
    const out: T[] = []
    for (const chunk of this.#chunks) {
      for (const row of chunk) {
        const value = make(row)
        if (value !== undefined) out.push(value)
      }
    }
    return out
  }
}

/** Returns the position where `order` is or would be. */
function positionIn(chunk: readonly SortableRow[], order: string): number {
  let low = 0
  let high = chunk.length
  const last = chunk[high - 1]
  if (last !== undefined && last.order < order) return high
  while (low < high) {
    const middle = (low + high) >>> 1
    const row = chunk[middle]
    if (row !== undefined && row.order < order) low = middle + 1
    else high = middle
  }
  return low
}
