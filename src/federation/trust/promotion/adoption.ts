/**
 * What a datacenter writes, in one transaction, when it accepts a promotion.
 *
 * Only the signed part of the trust record comes from the sender. The new primary continues its own replica of the
 * record, and the other datacenters replicate the rest from the new primary.
 */
import { type Random, uuid } from '#base'
import {
  CopiedAclIds,
  type FederationMember,
  type FederationTrust,
  FollowedPrimary,
  type PromotionNotice,
} from '#codec'
import { MEMBER_CREDENTIAL, WRITE_FENCE } from '#endpoints'
import type { WriteTx } from '#state'
import { type RotationTarget, runningRotation, unfinishedTargets, withRotation } from '../rotation/rotation-record.ts'

/** The trust secret with which a primary authenticates once it has become a secondary. */
export const STANDBY_CREDENTIAL = 'standby-credential'

export interface AdoptionContext {
  readonly datacenter: string
  readonly hasAcls: boolean
  readonly random: Random
  readonly wallMs: number
}

/** Stores a promotion that has been verified and supersedes the one in `trust`. */
export function adoptPromotion(tx: WriteTx, trust: FederationTrust, notice: PromotionNotice, context: AdoptionContext) {
  if (notice.Primary === context.datacenter) becomePrimary(tx, { ...trust, ...notice }, context)
  else {
    if (trust.Primary === context.datacenter) stepDown(tx, notice.Epoch === trust.Epoch)
    // Version 0 precedes every record that the new primary can send.
    tx.putFederationTrust({ ...trust, ...notice, Version: 0 })
    // The promotion takes the place of `follow-primary`. The new primary's store is recorded on first contact.
    const ClusterID = tx.caRoots()?.ClusterID ?? ''
    const followed = { Datacenter: notice.Primary, ClusterID, EndIsNoted: true, Copies: CopiedAclIds.of() }
    tx.putFollowedPrimary(FollowedPrimary.of(followed))
  }
}

/** @param wasConcurrent - whether this datacenter's own promotion lost, so that the new primary never followed it */
function stepDown(tx: WriteTx, wasConcurrent: boolean): void {
  tx.putTrustSecret(WRITE_FENCE, 'demoted')
  const standby = tx.trustSecrets.get(STANDBY_CREDENTIAL)
  if (standby !== undefined && !wasConcurrent) tx.putTrustSecret(MEMBER_CREDENTIAL, standby)
  tx.deleteTrustSecret(STANDBY_CREDENTIAL)
}

function becomePrimary(tx: WriteTx, trust: FederationTrust, context: AdoptionContext): void {
  const { datacenter, hasAcls, random, wallMs } = context
  const Members = (trust.Members ?? []).map((member): FederationMember => {
    if (member.Status !== 'active') return member
    if (member.Datacenter === datacenter) return { ...member, Lost: false, Absent: false }
    const { StandbyCredentialHash: standby } = member
    const wasPrimary = member.Datacenter === trust.Promotion?.From
    const Lost = member.Lost || (wasPrimary && trust.Promotion?.PrimaryLost === true)
    const credential = standby === '' ? {} : { CredentialHashes: [standby], StandbyCredentialHash: '' }
    // A primary has had everything that the federation secret gives access to, which matters if it is evicted.
    return { ...member, ...credential, Lost, HeldSecret: member.HeldSecret || wasPrimary }
  })
  // The keys of both CAs stay behind in the old primary. While the servers use the CA of their `tls` settings, no
  // primary has that key, so there is nothing to replace. A new server CA has to wait for a lost primary, and would
  // hold up every later rotation. The keeper of the server CAs replaces it in that case (identity/server-ca-keeper.ts).
  const running = runningRotation(trust)
  const compromised = running?.Compromised === true
  const skipsServerCa = !compromised && Members.some(({ Lost }) => Lost)
  const own: RotationTarget[] = trust.ServerCAs?.length ? ['server-ca', 'mesh-root'] : ['mesh-root']
  // The new material of an unfinished rotation is gone too, so its targets start again.
  const targets = [...own, ...unfinishedTargets(running)].filter((each) => !skipsServerCa || each !== 'server-ca')
  const request = { id: uuid(random), targets, wallMs, compromised, retireLast: true }
  tx.putFederationTrust(withRotation({ ...trust, Members, Rotation: null, Version: trust.Version + 1 }, request))
  tx.deleteTrustSecret(WRITE_FENCE)
  // The bootstrap marker is not replicated. Without it, anyone could bootstrap a management token here.
  if (hasAcls && tx.aclBootstrapIndex() === undefined) tx.putAclBootstrap()
}
