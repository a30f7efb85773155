/**
 * UDP packet framing: [label] [encryption] [CRC] message, where a message may be compressed or a compound of several.
 *
 * wrapPacket() adds the layers from the inside out. unwrapPacket() and forEachPacketMessage() remove them, subject to
 * size and depth limits. No I/O.
 *
 * Source: docs/protocol/gossip.md §2 to §5.
 */
import { crc32 } from 'node:zlib'
import type { Random } from '#base'
import { compressLzw, decompressLzw } from '#codec'
import { gossipError } from '../errors.ts'
import { Compress, decodeMessage, encodeMessage, SWIM_MESSAGE_TYPE } from '../swim/messages.ts'
import { decryptEnvelope, ENCRYPTION_OVERHEAD_BYTES, encryptEnvelope } from './encryption.ts'
import type { Keyring } from './keyring.ts'

/** Maximum size of a packet assembled from several messages. */
export const UDP_BUFFER_BYTES = 1400
/** Maximum number of parts in a compound message. The number of parts is encoded in a single byte. */
export const MAX_COMPOUND_PARTS = 255
/** Maximum decompressed size of one packet. */
export const MAX_DECOMPRESSED_PACKET_BYTES = 256 * 1024
/** Maximum nesting depth of compound and compressed messages. */
export const MAX_PACKET_NESTING_DEPTH = 4
/** Maximum number of messages in one packet, at any depth. */
export const MAX_PACKET_MESSAGES = 1024
export const COMPOUND_HEADER_BYTES = 2
export const COMPOUND_PART_OVERHEAD_BYTES = 2

const CRC_HEADER_BYTES = 5
const LZW = 0

/** The outer layers of all of a pool's packets: an optional label, and encryption if there is a keyring. */
export interface PacketFramingOptions {
  readonly label: string
  readonly keyring: Keyring | undefined
}

/** Bytes that the outer layers add to a message. */
export function framingOverheadBytes(layers: PacketFramingOptions): number {
  const label = layers.label === '' ? 0 : 2 + Buffer.byteLength(layers.label)
  return label + (layers.keyring ? ENCRYPTION_OVERHEAD_BYTES : 0)
}

/** Combines up to 255 messages into a compound message. */
export function encodeCompoundMessage(messages: readonly Uint8Array[]): Buffer {
  const headerBytes = COMPOUND_HEADER_BYTES + messages.length * COMPOUND_PART_OVERHEAD_BYTES
  const out = Buffer.allocUnsafe(messages.reduce((sum, message) => sum + message.length, headerBytes))
  out[0] = SWIM_MESSAGE_TYPE.compound
  out[1] = messages.length
  let at = headerBytes
  for (const [index, message] of messages.entries()) {
    out.writeUInt16BE(message.length, COMPOUND_HEADER_BYTES + index * COMPOUND_PART_OVERHEAD_BYTES)
    out.set(message, at)
    at += message.length
  }
  return out
}

/**
 * Wraps a message in memberlist's `compress` message, even if the result is longer than the original. Streams are
 * always compressed.
 */
export function compressMessage(message: Uint8Array): Buffer {
  return encodeMessage(SWIM_MESSAGE_TYPE.compress, Compress, { Algo: LZW, Buf: compressLzw(message) })
}

/**
 * Decompresses the body of a `compress` message.
 *
 * @throws HanseError GOSSIP_PACKET, MSGPACK_…
 */
export function decompressMessage(body: Uint8Array, maxBytes: number): Buffer {
  const { Algo, Buf } = decodeMessage(Compress, body)
  if (Algo !== LZW) throw gossipError('GOSSIP_PACKET', { reason: `unknown compression ${Algo}` })
  const plain = decompressLzw(Buf ?? Buffer.alloc(0), maxBytes)
  if (!plain)
    throw gossipError('GOSSIP_PACKET', { reason: `compressed message is corrupt or larger than ${maxBytes} bytes` })
  return plain
}

/** Prepends the pool's label, if any, to a packet or stream. */
export function addLabelHeader(label: string, bytes: Buffer): Buffer {
  if (label === '') return bytes
  const name = Buffer.from(label)
  return Buffer.concat([Buffer.from([SWIM_MESSAGE_TYPE.label, name.length]), name, bytes])
}

/**
 * Wraps a message in the packet layers. As in other implementations, `crc` should be set only if the recipient is in
 * the sender's node table.
 */
export function wrapPacket(
  message: Buffer,
  layers: PacketFramingOptions,
  random: Random,
  options: { crc: boolean },
): Buffer {
  const compressed = compressMessage(message)
  let bytes = compressed.length < message.length ? compressed : message
  if (options.crc) {
    const withCrc = Buffer.allocUnsafe(CRC_HEADER_BYTES + bytes.length)
    withCrc[0] = SWIM_MESSAGE_TYPE.hasCrc
    withCrc.writeUInt32BE(crc32(bytes), 1)
    bytes.copy(withCrc, CRC_HEADER_BYTES)
    bytes = withCrc
  }
  if (layers.keyring) bytes = encryptEnvelope(bytes, layers.keyring, random, Buffer.from(layers.label))
  return addLabelHeader(layers.label, bytes)
}

