/**
 * DER encoding and decoding of the ASN.1 types that X.509 certificates use.
 *
 * The encoder writes only definite lengths. The decoder iterates over tag-length-value items with bounds checks.
 * x509.ts interprets the values.
 *
 * Source: ITU-T X.690 (DER).
 */
import { BoundedMap } from '#base'
import { x509Error } from './x509-errors.ts'

export const DER_TAG = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  oid: 0x06,
  utf8String: 0x0c,
  printableString: 0x13,
  sequence: 0x30,
  set: 0x31,
  utcTime: 0x17,
  generalizedTime: 0x18,
} as const

/** Encodes one value, prefixed with its tag and length. */
export function derValue(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  let length = 0
  for (const part of parts) length += part.length
  const lengthSize = length < 0x80 ? 0 : Math.ceil((32 - Math.clz32(length)) / 8)
  const value = Buffer.allocUnsafe(2 + lengthSize + length)
  value[0] = tag
  value[1] = lengthSize === 0 ? length : 0x80 | lengthSize
  let at = lengthSize === 0 ? 2 : value.writeUIntBE(length, 2, lengthSize)
  for (const part of parts) {
    value.set(part, at)
    at += part.length
  }
  return value
}

/** Encodes a SEQUENCE of already encoded values. */
export function derSequence(...parts: readonly Uint8Array[]): Buffer {
  return derValue(DER_TAG.sequence, ...parts)
}

/** Encodes a non-negative INTEGER from its big-endian bytes. */
export function derInteger(bytes: Uint8Array): Buffer {
  let from = 0
  while (from < bytes.length - 1 && bytes[from] === 0) from++
  const trimmed = bytes.subarray(from)
  const signed = (trimmed[0] ?? 0) >= 0x80
  return derValue(DER_TAG.integer, signed ? Buffer.from([0]) : Buffer.alloc(0), trimmed)
}

const oids = new BoundedMap<string, Buffer>({ maxEntries: 64 })

/** Encodes a dotted object identifier such as "2.5.29.15". The result is shared, and must not be modified. */
export const derOid = (dotted: string): Buffer => oids.get(dotted) ?? oids.touchOrCreate(dotted, encodeOid)

function encodeOid(dotted: string): Buffer {
  const [first = 0, second = 0, ...rest] = dotted.split('.').map(Number)
  const bytes: number[] = []
  for (const part of [first * 40 + second, ...rest]) {
    const groups = [part & 0x7f]
    for (let high = Math.floor(part / 128); high > 0; high = Math.floor(high / 128))
      groups.unshift(0x80 | (high & 0x7f))
    bytes.push(...groups)
  }
  const pooled = derValue(DER_TAG.oid, Buffer.from(bytes))
  // A cached slice of Node's buffer pool would keep its whole slab in memory.
  return Buffer.alloc(pooled.length, pooled)
}

/** Encodes a BIT STRING whose last byte has `unusedBits` padding bits. */
export function derBitString(bytes: Uint8Array, unusedBits = 0): Buffer {
  return derValue(DER_TAG.bitString, Buffer.from([unusedBits]), bytes)
}

/** Encodes a BOOLEAN. DER requires 0xff for true. */
export function derBoolean(value: boolean): Buffer {
  return derValue(DER_TAG.boolean, Buffer.from([value ? 0xff : 0x00]))
}

/** Encodes a validity timestamp to the second: UTCTime up to 2049, GeneralizedTime from 2050 (RFC 5280 §4.1.2.5). */
export function derTime(wallMs: number): Buffer {
  const digits = new Date(wallMs).toISOString().replace(/[-:T]|\.\d+Z/g, '')
  if (Number(digits.slice(0, 4)) < 2050) return derValue(DER_TAG.utcTime, Buffer.from(`${digits.slice(2)}Z`))
  return derValue(DER_TAG.generalizedTime, Buffer.from(`${digits}Z`))
}

/** One decoded value: its tag, its content, and its full encoding including tag and length. */
export interface DerItem {
  readonly tag: number
  readonly content: Buffer
  readonly whole: Buffer
}

/**
 * Splits `bytes` into consecutive DER values.
 *
 * @throws X509_BAD_DER when a length exceeds the input or has a form that DER does not allow
 */
export function parseDerItems(bytes: Buffer): DerItem[] {
  const items: DerItem[] = []
  for (let at = 0; at < bytes.length;) {
    const tag = bytes[at] ?? 0
    const first = bytes[at + 1]
    if (first === undefined) throw x509Error('X509_BAD_DER', { reason: 'truncated header' })
    const lengthSize = first < 0x80 ? 0 : first & 0x7f
    if (first === 0x80 || lengthSize > 4)
      throw x509Error('X509_BAD_DER', { reason: 'a length is encoded in a form that DER does not allow' })
    if (at + 2 + lengthSize > bytes.length) throw x509Error('X509_BAD_DER', { reason: 'truncated length' })
    const length = lengthSize === 0 ? first : bytes.readUIntBE(at + 2, lengthSize)
    const start = at + 2 + lengthSize
    if (start + length > bytes.length)
      throw x509Error('X509_BAD_DER', { reason: 'a value is longer than its container' })
    items.push({ tag, content: bytes.subarray(start, start + length), whole: bytes.subarray(at, start + length) })
    at = start + length
  }
  return items
}
