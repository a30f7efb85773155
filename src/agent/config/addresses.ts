/**
 * Resolves address settings: IP addresses with or without brackets, `{{ … }}` templates, and Unix sockets.
 */
import { isIP } from 'node:net'
import { isWildcardAddress } from '#base'
import { expandAddressTemplates } from './address-template.ts'
import type { HostEnvironment } from './files.ts'
import { isInNetwork, isSpecialPurposeAddress, parseNetwork } from './ip-networks.ts'

/** The resolved addresses, or an error description. */
export type ResolvedAddresses = { readonly addresses: readonly string[] } | { readonly problem: string }

/** Prefix of a Unix socket address. */
export const UNIX_SOCKET_PREFIX = 'unix://'

/**
 * Resolves a space-separated list of addresses.
 *
 * @param sockets - whether `unix:///path` is allowed
 */
export function resolveAddresses(text: string, machine: HostEnvironment, sockets = false): ResolvedAddresses {
  const expanded = expandAddressTemplates(text, machine)
  if ('problem' in expanded) return expanded
  const words = expanded.text.split(/\s+/).filter((word) => word !== '')
  if (words.length === 0) return { problem: `no address of this host matches "${text.trim()}"` }
  const addresses: string[] = []
  for (const word of words) {
    const bare = /^\[(.*)\]$/.exec(word)?.[1] ?? word
    const isSocket = sockets && word.startsWith(`${UNIX_SOCKET_PREFIX}/`)
    if (!isSocket && isIP(bare) === 0) return { problem: `expected ${expected(sockets)}, got "${word}"` }
    addresses.push(isSocket ? word : bare)
  }
  return { addresses }
}

function expected(sockets: boolean): string {
  return sockets ? 'an IP address or unix:///path' : 'an IP address'
}

/** Resolves a setting that takes exactly one address. */
export function resolveAddress(
  text: string,
  machine: HostEnvironment,
): { readonly address: string } | { readonly problem: string } {
  const resolved = resolveAddresses(text, machine)
  if ('problem' in resolved) return resolved
  const [address = '', ...more] = resolved.addresses
  if (more.length === 0) return { address }
  return { problem: `expected one address, got "${resolved.addresses.join(' ')}"` }
}

/**
 * Chooses the advertise address of a server bound to a wildcard address, as Consul does. For `0.0.0.0`, chooses the
 * first private IPv4 address. For `::`, chooses the first public IPv6 address, or else a private IPv6 address. The
 * fallback is loopback.
 */
export function defaultAdvertiseAddress(bindAddress: '0.0.0.0' | '::', machine: HostEnvironment): string {
  const reachable = machine.addresses().filter(({ internal, address }) => !internal && !isLinkLocal(address))
  const ipv4 = reachable.find(({ family, address }) => family === 'IPv4' && isPrivate(address))?.address
  if (bindAddress === '0.0.0.0') return ipv4 ?? '127.0.0.1'
  const ipv6 = reachable.filter(({ family }) => family === 'IPv6')
  return (ipv6.find(({ address }) => !isSpecialPurposeAddress(address)) ?? ipv6[0])?.address ?? ipv4 ?? '::1'
}

function within(...networks: readonly string[]): (address: string) => boolean {
  const parsed = networks.flatMap((text) => parseNetwork(text) ?? [])
  return (address) => parsed.some((network) => isInNetwork(address, network))
}

const isLinkLocal = within('169.254.0.0/16', 'fe80::/10')
/** Whether an address is in a private IPv4 range of RFC 1918 or RFC 6598. */
const isPrivate = within('10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', '100.64.0.0/10')

/**
 * Whether two listen addresses overlap: they are equal, or one is the wildcard address. A Unix socket never overlaps,
 * because it uses no port.
 */
export function addressesOverlap(left: string, right: string): boolean {
  if (left.startsWith(UNIX_SOCKET_PREFIX) || right.startsWith(UNIX_SOCKET_PREFIX)) return false
  return left === right || isWildcardAddress(left) || isWildcardAddress(right)
}
