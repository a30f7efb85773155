/**
 * Decodes the legacy msgpack dialect, with the same leniency as Consul agents (see each method). A declared length is
 * always checked against the available bytes.
 *
 * Source: docs/protocol/gossip.md §1.
 */
import { codecError } from '../errors.ts'
import type { MsgpackValue } from './msgpack-value.ts'

/** Maximum nesting depth of a decoded value. */
export const MAX_DECODE_DEPTH = 64

/**
 * Limits on what one message may decode to. One byte on the wire can encode an empty record that takes hundreds of
 * bytes in memory, so message length alone does not bound the cost.
 */
export interface MsgpackLimits {
  /** Maximum number of records (structs), whether or not their fields were sent. */
  readonly records: number
  /** Maximum number of list items and map entries. */
  readonly values: number
}

/** Limits for responses and stored data, which can contain whole tables. */
export const MSGPACK_LIMITS: MsgpackLimits = { records: 1_000_000, values: 32_000_000 }
/** Limits for requests, which are untrusted. The largest requests, config entries, have a few thousand records. */
export const MSGPACK_REQUEST_LIMITS: MsgpackLimits = { records: 16_384, values: 1_000_000 }

const MAX_SAFE = BigInt(Number.MAX_SAFE_INTEGER)

/** Receives a list record that failed to decode, together with the error. Decoding continues with the next record. */
export type UndecodableRecordHandler = (record: MsgpackValue, error: unknown) => void

/** Sequential msgpack decoder. On invalid input, every method throws a HanseError with a MSGPACK_ code. */
export class MsgpackReader {
  readonly buffer: Buffer
  offset: number
  /**
   * Called for each list record that fails to decode with its schema. The callback receives the record as an untyped
   * value, and decoding then continues. If unset, one bad record fails the whole message.
   */
  onUnreadable: UndecodableRecordHandler | undefined
  readonly #limits: MsgpackLimits
  #records = 0
  #values = 0

  constructor(bytes: Uint8Array, offset = 0, limits = MSGPACK_LIMITS) {
    this.#limits = limits
    this.buffer = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
    this.offset = offset
  }

  /** Returns a reader for the msgpack embedded in the next byte string, with the same limits. */
  nestedReader(): MsgpackReader {
    const inner = new MsgpackReader(this.raw(), 0, this.#limits)
    inner.onUnreadable = this.onUnreadable
    return inner
  }

  /** Reads `count` items. @param untyped - fallback that reads an item when `read` fails */
  items<T>(count: number, read: () => T, untyped: () => MsgpackValue = () => this.value()): T[] {
    const out: T[] = []
    const { onUnreadable } = this
    // Disable record skipping inside an item: dropping part of a record would change the record's meaning.
    this.onUnreadable = undefined
    for (let left = count; left > 0; left--) {
      const at = this.offset
      try {
        out.push(read())
      } catch (error) {
        if (!onUnreadable) throw error
        this.offset = at
        onUnreadable(untyped(), error)
      }
    }
    this.onUnreadable = onUnreadable
    return out
  }

  get remaining(): number {
    return this.buffer.length - this.offset
  }

  /** Returns the next byte without consuming it. */
  peek(): number {
    const code = this.buffer[this.offset]
    if (code === undefined) throw codecError('MSGPACK_TRUNCATED', { offset: this.offset })
    return code
  }

  #take(bytes: number): number {
    const at = this.offset
    if (at + bytes > this.buffer.length) throw codecError('MSGPACK_TRUNCATED', { offset: this.buffer.length })
    this.offset = at + bytes
    return at
  }