/** Verifies and removes the label. */
export function stripLabelHeader(bytes: Buffer, label: string): Buffer {
  if (bytes[0] !== SWIM_MESSAGE_TYPE.label) {
    if (label !== '') throw gossipError('GOSSIP_PACKET', { reason: 'label missing' })
    return bytes
  }
  const length = bytes[1] ?? 0
  if (length === 0 || bytes.length < 2 + length) throw gossipError('GOSSIP_PACKET', { reason: 'label is truncated' })
  if (bytes.toString('utf8', 2, 2 + length) !== label) throw gossipError('GOSSIP_PACKET', { reason: 'label mismatch' })
  return bytes.subarray(2 + length)
}

/**
 * Removes the label, encryption and CRC layers.
 *
 * @returns the message, starting with its type byte
 * @throws HanseError GOSSIP_PACKET, GOSSIP_UNDECRYPTABLE
 */
export function unwrapPacket(datagram: Buffer, layers: PacketFramingOptions): Buffer {
  let bytes = stripLabelHeader(datagram, layers.label)
  if (layers.keyring) bytes = decryptEnvelope(bytes, layers.keyring, Buffer.from(layers.label))
  if (bytes[0] === SWIM_MESSAGE_TYPE.hasCrc && bytes.length >= CRC_HEADER_BYTES) {
    const body = bytes.subarray(CRC_HEADER_BYTES)
    if (crc32(body) !== bytes.readUInt32BE(1)) throw gossipError('GOSSIP_PACKET', { reason: 'checksum mismatch' })
    bytes = body
  }
  if (bytes.length === 0) throw gossipError('GOSSIP_PACKET', { reason: 'empty' })
  return bytes
}

interface Budget {
  messages: number
  plainBytes: number
}

/**
 * Calls `visit` for each message in order, expanding compound and compressed messages. For a truncated compound, the
 * complete parts are still visited.
 *
 * @throws HanseError GOSSIP_PACKET, MSGPACK_…; errors from `visit` propagate
 */
export function forEachPacketMessage(message: Buffer, visit: (type: number, body: Buffer) => void): void {
  unfold(message, visit, 0, { messages: MAX_PACKET_MESSAGES, plainBytes: MAX_DECOMPRESSED_PACKET_BYTES })
}

function unfold(message: Buffer, visit: (type: number, body: Buffer) => void, depth: number, budget: Budget): void {
  const type = message[0]
  if (type === undefined) return
  if (depth > MAX_PACKET_NESTING_DEPTH) throw gossipError('GOSSIP_PACKET', { reason: 'nested too deeply' })
  const body = message.subarray(1)
  if (type === SWIM_MESSAGE_TYPE.compress) {
    const plain = decompressMessage(body, budget.plainBytes)
    budget.plainBytes -= plain.length
    unfold(plain, visit, depth + 1, budget)
  } else if (type === SWIM_MESSAGE_TYPE.compound) {
    for (const part of splitCompoundMessage(body)) unfold(part, visit, depth + 1, budget)
  } else {
    if (--budget.messages < 0) throw gossipError('GOSSIP_PACKET', { reason: 'too many messages in one packet' })
    visit(type, body)
  }
}

/** Returns the complete parts of a compound message's body. */
export function splitCompoundMessage(body: Buffer): Buffer[] {
  const count = body[0] ?? 0
  let at = 1 + count * COMPOUND_PART_OVERHEAD_BYTES
  if (body.length < at) return []
  const parts: Buffer[] = []
  for (let index = 0; index < count; index++) {
    const length = body.readUInt16BE(1 + index * COMPOUND_PART_OVERHEAD_BYTES)
    if (at + length > body.length) break
    parts.push(body.subarray(at, at + length))
    at += length
  }
  return parts
}

/** Whether undecryptable bytes look like a message that was never encrypted. */
export function looksUnencrypted(datagram: Buffer): boolean {
  const type = datagram[0] ?? 255
  if (type === SWIM_MESSAGE_TYPE.hasCrc) {
    return datagram.length > CRC_HEADER_BYTES && crc32(datagram.subarray(CRC_HEADER_BYTES)) === datagram.readUInt32BE(1)
  }
  if (type > SWIM_MESSAGE_TYPE.err || type === SWIM_MESSAGE_TYPE.encrypt) return false
  if (type === SWIM_MESSAGE_TYPE.user || type === SWIM_MESSAGE_TYPE.compound) return true
  const next = datagram[1] ?? 0
  return next >= 0x81 && next <= 0x8f
}
