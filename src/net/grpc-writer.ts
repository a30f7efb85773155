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
/** Each slice takes a tick of the event loop, which is long on a busy server. */
const URGENT_SLICE_BYTES = 256 * 1024
/** How long a client may read nothing of a large message. Its call is then reset, which releases the message. */
export const GRPC_WRITE_TIMEOUT_MS = 60_000

/** Controls the writing of a large message. */
export interface GrpcWriteOptions {
  /** Abandons the rest of the message. The call must then end. */
  readonly signal: AbortSignal
  /** Polled for each slice. If true, the message is written faster, with more memory. */
  readonly isUrgent?: () => boolean
}

const isOpen = (stream: ServerHttp2Stream, signal: AbortSignal) =>
  stream.writable && !stream.destroyed && !signal.aborted

const uncork = (stream: ServerHttp2Stream) => stream.uncork()

/** Writes one message. @returns false if the call has ended */
export async function writeGrpcParts(
  stream: ServerHttp2Stream,
  parts: readonly Uint8Array[],
  clock: Clock,
  { signal, isUrgent }: GrpcWriteOptions,
): Promise<boolean> {
  if (!isOpen(stream, signal)) return false
  const length = parts.reduce((sum, part) => sum + part.length, 0)
  const prefix = Buffer.allocUnsafe(GRPC_PREFIX_BYTES)
  prefix.writeUInt32BE(length, prefix.writeUInt8(0))
  if (stream.writableLength + length <= SLICE_BYTES) {
    // Node would hold back a second response until the first has been written, and so make two system calls.
    if (stream.writableCorked === 0) {
      stream.cork()
      process.nextTick(uncork, stream)
    }
    stream.write(Buffer.concat([prefix, ...parts], GRPC_PREFIX_BYTES + length))
    return true
  }
  for (const slice of slicesOf([prefix, ...parts], () => (isUrgent?.() ? URGENT_SLICE_BYTES : SLICE_BYTES))) {
    const timer = clock.after(GRPC_WRITE_TIMEOUT_MS, () => {
      stream.close(constants.NGHTTP2_CANCEL)
      stream.destroy()
    })
    await writeSlice(stream, slice, signal)
    timer.cancel()
    if (!isOpen(stream, signal)) return false
  }
  return true
}

function* slicesOf(parts: readonly Uint8Array[], nextSize: () => number): Generator<readonly Uint8Array[]> {
  let slice: Uint8Array[] = []
  let room = SLICE_BYTES
  for (let part of parts) {
    while (part.length > room) {
      yield [...slice, part.subarray(0, room)]
      part = part.subarray(room)
      slice = []
      room = nextSize()
    }
    slice.push(part)
    room -= part.length
  }
  yield slice
}

function writeSlice(stream: ServerHttp2Stream, slice: readonly Uint8Array[], signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const onDone = () => {
      signal.removeEventListener('abort', onDone)
      stream.off('close', onDone)
      resolve()
    }
    signal.addEventListener('abort', onDone)
    stream.on('close', onDone).cork()
    for (const [at, part] of slice.entries()) stream.write(part, at === slice.length - 1 ? onDone : undefined)
    stream.uncork()
  })
}
