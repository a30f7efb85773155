/**
 * Compares the addresses of Destinations, each of which stands for a range of IP addresses or of host names. Without
 * DNS, a host name overlaps with no IP address.
 */
import { canonicalHost, foldCase, ipToBytes, isCidr, ObjectIdentityMemo } from '#base'
import type { ServiceDefaults } from '#codec'
import { destinationNamespaceOf } from '../destinations.ts'

/** Returns a text that is a prefix of another address's text exactly if the first address covers the second. */
export function addressRangeOf(address: string): string {
  const [ip = '', length] = isCidr(address) ? address.split('/') : [canonicalHost(address)]
  const bytes = ipToBytes(ip)
  if (bytes) {
    const bits = Array.from(bytes, (byte) => byte.toString(2).padStart(8, '0')).join('')
    return `${bytes.length}/${bits.slice(0, Number(length ?? bits.length))}`
  }
  const labels = foldCase(address).replace(/\.$/, '').split('.').reverse()
  return labels.at(-1) === '*' ? `.${labels.slice(0, -1).join('.')}.` : `.${labels.join('.')} `
}

/** Whether every host that `address` stands for is also one of `covering`. */
export const coversAddress = (covering: string, address: string): boolean =>
  addressRangeOf(address).startsWith(addressRangeOf(covering))

const ranges = new ObjectIdentityMemo<readonly string[]>()

/** Returns the ranges of an entry's addresses, sorted, so that each directly precedes those that it covers. */
export const sortedRangesOf = (entry: ServiceDefaults): readonly string[] =>
  ranges.get([entry], () => (entry.Destination?.Addresses ?? []).map(addressRangeOf).sort())

/** Whether two Destinations have the same port, and some sidecar may use both. */
export function mayCompete(one: ServiceDefaults, other: ServiceDefaults): boolean {
  if (one.Destination === null || one.Destination.Port !== other.Destination?.Port) return false
  const [a, b] = [destinationNamespaceOf(one), destinationNamespaceOf(other)]
  return a === '' || b === '' || a === b
}

/** Whether some connection matches both Destinations. It takes linear time, because a tenant chooses the lists. */
export function destinationsOverlap(one: ServiceDefaults, other: ServiceDefaults): boolean {
  if (!mayCompete(one, other)) return false
  const [left, right] = [sortedRangesOf(one), sortedRangesOf(other)]
  for (let i = 0, j = 0; i < left.length && j < right.length;) {
    const a = left[i]!
    const b = right[j]!
    if (a.startsWith(b) || b.startsWith(a)) return true
    // The smaller range does not cover the other list's next one, so it covers none after that either.
    if (a < b) i++
    else j++
  }
  return false
}
