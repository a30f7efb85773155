/**
 * Whether a primary is the one that this datacenter has copied, by its answer to ConnectCA.Roots.
 *
 * It is known by the ID of its cluster and by its data: settings can give a server that begins anew the same ID. Data are the same where
 * they began, or were put, into the same data set: so both a snapshot on a new machine and any snapshot on the old one are followed.
 *
 * The same judgement says whose copies are taken (federation/replication/primary-identity.ts) and whose word on tokens counts
 * (token-resolver.ts): whoever is an operator of another primary is nobody here until this datacenter's own operators decide for it.
 */
import { isRootCertificate } from '#ca'
import { type FollowedPrimary, type KeptCopies, type PrimaryRoots, UNKNOWN_ORIGIN } from '#codec'
import type { ReadTx } from '#state'
import { amountOf, ownData } from './own-data.ts'

/** "<cluster ID>.consul", as ConnectCA.Roots says it; empty while the primary has no certificate authority. */
function clusterIdOf({ TrustDomain }: Pick<PrimaryRoots, 'TrustDomain'>): string {
  return TrustDomain.replace(/\.consul$/, '')
}

/** By what a primary and its data are known. */
export type PrimaryMarks = Pick<FollowedPrimary, 'ClusterID' | 'DataSet' | 'DataOrigin'>

/** The marks in a primary's answer. */
export function knownBy(roots: PrimaryRoots): PrimaryMarks {
  return { ClusterID: clusterIdOf(roots), DataSet: roots.DataSet, DataOrigin: roots.DataOrigin }
}

/** Whether a primary is the noted one, as far as both say where their data began. */
export function mayBe(found: PrimaryMarks, clusterId: string, origin: string): boolean {
  const isUntold = found.DataOrigin === '' || origin === '' || origin === UNKNOWN_ORIGIN
  return found.ClusterID === clusterId && (isUntold || found.DataOrigin === origin)
}

/** Whether the noted primary has been copied; else there is only one that is offered. One without an authority has no cluster ID. */
export function wasCopied({ ClusterID, DataOrigin }: FollowedPrimary): boolean {
  return ClusterID !== '' || DataOrigin !== ''
}

/** What the note says of a datacenter that counts as having copied no primary: each needs a decision then. */
export const NONE_COPIED: PrimaryMarks = { ClusterID: '', DataSet: '', DataOrigin: '' }

/** Whether `follow-primary -keep` has put any policy or role in the place of one of this datacenter. */
export function namesCopies(copies: KeptCopies | null): boolean {
  return Object.keys({ ...copies?.Policies, ...copies?.Roles }).length > 0
}

/** Whether a policy or role is here beside its copy, as it is from `follow-primary -keep` until the first copying. */
export function isBesideCopies(tx: ReadTx, { Copies }: FollowedPrimary): boolean {
  return (
    Object.entries(Copies?.Policies ?? {}).some((ids) => ids.every((id) => tx.aclPolicies.get(id))) ||
    Object.entries(Copies?.Roles ?? {}).some((ids) => ids.every((id) => tx.aclRoles.get(id)))
  )
}

/** Whether the primary that answers is the one that was copied. @param known - the note of that one */
export function isCopiedPrimary(tx: ReadTx, known: FollowedPrimary, roots: PrimaryRoots): boolean {
  if (known.ClusterID !== '' && known.ClusterID !== clusterIdOf(roots)) return false
  const { DataSet, DataOrigin, Roots } = roots
  const isKnown = (data: string) => data !== '' && (data === known.DataSet || data === known.DataOrigin)
  if (known.DataOrigin === '' || isKnown(DataSet)) return true
  // The origin is all that is known right after a decision, and of a primary without an authority.
  if ((known.DataSet === '' || known.ClusterID === '') && isKnown(DataOrigin)) return true
  const isUntold = DataOrigin === '' || (known.DataSet === '' && known.DataOrigin === UNKNOWN_ORIGIN)
  if (!isUntold && !isKnown(DataOrigin)) return false
  // A snapshot was restored into a new data set. Its origin is no secret, and earlier releases do not say any: so the root in force
  // tells, if the primary had it before. Its other roots prove nothing, since their certificates are public; and a snapshot that lacks
  // the key of the one in force is not taken for earlier data (state/restore.ts). An earlier release does not look for that key, so
  // there any root tells as much, and the one in force may have been changed a moment ago.
  const before = tx.caRoots()?.Roots ?? []
  const tells = (root: { readonly Active: boolean }) => root.Active || DataSet === ''
  return before.length === 0 || before.some(({ ID }) => Roots?.some((root) => tells(root) && root.ID === ID))
}

/**
 * The note of the primary that is copied, for one of this name; undefined where there has been none.
 *
 * With another `primary_datacenter`, too, the cluster counts that was copied: a secondary that has become the primary is of the same.
 * Its data began by themselves.
 */
export function knownPrimary(tx: ReadTx, datacenter: string): FollowedPrimary | undefined {
  const known = followedIn(tx)
  if (known === undefined || known.Datacenter === '') return undefined
  return known.Datacenter === datacenter ? known : { ...known, DataSet: '', DataOrigin: '' }
}

/** Whether the primary that answers is copied without anybody's decision: it was before, or there is nothing to lose by it. */
export function isFollowed(tx: ReadTx, datacenter: string, roots: PrimaryRoots): boolean {
  const known = knownPrimary(tx, datacenter)
  if (known !== undefined && wasCopied(known)) return isCopiedPrimary(tx, known, roots)
  return amountAtStake(tx, datacenter, clusterIdOf(roots)) === ''
}

/** Describes what the first primary would replace here; empty if all that there is are copies, of whatever primary. */
export function amountAtStake(tx: ReadTx, datacenter: string, found: string): string {
  return hasCopies(tx, datacenter, found) ? '' : amountOf(ownData(tx))
}

function hasCopies(tx: ReadTx, datacenter: string, found: string): boolean {
  const followed = followedIn(tx)
  if (followed) return followed.Datacenter !== '' && (wasCopied(followed) || followed.Offered === '')
  // Data of an earlier release, which did not record it. A former primary has the cluster ID, too, but its own root.
  if (signsWithRoot(tx)) return false
  const roots = tx.caRoots()
  // A primary without connect has no roots and no state of its own, but those of the datacenters that copy it.
  if (found === '') return roots === undefined && tx.federationStates.all().length > 0
  return roots?.ClusterID === found || tx.federationStates.get(datacenter) !== undefined
}

/**
 * The primary that is copied. Earlier releases did not clear it when this datacenter became a primary; then it is undefined, too.
 */
function followedIn(tx: ReadTx): FollowedPrimary | undefined {
  const followed = tx.followedPrimary()
  return followed && !followed.EndIsNoted && signsWithRoot(tx) ? undefined : followed
}

/** Whether the certificates of this datacenter are signed with a root of its own, as those of a primary are. */
function signsWithRoot(tx: ReadTx): boolean {
  const authority = tx.caAuthority()
  return authority !== undefined && isRootCertificate(authority.CertPEM, authority.RootID, tx.caRoots()?.Roots ?? [])
}
