/**
 * DNS message types and query parsing, limited to what a name server needs. Encoding is in message-writer.ts.
 *
 * Source: RFC 1035 §4, RFC 2782 (SRV), RFC 6891 (EDNS), RFC 7871 (client subnet).
 */
import { bytesToIp } from '#base'
import { apiError } from '../errors.ts'

export const RECORD_TYPE = {
  A: 1,
  NS: 2,
  CNAME: 5,
  SOA: 6,
  PTR: 12,
  TXT: 16,
  AAAA: 28,
  SRV: 33,
  OPT: 41,
  AXFR: 252,
  ANY: 255,
} as const
export const CLASS_IN = 1
export const RCODE = { NOERROR: 0, FORMERR: 1, SERVFAIL: 2, NXDOMAIN: 3, NOTIMP: 4, REFUSED: 5, BADVERS: 16 } as const

export const DNS_HEADER_BYTES = 12
/** Maximum size of a UDP message without EDNS. RFC 1035 §4.2.1. */
export const MAX_NON_EDNS_UDP_BYTES = 512
export const MAX_DNS_MESSAGE_BYTES = 65_535
/** Maximum size of a query message. The question itself is at most 259 bytes. */
export const MAX_DNS_QUERY_BYTES = 4096
export const MAX_DNS_NAME_BYTES = 255
export const MAX_DNS_LABEL_BYTES = 63
export const COMPRESSION_POINTER_BITS = 0xc0
const CLIENT_SUBNET_OPTION = 8
export const FLAG_QR = 0x8000
export const FLAG_AA = 0x0400
export const FLAG_TC = 0x0200
export const FLAG_RD = 0x0100
export const FLAG_RA = 0x0080
export const OPCODE_SHIFT = 11

/** The EDNS options of a query: maximum UDP response size, version and client subnet. */
export interface Edns {
  readonly udpBytes: number
  readonly version: number
  /** The raw client-subnet option, which is echoed in the response. */
  readonly subnet: Buffer | undefined
}

export interface DnsQuestion {
  readonly id: number
  readonly opcode: number
  readonly recursionDesired: boolean
  /** The labels of the queried name, exactly as the client sent them. A label may contain a dot. */
  readonly labels: readonly string[]
  readonly type: number
  readonly class: number
  readonly edns: Edns | undefined
}

/**
 * Parses a query.
 * @throws HanseError DNS_MESSAGE if it is truncated, does not have exactly one question, or has a bad name or OPT
 *   record
 */
export function parseDnsQuestion(message: Buffer): DnsQuestion {
  if (message.length < DNS_HEADER_BYTES) throw malformedDnsError('it is shorter than a DNS header')
  if (message.length > MAX_DNS_QUERY_BYTES) throw malformedDnsError(`longer than ${MAX_DNS_QUERY_BYTES} bytes`)
  const flags = message.readUInt16BE(2)
  if ((flags & FLAG_QR) !== 0) throw malformedDnsError('it is a response, not a query')
  if (message.readUInt16BE(4) !== 1) throw malformedDnsError('it must contain exactly one question')
  const { labels, end } = readName(message, DNS_HEADER_BYTES)
  if (end + 4 > message.length) throw malformedDnsError('the question is truncated')
  return {
    id: message.readUInt16BE(0),
    opcode: (flags >> OPCODE_SHIFT) & 0xf,
    recursionDesired: (flags & FLAG_RD) !== 0,
    labels,
    type: message.readUInt16BE(end),
    class: message.readUInt16BE(end + 2),
    edns: readEdns(message, end + 4),
  }
}

/** Reads the question name, which cannot be compressed. */
function readName(message: Buffer, start: number): { labels: string[]; end: number } {
  const labels: string[] = []
  let at = start
  for (;;) {
    const length = message[at]
    if (length === undefined) throw malformedDnsError('a name is truncated')
    if (length === 0) return { labels, end: at + 1 }
    if (length > MAX_DNS_LABEL_BYTES)
      throw malformedDnsError('a name is compressed or has a label longer than 63 bytes')
    if (at + 1 + length - start >= MAX_DNS_NAME_BYTES) throw malformedDnsError('a name is longer than 255 bytes')
    if (at + 1 + length > message.length) throw malformedDnsError('a name is truncated')
    labels.push(message.toString('latin1', at + 1, at + 1 + length))
    at += 1 + length
  }
}

