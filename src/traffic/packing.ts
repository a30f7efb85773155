/**
 * Variable-length unsigned integers in byte arrays, seven bits to a byte, for values up to 2^53.
 */

const MAX_VARINT_BYTES = 8

/** Appends integers and bytes to a growing array. */
export class VarintWriter {
  bytes: Uint8Array<ArrayBuffer>
  length = 0

  constructor(expectedBytes = 256) {
    this.bytes = new Uint8Array(expectedBytes)
  }

  #reserve(count: number): void {
    if (this.length + count <= this.bytes.length) return
    const larger = new Uint8Array(Math.max(this.bytes.length * 2, this.length + count))
    larger.set(this.bytes)
    this.bytes = larger
  }

  /** Appends an unsigned varint. Values above 2^53 are clamped. */
  uint(value: number): void {
    // Keep this method short, so that V8 inlines it.
    if (value < 128 && this.length < this.bytes.length) this.bytes[this.length++] = value
    else this.#longUint(value)
  }

  #longUint(value: number): void {
    this.#reserve(MAX_VARINT_BYTES)
    let rest = Math.min(value, Number.MAX_SAFE_INTEGER)
    for (; rest >= 2 ** 31; rest = Math.floor(rest / 128)) this.bytes[this.length++] = (rest & 127) | 128
    let small = rest | 0
    for (; small >= 128; small >>= 7) this.bytes[this.length++] = small | 128
    this.bytes[this.length++] = small
  }

  /** Appends a range of the bytes written to `other`. */
  append({ bytes: source }: VarintWriter, start: number, end: number): void {
    this.#reserve(end - start)
    const { bytes, length } = this
    for (let at = start; at < end; at++) bytes[length + at - start] = source[at]!
    this.length += end - start
  }

  /** Returns the written bytes, and frees the rest at once. The writer must not be used again. */
  finish(): Uint8Array<ArrayBuffer> {
    return new Uint8Array(this.bytes.buffer.transfer(this.length))
  }
}

/**
 * Reads varints from a byte array. The input may be untrusted data from another datacenter, so even malformed bytes
 * decode to finite numbers.
 */
export class VarintReader {
  readonly bytes: Uint8Array
  at = 0

  constructor(bytes: Uint8Array) {
    this.bytes = bytes
  }

  uint(): number {
    const first = this.bytes[this.at++] ?? 0
    return first < 128 ? first : this.#longUint(first)
  }

  #longUint(first: number): number {
    let value = first & 127
    for (let scale = 128, count = 1; count < MAX_VARINT_BYTES; scale *= 128, count++) {
      const byte = this.bytes[this.at++] ?? 0
      value += (byte & 127) * scale
      if (byte < 128) break
    }
    return value
  }
}
