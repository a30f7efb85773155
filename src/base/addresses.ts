/**
 * Addresses as "host:port" text, with brackets round IPv6, and as the bytes that gossip carries.
 */
import { isIP, isIPv4 } from 'node:net'

/** An address that can be dialled. The host is a name or an IP address, IPv6 without its brackets. */
export interface HostPort {
  readonly host: string
  readonly port: number
}

/**
 * Splits "host:port", "[v6]:port" or, when `defaultPort` is given, a bare host.
 *
 * @returns undefined when it is neither, or when the port is not 0..65535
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

/** Returns whether a host stays on this machine. @param host - a name or an IP address, IPv6 without its brackets */
export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || (isIPv4(host) && host.startsWith('127.'))
}

/** An IP address as 4 or 16 bytes; undefined when `text` is no IP address. */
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

/** 4 or 16 bytes as an IP address (an IPv4-mapped IPv6 address as IPv4); undefined for other lengths. */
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

/** One spelling for all that mean the same host: IP addresses in their shortest form, names in lower case. */
export function canonicalHost(host: string): string {
  const bytes = host.includes(':') ? ipToBytes(host) : undefined
  return (bytes && bytesToIp(bytes)) ?? host.toLowerCase()
}

/**
 * The network that one party usually has to itself, as a key to count by: an IPv4 address, the first 64 bits of an IPv6
 * address. Text that is no IP address is returned as it is.
 */
export function networkOf(address: string): string {
  if (!address.includes(':')) return address
  const bytes = ipToBytes(address)
  if (bytes === undefined) return address
  const ip = bytesToIp(bytes) ?? address
  return ip.includes(':') ? `${bytes.toString('hex', 0, 8)}/64` : ip
}
