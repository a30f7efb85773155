/**
 * IP address arithmetic and the special-purpose networks, used by address templates.
 *
 * Source: RFC 6890 §2.2 with its IANA registries; RFC 1918, 3927, 4193, 4291, 5735, 5771, 6598.
 */
import { bytesToIp, ipToBytes } from '#base'

/** An IP network in numeric form. */
export interface IpNetwork {
  /** Address width in bits: 32 for IPv4, 128 for IPv6. */
  readonly bits: 32 | 128
  readonly first: bigint
  readonly prefixBits: number
}

/** Parses an IP address into a number and its width in bits. Returns undefined if the address is invalid. */
export function parseIpToNumber(text: string): { readonly bits: 32 | 128; readonly value: bigint } | undefined {
  const bytes = ipToBytes(text)
  if (!bytes) return undefined
  return { bits: bytes.length === 4 ? 32 : 128, value: BigInt(`0x${bytes.toString('hex')}`) }
}

/** Formats a number as an IP address. Returns undefined if it is out of range. */
export function formatIpNumber(value: bigint, bits: 32 | 128): string | undefined {
  if (value < 0n || value >> BigInt(bits) !== 0n) return undefined
  return bytesToIp(Buffer.from(value.toString(16).padStart(bits / 4, '0'), 'hex'))
}

/** Parses a CIDR such as "10.0.0.0/8", or a single address. Returns undefined if it is invalid. */
export function parseNetwork(text: string): IpNetwork | undefined {
  const [, address = '', length] = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(text.trim()) ?? []
  const ip = parseIpToNumber(address)
  const prefixBits = length === undefined ? ip?.bits : Number(length)
  if (!ip || prefixBits === undefined || prefixBits > ip.bits) return undefined
  return containingNetwork(ip.value, ip.bits, prefixBits)
}

/** Returns the network with the given prefix length that contains an address. */
export function containingNetwork(value: bigint, bits: 32 | 128, prefixBits: number): IpNetwork {
  const hostBits = BigInt(bits - prefixBits)
  return { bits, prefixBits, first: (value >> hostBits) << hostBits }
}

export function lastAddressInNetwork({ first, bits, prefixBits }: IpNetwork): bigint {
  return first + (1n << BigInt(bits - prefixBits)) - 1n
}

/** Whether a network contains an address. False for an invalid address. */
export function isInNetwork(address: string, network: IpNetwork): boolean {
  const ip = parseIpToNumber(address)
  if (!ip || ip.bits !== network.bits) return false
  return ip.value >= network.first && ip.value <= lastAddressInNetwork(network)
}

function networks(list: string): readonly IpNetwork[] {
  return list.split(' ').map((text) => {
    const network = parseNetwork(text)
    if (!network) throw new RangeError(`"${text}" is not a valid network`)
    return network
  })
}

/** Networks by RFC number. */
export const NETWORKS_BY_RFC: Readonly<Record<string, readonly IpNetwork[]>> = {
  1918: networks('10.0.0.0/8 172.16.0.0/12 192.168.0.0/16'),
  3927: networks('169.254.0.0/16'),
  4193: networks('fc00::/7'),
  4291: networks('::/128 ::1/128 fe80::/10 ff00::/8'),
  5771: networks('224.0.0.0/4'),
  6598: networks('100.64.0.0/10'),
  6890: networks(
    '0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12 192.0.0.0/24 192.0.2.0/24 ' +
      '192.88.99.0/24 192.168.0.0/16 198.18.0.0/15 198.51.100.0/24 203.0.113.0/24 240.0.0.0/4 ' +
      '::/128 ::1/128 64:ff9b::/96 100::/64 2001::/23 2001:db8::/32 2002::/16 fc00::/7 fe80::/10',
  ),
}

/** Networks that routers do not forward: those not marked "Forwardable" in the IANA registries, plus multicast. */
const NOT_FORWARDABLE = networks(
  '0.0.0.0/8 127.0.0.0/8 169.254.0.0/16 192.0.0.0/24 192.0.2.0/24 198.51.100.0/24 203.0.113.0/24 224.0.0.0/4 240.0.0.0/4 ' +
    '::/128 ::1/128 2001:db8::/32 fe80::/10 ff00::/8',
)

/** Whether routers may forward packets to an address, according to RFC 6890. */
export function isForwardableAddress(address: string): boolean {
  return !NOT_FORWARDABLE.some((network) => isInNetwork(address, network))
}

/** Whether an address is in a private or special-purpose range of RFC 6890. */
export function isSpecialPurposeAddress(address: string): boolean {
  return NETWORKS_BY_RFC[6890]?.some((network) => isInNetwork(address, network)) ?? false
}
