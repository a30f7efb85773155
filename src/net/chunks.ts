/**
 * Buffers for data that arrives in chunks. Small chunks are coalesced, so that a peer that sends single bytes does not
 * cost one object per byte.
 */
import type { Readable } from 'node:stream'

/** Takes all bytes that a paused stream has buffered. One `read()` returns only the first chunk. */
export function readBuffered(stream: Readable): Buffer {
  const chunks: Buffer[] = []
  for (let chunk = stream.read(); chunk !== null; chunk = stream.read()) chunks.push(chunk)
  return Buffer.concat(chunks)
}

/** Adjacent chunks are coalesced if their total size is at most this. */
export const MAX_COALESCED_BYTES = 4096

/**
 * Appends `chunk` to `pieces`. If both `chunk` and the last piece are small, they are copied into one buffer. Otherwise
 * nothing is copied.
 */
export function appendChunk(pieces: Buffer[], chunk: Buffer): void {
  const last = pieces.at(-1)
  if (last && last.length + chunk.length <= MAX_COALESCED_BYTES)
    pieces[pieces.length - 1] = Buffer.concat([last, chunk])
  else pieces.push(chunk)
}

const EMPTY = Buffer.alloc(0)
/**
 * Limits preallocation to this multiple of the bytes received so far. The expected length comes from the peer and
 * cannot be trusted. Large allocations are costly even if they are never written to, because V8 runs a full garbage
 * collection for about every 64 MB of buffers allocated.
 */
const MAX_PREALLOCATION_FACTOR = 16

/** A growing buffer. Data that arrives in a single chunk is not copied. */
export class ByteAccumulator {
  #buffer: Buffer = EMPTY
  #length = 0
  #isClosed = false
  /**
   * Whether this object allocated `#buffer`. False while `#buffer` is the uncopied chunk that the caller passed to
   * `add()`.
   */
  #isOwn = false

  get length(): number {
    return this.#length
  }

  /** Whether `bytes()` returns a private copy, rather than memory shared with a chunk that was passed to `add()`. */
  get isCopy(): boolean {
    return this.#isOwn
  }

  /** Appends a chunk. @param expected - the final total length, if known; the buffer then grows less often */
  add(chunk: Buffer, expected = 0): void {
    if (this.#isClosed) return
    const length = this.#length + chunk.length
    if (this.#length === 0) {
      this.#buffer = chunk
      this.#isOwn = false
    } else {
      if (length > this.#buffer.length)
        this.#grow(Math.max(length, Math.min(expected, MAX_PREALLOCATION_FACTOR * length)))
      chunk.copy(this.#buffer, this.#length)
    }
    this.#length = length
  }

  bytes(): Buffer {
    return this.#buffer.length === this.#length ? this.#buffer : this.#buffer.subarray(0, this.#length)
  }

  clear(): void {
    this.#buffer = EMPTY
    this.#length = 0
  }

  /**
   * Removes the first `count` bytes. A small remainder is copied to a new buffer, so that the large buffer can be
   * freed.
   */
  drop(count: number): void {
    if (count >= this.#length) return void this.clear()
    const rest = this.#buffer.subarray(count, this.#length)
    this.#length = rest.length
    if (2 * rest.length >= rest.buffer.byteLength) this.#buffer = rest
    else {
      this.#buffer = Buffer.allocUnsafeSlow(rest.length)
      rest.copy(this.#buffer)
    }
  }

  /** Frees the buffer. Later calls to `add()` do nothing. */
  close(): void {
    this.#isClosed = true
    this.clear()
  }

  #grow(needed: number): void {
    const larger = Buffer.allocUnsafeSlow(Math.max(needed, 2 * this.#buffer.length, MAX_COALESCED_BYTES))
    this.#buffer.copy(larger, 0, 0, this.#length)
    this.#buffer = larger
    this.#isOwn = true
  }
}
