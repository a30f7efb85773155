/**
 * The forms of a Destination's addresses, and whose traffic a Destination may route.
 * Reasons: docs/decisions/0046-egress.md.
 */
import { isIP } from 'node:net'
import { createCidrMatcher, isCidr } from '#base'
import type { ResolvedHostId, ServiceDefaults } from '#codec'
import { isL7Protocol } from './names.ts'

/** A wildcard is `*.` and a domain. */
export type DestinationForm = 'ip' | 'cidr' | 'host' | 'wildcard'

/** Returns the form of one of `Destination.Addresses`. Invalid text counts as a host name. */
export function destinationFormOf(address: string): DestinationForm {
  if (isIP(address) !== 0) return 'ip'
  if (isCidr(address)) return 'cidr'
  return address.startsWith('*.') ? 'wildcard' : 'host'
}

/** Many hosts share an address on this port, and change it often, so only the server name identifies one. */
export const HTTPS_PORT = 443

/** Whether sidecars can recognize a host name by its resolved addresses, and so need no server name or Host header. */
export const isResolvedDestination = (address: string, port: number, protocol: string): boolean =>
  destinationFormOf(address) === 'host' && port !== HTTPS_PORT && !isL7Protocol(protocol)

/** Identifies the stored addresses of a host name. @param Namespace - to which the Destination is confined */
export const resolvedHostIdOf = (address: string, Namespace: string): ResolvedHostId => ({
  Host: address.toLowerCase().replace(/\.$/, ''),
  Namespace,
})

/** The controller sets this key of a tenant's `service-defaults` to the namespace to which the Destination is confined. */
export const DESTINATION_NAMESPACE_META_KEY = 'hanse-destination-namespace'

/** Returns the only namespace whose pods use an entry's Destination. Empty if all callers do. */
export const destinationNamespaceOf = (entry: Pick<ServiceDefaults, 'Meta'> | undefined): string =>
  entry?.Meta?.[DESTINATION_NAMESPACE_META_KEY] ?? ''

/** The networks that lead to a gateway's own host, or to a cloud's metadata service. */
export const GUARDED_NETWORKS: readonly string[] = [
  ...['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16', '100.100.100.200/32', '168.63.129.16/32', '192.0.0.192/32'],
  ...['::/127', '::ffff:0:0/96', 'fe80::/10', 'fd00:ec2::/32', 'fd20:ce::254/128'],
]

// Node would apply the IPv4-mapped network to every IPv4 address. It applies the IPv4 networks to mapped addresses.
const isInGuardedNetwork = createCidrMatcher(GUARDED_NETWORKS.filter((each) => !each.startsWith('::ffff:')))!

/** Whether a wildcard, a CIDR or a tenant's Destination must not reach an IP address. */
export const isGuardedAddress = (address: string): boolean => isInGuardedNetwork(address)

/** The `CAFile` of a terminating gateway's service that stands for the operating system's CAs. */
export const SYSTEM_CA_FILE = 'system'
