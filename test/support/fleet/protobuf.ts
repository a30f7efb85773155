/**
 * Just enough protobuf for simulated Envoys, which must read millions of resources without decoding them.
 */

const VARINT = 0
const LENGTH_DELIMITED = 2
const FIXED_BYTES: Readonly<Record<number, number>> = { 1: 8, 5: 4 }

const varint = (value: number): number[] => (value < 128 ? [value] : [(value & 127) | 128, ...varint(value >>> 7)])

/** Encodes a length-delimited field. */
export function field(number: number, ...parts: readonly (string | Uint8Array)[]): Buffer {
  const body = parts.map((part) => (typeof part === 'string' ? Buffer.from(part) : part))
  const length = body.reduce((sum, part) => sum + part.length, 0)
  return Buffer.concat([Buffer.from([...varint(number * 8 + LENGTH_DELIMITED), ...varint(length)]), ...body])
}

/** Encodes an integer field. */
export const integerField = (number: number, value: number): Buffer =>
  Buffer.from([...varint(number * 8 + VARINT), ...varint(value)])

/** A cursor over the length-delimited fields of a message. It stops at the first bytes that are not a field. */
export class Fields {
  number = 0
  start = 0
  end: number
  readonly buffer: Buffer
  readonly #limit: number

  constructor(buffer: Buffer, start = 0, end = buffer.length) {
    this.buffer = buffer
    this.end = start
    this.#limit = end
  }

  next(): boolean {
    while (this.end < this.#limit) {
      const tag = this.#varint()
      const type = tag & 7
      if (type === VARINT) this.#varint()
      else if (type !== LENGTH_DELIMITED) this.end += FIXED_BYTES[type] ?? this.#limit
      else {
        const length = this.#varint()
        this.number = tag >>> 3
        this.start = this.end
        this.end += length
        return this.end <= this.#limit
      }
    }
    return false
  }

  text(): string {
    return this.buffer.toString('utf8', this.start, this.end)
  }

  bytes(): Buffer {
    return this.buffer.subarray(this.start, this.end)
  }

  inner(): Fields {
    return new Fields(this.buffer, this.start, this.end)
  }

  #varint(): number {
    let value = 0
    for (let shift = 0; ; shift += 7) {
      const byte = this.buffer[this.end++] ?? 0
      value |= (byte & 127) << shift
      if (byte < 128) return value >>> 0
    }
  }
}

/** Returns the first field with this number; empty if there is none. */
export function fieldOf(message: Buffer, number: number): Buffer {
  for (const fields = new Fields(message); fields.next();) if (fields.number === number) return fields.bytes()
  return Buffer.alloc(0)
}
