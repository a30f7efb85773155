/**
 * Decides the IP families in which DNS and ServiceImports give out virtual IPs.
 */
import { isIPv6 } from 'node:net'
import type { VirtualIpFamilies } from '#codec'
import { IPV4_VIRTUAL_IPS } from '#mesh'
import type { ConfigTreeReader } from './read.ts'

/** Reads `pod_ips`, which has the format of the downward API's `status.podIPs`. */
export const readPodIps = (reader: ConfigTreeReader): readonly string[] =>
  reader.text('pod_ips').split(',').filter(Boolean)

export function buildVirtualIpFamilies(reader: ConfigTreeReader, advertiseAddress: string): VirtualIpFamilies {
  const key = 'dns_config.ipv6_virtual_ips'
  const podIps = readPodIps(reader)
  const isIPv6First = isIPv6(podIps[0] ?? advertiseAddress)
  const both = isIPv6First ? ['IPv6', 'IPv4'] : ['IPv4', 'IPv6']
  if (reader.bool(key, isIPv6First)) {
    // Some clients try only the A record, even if they have no IPv4 route.
    const families = podIps.length > 0 && podIps.every((ip) => isIPv6(ip)) ? ['IPv6'] : both
    return { Default: families, WithIPv6Export: families }
  }
  // As with ClusterIPs, a cluster whose primary family is IPv4 adds IPv6 only to the Services that ask for it.
  const isDualStack = reader.bool(key, true) && podIps.some((ip) => isIPv6(ip))
  return isDualStack ? { ...IPV4_VIRTUAL_IPS, WithIPv6Export: both } : IPV4_VIRTUAL_IPS
}
