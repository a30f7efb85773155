/**
 * Decides from a primary's ConnectCA.Roots response whether it is the primary that this datacenter has replicated from.
 *
 * A primary is identified by its cluster ID and by the random ID of its store (`DataSet`). The cluster ID alone is not
 * enough, because configuration can give a freshly installed server the same cluster ID. The primary counts as the same
 * if its data are in the known store, or were first created in the known store (`DataOrigin`). Two kinds of restore
 * therefore pass the check: any snapshot restored on the primary's original machine, and the primary's own snapshot
 * restored on a new machine.
 *
 * The same check gates replication (federation/replication/primary-identity.ts) and token resolution
 * (token-resolver.ts). The operators of a different primary have no permissions here until this datacenter's operators
 * choose to replicate from that primary.
 */
import { isRootCertificate } from '#ca'
import { type AclIdMapping, type FollowedPrimary, type PrimaryCARoots, UNKNOWN_DATA_ORIGIN } from '#codec'
import { lastTrustChange, type ReadTx } from '#state'
import { summarizeLocallyCreatedData } from './local-data.ts'

/** Extracts the cluster ID from the trust domain "<cluster ID>.consul". It is empty while the primary has no CA. */
function clusterIdOf({ TrustDomain }: Pick<PrimaryCARoots, 'TrustDomain'>): string {
  return TrustDomain.replace(/\.consul$/, '')
}

/**
 * The identity of a primary: its cluster ID, the ID of its store (`DataSet`), and the ID of the store in which its data
 * were first created (`DataOrigin`).
 */
export type PrimaryFingerprint = Pick<FollowedPrimary, 'ClusterID' | 'DataSet' | 'DataOrigin'>

/** Extracts a primary's identity from its response. */
export function primaryFingerprintFromRoots(roots: PrimaryCARoots): PrimaryFingerprint {
  return { ClusterID: clusterIdOf(roots), DataSet: roots.DataSet, DataOrigin: roots.DataOrigin }
}

/**
 * Returns whether a primary has the expected cluster ID and data origin (the ID of the store in which its data were
 * first created). The origins are compared only if both are known.
 */
export function matchesPrimaryFingerprint(found: PrimaryFingerprint, clusterId: string, origin: string): boolean {
  const isOriginUnknown = found.DataOrigin === '' || origin === '' || origin === UNKNOWN_DATA_ORIGIN
  return found.ClusterID === clusterId && (isOriginUnknown || found.DataOrigin === origin)
}

/**
 * Returns whether this datacenter has replicated from the recorded primary, as opposed to only having detected it. The
 * data origin is checked too, because a primary without a CA has no cluster ID.
 */
export function hasReplicatedFromPrimary({ ClusterID, DataOrigin }: FollowedPrimary): boolean {
  return ClusterID !== '' || DataOrigin !== ''
}

/**
 * A fingerprint with no IDs. While this fingerprint is recorded, replication from any primary starts only after an
 * operator runs `federation follow-primary`.
 */
export const EMPTY_PRIMARY_FINGERPRINT: PrimaryFingerprint = { ClusterID: '', DataSet: '', DataOrigin: '' }

/** Returns whether `follow-primary -keep` has copied any local policy or role to the primary. */
export function hasMigratedAclObjects(copies: AclIdMapping | null): boolean {
  return Object.keys({ ...copies?.Policies, ...copies?.Roles }).length > 0
}

/**
 * Returns whether any policy or role is stored twice: as the local original and as its copy from the primary. That is
 * the case between `follow-primary -keep` and the first replication round.
 */
export function hasOriginalAndMigratedAclObjects(tx: ReadTx, { Copies }: FollowedPrimary): boolean {
  return (
    Object.entries(Copies?.Policies ?? {}).some((ids) => ids.every((id) => tx.aclPolicies.get(id))) ||
    Object.entries(Copies?.Roles ?? {}).some((ids) => ids.every((id) => tx.aclRoles.get(id)))
  )
}

/**
 * Returns whether the responding primary is the one previously replicated from. @param known - the stored record of
 * that primary
 */
