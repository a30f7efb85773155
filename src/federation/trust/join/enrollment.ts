/**
 * Stores the trust record that comes with a redeemed invitation, whatever the datacenter was before: empty, standalone,
 * a member or a primary.
 */
import { beginCAHandover, findActiveFederationMember, findIssuerInTrustRecord, readSigningCertificate } from '#ca'
import { AclIdMapping, type FederationTrust, FollowedPrimary, ZERO_TIME } from '#codec'
import { aclObjectsOfDatacenter, WRITE_FENCE_KEY } from '#endpoints'
import type { ReadTx, WriteTx } from '#state'
import { READMITTED } from '../../replication/readmitted-acls.ts'
import { STANDBY_CREDENTIAL_KEY } from '../promotion/adoption.ts'
import { sharedClusterId } from '../promotion/notice.ts'
import { mergeLocalEvictions, putTrustRecordReplica, UNCONFIRMED_RECORD } from '../replica.ts'

/**
 * Whether the local config entries and ACLs are an earlier state of the inviting federation's. The cluster ID does not
 * show that, because an empty primary can be configured with it.
 */
function isReturning(tx: ReadTx, received: FederationTrust, datacenter: string): boolean {
  const stored = tx.federationTrust()
  if (!stored || tx.trustSecrets.get(UNCONFIRMED_RECORD) !== undefined) return false
  if (stored.Lineage !== '' && received.Lineage !== '' && stored.Lineage !== received.Lineage) return false
  // A member that was reconfigured to run alone has data of its own.
  const isFounder = stored.Epoch === 0 && findActiveFederationMember(stored, datacenter)?.JoinedBy === 'founder'
  if (stored.Primary === datacenter && !stored.Promotion && !isFounder) return false
  return (stored.Members ?? []).some(
    ({ Datacenter, JoinedAt, Status }) =>
      Status === 'active' &&
      JoinedAt !== ZERO_TIME &&
      received.Members?.some(
        (each) => each.Datacenter === Datacenter && Date.parse(each.JoinedAt) === Date.parse(JoinedAt),
      ),
  )
}

/** Whether the datacenter has policies or roles of its own from a membership that has ended, or that the primary lost. */
function hasLostOwnAcls(tx: ReadTx, received: FederationTrust, datacenter: string): boolean {
  const joinedMs = (trust: FederationTrust | undefined) =>
    Date.parse(findActiveFederationMember(trust, datacenter)?.JoinedAt ?? '')
  if (joinedMs(tx.federationTrust()) === joinedMs(received)) return false
  const { hasPolicy, hasRole } = aclObjectsOfDatacenter(tx, datacenter)
  return tx.aclPolicies.all().some(hasPolicy) || tx.aclRoles.all().some(hasRole)
}

/** Replaces the trust record, without making the proxies reject the certificates that they use. */
export function enroll(tx: WriteTx, received: FederationTrust, datacenter: string): void {
  const stored = tx.federationTrust()
  const returns = isReturning(tx, received, datacenter)
  const signing = readSigningCertificate(tx)
  if (signing && !findIssuerInTrustRecord(received, datacenter, signing.certPem)) beginCAHandover(tx, datacenter)
  if (stored?.Primary === datacenter) {
    tx.putTrustSecret(WRITE_FENCE_KEY, 'demoted')
    tx.deleteTrustSecret(STANDBY_CREDENTIAL_KEY)
  }
  const followed = tx.followedPrimary()
  if (returns) {
    // The invitation proves that this is the primary. Its store is recorded on first contact.
    const Copies = (followed?.Offered === '' && followed.Copies) || AclIdMapping.of()
    const ClusterID = followed?.ClusterID || sharedClusterId(tx)
    tx.putFollowedPrimary(FollowedPrimary.of({ Datacenter: received.Primary, ClusterID, EndIsNoted: true, Copies }))
  }
  if (returns && hasLostOwnAcls(tx, received, datacenter)) tx.putTrustSecret(READMITTED, received.Primary)
  // An emptied primary has forgotten its evictions, but those of an unrelated federation concern other datacenters.
  const isRelated =
    returns || stored?.Primary === received.Primary || (received.Lineage !== '' && stored?.Lineage === received.Lineage)
  const earlier = isRelated ? stored : undefined
  putTrustRecordReplica(tx, mergeLocalEvictions(earlier, { ...received, CreateIndex: 0, ModifyIndex: 0 }, datacenter))
  if (!returns) tx.putTrustSecret(UNCONFIRMED_RECORD, received.Primary)
}
