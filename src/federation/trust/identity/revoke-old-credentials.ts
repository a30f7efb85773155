/**
 * Revokes a member's old credentials once all of its servers report that they use the new ones. Runs on the leader of
 * the primary.
 *
 * After a renewal, the old member credential is revoked. After a conversion from the federation secret to an
 * invitation, the member's replication token and the certificate from its `tls` settings are no longer accepted.
 */
import { GLOBAL_MANAGEMENT_ID } from '#acl'
import { activeFederationMembers, findActiveFederationMember, withUpdatedFederationMember } from '#ca'
import type { FederationMember, FederationTrust } from '#codec'
import type { ReadTx } from '#state'
import { memberNotReadyReason } from '../blocking-datacenters.ts'
import { type FederationJoinContext, readState } from '../join/context.ts'
import { RENEWAL_ID_SECRET_PREFIX } from './renewal.ts'

export async function revokeSupersededCredentials(context: FederationJoinContext): Promise<void> {
  const { core } = context
  if (core.record()?.Primary !== core.datacenter) return
  for (const member of activeFederationMembers(core.record())) {
    if (hasSwitched(context, member)) await settle(context, member)
  }
  if (readState(context, (tx) => unusedTokens(context, tx)).length > 0) await revokeUnusedTokens(context)
}

function hasSwitched({ core }: FederationJoinContext, member: FederationMember): boolean {
  const hashes = member.CredentialHashes ?? []
  if (hashes.length < 2 && !member.Converting) return false
  const reason = memberNotReadyReason(core.view, member, ({ CredentialHash, CertificateMemberID }) =>
    CredentialHash === hashes.at(-1) && CertificateMemberID === member.ID ? undefined : 'has not switched',
  )
  return reason === undefined
}

async function settle(
  { core }: FederationJoinContext,
  { Datacenter, CredentialHashes }: FederationMember,
): Promise<void> {
  const current = CredentialHashes?.at(-1) ?? ''
  await core.dependencies.state.write((tx) => {
    if (findActiveFederationMember(tx.federationTrust(), Datacenter)?.CredentialHashes?.at(-1) !== current) return
    const renewalId = tx.trustSecrets.get(RENEWAL_ID_SECRET_PREFIX + Datacenter)
    tx.updateFederationTrust((trust) =>
      withUpdatedFederationMember(trust, Datacenter, (member) => ({
        ...member,
        JoinedBy: member.Converting ? 'invitation' : member.JoinedBy,
        Converting: false,
        CredentialHashes: [current],
        Renewed: renewalId ?? member.Renewed,
      })),
    )
    tx.deleteTrustSecret(RENEWAL_ID_SECRET_PREFIX + Datacenter)
  })
}

/**
 * Returns the accessor IDs of the replication tokens that are safe to revoke: their members have switched to a member
 * credential, and no other member is likely to use them.
 */
function unusedTokens({ core }: FederationJoinContext, tx: ReadTx): readonly string[] {
  const members = activeFederationMembers(tx.federationTrust())
  const accessorsOf = (list: readonly FederationMember[]) => list.flatMap((each) => each.ReplicationAccessors ?? [])
  const converted = accessorsOf(members.filter(({ JoinedBy }) => JoinedBy === 'invitation'))
  const others = members.filter((each) => each.JoinedBy !== 'invitation' && each.Datacenter !== core.datacenter)
  // Revoke nothing while a member's token is unknown, as with a Consul datacenter: it may use any of these tokens.
  if (others.some(({ ReplicationAccessors }) => !ReplicationAccessors?.length)) return []
  const shared = new Set(accessorsOf(others))
  return converted.filter((accessor) => {
    const policies = tx.aclTokens.get(accessor)?.Policies ?? []
    return !shared.has(accessor) && !policies.some(({ ID }) => ID === GLOBAL_MANAGEMENT_ID)
  })
}

async function revokeUnusedTokens(context: FederationJoinContext): Promise<void> {
  const { state, log } = context.core.dependencies
  const { value: revoked } = await state.write((tx) => {
    const accessors = unusedTokens(context, tx)
    for (const accessor of accessors) tx.deleteAclToken(accessor)
    const without = (member: FederationMember): FederationMember => ({
      ...member,
      ReplicationAccessors: member.ReplicationAccessors?.filter((each) => !accessors.includes(each)) ?? null,
    })
    tx.updateFederationTrust((trust): FederationTrust => ({ ...trust, Members: trust.Members?.map(without) ?? null }))
    return accessors
  })
  for (const accessor of revoked)
    log.info('revoked the replication token of a datacenter that has rejoined by invitation', { accessor })
}
