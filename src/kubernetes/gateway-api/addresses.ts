/**
 * Compares the addresses that a Gateway requests with those of its Service. No I/O.
 */
import { isIP, isIPv6, SocketAddress } from 'node:net'
import { isPrivateIp } from '#base'
import type { Service } from '../api/resources.ts'
import type { Gateway } from './objects.ts'

export function gatewayServiceAddresses(
  service: Service | undefined,
): readonly { readonly type: string; readonly value: string }[] {
  const { type, clusterIP = '' } = service?.spec ?? {}
  if (type !== 'LoadBalancer') return clusterIP === '' ? [] : [{ type: 'IPAddress', value: clusterIP }]
  return (service?.status?.loadBalancer?.ingress ?? []).flatMap(({ ip, hostname }) =>
    ip ? [{ type: 'IPAddress', value: ip }] : hostname ? [{ type: 'Hostname', value: hostname }] : [],
  )
}

export interface GatewayAddressPlan {
  /** Why the Gateway is not accepted. */
  readonly rejection?: string
  /** Why the gateway does not have the requested addresses. */
  readonly unusable?: string
  /** The Service's `loadBalancerIP`. */
  readonly requested?: string
  /**
   * The objects that the controller must not deploy, so that the gateway is not exposed at the wrong address: only the
   * gateway's pods, or all of its Kubernetes objects.
   */
  readonly withholds?: 'pods' | 'all'
}

/**
 * Whether the text is an IP address without an IPv6 zone ID (`%eth0`). Node.js accepts zone IDs, but Kubernetes does
 * not, and `SocketAddress` throws for some of them.
 */
const isAddress = (text: string): boolean => isIP(text) !== 0 && !text.includes('%')

const canonical = (address: string): string =>
  isAddress(address) && isIPv6(address) ? new SocketAddress({ address, family: 'ipv6' }).address : address

/**
 * Decides how to handle the addresses that a Gateway requests in `spec.addresses`.
 * @param assigned - the addresses of the gateway's Service
 * @param mayRequest - whether the Service is in the Gateway's namespace. A Gateway must not claim an address for a
 *   Service in the release's namespace.
 */
export function planGatewayAddresses(
  { spec }: Gateway,
  assigned: readonly string[],
  { mayRequest, isRunning }: { readonly mayRequest: boolean; readonly isRunning: boolean },
): GatewayAddressPlan {
  // Ignoring it could give a public address to a gateway that is meant for the cluster alone.
  const routability = spec.addresses?.find((each) => each.routability)?.routability
  if (routability) return { rejection: `the address routability "${routability}" is not supported` }
  const wanted = (spec.addresses ?? []).map(({ type = 'IPAddress', value = '' }) => ({ type, value: canonical(value) }))
  const missing = wanted.filter(({ value }) => !assigned.map(canonical).includes(value))
  const other = missing.find(({ type }) => type !== 'IPAddress' && type !== 'Hostname')
  if (other) return { rejection: `the address type "${other.type}" is not supported` }
  const [first] = missing.filter(({ value }) => value !== '')
  const ips = [...new Set(wanted.flatMap(({ type, value }) => (type === 'IPAddress' && value !== '' ? [value] : [])))]
  const missingIps = ips.filter((ip) => missing.some(({ value }) => value === ip))
  if (!mayRequest) {
    // Reject a request for a private IP instead of ignoring it, because the Service would get a public address.
    if (missingIps.some((ip) => isAddress(ip) && isPrivateIp(ip))) {
      const remedy = 'request an internal load balancer in spec.infrastructure.annotations'
      return { rejection: `a private address in spec.addresses is not supported: ${remedy}` }
    }
    const unusable = `spec.addresses has no effect: the gateway is served at the address of its Service, not at ${first?.value}`
    return first && assigned.length > 0 ? { unusable } : {}
  }
  const invalid = ips.find((ip) => !isAddress(ip))
  if (invalid !== undefined) return { rejection: `"${invalid}" is not an IP address` }
  if (ips.length > 1 && missingIps.length > 0) {
    const unusable = `a Service can request only one address, and the gateway's Service does not have ${missingIps.join(' and ')}`
    return { unusable, withholds: 'all' }
  }
  const requested = ips[0] === undefined ? {} : { requested: ips[0] }
  if (first === undefined) return requested
  // Hold back the pods while the requested IP is missing. The exception is a running gateway whose Service has lost its
  // load balancer address entirely, since such a Service exposes nothing.
  const withholds = missingIps.length > 0 && (assigned.length > 0 || !isRunning) ? ({ withholds: 'pods' } as const) : {}
  const has = assigned.length > 0 ? `has the address ${assigned.join(' and ')}` : 'has no address yet'
  return { ...requested, ...withholds, unusable: `the gateway's Service ${has}, not ${first.value}` }
}
