/**
 * Finds the addresses of a Destination that sidecars cannot match, or that a terminating gateway would not dial.
 */
import { bytesToIp, canonicalHost, ipToBytes } from '#base'
import type { ServiceDefaults } from '#codec'
import { destinationFormOf, destinationNamespaceOf, GUARDED_NETWORKS, isGuardedAddress } from '../../destinations.ts'
import { externalDestinationSni } from '../../names.ts'
import { coversAddress } from '../destination-ranges.ts'
import { findHostNameProblem } from '../field-checks.ts'
import {
  type EntryValidationContext,
  findIpOrHostNameProblem,
  findSniProblem,
  itemsWithFieldPaths,
  PLACEHOLDER_TRUST_DOMAIN,
  type ValidationProblems,
  yieldFirstFieldProblem,
} from './values.ts'

const MAX_ADDRESSES = 4_096
const GUARDED = 'a loopback, link-local or metadata address'

/** Returns a CIDR without host bits, in its shortest spelling. */
function canonicalCidr(cidr: string): string {
  const [ip = '', length] = cidr.split('/')
  const maskAt = (at: number) => 0xff00 >> Math.min(8, Math.max(0, Number(length) - 8 * at))
  const network = Uint8Array.from(ipToBytes(ip) ?? [], (byte, at) => byte & maskAt(at))
  return `${bytesToIp(network)}/${Number(length)}`
}

function findCidrProblem(cidr: string, protocol: string): string | undefined {
  const quoted = JSON.stringify(cidr)
  if (GUARDED_NETWORKS.some((network) => coversAddress(network, cidr)))
    return `${quoted} cannot be reached: each of its addresses is ${GUARDED}`
  if (cidr !== canonicalCidr(cidr)) return `${quoted} must be written as the network "${canonicalCidr(cidr)}"`
  return protocol === 'tcp' ? undefined : `${quoted} is a CIDR, which requires Protocol "tcp" in this entry`
}

function findAddressProblem(address: string, entry: ServiceDefaults): string | undefined {
  const quoted = JSON.stringify(address)
  if (address.includes('*')) {
    const isValid = /^\*(?:\.[^.]+){2,}$/.test(address) && !findHostNameProblem(address, { wildcard: true })
    return isValid
      ? undefined
      : `${quoted} is not a valid wildcard: write "*." and at least two labels, as in "*.example.com"`
  }
  if (destinationFormOf(address) === 'cidr') return findCidrProblem(address, entry.Protocol)
  const isGuarded = () => isGuardedAddress(address) || /(?:^|\.)localhost\.?$/i.test(address)
  if (destinationNamespaceOf(entry) !== '' && isGuarded())
    return `${quoted} is ${GUARDED}, which the Destination of a namespace cannot reach`
  return findIpOrHostNameProblem(address)
}

export function* findDestinationProblems(entry: ServiceDefaults, check: EntryValidationContext): ValidationProblems {
  const addresses = entry.Destination?.Addresses ?? []
  if (addresses.length > MAX_ADDRESSES) yield `Destination.Addresses must have ${MAX_ADDRESSES} items or fewer`
  const seen = new Map<string, string>()
  for (const [at, address] of itemsWithFieldPaths('Destination.Addresses', addresses)) {
    const sni = externalDestinationSni(PLACEHOLDER_TRUST_DOMAIN, entry.Name, check.datacenter, address)
    const keys = [canonicalHost(address), sni.toLowerCase()]
    const other = keys.map((key) => seen.get(key)).find(Boolean)
    const collision =
      other && `${JSON.stringify(address)} has the same address or TLS server name as ${JSON.stringify(other)}`
    yield* yieldFirstFieldProblem(at, findAddressProblem(address, entry), findSniProblem(sni), collision)
    for (const key of keys) seen.set(key, address)
  }
}
