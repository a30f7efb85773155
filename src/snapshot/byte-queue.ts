/**
 * Reads exact byte counts from a chunked stream.
 */
import { snapshotError } from './errors.ts'

/** Reads exact numbers of bytes from a stream, regardless of chunk boundaries. */
export class ByteStreamReader {
  readonly #source: AsyncIterator<Buffer>
  #rest: Buffer = Buffer.alloc(0)

  constructor(source: AsyncIterable<Buffer>) {
    this.#source = source[Symbol.asyncIterator]()
  }

  async #next(): Promise<Buffer | undefined> {
    if (this.#rest.length > 0) {
      const rest = this.#rest
      this.#rest = Buffer.alloc(0)
      return rest
    }
    const { done, value } = await this.#source.next()
    return done ? undefined : value
  }

  /** Yields the next `count` bytes in chunks. @throws SNAPSHOT_DAMAGED if the stream ends early */
  async *chunks(count: number): AsyncGenerator<Buffer> {
    for (let left = count; left > 0;) {
      const chunk = await this.#next()
      if (chunk === undefined) throw snapshotError('SNAPSHOT_DAMAGED', { reason: 'it is truncated' })
      const part = chunk.subarray(0, left)
      this.#rest = chunk.subarray(part.length)
      left -= part.length
      yield part
    }
  }

  /** Returns the next `count` bytes as one buffer. Only for counts that are known to be small. */
  async take(count: number): Promise<Buffer> {
    const parts: Buffer[] = []
    for await (const part of this.chunks(count)) parts.push(part)
    return Buffer.concat(parts)
  }

  async *rest(): AsyncGenerator<Buffer> {
    for (let chunk = await this.#next(); chunk !== undefined; chunk = await this.#next()) yield chunk
  }
}
