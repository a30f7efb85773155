/**
 * Writes a gRPC message from buffers that other calls share, without joining them.
 *
 * Envoy's flow-control window is many megabytes, so Node would encrypt a whole message at once, and TLS would keep a
 * buffer of that size for the life of the connection. The message is therefore written in slices, each after the
 * kernel has taken the previous one.
 */
import { constants, type ServerHttp2Stream } from 'node:http2'
import type { Clock } from '#base'
import { GRPC_PREFIX_BYTES } from './grpc-messages.ts'

/** With its HTTP/2 and TLS framing, a slice fits one of Node's 16 KiB TLS buffers. */
const SLICE_BYTES = 16_000
/** How long a client may read nothing of a large message. Its call is then reset, which releases the message. */
export const GRPC_WRITE_TIMEOUT_MS = 60_000

/** Writes one message. @returns false if the call has ended */
export async function writeGrpcParts(
  stream: ServerHttp2Stream,
  parts: readonly Uint8Array[],
  clock: Clock,
): Promise<boolean> {
  const length = parts.reduce((sum, part) => sum + part.length, 0)
  const prefix = Buffer.allocUnsafe(GRPC_PREFIX_BYTES)
  prefix.writeUInt32BE(length, prefix.writeUInt8(0))
  if (length <= SLICE_BYTES) return writeSlice(stream, [prefix, ...parts])
  for (const slice of slicesOf([prefix, ...parts])) {
    const timer = clock.after(GRPC_WRITE_TIMEOUT_MS, () => {
      stream.close(constants.NGHTTP2_CANCEL)
      stream.destroy()
    })
    const isWritten = await writeSlice(stream, slice)
    timer.cancel()
    if (!isWritten) return false
  }
  return true
}

function* slicesOf(parts: readonly Uint8Array[]): Generator<readonly Uint8Array[]> {
  let slice: Uint8Array[] = []
  let room = SLICE_BYTES
  for (let part of parts) {
    while (part.length > room) {
      yield [...slice, part.subarray(0, room)]
      part = part.subarray(room)
      slice = []
      room = SLICE_BYTES
    }
    slice.push(part)
    room -= part.length
  }
  yield slice
}

function writeSlice(stream: ServerHttp2Stream, slice: readonly Uint8Array[]): Promise<boolean> | boolean {
  if (stream.destroyed || !stream.writable) return false
  return new Promise((resolve) => {
    const onDone = (error?: Error | null) => {
      stream.off('close', onDone)
      resolve(!error && !stream.destroyed)
    }
    stream.on('close', onDone).cork()
    for (const [at, part] of slice.entries()) stream.write(part, at === slice.length - 1 ? onDone : undefined)
    stream.uncork()
  })
}
