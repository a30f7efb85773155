/**
 * Parses and formats addresses: "host:port" text with bracketed IPv6, and the binary form that gossip uses.
 */
import { isIP, isIPv4 } from 'node:net'

export const IPV4_MAPPED_PREFIX = '::ffff:'
export const DNS_PORT = 53

/** A dialable address. The host is a name or an IP address, with IPv6 unbracketed. */
export interface HostPort {
  readonly host: string
  readonly port: number
}

/**
 * Splits "host:port", "[v6]:port" or, if `defaultPort` is given, a bare host.
 *
 * @returns undefined if the text is malformed or the port is outside 0..65535
 */
export function parseHostPort(text: string, defaultPort?: number): HostPort | undefined {
  const bracketed = /^\[([^\]]+)\](?::(\d{1,5}))?$/.exec(text)
  const plain = /^([^:]*):(\d{1,5})$/.exec(text)
  const host = bracketed?.[1] ?? plain?.[1] ?? (isIP(text) !== 0 || !text.includes(':') ? text : undefined)
  if (host === undefined || host === '') return undefined
  const portText = bracketed ? bracketed[2] : plain?.[2]
  const port = portText === undefined ? defaultPort : Number(portText)
  if (port === undefined || port > 65535) return undefined
  return { host, port }
}

/** Joins host and port; IPv6 gets brackets. */
export function formatHostPort(host: string, port: number): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

/** Returns whether a host is a loopback address. @param host - a name or an IP address, with IPv6 unbracketed */
export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || (isIPv4(host) && host.startsWith('127.'))
}

/** Removes the brackets around an IPv6 address, as in the `hostname` of a URL. */
export const withoutBrackets = (host: string): string => host.replace(/^\[|\]$/g, '')

/** Strips the prefix from an IPv4-mapped address, as reported by a dual-stack socket. */
export const withoutIPv4Mapping = (address: string): string =>
  address.startsWith(IPV4_MAPPED_PREFIX) ? address.slice(IPV4_MAPPED_PREFIX.length) : address

/** Returns the wildcard bind address of the same IP family as `host`. */
export const wildcardAddress = (host: string): string => (host.includes(':') ? '::' : '0.0.0.0')

/** Returns whether a bind address stands for all addresses of the host. */
export const isWildcardAddress = (host: unknown): host is '0.0.0.0' | '::' => host === '0.0.0.0' || host === '::'

/** Like `isWildcardAddress()`, but for validating input: it also recognizes other spellings, such as "0::0". */
export const isUnspecifiedIp = (text: string): boolean => ipToBytes(text)?.every((byte) => byte === 0) ?? false

/** Converts an IP address to 4 or 16 bytes. Returns undefined if `text` is not an IP address. */
export function ipToBytes(text: string): Buffer | undefined {
  if (isIPv4(text)) return Buffer.from(text.split('.').map(Number))
  if (isIP(text) !== 6) return undefined
  const withoutZone = text.split('%')[0]!
  const mapped = /^(.*:)(\d+)\.(\d+)\.(\d+)\.(\d+)$/.exec(withoutZone)
  const full = mapped
    ? `${mapped[1]}${((Number(mapped[2]) << 8) | Number(mapped[3])).toString(16)}:${((Number(mapped[4]) << 8) | Number(mapped[5])).toString(16)}`
    : withoutZone
  const [head = '', tail] = full.split('::')
  const headGroups = head === '' ? [] : head.split(':')
  const tailGroups = tail === undefined || tail === '' ? [] : tail.split(':')
  const gap = 8 - headGroups.length - tailGroups.length
  const groups = tail === undefined ? headGroups : [...headGroups, ...Array<string>(gap).fill('0'), ...tailGroups]
  const bytes = Buffer.alloc(16)
  for (const [index, group] of groups.entries()) bytes.writeUInt16BE(Number.parseInt(group, 16), index * 2)
  return bytes
}

/** Formats 4 or 16 bytes as an IP address (IPv4-mapped IPv6 as IPv4). Returns undefined for other lengths. */
export function bytesToIp(bytes: Uint8Array): string | undefined {
  const at = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  if (at.length === 4) return `${at[0]}.${at[1]}.${at[2]}.${at[3]}`
  if (at.length !== 16) return undefined
  if (at.subarray(0, 10).every((byte) => byte === 0) && at.readUInt16BE(10) === 0xffff) return at.subarray(12).join('.')
  const groups = Array.from({ length: 8 }, (_, index) => at.readUInt16BE(index * 2).toString(16))
  const text = groups.join(':')
  const runs = [...text.matchAll(/\b0(?::0)+\b/g)]
  const [longest] = runs.sort((left, right) => right[0].length - left[0].length)
  if (!longest) return text
  const before = text.slice(0, longest.index).replace(/:$/, '')
  return `${before}::${text.slice(longest.index + longest[0].length).replace(/^:/, '')}`
}

/** Canonicalizes a host: IP addresses to their shortest form, names to lower case. */
export function canonicalHost(host: string): string {
  const bytes = host.includes(':') ? ipToBytes(host) : undefined
  return (bytes && bytesToIp(bytes)) ?? host.toLowerCase()
}

/**
 * Returns the key for per-client limits: an IPv4 address, or the /64 prefix of an IPv6 address, because one client
 * usually controls a whole /64. Text that is not an IP address is returned unchanged.
 */
export function clientNetworkKey(address: string): string {
  if (!address.includes(':')) return address
  const bytes = ipToBytes(address)
  if (bytes === undefined) return address
  const ip = bytesToIp(bytes) ?? address
  return ip.includes(':') ? `${bytes.toString('hex', 0, 8)}/64` : ip
}