/** Finds the OPT record among the records after the question. */
function readEdns(message: Buffer, start: number): Edns | undefined {
  const others = message.readUInt16BE(6) + message.readUInt16BE(8)
  const records = others + message.readUInt16BE(10)
  let found: Edns | undefined
  let at = start
  for (let index = 0; index < records; index++) {
    at = skipName(message, at)
    if (at + 10 > message.length) throw malformedDnsError('a record is truncated')
    const length = message.readUInt16BE(at + 8)
    const end = at + 10 + length
    if (end > message.length) throw malformedDnsError('a record is truncated')
    if (message.readUInt16BE(at) === RECORD_TYPE.OPT && index >= others) {
      if (found !== undefined) throw malformedDnsError('two OPT records')
      found = {
        udpBytes: message.readUInt16BE(at + 2),
        version: message[at + 5] ?? 0,
        subnet: subnetOf(message.subarray(at + 10, end)),
      }
    }
    at = end
  }
  return found
}

function skipName(message: Buffer, start: number): number {
  let at = start
  for (;;) {
    const length = message[at]
    if (length === undefined) throw malformedDnsError('a name is truncated')
    if (length === 0) return at + 1
    if ((length & COMPRESSION_POINTER_BITS) === COMPRESSION_POINTER_BITS) return at + 2
    if (length > MAX_DNS_LABEL_BYTES) throw malformedDnsError('a label is longer than 63 bytes')
    at += 1 + length
  }
}

function subnetOf(options: Buffer): Buffer | undefined {
  let at = 0
  while (at + 4 <= options.length) {
    const end = at + 4 + options.readUInt16BE(at + 2)
    if (end > options.length) throw malformedDnsError('an EDNS option is truncated')
    if (options.readUInt16BE(at) === CLIENT_SUBNET_OPTION) return Buffer.from(options.subarray(at, end))
    at = end
  }
  return undefined
}

/** Returns the client-subnet address, zero-padded beyond its prefix. RFC 7871 §6: family, prefix lengths, address. */
export function ednsClientSubnetAddress({ edns }: DnsQuestion): string | undefined {
  const subnet = edns?.subnet
  if (subnet === undefined || subnet.length < 8) return undefined
  const address = Buffer.alloc(subnet.readUInt16BE(4) === 1 ? 4 : 16)
  subnet.copy(address, 0, 8)
  return bytesToIp(address)
}

export function malformedDnsError(problem: string): Error {
  return apiError('DNS_MESSAGE', { problem })
}

export interface DnsWireName {
  /** The name in lower case, for comparisons. */
  readonly key: string
  readonly labels: readonly string[]
  readonly wire: Buffer
}

/**
 * Escapes a catalog name for `toDnsWireName()`. Dots in the name are not escaped and still separate labels, because
 * that is how a node named `web1.example.com` is looked up.
 */
export function escapeDnsName(name: string): string {
  return name.replaceAll('\\', '\\\\')
}

/** Parses a name in which a backslash escapes a dot inside a label. Labels are truncated to 63 bytes. */
export function toDnsWireName(text: string): DnsWireName {
  return dnsWireNameFromLabels(labelsOf(text))
}

export function dnsWireNameFromLabels(labels: readonly string[]): DnsWireName {
  const parts: Buffer[] = []
  for (const label of labels) {
    const bytes = Buffer.from(label, 'latin1').subarray(0, MAX_DNS_LABEL_BYTES)
    parts.push(Buffer.from([bytes.length]), bytes)
  }
  return { key: labels.join('.').toLowerCase(), labels, wire: Buffer.concat([...parts, ROOT_LABEL]) }
}

export const ROOT_LABEL = Buffer.from([0])

function labelsOf(name: string): string[] {
  if (!name.includes('\\')) return name.split('.').filter((label) => label !== '')
  const found = name.match(/(?:\\.|[^.\\])+/g) ?? []
  return found.map((label) => label.replace(/\\(.)/g, '$1'))
}

/** Record data. Names are separate from raw bytes because the writer may compress them. */
export type DnsRecordData =
  | { readonly kind: 'bytes'; readonly bytes: Buffer }
  | { readonly kind: 'name'; readonly name: DnsWireName }
  | {
      readonly kind: 'srv'
      readonly priority: number
      readonly weight: number
      readonly port: number
      readonly target: DnsWireName
    }
  | {
      readonly kind: 'soa'
      readonly mname: DnsWireName
      readonly rname: DnsWireName
      readonly numbers: readonly number[]
    }

export interface DnsRecord {
  /** The record's name. Undefined means the same name as in the question. */
  readonly name: DnsWireName | undefined
  readonly type: number
  readonly ttlSeconds: number
  readonly data: DnsRecordData
}

export interface DnsReply {
  readonly rcode: number
  readonly authoritative: boolean
  readonly recursionAvailable: boolean
  readonly truncated: boolean
  readonly answers: readonly DnsRecord[]
  readonly authority: readonly DnsRecord[]
  readonly additional: readonly DnsRecord[]
}