export function isSamePrimaryAsBefore(tx: ReadTx, known: FollowedPrimary, roots: PrimaryCARoots): boolean {
  if (known.ClusterID !== '' && known.ClusterID !== clusterIdOf(roots)) return false
  const { DataSet, DataOrigin, Roots } = roots
  const isKnown = (data: string) => data !== '' && (data === known.DataSet || data === known.DataOrigin)
  if (known.DataOrigin === '' || isKnown(DataSet)) return true
  // If the store ID or the cluster ID has not been recorded, compare only the data origin. This happens right after an
  // operator has chosen the primary, or if the primary has no CA.
  if ((known.DataSet === '' || known.ClusterID === '') && isKnown(DataOrigin)) return true
  const isOriginUnknown = DataOrigin === '' || (known.DataSet === '' && known.DataOrigin === UNKNOWN_DATA_ORIGIN)
  if (!isOriginUnknown && !isKnown(DataOrigin)) return false
  // At this point, a snapshot appears to have been restored into a new store. A matching data origin does not prove
  // that this is the known primary, because the origin is not secret and earlier Hanse versions report none. So also
  // require that this datacenter already knows the primary's active CA root. This works because a restore keeps the
  // data origin only if the snapshot has the primary's key under the active root (state/mesh/primary-key.ts).
  // Inactive roots prove nothing, because their certificates are public.
  //
  // Earlier Hanse versions do not check for that key on restore, so their active root proves no more than any other
  // root. For such a primary, accept any known root, because the active root may have just been rotated.
  const before = tx.caRoots()?.Roots ?? []
  const isProof = (root: { readonly Active: boolean }) => root.Active || DataSet === ''
  return before.length === 0 || before.some(({ ID }) => Roots?.some((root) => isProof(root) && root.ID === ID))
}

/**
 * Returns the record of the primary that this datacenter replicated from, or undefined if there has been none.
 *
 * If `primary_datacenter` has changed since, the recorded cluster ID still applies, because a promoted secondary
 * belongs to the same cluster. The recorded store IDs (`DataSet`, `DataOrigin`) are cleared, because the promoted
 * secondary has a different store.
 */
export function readFollowedPrimary(tx: ReadTx, datacenter: string): FollowedPrimary | undefined {
  const known = followedPrimaryRecord(tx)
  if (known === undefined || known.Datacenter === '') return undefined
  return known.Datacenter === datacenter ? known : { ...known, DataSet: '', DataOrigin: '' }
}

/**
 * Returns whether to replicate from the responding primary without an operator's decision: it is the same primary as
 * before, or no data would be lost.
 */
export function isTrustedPrimary(tx: ReadTx, datacenter: string, roots: PrimaryCARoots): boolean {
  if (isPrimaryOutdated(tx)) return false
  const known = readFollowedPrimary(tx, datacenter)
  if (known !== undefined && hasReplicatedFromPrimary(known)) return isSamePrimaryAsBefore(tx, known, roots)
  return describeLocalDataToBeReplaced(tx, datacenter, clusterIdOf(roots)) === ''
}

/**
 * Describes the local data that would be replaced when this datacenter first replicates from a primary. Empty if all
 * local data were replicated from some primary.
 */
export function describeLocalDataToBeReplaced(tx: ReadTx, datacenter: string, found: string): string {
  return hasReplicatedData(tx, datacenter, found) ? '' : summarizeLocallyCreatedData(tx, found)
}

function hasReplicatedData(tx: ReadTx, datacenter: string, found: string): boolean {
  const followed = followedPrimaryRecord(tx)
  if (followed) return followed.Datacenter !== '' && (hasReplicatedFromPrimary(followed) || followed.Offered === '')
  // The data come from an earlier Hanse version, which did not record the primary. The cluster ID cannot distinguish a
  // former primary from a secondary, but only a former primary has a root.
  if (hasOwnRoot(tx)) return false
  const roots = tx.caRoots()
  // A primary with Connect disabled has no roots and no federation state of its own, only the states of its
  // secondaries.
  if (found === '') return roots === undefined && tx.federationStates.all().length > 0
  return roots?.ClusterID === found || tx.federationStates.get(datacenter) !== undefined
}

/**
 * Returns the `FollowedPrimary` record. Ignores a leftover record in a datacenter that has since become a primary,
 * because earlier Hanse versions did not clear the record on promotion.
 */
function followedPrimaryRecord(tx: ReadTx): FollowedPrimary | undefined {
  const followed = tx.followedPrimary()
  return followed && !followed.EndIsNoted && hasOwnRoot(tx) ? undefined : followed
}

/** Returns whether this datacenter holds its root's key, or keeps it in Vault, as a primary does. */
function hasOwnRoot(tx: ReadTx): boolean {
  if (tx.caRoots()?.Configuration.Provider === 'vault') return true
  const authority = tx.caAuthority()
  return authority !== undefined && isRootCertificate(authority.CertPEM, authority.RootID, tx.caRoots()?.Roots ?? [])
}

/** The trust secret with the change of trust that the primary was found to lack. */
export const OUTDATED_PRIMARY_KEY = 'outdated-primary'

/** Whether the primary has forgotten a change of trust (federation/trust/recovery/outdated-primary.ts). */
export function isPrimaryOutdated(tx: ReadTx): boolean {
  const lacked = tx.trustSecrets.get(OUTDATED_PRIMARY_KEY)
  return lacked !== undefined && lacked === lastTrustChange(tx.federationTrust()?.History)
}