  #throwTypeError(wanted: string, at: number): never {
    throw codecError('MSGPACK_TYPE', { wanted, got: this.buffer[at]!.toString(16).padStart(2, '0'), offset: at })
  }

  /** Counts a record against the limit, before it is allocated. */
  countRecord(): void {
    if (++this.#records > this.#limits.records) this.#tooMany('number of records', this.#limits.records)
  }

  #tooMany(what: string, limit: number): never {
    throw codecError('MSGPACK_LIMIT', { what, limit, offset: this.offset })
  }

  /** Consumes a nil if one is next. */
  nil(): boolean {
    if (this.peek() !== 0xc0) return false
    this.offset++
    return true
  }

  /** Reads true or false. Also accepts the integers 0 and 1. */
  bool(): boolean {
    const at = this.#take(1)
    const code = this.buffer[at]!
    if (code === 0xc3 || code === 1) return true
    if (code === 0xc2 || code === 0) return false
    return this.#throwTypeError('a bool', at)
  }

  /** Reads an integer of any width. Returns a bigint beyond 2^53. */
  integer(): number | bigint {
    const at = this.#take(1)
    const code = this.buffer[at]!
    if (code < 0x80) return code
    if (code >= 0xe0) return code - 0x100
    switch (code) {
      case 0xcc:
        return this.buffer[this.#take(1)]!
      case 0xcd:
        return this.buffer.readUInt16BE(this.#take(2))
      case 0xce:
        return this.buffer.readUInt32BE(this.#take(4))
      case 0xcf:
        return narrow(this.buffer.readBigUInt64BE(this.#take(8)))
      case 0xd0:
        return this.buffer.readInt8(this.#take(1))
      case 0xd1:
        return this.buffer.readInt16BE(this.#take(2))
      case 0xd2:
        return this.buffer.readInt32BE(this.#take(4))
      case 0xd3:
        return narrow(this.buffer.readBigInt64BE(this.#take(8)))
      default:
        return this.#throwTypeError('an integer', at)
    }
  }

  /** Reads an integer as a number and rejects values beyond 2^53. Use `integer()` where such values can occur. */
  int(): number {
    const at = this.offset
    const value = this.integer()
    if (typeof value === 'bigint') throw codecError('MSGPACK_LIMIT', { what: 'integer', limit: 2 ** 53, offset: at })
    return value
  }

  /** Reads a non-negative integer. */
  uint(): number {
    const at = this.offset
    const value = this.int()
    return value < 0 ? this.#throwTypeError('an unsigned integer', at) : value
  }

  /** Reads a float of either width, or an integer. */
  float(): number {
    const at = this.offset
    const code = this.peek()
    if (code === 0xcb) {
      this.offset++
      return this.buffer.readDoubleBE(this.#take(8))
    }
    if (code === 0xca) {
      this.offset++
      return this.buffer.readFloatBE(this.#take(4))
    }
    const value = this.integer()
    return typeof value === 'bigint' ? this.#throwTypeError('a float', at) : value
  }

  /** Consumes the `encoded` bytes if the input continues with them. */
  consumeIfNext(encoded: Uint8Array): boolean {
    const { buffer, offset } = this
    for (let position = 0; position < encoded.length; position++) {
      if (buffer[offset + position] !== encoded[position]) return false
    }
    this.offset = offset + encoded.length
    return true
  }

  /** Reads a string. Accepts raw forms and str8, but not bin. */
  string(): string {
    const length = this.#rawLength(false)
    const at = this.#take(length)
    // Fast path: most string fields of a record are empty.
    return length === 0 ? '' : this.buffer.toString('utf8', at, at + length)
  }

  /** Reads a byte string as a view, without copying. Accepts raw forms, str8 and bin. */
  raw(): Buffer {
    const length = this.#rawLength(true)
    const at = this.#take(length)
    return this.buffer.subarray(at, at + length)
  }

  #rawLength(binAllowed: boolean): number {
    const at = this.#take(1)
    const code = this.buffer[at]!
    if (code >= 0xa0 && code <= 0xbf) return code & 0x1f
    if (code === 0xd9 || (binAllowed && code === 0xc4)) return this.buffer[this.#take(1)]!
    if (code === 0xda || (binAllowed && code === 0xc5)) return this.buffer.readUInt16BE(this.#take(2))
    if (code === 0xdb || (binAllowed && code === 0xc6)) return this.buffer.readUInt32BE(this.#take(4))
    return this.#throwTypeError(binAllowed ? 'bytes' : 'a string', at)
  }

  /**
   * Reads an array length. A length that cannot fit in the remaining bytes is rejected before anything is allocated.
   */
  arrayHeader(): number {
    const at = this.#take(1)
    const code = this.buffer[at]!
    if (code >= 0x90 && code <= 0x9f) return this.#checkCount(code & 0x0f, at)
    if (code === 0xdc) return this.#checkCount(this.buffer.readUInt16BE(this.#take(2)), at)
    if (code === 0xdd) return this.#checkCount(this.buffer.readUInt32BE(this.#take(4)), at)
    return this.#throwTypeError('an array', at)
  }

  mapHeader(): number {
    const at = this.#take(1)
    const code = this.buffer[at]!
    if (code >= 0x80 && code <= 0x8f) return this.#checkCount(code & 0x0f, at)
    if (code === 0xde) return this.#checkCount(this.buffer.readUInt16BE(this.#take(2)), at)
    if (code === 0xdf) return this.#checkCount(this.buffer.readUInt32BE(this.#take(4)), at)
    return this.#throwTypeError('a map', at)
  }

  #checkCount(count: number, at: number): number {
    if (count > this.remaining) {
      if (count > 0xffff) throw codecError('MSGPACK_LIMIT', { what: 'count', limit: this.remaining, offset: at })
      throw codecError('MSGPACK_TRUNCATED', { offset: this.buffer.length })
    }
    this.#values += count
    if (this.#values > this.#limits.values) this.#tooMany('number of values', this.#limits.values)
    return count
  }

  /** Skips one value of any type without decoding it. */
  skip(): void {
    let pending = 1
    while (pending > 0) {
      pending += this.#skipHead() - 1
    }
  }

  /** Consumes one scalar or container header and returns the number of nested values that follow. */
  #skipHead(): number {
    const at = this.offset
    const code = this.peek()
    if (code < 0x80 || code >= 0xe0 || code === 0xc0 || code === 0xc2 || code === 0xc3) {
      this.offset++
      return 0
    }
    if (code <= 0x8f || code === 0xde || code === 0xdf) return this.mapHeader() * 2
    if (code <= 0x9f || code === 0xdc || code === 0xdd) return this.arrayHeader()
    if (code <= 0xbf || (code >= 0xd9 && code <= 0xdb) || (code >= 0xc4 && code <= 0xc6)) {
      this.#take(this.#rawLength(true))
      return 0
    }
    if (code >= 0xca && code <= 0xd3) {
      this.#take(1 + SCALAR_BYTES[code - 0xca]!)
      return 0
    }
    return this.#throwTypeError('a value', at)
  }

  /** Reads one value without a schema. Raw strings become text if they are valid UTF-8, and stay bytes otherwise. */
  value(depth = 0): MsgpackValue {
    if (depth > MAX_DECODE_DEPTH)
      throw codecError('MSGPACK_LIMIT', { what: 'depth', limit: MAX_DECODE_DEPTH, offset: this.offset })
    const code = this.peek()
    if (code === 0xc0) {
      this.offset++
      return null
    }
    if (code === 0xc2 || code === 0xc3) return this.bool()
    if (code < 0x80 || code >= 0xe0 || (code >= 0xcc && code <= 0xd3)) return this.integer()
    if (code === 0xca || code === 0xcb) return this.float()
    if (code <= 0x8f || code === 0xde || code === 0xdf) {
      const count = this.mapHeader()
      const out: Record<string, MsgpackValue> = {}
      for (let i = 0; i < count; i++) {
        const key = this.string()
        const value = this.value(depth + 1)
        if (key === '__proto__') Object.defineProperty(out, key, { value, enumerable: true })
        else out[key] = value
      }
      return out
    }
    if (code <= 0x9f || code === 0xdc || code === 0xdd) {
      const count = this.arrayHeader()
      const out: MsgpackValue[] = []
      for (let i = 0; i < count; i++) out.push(this.value(depth + 1))
      return out
    }
    const raw = this.raw()
    const text = raw.toString('utf8')
    return Buffer.byteLength(text) === raw.length && !text.includes('\ufffd') ? text : raw
  }
}

/** Payload sizes for the codes ca..d3: float32, float64, u8..u64, i8..i64. */
const SCALAR_BYTES = [4, 8, 1, 2, 4, 8, 1, 2, 4, 8]

function narrow(value: bigint): number | bigint {
  return value >= -MAX_SAFE && value <= MAX_SAFE ? Number(value) : value
}
