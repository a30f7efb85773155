/**
 * Splits the body of a gRPC request or response into its messages.
 */
import type { ServerHttp2Stream } from 'node:http2'
import type { Readable } from 'node:stream'
import { createMinorGcTrigger } from '#base'
import type { ByteAccumulator } from './chunks.ts'
import { GRPC_STATUS, GrpcError } from './grpc-status.ts'

/** Each message's prefix holds a compression flag and the length. */
export const GRPC_PREFIX_BYTES = 5
const READ_EVENTS = ['readable', 'end', 'close']
/** Handling a large message allocates little on the heap, so V8 would be slow to free the chunks that carried it. */
const countGarbage = createMinorGcTrigger(8 * 1024 * 1024)

/**
 * Yields the messages of a streamed request. The generator keeps no reference to a message while it waits for the next
 * message, because the wait can take hours.
 *
 * @param received - the buffer for a partly received message; the caller must close this buffer when the gRPC call ends
 * @throws GrpcError for a message that is too large, compressed or truncated
 */
export async function* readGrpcMessages(
  stream: Readable,
  received: ByteAccumulator,
  maxBytes: number,
  onLength: (bytes: number) => void,
): AsyncGenerator<Buffer> {
  // The stream's own iterator would retain its last chunk.
  let wake: (() => void) | undefined
  const onEvent = () => wake?.()
  for (const event of READ_EVENTS) stream.on(event, onEvent)
  try {
    while (!stream.readableEnded) {
      if (stream.destroyed) throw stream.errored ?? new GrpcError(GRPC_STATUS.unavailable, 'The call was cancelled')
      if (!receive(stream, received)) await new Promise<void>((resolve) => (wake = resolve))
      while (hasMessage(received, maxBytes, onLength)) yield takeMessage(received)
    }
  } finally {
    for (const event of READ_EVENTS) stream.off(event, onEvent)
  }
  if (received.length > 0) throw truncated()
}

/**
 * Handles one message of a streamed request. Returns false to stop reading the stream. The handler must not retain
 * `message`, whose memory may be freed as soon as the handler returns.
 */
export type GrpcMessageHandler = (message: Buffer) => boolean | Promise<boolean>

/**
 * Calls `handle` for each message of a streamed request. Unlike `readGrpcMessages()`, this frees each message at once,
 * which matters if thousands of streams each send every few seconds.
 *
 * @returns a promise that resolves when the request ends or the handler returns false
 */
export function forEachGrpcMessage(
  stream: ServerHttp2Stream,
  received: ByteAccumulator,
  maxBytes: number,
  onLength: (bytes: number) => void,
  handle: GrpcMessageHandler,
): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>()
  let state: 'reading' | 'waiting' | 'over' = 'reading'
  const stop = (error?: unknown) => {
    state = 'over'
    stream.off('data', onData).pause()
    received.clear()
    if (error === undefined) resolve()
    else reject(error)
  }
  const resume = (wantsMore: boolean) => {
    if (!wantsMore) return stop()
    state = 'reading'
    stream.resume()
    deliver()
  }
  const deliver = () => {
    try {
      while (state === 'reading' && hasMessage(received, maxBytes, onLength)) {
        const message = takeMessage(received)
        const wantsMore = handle(message)
        // Free the buffer now by detaching it. If the message arrived slowly, its buffer has been promoted to V8's old
        // generation and would not be garbage-collected for minutes.
        if (wantsMore === true && received.isCopy && received.length === 0) (message.buffer as ArrayBuffer).transfer(0)
        if (wantsMore === false) stop()
        else if (wantsMore !== true) {
          state = 'waiting'
          stream.pause()
          wantsMore.then(resume, stop)
        }
      }
      if (state === 'reading' && (stream.readableEnded || stream.destroyed))
        stop(received.length > 0 ? truncated() : undefined)
    } catch (error) {
      stop(error)
    }
  }
  const onData = (chunk: Buffer) => {
    countGarbage(chunk.length)
    // Preallocate from the length prefix only in the 'reading' state, where hasMessage() has already checked that
    // length against the size limit.
    const isKnown = state === 'reading' && received.length >= GRPC_PREFIX_BYTES
    received.add(chunk, isKnown ? GRPC_PREFIX_BYTES + lengthOf(received) : 0)
    deliver()
  }
  stream.on('data', onData).once('end', deliver).once('close', deliver)
  deliver()
  return promise
}

const truncated = () => new GrpcError(GRPC_STATUS.invalidArgument, 'The last message was truncated')

/** Buffers the data that has arrived. @returns false if there is none */
function receive(stream: Readable, received: ByteAccumulator): boolean {
  const chunk: Buffer | null = stream.read()
  if (chunk) received.add(chunk, received.length >= GRPC_PREFIX_BYTES ? GRPC_PREFIX_BYTES + lengthOf(received) : 0)
  return chunk !== null
}

const lengthOf = (received: ByteAccumulator): number => received.bytes().readUInt32BE(1)

function hasMessage(received: ByteAccumulator, maxBytes: number, onLength: (bytes: number) => void): boolean {
  if (received.length < GRPC_PREFIX_BYTES) return false
  const length = lengthOf(received)
  if (length > maxBytes) {
    throw new GrpcError(GRPC_STATUS.resourceExhausted, `Message is above the limit of ${maxBytes} bytes`)
  }
  onLength(length)
  return received.length >= GRPC_PREFIX_BYTES + length
}

/** Removes and returns the first buffered message. */
function takeMessage(received: ByteAccumulator): Buffer {
  const bytes = received.bytes()
  const end = GRPC_PREFIX_BYTES + lengthOf(received)
  received.drop(end)
  return unframeGrpcMessage(bytes.subarray(0, end))
}

/**
 * Reads the bytes that have arrived, or exactly `size` bytes unless the stream ends first.
 *
 * @returns undefined if the stream has ended
 * @throws the signal's reason
 */
export async function readChunk(stream: Readable, signal: AbortSignal, size?: number): Promise<Buffer | undefined> {
  let wake: (() => void) | undefined
  const onEvent = () => wake?.()
  for (const event of READ_EVENTS) stream.on(event, onEvent)
  signal.addEventListener('abort', onEvent)
  try {
    while (!stream.readableEnded && !stream.destroyed) {
      signal.throwIfAborted()
      const chunk: Buffer | null = stream.read(size)
      if (chunk) return chunk
      await new Promise<void>((resolve) => (wake = resolve))
    }
    return undefined
  } finally {
    for (const event of READ_EVENTS) stream.off(event, onEvent)
    signal.removeEventListener('abort', onEvent)
  }
}

/** Adds the gRPC length prefix. */
export function frameGrpcMessage(message: Buffer): Buffer {
  const prefix = Buffer.alloc(GRPC_PREFIX_BYTES)
  prefix.writeUInt32BE(message.length, 1)
  return Buffer.concat([prefix, message])
}

/** Strips the gRPC length prefix. @throws GrpcError unless `bytes` is exactly one uncompressed message */
export function unframeGrpcMessage(bytes: Buffer): Buffer {
  if (bytes.length < GRPC_PREFIX_BYTES || bytes.readUInt32BE(1) !== bytes.length - GRPC_PREFIX_BYTES) {
    throw new GrpcError(GRPC_STATUS.invalidArgument, `Request of ${bytes.length} bytes is not exactly one message`)
  }
  if (bytes[0] !== 0) throw new GrpcError(GRPC_STATUS.unimplemented, 'Compressed requests are not supported')
  return bytes.subarray(GRPC_PREFIX_BYTES)
}
