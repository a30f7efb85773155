/**
 * Encodes and parses yamux frames: a 12-byte header, followed by a payload for data frames.
 *
 * The parser never buffers a payload. It emits views of the received bytes and tracks how much of the payload remains,
 * so a frame may be split anywhere. yamux-core.ts interprets the frames.
 *
 * Source: yamux specification, version 0; docs/protocol/rpc.md §3.
 */
import { netError } from './errors.ts'

export const YAMUX_HEADER_BYTES = 12
export const YAMUX_VERSION = 0

export const FRAME_TYPE = { data: 0, windowUpdate: 1, ping: 2, goAway: 3 } as const
/** The type of a frame, one of the values of FRAME_TYPE. */
export type FrameType = (typeof FRAME_TYPE)[keyof typeof FRAME_TYPE]
export const FRAME_FLAG = { syn: 1, ack: 2, fin: 4, rst: 8 } as const
export const GO_AWAY_CODE = { normal: 0, protocolError: 1, internalError: 2 } as const

/** A frame header. The meaning of `length` depends on the type. */
export interface FrameHeader {
  readonly type: FrameType
  readonly flags: number
  /** The stream ID, which is 0 in ping and GoAway frames. */
  readonly stream: number
  /**
   * Depends on the frame type: the payload size (data), the window increment (window update), an opaque value (ping),
   * or an error code (go away).
   */
  readonly length: number
}

export function encodeFrameHeader({ type, flags, stream, length }: FrameHeader): Buffer {
  const bytes = Buffer.allocUnsafe(YAMUX_HEADER_BYTES)
  bytes[0] = YAMUX_VERSION
  bytes[1] = type
  bytes.writeUInt16BE(flags, 2)
  bytes.writeUInt32BE(stream, 4)
  bytes.writeUInt32BE(length, 8)
  return bytes
}

function isFrameType(value: number | undefined): value is FrameType {
  return value !== undefined && value <= FRAME_TYPE.goAway
}

/** Decodes a 12-byte frame header. @throws YAMUX_PROTOCOL for an unsupported version or an unknown type */
export function decodeFrameHeader(bytes: Buffer): FrameHeader {
  const [version, type] = bytes
  if (version !== YAMUX_VERSION) throw netError('YAMUX_PROTOCOL', { reason: `frame of version ${version}` })
  if (!isFrameType(type)) throw netError('YAMUX_PROTOCOL', { reason: `frame of unknown type ${type}` })
  return { type, flags: bytes.readUInt16BE(2), stream: bytes.readUInt32BE(4), length: bytes.readUInt32BE(8) }
}

/**
 * Receives the parser's output in order. A data frame is one header followed by payload pieces that add up to its
 * length.
 */
export interface FrameSink {
  onHeader(header: FrameHeader): void
  /**
   * Receives a piece of a payload. `last` is true for the piece that completes the frame. Never called for a frame
   * without a payload.
   */
  onPayload(header: FrameHeader, piece: Buffer, last: boolean): void
}

/** Parses frames from a byte stream and passes them to its sink. */
export class FrameParser {
  readonly #sink: FrameSink
  readonly #partial = Buffer.alloc(YAMUX_HEADER_BYTES)
  #partialBytes = 0
  #header: FrameHeader | undefined
  #payloadLeft = 0

  constructor(sink: FrameSink) {
    this.#sink = sink
  }

  /**
   * Parses the next chunk of the byte stream. @param maxFrames - stop after this many headers, even if bytes remain
   * @returns the number of bytes consumed
   * @throws YAMUX_PROTOCOL, after which the connection is unusable
   */
  push(chunk: Buffer, maxFrames = Number.POSITIVE_INFINITY): number {
    let at = 0
    for (let frames = 0; at < chunk.length && frames < maxFrames;) {
      if (this.#header) {
        const piece = chunk.subarray(at, at + this.#payloadLeft)
        at += piece.length
        this.#payload(this.#header, piece)
      } else {
        const take = Math.min(YAMUX_HEADER_BYTES - this.#partialBytes, chunk.length - at)
        chunk.copy(this.#partial, this.#partialBytes, at, at + take)
        this.#partialBytes += take
        at += take
        if (this.#partialBytes < YAMUX_HEADER_BYTES) break
        frames++
        this.#headerDone()
      }
    }
    return at
  }

  #payload(header: FrameHeader, piece: Buffer): void {
    this.#payloadLeft -= piece.length
    const last = this.#payloadLeft === 0
    if (last) this.#header = undefined
    this.#sink.onPayload(header, piece, last)
  }

  #headerDone(): void {
    this.#partialBytes = 0
    const header = decodeFrameHeader(this.#partial)
    if (header.type === FRAME_TYPE.data && header.length > 0) {
      this.#header = header
      this.#payloadLeft = header.length
    }
    this.#sink.onHeader(header)
  }
}
