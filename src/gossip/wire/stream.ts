/**
 * TCP stream framing. One connection carries one request and at most one response.
 *
 * The incremental reader accepts chunks of any size and returns the message once it is complete; it never exceeds its
 * limits and never blocks. Request handling is in push-pull.ts, and sockets are in the transport.
 *
 * Source: docs/protocol/gossip.md §5, §6.
 */
import type { Random } from '#base'
import { codecError, decodeFrom, encode, MsgpackReader } from '#codec'
import { gossipError } from '../errors.ts'
import {
  AckResp,
  ErrResp,
  encodeMessage,
  Ping,
  PushNodeState,
  PushPullHeader,
  SWIM_MESSAGE_TYPE,
  UserHeader,
} from '../swim/messages.ts'
import {
  decryptEnvelope,
  ENCRYPTION_OVERHEAD_BYTES,
  encryptEnvelope,
  passesTrialDecryption,
  TRIAL_DECRYPTION_BYTES,
} from './encryption.ts'
import type { Keyring } from './keyring.ts'
import {
  addLabelHeader,
  compressMessage,
  decompressMessage,
  type PacketFramingOptions,
  stripLabelHeader,
} from './packet.ts'

/** Maximum size of a stream, which also limits the size of an encrypted frame. */
export const MAX_STREAM_BYTES = 20 * 1024 * 1024
/** Maximum decompressed size of a stream. */
export const MAX_DECOMPRESSED_STREAM_BYTES = 64 * 1024 * 1024
/** Maximum number of node records in one push/pull. */
export const MAX_PUSH_PULL_NODES = 100_000

export const REMOTE_ENCRYPTED_MESSAGE = 'Remote state is encrypted and encryption is not configured'
export const REMOTE_UNENCRYPTED_MESSAGE = 'Encryption is configured but remote state is not encrypted'

const FRAME_HEADER_BYTES = 5

/** The contents of a push/pull: the sender's node states and its Serf state. */
export interface PushPullState {
  readonly join: boolean
  readonly nodes: readonly PushNodeState[]
  readonly userState: Buffer
}

/** A message that was read from a stream. */
export type StreamMessage =
  | { readonly kind: 'ping'; readonly ping: Ping }
  | { readonly kind: 'ackResp'; readonly ack: AckResp }
  | { readonly kind: 'user'; readonly bytes: Buffer }
  | { readonly kind: 'pushPull'; readonly state: PushPullState }
  | { readonly kind: 'err'; readonly error: string }

/** Encodes a push/pull message, starting with its type byte. */
export function encodePushPull(state: PushPullState): Buffer {
  const header = { Join: state.join, Nodes: state.nodes.length, UserStateLen: state.userState.length }
  const parts = [Buffer.from([SWIM_MESSAGE_TYPE.pushPull]), encode(PushPullHeader, header)]
  for (const node of state.nodes) parts.push(encode(PushNodeState, node))
  parts.push(state.userState)
  return Buffer.concat(parts)
}

/** Encodes a length-prefixed user message for a stream. */
export function encodeUserStreamMessage(bytes: Uint8Array): Buffer {
  return Buffer.concat([encodeMessage(SWIM_MESSAGE_TYPE.user, UserHeader, { UserMsgLen: bytes.length }), bytes])
}

/** Encodes an error response to a rejected request. */
export function encodeErrorResponse(error: string): Buffer {
  return encodeMessage(SWIM_MESSAGE_TYPE.err, ErrResp, { Error: error })
}

/** Wraps a message in the stream layers. Only the initiator sends a label header. */
export function wrapStreamMessage(
  message: Buffer,
  layers: PacketFramingOptions,
  random: Random,
  side: 'initiator' | 'responder',
): Buffer {
  const compressed = compressMessage(message)
  const bytes = layers.keyring ? encryptFrame(compressed, layers, random) : compressed
  return side === 'initiator' ? addLabelHeader(layers.label, bytes) : bytes
}

function encryptFrame(message: Buffer, layers: PacketFramingOptions, random: Random): Buffer {
  if (!layers.keyring) return message
  const header = Buffer.allocUnsafe(FRAME_HEADER_BYTES)
  header[0] = SWIM_MESSAGE_TYPE.encrypt
  header.writeUInt32BE(message.length + ENCRYPTION_OVERHEAD_BYTES, 1)
  const aad = Buffer.concat([header, Buffer.from(layers.label)])
  return Buffer.concat([header, encryptEnvelope(message, layers.keyring, random, aad)])
}

/** Parser state of a push/pull that has no length prefix, so that parsing can resume with each new chunk. */
interface PushPullProgress {
  header: PushPullHeader
  nodes: PushNodeState[]
  offset: number
}

