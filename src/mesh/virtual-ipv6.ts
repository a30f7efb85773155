/**
 * The IPv6 form of virtual IPs, for clients that have no IPv4 route. It is the IPv4 address behind a fixed /96 prefix,
 * so nothing more is allocated or stored.
 */
import type { ServiceImport, VirtualIpFamilies } from '#codec'

/** A unique local prefix (RFC 4193). */
const PREFIX = 'fd68:616e:7365::'
/** The network of all IPv6 forms. */
export const VIRTUAL_IPV6_RANGE = `${PREFIX}/96`
const IPV4 = /^240\.(\d|1[0-5])\.(\d+)\.(\d+)$/

/**
 * Whether a canonical address is in 240.0.0.0/12, the first million virtual IPs, or in their IPv6 prefix. Such an address
 * may belong to a service that a proxy must not call, or to a future service. The rest of 240.0.0.0/4 stays usable,
 * because some clusters take their own addresses from it.
 */
export const isReservedForVirtualIps = (address: string): boolean => IPV4.test(address) || address.startsWith(PREFIX)

/** Returns the canonical IPv6 form of a virtual IP; undefined for any other address. */
export function virtualIpv6Of(address: string): string | undefined {
  const [, second, third, fourth] = IPV4.exec(address) ?? []
  if (second === undefined) return undefined
  const groups = [0xf000 + Number(second), Number(third) * 256 + Number(fourth)]
  return PREFIX + groups.map((group) => group.toString(16)).join(':')
}

/** Returns an address and, if it is a virtual IP, its IPv6 form. */
export function withVirtualIpv6(address: string): readonly string[] {
  const ipv6 = virtualIpv6Of(address)
  return ipv6 === undefined ? [address] : [address, ipv6]
}

/** The families of a datacenter whose clients get no IPv6 form. */
export const IPV4_VIRTUAL_IPS: VirtualIpFamilies = { Default: ['IPv4'], WithIPv6Export: ['IPv4'] }

/** Returns the forms of a virtual IP, in the order of `families`. An address without any of them stays as it is. */
export function virtualIpsIn(address: string, families: readonly string[] | null): readonly string[] {
  const forms = (families ?? []).flatMap((family) => (family === 'IPv4' ? address : (virtualIpv6Of(address) ?? [])))
  return address === '' ? [] : forms.length === 0 ? [address] : forms
}

/** Returns the IPs of a ServiceImport, for both its `spec.ips` and its DNS records. */
export const serviceImportIps = (
  { Address, HasIPv6Export }: ServiceImport,
  families: VirtualIpFamilies,
): readonly string[] => virtualIpsIn(Address, HasIPv6Export ? families.WithIPv6Export : families.Default)
