/**
 * Applies a peer's trust bundle and server addresses to its Peering record. Each function returns a problem, if any.
 */
import { parseHostPort } from '#base'
import { certificatesFromPem, hasMoreFieldsThan, type Peering, PeerServerAddresses, PeerTrustBundle } from '#codec'
import { findPeerTrustDomainProblem } from '#endpoints'
import type { WriteTx } from '#state'
import { PEER_LIMITS } from './limits.ts'
import { isAllowedPeerHost } from './peer-addresses.ts'
import { quoted } from './protocol.ts'

/** Runs in a write, with the live record. */
export type PeeringUpdate = (tx: WriteTx, peering: Peering) => string | undefined

/** With a single label, no trust domain can be a part of another. */
const TRUST_DOMAIN = /^[a-z0-9-]{1,63}\.consul$/

/** @throws HanseError if the bundle or one of its certificates cannot be decoded */
export function parseTrustBundle(value: Buffer): PeeringUpdate | string {
  if (value.length > PEER_LIMITS.bundleBytes) return 'it is too large'
  const { TrustDomain: domain, RootPEMs } = PeerTrustBundle.decode(value)
  if (!TRUST_DOMAIN.test(domain)) return `the trust domain ${quoted(domain)} is invalid`
  // Consul appends a subordinate root's parents, which also sign for others than the peer.
  const roots = (RootPEMs ?? []).flatMap((pem) => certificatesFromPem(pem, "the peer's trust bundle").slice(0, 1))
  if (roots.length === 0 || roots.length > PEER_LIMITS.roots) return `it must have 1 to ${PEER_LIMITS.roots} roots`
  if (!roots.every(({ ca }) => ca)) return 'a root is not a CA certificate'
  // Proxies get only what was parsed, because Envoy would reject the whole secret for one malformed block.
  const PeerCAPems = roots.map((root) => root.toString())
  return (tx, peering) => {
    const problem = findPeerTrustDomainProblem(tx, peering, domain)
    if (!problem) tx.putPeering({ ...peering, PeerTrustDomain: domain, PeerCAPems })
    return problem && `the trust domain ${quoted(domain)} ${problem}`
  }
}

/** Without a usable address, the dialer keeps those that it has. @throws HanseError if the list cannot be decoded */
export function parseServerAddresses(value: Buffer, allowsLoopback: boolean): PeeringUpdate | string {
  const limit = PEER_LIMITS.serverAddresses
  if (hasMoreFieldsThan(value, limit)) return `it has more than ${limit} addresses`
  const all = PeerServerAddresses.decode(value).Addresses ?? []
  const isAllowed = (text: string) => {
    const address = parseHostPort(text)
    return address !== undefined && address.port > 0 && isAllowedPeerHost(address.host, allowsLoopback)
  }
  const allowed = all.filter(isAllowed)
  const forbidden = all.find((each) => !isAllowed(each))
  return (tx, peering) => {
    if (allowed.length > 0) tx.putPeering({ ...peering, PeerServerAddresses: allowed })
    return forbidden === undefined ? undefined : `the address ${quoted(forbidden)} is forbidden`
  }
}
