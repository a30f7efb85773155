/**
 * Variable-length unsigned integers in byte arrays, seven bits to a byte, for values up to 2^53.
 */

const MAX_VARINT_BYTES = 8

/** Appends integers and bytes to a growing array. */
export class VarintWriter {
  bytes = new Uint8Array(256)
  length = 0

  #reserve(count: number): void {
    if (this.length + count <= this.bytes.length) return
    const larger = new Uint8Array(Math.max(this.bytes.length * 2, this.length + count))
    larger.set(this.bytes)
    this.bytes = larger
  }

  /** Appends an unsigned varint. Values above 2^53 are clamped. */
  uint(value: number): void {
    this.#reserve(MAX_VARINT_BYTES)
    let rest = Math.min(value, Number.MAX_SAFE_INTEGER)
    for (; rest >= 128; rest = Math.floor(rest / 128)) this.bytes[this.length++] = (rest & 127) | 128
    this.bytes[this.length++] = rest
  }

  /** Appends the bytes written to `other`. */
  append(other: VarintWriter): void {
    this.#reserve(other.length)
    for (let at = 0; at < other.length; at++) this.bytes[this.length++] = other.bytes[at] ?? 0
  }

  /** Returns a copy of the written bytes. */
  copy(): Uint8Array<ArrayBuffer> {
    return this.bytes.slice(0, this.length)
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
    let value = 0
    for (let scale = 1, count = 0; count < MAX_VARINT_BYTES; scale *= 128, count++) {
      const byte = this.bytes[this.at++] ?? 0
      value += (byte & 127) * scale
      if (byte < 128) break
    }
    return value
  }
}