/** An encryption mismatch between two nodes; a subset of ConfigMismatchKind. */
export type EncryptionMismatchKind = 'encryption-key' | 'encryption-missing-here' | 'encryption-missing-there'

/** Incrementally parses one stream message from chunks. */
export class StreamReader {
  /** Set when reading failed because of encryption. */
  problem: EncryptionMismatchKind | undefined
  readonly #layers: PacketFramingOptions
  readonly #side: 'initiator' | 'responder'
  #buffer: Buffer = Buffer.alloc(0)
  #length = 0
  #labelDone = false
  #progress: PushPullProgress | undefined
  #keyTried = false

  /** Creates a reader. @param side - the side that wrote the stream; only the initiator sends a label header */
  constructor(layers: PacketFramingOptions, side: 'initiator' | 'responder') {
    this.#layers = layers
    this.#side = side
  }

  /** The number of bytes buffered for the incomplete message. */
  get bufferedBytes(): number {
    return this.#length
  }

  /**
   * Feeds the next chunk.
   *
   * @returns the message once it is complete, otherwise undefined
   * @throws HanseError GOSSIP_STREAM, GOSSIP_PACKET, GOSSIP_UNDECRYPTABLE, MSGPACK_…
   */
  push(chunk: Uint8Array): StreamMessage | undefined {
    if (this.#length + chunk.length > MAX_STREAM_BYTES) {
      throw gossipError('GOSSIP_STREAM', { reason: `longer than ${MAX_STREAM_BYTES} bytes` })
    }
    this.#append(chunk)
    if (!this.#stripLabel()) return undefined
    return this.#read()
  }

  #append(chunk: Uint8Array): void {
    const need = this.#length + chunk.length
    if (need > this.#buffer.length) {
      const grown = Buffer.allocUnsafe(Math.min(MAX_STREAM_BYTES, Math.max(need, this.#buffer.length * 2, 4096)))
      this.#buffer.copy(grown, 0, 0, this.#length)
      this.#buffer = grown
    }
    this.#buffer.set(chunk, this.#length)
    this.#length = need
  }

  #stripLabel(): boolean {
    if (this.#labelDone || this.#side === 'responder') return true
    const bytes = this.#buffer.subarray(0, this.#length)
    if (bytes.length === 0) return false
    if (bytes[0] === SWIM_MESSAGE_TYPE.label && (bytes.length < 2 || bytes.length < 2 + bytes[1]!)) return false
    const rest = stripLabelHeader(bytes, this.#layers.label)
    this.#length = rest.length
    this.#buffer = rest.length === bytes.length ? this.#buffer : Buffer.from(rest)
    this.#labelDone = true
    return true
  }

  #read(): StreamMessage | undefined {
    const bytes = this.#buffer.subarray(0, this.#length)
    if (bytes.length === 0) return undefined
    if (bytes[0] === SWIM_MESSAGE_TYPE.encrypt) {
      const plain = this.#decrypt(bytes)
      return plain && this.#decompressed(plain)
    }
    if (this.#layers.keyring) {
      this.problem = 'encryption-missing-there'
      throw gossipError('GOSSIP_STREAM', { reason: REMOTE_UNENCRYPTED_MESSAGE })
    }
    return whenComplete(() => this.#decompressed(bytes))
  }

  #decrypt(bytes: Buffer): Buffer | undefined {
    if (!this.#layers.keyring) {
      this.problem = 'encryption-missing-here'
      throw gossipError('GOSSIP_STREAM', { reason: REMOTE_ENCRYPTED_MESSAGE })
    }
    if (bytes.length < FRAME_HEADER_BYTES) return undefined
    const length = bytes.readUInt32BE(1)
    if (length > MAX_STREAM_BYTES - FRAME_HEADER_BYTES) {
      throw gossipError('GOSSIP_STREAM', { reason: `encrypted frame of ${length} bytes exceeds the size limit` })
    }
    if (bytes.length < FRAME_HEADER_BYTES + length) {
      this.#tryKeys(bytes.subarray(FRAME_HEADER_BYTES), this.#layers.keyring)
      return undefined
    }
    const aad = Buffer.concat([bytes.subarray(0, FRAME_HEADER_BYTES), Buffer.from(this.#layers.label)])
    const envelope = bytes.subarray(FRAME_HEADER_BYTES, FRAME_HEADER_BYTES + length)
    try {
      return decryptEnvelope(envelope, this.#layers.keyring, aad)
    } catch (thrown) {
      if (gossipError.is(thrown, 'GOSSIP_UNDECRYPTABLE')) this.problem = 'encryption-key'
      throw thrown
    }
  }

  /** Rejects a long message early if its first bytes match no local key. */
  #tryKeys(envelope: Buffer, keyring: Keyring): void {
    if (this.#keyTried || envelope.length < TRIAL_DECRYPTION_BYTES) return
    this.#keyTried = true
    if (passesTrialDecryption(envelope.subarray(0, TRIAL_DECRYPTION_BYTES), keyring, beginsMessage)) return
    this.problem = 'encryption-key'
    throw gossipError('GOSSIP_UNDECRYPTABLE', {})
  }

  #decompressed(bytes: Buffer): StreamMessage {
    if (bytes[0] !== SWIM_MESSAGE_TYPE.compress) return this.#message(bytes)
    this.#progress = undefined
    const plain = decompressMessage(bytes.subarray(1), MAX_DECOMPRESSED_STREAM_BYTES)
    const message = whenComplete(() => readWhole(plain))
    if (!message) throw gossipError('GOSSIP_STREAM', { reason: 'compressed message is truncated' })
    return message
  }

  #message(bytes: Buffer): StreamMessage {
    if (bytes[0] !== SWIM_MESSAGE_TYPE.pushPull) return readWhole(bytes)
    const reader = new MsgpackReader(bytes, this.#progress?.offset ?? 1)
    this.#progress ??= beginPushPull(reader)
    return { kind: 'pushPull', state: continuePushPull(reader, this.#progress) }
  }
}

const STREAM_TYPES: ReadonlySet<number | undefined> = new Set([
  SWIM_MESSAGE_TYPE.ping,
  SWIM_MESSAGE_TYPE.ackResp,
  SWIM_MESSAGE_TYPE.pushPull,
  SWIM_MESSAGE_TYPE.user,
  SWIM_MESSAGE_TYPE.compress,
  SWIM_MESSAGE_TYPE.err,
])

/** Whether bytes start like every stream message: a type byte, a msgpack map and a string key. */
function beginsMessage([type, map = 0, name = 0]: Buffer): boolean {
  return STREAM_TYPES.has(type) && map >> 4 === 0x8 && name >> 5 === 0b101
}

/** Calls `read`, and returns undefined if `read` fails only because the input is incomplete. Other errors propagate. */
function whenComplete<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch (thrown) {
    if (codecError.is(thrown, 'MSGPACK_TRUNCATED')) return undefined
    throw thrown
  }
}

function beginPushPull(reader: MsgpackReader): PushPullProgress {
  const header = decodeFrom(PushPullHeader, reader)
  if (header.Nodes > MAX_PUSH_PULL_NODES || header.UserStateLen > MAX_STREAM_BYTES) {
    throw gossipError('GOSSIP_STREAM', { reason: 'push/pull exceeds the size limits' })
  }
  return { header, nodes: [], offset: reader.offset }
}

function continuePushPull(reader: MsgpackReader, progress: PushPullProgress): PushPullState {
  const { header, nodes } = progress
  while (nodes.length < header.Nodes) {
    nodes.push(decodeFrom(PushNodeState, reader))
    progress.offset = reader.offset
  }
  const userState = takeBytes(reader, header.UserStateLen)
  return { join: header.Join, nodes, userState }
}

/**
 * Reads raw bytes after a header. Missing bytes are reported as truncation, so that the reader waits for more chunks.
 */
function takeBytes(reader: MsgpackReader, count: number): Buffer {
  if (reader.remaining < count) {
    reader.offset = reader.buffer.length
    reader.peek()
  }
  return Buffer.from(reader.buffer.subarray(reader.offset, reader.offset + count))
}

/** Parses a complete message that starts with its type byte. */
function readWhole(bytes: Buffer): StreamMessage {
  const reader = new MsgpackReader(bytes, 1)
  switch (bytes[0]) {
    case SWIM_MESSAGE_TYPE.ping:
      return { kind: 'ping', ping: decodeFrom(Ping, reader) }
    case SWIM_MESSAGE_TYPE.ackResp:
      return { kind: 'ackResp', ack: decodeFrom(AckResp, reader) }
    case SWIM_MESSAGE_TYPE.err:
      return { kind: 'err', error: decodeFrom(ErrResp, reader).Error }
    case SWIM_MESSAGE_TYPE.user: {
      const { UserMsgLen } = decodeFrom(UserHeader, reader)
      if (UserMsgLen > MAX_STREAM_BYTES)
        throw gossipError('GOSSIP_STREAM', { reason: 'user message exceeds the size limit' })
      return { kind: 'user', bytes: takeBytes(reader, UserMsgLen) }
    }
    case SWIM_MESSAGE_TYPE.pushPull:
      return { kind: 'pushPull', state: continuePushPull(reader, beginPushPull(reader)) }
    default:
      throw gossipError('GOSSIP_STREAM', { reason: `unknown message type ${bytes[0]}` })
  }
}
