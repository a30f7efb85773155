/**
 * The frames of a tunnel's control connection. Pure.
 *
 * Source: docs/protocol/tunnel.md §2.
 */
import { escapeControlCharacters } from '#base'

export const CONTROL_ALPN = 'hanse/tunnel'
export const STREAM_ALPN = 'hanse/tunnel-stream'
/** Stands for a gateway's ID in the SNI, if any of the hub's gateways will do. */
export const ANY_GATEWAY = 'any'

export const ID_BYTES = 16
export const MAX_PAYLOAD_BYTES = 65_535
/** The most gateways of one hub that get tunnels. */
export const MAX_HUB_GATEWAYS = 32
const HEADER_BYTES = 3 + ID_BYTES
const MAX_TEXT_LENGTH = 300
const MAX_ROUND_TRIP_MS = 60_000
const NO_BYTES = Buffer.alloc(0)

/** A type's index is its number on the wire. */
export const FRAME_TYPES = [
  'gateways',
  'hello',
  'refused',
  'ping',
  'pong',
  'open',
  'accept',
  'data',
  'end',
  'moved',
  'reset',
] as const
export type FrameType = (typeof FRAME_TYPES)[number]

export interface Frame {
  readonly type: FrameType
  /** The ID of a stream or, in `hello`, of a tunnel, in hex. */
  readonly id: string
  readonly payload: Buffer
}

export function encodeFrame(type: FrameType, id = '', payload: Buffer = NO_BYTES): Buffer {
  const frame = Buffer.alloc(HEADER_BYTES + payload.length)
  frame.writeUInt8(FRAME_TYPES.indexOf(type))
  frame.writeUInt16BE(payload.length, 1)
  frame.write(id, 3, ID_BYTES, 'hex')
  frame.set(payload, HEADER_BYTES)
  return frame
}

/** Splits a byte stream into frames. It skips unknown types, which a later release may add. */
export class FrameDecoder {
  #rest: Buffer = NO_BYTES

  push(chunk: Buffer): Frame[] {
    let bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk])
    const frames: Frame[] = []
    while (bytes.length >= HEADER_BYTES) {
      const [type, end] = [FRAME_TYPES[bytes.readUInt8()], HEADER_BYTES + bytes.readUInt16BE(1)]
      if (bytes.length < end) break
      if (type)
        frames.push({ type, id: bytes.toString('hex', 3, HEADER_BYTES), payload: bytes.subarray(HEADER_BYTES, end) })
      bytes = bytes.subarray(end)
    }
    this.#rest = bytes.length === 0 ? NO_BYTES : bytes
    return frames
  }
}

/** A hub's gateway, as another of them announces it. */
export interface AnnouncedGateway {
  readonly id: string
  /** As `host:port`. A member dials it only if its own servers list it too. */
  readonly wan: string
  readonly isServing: boolean
}

/** The payload of `gateways`. */
export interface Announcement {
  /** The sender first. */
  readonly gateways: readonly AnnouncedGateway[]
  /** The SHA-256 fingerprint of the sender's current certificate. */
  readonly certificate: string
}

/** The payload of `hello` and `ping`. */
export interface MemberState {
  /** Identifies the member's gateway. */
  readonly gateway: string
  readonly isServing: boolean
  readonly roundTripMs: number
  /** Why the member cannot open new connections to this hub gateway; empty if it can. */
  readonly error: string
}

export const encodeJson = (value: Announcement | MemberState): Buffer => Buffer.from(JSON.stringify(value))

function fieldsOf(payload: Buffer): Readonly<Record<string, unknown>> {
  try {
    return Object(JSON.parse(payload.toString()))
  } catch {
    return {}
  }
}

/** Makes a peer's text safe to log. */
export const peerText = (value: unknown): string =>
  typeof value === 'string' ? escapeControlCharacters(value.slice(0, MAX_TEXT_LENGTH)) : ''

/** Omits malformed gateways. */
export function decodeAnnouncement(payload: Buffer): Announcement {
  const { gateways, certificate } = fieldsOf(payload)
  const listed = Array.isArray(gateways) ? gateways.slice(0, MAX_HUB_GATEWAYS).map(Object) : []
  return {
    gateways: listed
      .map(({ id, wan, isServing }) => ({ id: peerText(id), wan: peerText(wan), isServing: isServing === true }))
      .filter(({ id }) => /^[0-9a-f]{12}$/.test(id)),
    certificate: peerText(certificate),
  }
}

/** Replaces malformed fields with zero values. */
export function decodeMemberState(payload: Buffer): MemberState {
  const { gateway, isServing, roundTripMs: ms, error } = fieldsOf(payload)
  const roundTripMs = typeof ms === 'number' && ms > 0 ? Math.min(Math.round(ms), MAX_ROUND_TRIP_MS) : 0
  return { gateway: peerText(gateway), isServing: isServing === true, roundTripMs, error: peerText(error) }
}
