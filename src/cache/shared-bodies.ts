/**
 * The response bodies of all worker threads, in one block of shared memory that the main thread allocates from and
 * reuses.
 *
 * A SharedArrayBuffer per body would be freed only after every thread that saw it had run a full garbage collection,
 * and V8 does not count shared memory when it schedules garbage collections.
 */

/** Maximum memory for bodies, across all threads. A page becomes resident only once it is written. */
export const SHARED_BODY_POOL_BYTES = 32 * 1024 * 1024

interface Range {
  offset: number
  length: number
}

export class SharedBodyAllocator {
  readonly buffer: SharedArrayBuffer
  /**
   * The free ranges, sorted by offset. First-fit allocation keeps the bodies at the start of the block, so that few
   * pages are ever written.
   */
  readonly #free: Range[]
  /** Stored bodies, keyed by Buffer identity, so that requests that differ only in their headers share one body. */
  readonly #stored = new Map<Buffer, { readonly offset: number; users: number }>()
  #touchedBytes = 0

  constructor(bytes = SHARED_BODY_POOL_BYTES) {
    this.buffer = new SharedArrayBuffer(bytes)
    this.#free = [{ offset: 0, length: bytes }]
  }

  /** The high-water mark of the shared block in bytes. Only memory below this mark is resident. */
  get touchedBytes(): number {
    return this.#touchedBytes
  }

  /** Stores a body until the matching `release()`. @returns its offset; undefined if there is no room */
  acquire(body: Buffer): number | undefined {
    if (body.length === 0) return 0
    const stored = this.#stored.get(body)
    if (stored !== undefined) {
      stored.users++
      return stored.offset
    }
    const at = this.#free.findIndex(({ length }) => length >= body.length)
    const range = this.#free[at]
    if (range === undefined) return undefined
    const { offset } = range
    range.offset += body.length
    range.length -= body.length
    if (range.length === 0) this.#free.splice(at, 1)
    body.copy(Buffer.from(this.buffer, offset, body.length))
    this.#stored.set(body, { offset, users: 1 })
    this.#touchedBytes = Math.max(this.#touchedBytes, offset + body.length)
    return offset
  }

  release(body: Buffer): void {
    const stored = this.#stored.get(body)
    if (stored === undefined || --stored.users > 0) return
    this.#stored.delete(body)
    const freed = { offset: stored.offset, length: body.length }
    const next = this.#free.findIndex(({ offset }) => offset > freed.offset)
    const at = next === -1 ? this.#free.length : next
    this.#free.splice(at, 0, freed)
    this.#mergeWithNext(at)
    this.#mergeWithNext(at - 1)
  }

  #mergeWithNext(at: number): void {
    const [range, next] = [this.#free[at], this.#free[at + 1]]
    if (range === undefined || next === undefined || range.offset + range.length !== next.offset) return
    range.length += next.length
    this.#free.splice(at + 1, 1)
  }
}
