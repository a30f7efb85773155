/**
 * Decides what an import keeps of the datacenter that it replaces. The mesh CA and the ACLs become Consul's, because
 * Consul's agents trust no others. That is safe only while no other datacenter depends on the live ones.
 */
import { activeFederationMembers, isMeshCASecret, readCAHandover } from '#ca'
import { RestoreReport } from '#codec'
import { snapshotError } from '#snapshot'
import type { ReadTx, RestoreDraft } from '#state'
import { MEMBER_CREDENTIAL_SECRET_NAME } from '../../members/member-secrets.ts'
import { keepVirtualIpPosition } from '../restore-addresses.ts'
import { holdsReplicas } from '../restore-trust.ts'
import type { ConsulSnapshotSummary } from './converter.ts'

const ACL_TABLES = ['aclTokens', 'aclPolicies', 'aclRoles', 'aclAuthMethods', 'aclBindingRules'] as const

/** Returns the trust that an import would undo, if any. @param clusterId - the snapshot's */
function describeTrustInUse(live: ReadTx, clusterId: string): string | undefined {
  const trust = live.federationTrust()
  const former = trust?.Members?.find(({ Status }) => Status !== 'active')
  if (former) return `datacenter "${former.Datacenter}" has left its federation or was evicted`
  const members = activeFederationMembers(trust)
  const hasCredential = live.trustSecrets.get(MEMBER_CREDENTIAL_SECRET_NAME) !== undefined
  if (hasCredential || readCAHandover(live) || members.some(({ JoinedBy }) => JoinedBy === 'invitation'))
    return 'it belongs to a federation with invitations'
  if (trust?.ServerCAs?.length || trust?.IssuerBinding) return 'its federation has issued invitations'
  if (trust?.Promotion || trust?.Rotation || trust?.TokenExposure)
    return 'its federation has rotated its credentials or promoted a datacenter'
  if (clusterId === '') return undefined
  const followed = holdsReplicas(live) ? live.followedPrimary() : undefined
  if (followed?.ClusterID && followed.ClusterID !== clusterId)
    return `it replicates from a primary "${followed.Datacenter}" with another CA than the snapshot's`
  // An empty primary also registers the secondaries that reject it, but it has signed nothing for those.
  const dependent = members.find(({ Datacenter, Issuers }) => Datacenter !== live.datacenter && Issuers?.length)
  if (dependent && trust?.Primary === live.datacenter && live.caRoots()?.ClusterID !== clusterId)
    return `datacenter "${dependent.Datacenter}" uses its CA`
  return undefined
}

/** Puts the live records that an import keeps into its draft. @throws SNAPSHOT_IMPORT_IN_USE */
export function mergeImport(draft: RestoreDraft, { clusterId, counts, skipped }: ConsulSnapshotSummary): RestoreReport {
  const { live, saved } = draft
  draft.relyOn('federationTrust', 'trustSecrets', 'followedPrimary')
  const reason = describeTrustInUse(live, clusterId)
  if (reason !== undefined) throw snapshotError('SNAPSHOT_IMPORT_IN_USE', { datacenter: live.datacenter, reason })
  const hasCA = saved.caRoots() !== undefined
  draft.keep('federationTrust')
  draft.keep('trustSecrets', ({ Name }) => !(hasCA && isMeshCASecret(Name)))
  if (!hasCA) for (const name of ['caRoots', 'caAuthority'] as const) draft.keep(name)
  if (holdsReplicas(live)) draft.keep('followedPrimary')
  draft.keep('autopilot')
  keepVirtualIpPosition(draft, 0, false)
  // If Consul ran without ACLs, the operator's token is the only one.
  if (!counts['tokens']) for (const name of ACL_TABLES) draft.keep(name, (_, found) => found !== 'saved')
  // A bootstrap that has happened must not become possible again.
  draft.keep('aclMeta', (_, found) => found === 'live')
  return RestoreReport.of({ Trust: 'import', Import: { Imported: counts, Skipped: skipped } })
}
