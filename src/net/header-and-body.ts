/**
 * Streams that consist of a header (one msgpack value, the request or reply) followed by a raw body.
 *
 * Snapshots use this format. The client writes the request, half-closes the stream and reads the reply. The snapshot
 * archive follows the request in a restore, and follows the reply in a save.
 *
 * Source: docs/protocol/rpc.md §12.
 */
import type { Duplex } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { netError } from './errors.ts'
import { MsgpackValueScanner } from './rpc-framing.ts'

export const MAX_STREAM_HEADER_BYTES = 65_536

/** A stream whose header has been read and whose body is still arriving. */
export interface HeaderAndBody {
  /** The header, as raw msgpack. */
  readonly header: Buffer
  /** The body, which exactly one consumer must read to the end. */
  readonly rest: AsyncIterable<Buffer>
}

/**
 * Reads the header at the start of a stream. The stream stays writable after its readable side ends.
 *
 * @throws RPC_MALFORMED, RPC_TOO_LARGE; stream errors
 */
export async function readStreamHeader(stream: Duplex): Promise<HeaderAndBody> {
  const chunks = stream.iterator({ destroyOnReturn: false })
  const scanner = new MsgpackValueScanner()
  const parts: Buffer[] = []
  let length = 0
  for (;;) {
    const { done, value: chunk } = await chunks.next()
    if (done || !Buffer.isBuffer(chunk))
      throw netError('RPC_MALFORMED', { reason: 'the stream ended in its first value' })
    const end = scanner.scan(chunk, 0)
    parts.push(end === -1 ? chunk : chunk.subarray(0, end))
    length += chunk.length
    if (end !== -1) return { header: Buffer.concat(parts), rest: restOf(chunk.subarray(end), chunks) }
    if (length > MAX_STREAM_HEADER_BYTES) throw netError('RPC_TOO_LARGE', { limitBytes: MAX_STREAM_HEADER_BYTES })
  }
}

async function* restOf(first: Buffer, chunks: AsyncIterator<unknown>): AsyncGenerator<Buffer> {
  if (first.length > 0) yield first
  for (;;) {
    const { done, value } = await chunks.next()
    if (done) return
    if (Buffer.isBuffer(value)) yield value
  }
}

/**
 * Discards the rest of a stream that is no longer being read. Unread data would reset the connection before the reply
 * is sent.
 */
export function discardRemainingInput(stream: Duplex): void {
  stream.removeAllListeners('readable')
  stream.resume()
}

/** Writes only a header and leaves the stream open for writing. @throws stream errors */
export function writeStreamHeader(stream: Duplex, header: Buffer): Promise<void> {
  return new Promise((resolve, reject) => {
    stream.write(header, (error) => (error ? reject(error) : resolve()))
  })
}

/** Writes a header and a body with backpressure, then half-closes the stream. */
export async function writeHeaderAndBody(
  stream: Duplex,
  header: Buffer,
  body?: AsyncIterable<Uint8Array>,
): Promise<void> {
  await pipeline(withHeader(header, body), stream)
}

async function* withHeader(header: Buffer, body: AsyncIterable<Uint8Array> | undefined): AsyncGenerator<Uint8Array> {
  yield header
  if (body !== undefined) yield* body
}
