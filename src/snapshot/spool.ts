/**
 * A temporary file for a snapshot's records while they are collected or verified. The records go to disk because they
 * may not fit in memory. The records contain private keys and tokens, so the file is unlinked as soon as it is opened.
 * Its data then disappears when the file is closed or the process dies.
 */
import { randomUUID } from 'node:crypto'
import { statfsSync, writeSync } from 'node:fs'
import { type FileHandle, open, unlink } from 'node:fs/promises'
import { join } from 'node:path'
import { errorMessageOf, HanseError } from '#base'
import { snapshotError } from './errors.ts'

const CHUNK_BYTES = 262_144
/** Saving a snapshot leaves as much free for the store as the snapshot takes, up to this. */
const STORE_RESERVE_BYTES = 64 << 20

/** An unlinked temporary file: append records, read them from the start, then `close()` to free the space. */
export class SpoolFile {
  readonly #directory: string
  readonly #file: FileHandle
  #bytes = 0

  /** Creates a temporary file in `directory` and unlinks it. @throws SNAPSHOT_NO_SPACE */
  static async open(directory: string): Promise<SpoolFile> {
    const path = join(directory, `.snapshot-${randomUUID()}`)
    try {
      const file = await open(path, 'wx+', 0o600)
      await unlink(path)
      return new SpoolFile(directory, file)
    } catch (error) {
      throw noSpace(directory, error)
    }
  }

  private constructor(directory: string, file: FileHandle) {
    this.#directory = directory
    this.#file = file
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Appends synchronously, for a record source that does not support backpressure. @throws SNAPSHOT_NO_SPACE */
  appendSync(bytes: Uint8Array): void {
    try {
      const { bavail, blocks, bsize } = statfsSync(this.#directory)
      if (
        blocks > 0 &&
        bavail * bsize - bytes.byteLength < Math.min(STORE_RESERVE_BYTES, this.#bytes + bytes.byteLength)
      )
        throw new Error("the disk is nearly full, and the rest is reserved for the server's store")
      for (let at = 0; at < bytes.byteLength;) at += writeSync(this.#file.fd, bytes, at, bytes.byteLength - at)
    } catch (error) {
      throw noSpace(this.#directory, error)
    }
    this.#bytes += bytes.byteLength
  }

  /** Appends bytes without blocking the process. @throws SNAPSHOT_NO_SPACE */
  async write(bytes: Uint8Array): Promise<void> {
    try {
      for (let at = 0; at < bytes.byteLength;) {
        at += (await this.#file.write(bytes, at, bytes.byteLength - at)).bytesWritten
      }
    } catch (error) {
      throw noSpace(this.#directory, error)
    }
    this.#bytes += bytes.byteLength
  }

  /** Reads a range, or everything written so far. Each chunk is a separate allocation. */
  async *read(from = 0, to = this.#bytes, chunkBytes = CHUNK_BYTES): AsyncGenerator<Buffer> {
    for (let at = from; at < to;) {
      const chunk = Buffer.allocUnsafeSlow(Math.min(chunkBytes, to - at))
      const { bytesRead } = await this.#file.read(chunk, 0, chunk.length, at)
      if (bytesRead === 0) throw noSpace(this.#directory, new Error('the file is shorter than what was written'))
      at += bytesRead
      yield chunk.subarray(0, bytesRead)
    }
  }

  async close(): Promise<void> {
    await this.#file.close()
  }
}

function noSpace(directory: string, error: unknown): HanseError {
  if (error instanceof HanseError) return error
  return snapshotError('SNAPSHOT_NO_SPACE', { directory, reason: errorMessageOf(error) }, error)
}
