/**
 * Encodes DNS address queries and parses the addresses and CNAME records in the responses. The functions are pure.
 *
 * Source: RFC 1035 §4, with compressed names (§4.1.4).
 */
import {
  CLASS_IN,
  COMPRESSION_POINTER_BITS,
  DNS_HEADER_BYTES,
  type DnsRecord,
  type DnsWireName,
  dnsWireNameFromLabels,
  FLAG_RD,
  FLAG_TC,
  MAX_DNS_LABEL_BYTES,
  MAX_DNS_NAME_BYTES,
  malformedDnsError,
  RCODE,
  RECORD_TYPE,
} from './message.ts'

export interface DnsAddressResponse {
  readonly records: readonly DnsRecord[]
  /** Whether the response was truncated. */
  readonly truncated: boolean
}

/** Encodes a query for one record type. The sender sets the ID. */
export function encodeAddressQuery(name: DnsWireName, type: number): Buffer {
  const message = Buffer.alloc(DNS_HEADER_BYTES + name.wire.length + 4)
  message.writeUInt16BE(FLAG_RD, 2)
  message.writeUInt16BE(1, 4)
  name.wire.copy(message, DNS_HEADER_BYTES)
  message.writeUInt16BE(type, message.length - 4)
  message.writeUInt16BE(CLASS_IN, message.length - 2)
  return message
}

/** Reads the A, AAAA and CNAME records of a response, in order. @throws HanseError DNS_MESSAGE */
export function parseAddressResponse(message: Buffer): DnsAddressResponse {
  if (message.length < DNS_HEADER_BYTES) throw malformedDnsError('it is shorter than a DNS header')
  const flags = message.readUInt16BE(2)
  const truncated = (flags & FLAG_TC) !== 0
  if ((flags & 0xf) !== RCODE.NOERROR) return { records: [], truncated }
  let at = DNS_HEADER_BYTES
  for (let left = message.readUInt16BE(4); left > 0; left--) at = nameAt(message, at).end + 4
  const records: DnsRecord[] = []
  for (let left = message.readUInt16BE(6); left > 0; left--) {
    const { labels, end } = nameAt(message, at)
    if (end + 10 > message.length) throw malformedDnsError('a record is truncated')
    const start = end + 10
    at = start + message.readUInt16BE(end + 8)
    if (at > message.length) throw malformedDnsError('a record is truncated')
    const [type, ttlSeconds] = [message.readUInt16BE(end), message.readUInt32BE(end + 4)]
    const bytes = Buffer.from(message.subarray(start, at))
    const name = dnsWireNameFromLabels(labels)
    if (type === RECORD_TYPE.CNAME) {
      const data = { kind: 'name', name: dnsWireNameFromLabels(nameAt(message, start).labels) } as const
      records.push({ name, type, ttlSeconds, data })
    } else if ((type === RECORD_TYPE.A && bytes.length === 4) || (type === RECORD_TYPE.AAAA && bytes.length === 16)) {
      records.push({ name, type, ttlSeconds, data: { kind: 'bytes', bytes } })
    }
  }
  return { records, truncated }
}

/** Reads a name that may be compressed. @returns its labels and the offset after it */
function nameAt(message: Buffer, start: number): { labels: string[]; end: number } {
  const labels: string[] = []
  let at = start
  let end: number | undefined
  let bytes = 0
  for (;;) {
    const length = message[at]
    if (length === undefined) throw malformedDnsError('a name is truncated')
    if (length === 0) return { labels, end: end ?? at + 1 }
    if ((length & COMPRESSION_POINTER_BITS) === COMPRESSION_POINTER_BITS) {
      const to = ((length & ~COMPRESSION_POINTER_BITS) << 8) | (message[at + 1] ?? 0)
      // DNS name compression pointers must point backwards, so that they cannot form a loop.
      if (to >= at) throw malformedDnsError('a name compression pointer does not point backwards')
      end ??= at + 2
      at = to
      continue
    }
    bytes += 1 + length
    if (length > MAX_DNS_LABEL_BYTES || bytes >= MAX_DNS_NAME_BYTES)
      throw malformedDnsError('a name or a label is too long')
    if (at + 1 + length > message.length) throw malformedDnsError('a name is truncated')
    labels.push(message.toString('latin1', at + 1, at + 1 + length))
    at += 1 + length
  }
}
