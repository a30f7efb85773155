/**
 * Protobuf field reader and writer, built on the wire format layer of `@bufbuild/protobuf`.
 *
 * The reader adds the checks that untrusted input needs: a limit on the number of messages, wire type validation,
 * rejection of integer overflow and of the deprecated groups, and errors with PROTOBUF_ codes. Message schemas are in
 * protobuf-message.ts.
 *
 * Source: protobuf.dev, "Encoding".
 */
import { isUtf8 } from 'node:buffer'
import { BinaryReader, BinaryWriter } from '@bufbuild/protobuf/wire'
import { codecError } from '../errors.ts'

export const WIRE_TYPE = { varint: 0, eightBytes: 1, bytes: 2, fourBytes: 5 } as const

/**
 * Maximum number of nested messages and map entries in one message. Without this limit, every two bytes of input could
 * allocate an object.
 */
export const MAX_NESTED_PROTOBUF_MESSAGES = 1_000_000

const MAX_SAFE = BigInt(Number.MAX_SAFE_INTEGER)
const MAX_UINT32 = 2 ** 32 - 1
/** The smallest valid tag: field number 1 with wire type 0. */
const MIN_TAG = 8
const MAX_VARINT_BYTES = 10
/** A varint of up to this length has at most 28 bits. */
const SHORT_VARINT_BYTES = 4

/** Returns the field number of a tag. */
export const fieldNumberFromTag = (tag: number): number => tag >>> 3
/** Returns the wire type of a tag, one of WIRE_TYPE. */
export const wireTypeFromTag = (tag: number): number => tag & 7

/** Writes the fields of one message. */
export class ProtobufWriter {
  readonly #wire = new BinaryWriter()

  /** Returns the encoded message. */
  finish(): Buffer {
    return asBuffer(this.#wire.finish())
  }

  /** Writes an integer. A negative value takes ten bytes. */
  varint(field: number, value: number | bigint): void {
    this.#wire.tag(field, WIRE_TYPE.varint)
    const integer = typeof value === 'number' ? Math.trunc(value) : value
    // Fast path without BigInt.
    if (typeof integer === 'number' && integer >= 0 && integer <= MAX_UINT32) this.#wire.uint32(integer)
    else this.#wire.uint64(BigInt.asUintN(64, BigInt(integer)))
  }

  bytes(field: number, value: Uint8Array): void {
    this.#wire.tag(field, WIRE_TYPE.bytes).bytes(value)
  }

  /** Starts a nested message, which contains all fields written until the matching `end()`. */
  begin(field: number): void {
    this.#wire.tag(field, WIRE_TYPE.bytes).fork()
  }

  end(): void {
    this.#wire.join()
  }

  string(field: number, value: string): void {
    this.#wire.tag(field, WIRE_TYPE.bytes).string(value)
  }

  double(field: number, value: number): void {
    this.#wire.tag(field, WIRE_TYPE.eightBytes).double(value)
  }
}

const asBuffer = (bytes: Uint8Array): Buffer =>
  Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)

/**
 * Number of messages opened since decoding of the top-level message began. All readers can share this counter because
 * decoding is synchronous.
 */
let messageCount = 0

/** Reads the fields of one message. On malformed input, every method throws a HanseError with a PROTOBUF_ code. */
export class ProtobufReader {
  readonly #buffer: Buffer
  readonly #wire: BinaryReader

  constructor(bytes: Uint8Array) {
    this.#buffer = asBuffer(bytes)
    this.#wire = new BinaryReader(this.#buffer)
    if (++messageCount > MAX_NESTED_PROTOBUF_MESSAGES)
      throw this.#invalid(`more than ${MAX_NESTED_PROTOBUF_MESSAGES} messages`)
  }

  /** Creates the reader for a top-level message, and resets the count of nested messages. */
  static outermost(bytes: Uint8Array): ProtobufReader {
    messageCount = 0
    return new ProtobufReader(bytes)
  }

  /** Reads the next field's tag (see fieldNumberFromTag and wireTypeFromTag). Returns 0 at the end of the message. */
  tag(): number {
    if (this.#wire.pos >= this.#buffer.length) return 0
    const tag = this.uint()
    if (tag < MIN_TAG || tag > MAX_UINT32) throw this.#invalid(`field number ${Math.floor(tag / MIN_TAG)}`)
    return tag
  }

  /** Reads an unsigned integer below 2^53. */
  uint(): number {
    // Fast path without BigInt.
    if (this.#varintLength() <= SHORT_VARINT_BYTES) return this.#wire.uint32()
    const value = this.varint()
    if (value > MAX_SAFE) throw this.#invalid('an integer above 2^53')
    return Number(value)
  }

  int32(): number {
    this.#varintLength()
    return this.#wire.int32()
  }

  varint(): bigint {
    this.#varintLength()
    return BigInt(this.#wire.uint64())
  }

  double(): number {
    return this.#take(8).readDoubleLE()
  }

  /** Reads a length-delimited field. The result is a view, not a copy. */
  bytes(): Buffer {
    return this.#take(this.uint())
  }

  string(): string {
    const bytes = this.bytes()
    if (!isUtf8(bytes)) throw this.#invalid('text that is not UTF-8')
    return bytes.toString('utf8')
  }

  /** Checks a field's wire type. @throws PROTOBUF_INVALID if `found` differs from `wanted` */
  expect(field: number, found: number, wanted: number): void {
    if (found !== wanted) throw this.#invalid(`wire type ${found} in field ${field}`)
  }

  /** Skips an unknown field. */
  skip(wire: number): void {
    if (wire === WIRE_TYPE.varint) this.varint()
    else if (wire === WIRE_TYPE.eightBytes) this.#take(8)
    else if (wire === WIRE_TYPE.bytes) this.bytes()
    else if (wire === WIRE_TYPE.fourBytes) this.#take(4)
    else throw this.#invalid(`wire type ${wire}`)
  }

  /** Validates the next varint and returns its length. The library would silently drop bits beyond the 64th. */
  #varintLength(): number {
    for (let length = 1; ; length++) {
      const byte = this.#buffer[this.#wire.pos + length - 1]
      if (byte === undefined) throw this.#truncated()
      if (length === MAX_VARINT_BYTES && byte > 1) throw this.#invalid('an integer of more than 64 bits')
      if (byte < 0x80) return length
    }
  }

  #take(bytes: number): Buffer {
    const from = this.#wire.pos
    if (bytes > this.#buffer.length - from) throw this.#truncated()
    this.#wire.pos += bytes
    return this.#buffer.subarray(from, from + bytes)
  }

  #truncated() {
    return codecError('PROTOBUF_TRUNCATED', { offset: this.#buffer.length })
  }

  #invalid(what: string) {
    return codecError('PROTOBUF_INVALID', { what, offset: this.#wire.pos })
  }
}

/**
 * Reads one map entry, which is a message with the key in field 1 and the value in field 2.
 *
 * @param none - the value to use if the entry has none
 * @throws the PROTOBUF_ errors of the reader and of `readValue`
 */
export function readMapEntry<T>(bytes: Buffer, none: T, readValue: (reader: ProtobufReader) => T): [key: string, T] {
  const reader = new ProtobufReader(bytes)
  let key = ''
  let value = none
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (fieldNumberFromTag(tag) > 2) {
      reader.skip(wireTypeFromTag(tag))
      continue
    }
    reader.expect(fieldNumberFromTag(tag), wireTypeFromTag(tag), WIRE_TYPE.bytes)
    if (fieldNumberFromTag(tag) === 1) key = reader.string()
    else value = readValue(reader)
  }
  return [key, value]
}
