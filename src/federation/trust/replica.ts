/**
 * Decides what a secondary stores when the primary sends its trust record. Pure.
 *
 * A primary that was restored from a snapshot, or replaced, may have no record of an eviction. The secondary then
 * retains the eviction in its replica, and reports it to the primary. The primary does not apply reported evictions,
 * because that would let a hostile secondary evict any datacenter.
 */
import { findActiveFederationMember, isFormerFederationMember } from '#ca'
import type { FederationMember, FederationTrust } from '#codec'
import type { ReadTx, WriteTx } from '#state'

/** The trust secret in which a secondary lists the evictions that the primary has forgotten. */
const LOST_EVICTIONS = 'lost-evictions'
/** Set while the record came with an invitation, from a primary that this datacenter has not replicated from yet. */
export const UNCONFIRMED_RECORD = 'unconfirmed-record'

export interface TrustRecordReplica {
  readonly trust: FederationTrust
  /** The datacenters that this secondary treats as evicted although the primary does not. */
  readonly lostEvictions: readonly string[]
}

/** Returns why a secondary must not store the record that `primary` has sent, or undefined if it may. */
export function trustRecordRejectionReason(
  stored: FederationTrust | undefined,
  received: FederationTrust,
  primary: string,
): string | undefined {
  if (received.Primary !== primary) return `the received list specifies "${received.Primary}" as the primary`
  if (stored === undefined) return undefined
  if (stored.Promotion !== null && received.Epoch < stored.Epoch + (stored.Primary === primary ? 0 : 1)) {
    return `the received list predates the promotion of "${stored.Primary}"`
  }
  if (stored.Primary !== primary) return undefined
  // Reject an older version. A primary that was restored from a snapshot recovers by raising its version above the one
  // in this secondary's request (record-operations.ts).
  const isOlder = received.Epoch === stored.Epoch && received.Version < stored.Version
  return isOlder
    ? `the received list has version ${received.Version}, which is older than the local version ${stored.Version}`
    : undefined
}

/** Returns the trust record to store: the primary's record, plus any locally known evictions that the primary lacks. */
export function mergeLocalEvictions(
  stored: FederationTrust | undefined,
  received: FederationTrust,
  own: string,
): TrustRecordReplica {
  const isEnded = (id: string) => received.Members?.some(({ ID, Status }) => ID === id && Status !== 'active')
  // A datacenter that has left may join the federation of a replaced primary.
  const lasting = stored?.Lineage && stored.Lineage === received.Lineage ? ['evicted', 'left'] : ['evicted']
  const forgotten = (stored?.Members ?? []).filter(
    ({ ID, Status, Datacenter }) =>
      lasting.includes(Status) && !isEnded(ID) && Datacenter !== own && Datacenter !== received.Primary,
  )
  // Without gateways, an eviction holds only while gossip requires TLS, so a primary whose stored record lacks
  // that field must not undo it.
  const hasEviction = stored?.Members?.some(({ ID, Status }) => Status === 'evicted' && isEnded(ID)) === true
  const requiresTls = (hasLostEviction: boolean) =>
    received.RequiresTlsGossip || (stored?.RequiresTlsGossip === true && (hasEviction || hasLostEviction))
  if (forgotten.length === 0)
    return { trust: { ...received, RequiresTlsGossip: requiresTls(false) }, lostEvictions: [] }
  const isInvitedAgain = ({ Datacenter, ID, EndedAt }: FederationMember) => {
    const member = findActiveFederationMember(received, Datacenter)
    return member?.JoinedBy === 'invitation' && member.ID !== ID && Date.parse(member.JoinedAt) > Date.parse(EndedAt)
  }
  const lost = forgotten.filter((each) => !isInvitedAgain(each) && !isFormerFederationMember(received, each.Datacenter))
  const names = new Set(lost.map(({ Datacenter }) => Datacenter))
  const others = (received.Members ?? []).filter(
    ({ Datacenter, Status }) => Status !== 'active' || !names.has(Datacenter),
  )
  const RequiresTlsGossip = requiresTls(lost.length > 0)
  return { trust: { ...received, Members: [...others, ...forgotten], RequiresTlsGossip }, lostEvictions: [...names] }
}

export function putTrustRecordReplica(tx: WriteTx, { trust, lostEvictions }: TrustRecordReplica): void {
  tx.putFederationTrust(trust)
  tx.deleteTrustSecret(UNCONFIRMED_RECORD)
  if (lostEvictions.length === 0) tx.deleteTrustSecret(LOST_EVICTIONS)
  else tx.putTrustSecret(LOST_EVICTIONS, lostEvictions.join())
}

export function readEvictionsMissingInPrimary(tx: ReadTx): readonly string[] {
  return tx.trustSecrets.get(LOST_EVICTIONS)?.split(',') ?? []
}
