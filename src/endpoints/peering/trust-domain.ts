/**
 * Decides whether a peer may have a trust domain. With one that is taken, it could pose as this mesh or another peer.
 */
import { readTrustDomains, trustDomainForClusterId } from '#ca'
import type { Peering } from '#codec'
import type { ReadTx } from '#state'

/** Returns why a peering cannot be pinned to a trust domain, or undefined. */
export function findPeerTrustDomainProblem(tx: ReadTx, peering: Peering, domain: string): string | undefined {
  if (peering.PeerTrustDomain !== '' && peering.PeerTrustDomain !== domain)
    return `is not the peer's, "${peering.PeerTrustDomain}"`
  const own = [trustDomainForClusterId(tx.caRoots()?.ClusterID ?? ''), ...readTrustDomains(tx)]
  if (own.some((each) => each.toLowerCase() === domain)) return "is or was this mesh's own"
  const isTaken = tx.peerings
    .all()
    .some(({ ID, IsTerminated, PeerTrustDomain }) => ID !== peering.ID && !IsTerminated && PeerTrustDomain === domain)
  return isTaken ? 'belongs to another peer' : undefined
}
