/**
 * Gzip compression of response bodies, done incrementally for large bodies.
 *
 * Source: RFC 1952, and RFC 1951 for concatenated blocks.
 */
import { constants, crc32, deflateRawSync, gzipSync } from 'node:zlib'
import type { HeaderList } from './response.ts'
import type { PausableWork } from './time-slicer.ts'

/** Smaller bodies are not worth compressing. Consul's handler uses the same threshold. */
export const GZIP_MIN_BYTES = 1400
/**
 * Number of bytes compressed in one step, independently of the other steps. Deflate's window is an eighth of this size,
 * so little compression is lost.
 */
export const GZIP_STEP_BYTES = 262_144
const LEVEL = 4
/** The gzip header: deflate, no file name or timestamp, OS Unix. */
const HEADER = Buffer.from([0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 3])

export function gzipBytes(body: Buffer): Buffer {
  return gzipSync(body, { level: LEVEL })
}

export function* gzipIncrementally(body: Buffer): PausableWork<Buffer> {
  if (body.length <= GZIP_STEP_BYTES) return gzipBytes(body)
  const parts = [HEADER]
  let checksum = 0
  for (let at = 0; at < body.length; at += GZIP_STEP_BYTES) {
    const part = body.subarray(at, at + GZIP_STEP_BYTES)
    const left = Math.ceil((body.length - at - part.length) / GZIP_STEP_BYTES)
    // The parts can be concatenated into one deflate stream, because a sync flush ends on a byte boundary and does not
    // mark its block as final.
    parts.push(
      deflateRawSync(part, { level: LEVEL, finishFlush: left > 0 ? constants.Z_SYNC_FLUSH : constants.Z_FINISH }),
    )
    checksum = crc32(part, checksum)
    if (left > 0) yield left
  }
  const trailer = Buffer.alloc(8)
  trailer.writeUInt32LE(checksum, 0)
  trailer.writeUInt32LE(body.length % 2 ** 32, 4)
  return Buffer.concat([...parts, trailer])
}

export function withGzipHeaders(headers: HeaderList): HeaderList {
  return ['Content-Encoding', 'gzip', ...headers]
}
