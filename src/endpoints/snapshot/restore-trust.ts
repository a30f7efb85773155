/**
 * Decides whether a restore keeps the live trust or takes the snapshot's, and describes how the two differ.
 */
import { isDeepStrictEqual } from 'node:util'
import { activeFederationMembers } from '#ca'
import { type FederationMember, type TrustHistory, UNKNOWN_DATA_ORIGIN } from '#codec'
import { lastTrustChange, type ReadTx, readDivergences, readLastingTrustSecrets } from '#state'
import { MEMBER_CREDENTIAL_SECRET_NAME } from '../members/member-secrets.ts'
import { hasReplicatedFromPrimary } from '../operator/known-primary.ts'

/** The datacenter as it is, and as the snapshot has it. */
export interface RestoreSides {
  readonly live: ReadTx
  readonly saved: ReadTx
}

const MAX_NAMES_SHOWN = 5
const MAX_NAME_LENGTH = 80

/** Returns a line of the report, or none if there are no names. @param count - if `names` is only a sample */
export function reportLine(subject: string, names: readonly string[], count = names.length): readonly string[] {
  const shown = names.slice(0, MAX_NAMES_SHOWN).map((name) => name.slice(0, MAX_NAME_LENGTH))
  const more = count - shown.length
  return names.length === 0 ? [] : [`${subject}: ${shown.join(', ')}${more > 0 ? ` and ${more} more` : ''}`]
}

const membersOf = (tx: ReadTx) => tx.federationTrust()?.Members ?? []
const rootIdsOf = (tx: ReadTx) => (tx.caRoots()?.Roots ?? []).map(({ ID }) => ID)
const storeIdsOf = (tx: ReadTx) => [tx.dataSet()?.ID ?? '', tx.dataSet()?.Origin ?? '']
const hasCredential = (tx: ReadTx) => tx.trustSecrets.get(MEMBER_CREDENTIAL_SECRET_NAME) !== undefined

function shareAny({ live, saved }: RestoreSides, idsOf: (tx: ReadTx) => readonly string[]): boolean {
  return idsOf(live).some((id) => id !== '' && id !== UNKNOWN_DATA_ORIGIN && idsOf(saved).includes(id))
}

const shareMembers = (sides: RestoreSides) => shareAny(sides, (tx) => membersOf(tx).map(({ ID }) => ID))

/** Whether the snapshot was taken of this store, or of data that this store continues. */
export const isSameData = (sides: RestoreSides): boolean => shareAny(sides, storeIdsOf)

/** Whether the live data stems from another store than the snapshot's data, as after the restore of a foreign snapshot. */
export function hasOtherOrigin({ live, saved }: RestoreSides): boolean {
  const origin = live.dataSet()?.Origin
  return Boolean(origin) && origin !== (saved.dataSet()?.Origin || saved.dataSet()?.ID)
}

/** Whether the datacenter's config entries, policies, roles and global tokens are replicas. */
export function holdsReplicas(tx: ReadTx): boolean {
  const followed = tx.followedPrimary()
  if (followed === undefined || tx.federationTrust()?.Primary === tx.datacenter) return false
  return !['', tx.datacenter].includes(followed.Datacenter) && hasReplicatedFromPrimary(followed)
}

/** Returns the members that have joined, left or been evicted since the snapshot. */
export function changedMembers({ live, saved }: RestoreSides): readonly FederationMember[] {
  const before = new Map(membersOf(saved).map(({ ID, Status }) => [ID, Status]))
  return membersOf(live).filter(({ ID, Status }) => before.get(ID) !== Status)
}

/**
 * Whether the live trust is in use, rather than made up by a server that started with an empty store. A cluster ID or a
 * root alone proves nothing, because both can be configured. Nor do members with the federation secret, which an empty
 * primary registers although they reject it.
 */
function isEstablished(sides: RestoreSides): boolean {
  const { live, saved } = sides
  const canSign = Boolean(live.caAuthority()?.KeyPEM)
  if (hasCredential(live) || shareMembers(sides)) return true
  if (isSameData(sides)) return canSign || live.federationTrust() !== undefined || holdsReplicas(live)
  if (holdsReplicas(live)) return canSign && shareAny(sides, rootIdsOf)
  if (live.dataSet()?.Origin === UNKNOWN_DATA_ORIGIN && live.caRoots()?.ClusterID === saved.caRoots()?.ClusterID)
    return canSign
  return activeFederationMembers(live.federationTrust()).some(
    ({ JoinedBy, Issuers }) => JoinedBy === 'invitation' && Boolean(Issuers?.length),
  )
}

const overlaps = (one: TrustHistory | null, other: TrustHistory | null) =>
  one?.Changes?.some((change) => other?.Changes?.includes(change)) === true

/** Returns the time of the latest join, removal, promotion, rotation or new root. */
function lastEventMs(tx: ReadTx): number {
  const { Promotion, Rotation } = tx.federationTrust() ?? {}
  const times = [
    ...membersOf(tx).flatMap(({ JoinedAt, EndedAt }) => [JoinedAt, EndedAt]),
    ...(tx.caRoots()?.Roots ?? []).map(({ NotBefore }) => NotBefore),
    Promotion?.At,
    Rotation?.StartedAt,
    Rotation?.FinishedAt,
  ]
  return Math.max(0, ...times.map((time) => Date.parse(time ?? '') || 0))
}

/**
 * A snapshot can be newer if the store was rebuilt from an older one. The history and the time of events decide before
 * versions, because a primary with outdated trust raises its version above its members' versions.
 */
function isSnapshotNewer(sides: RestoreSides): boolean {
  const { live, saved } = sides
  const [now, then] = [live.federationTrust(), saved.federationTrust()]
  const aheadMs = lastEventMs(saved) - lastEventMs(live)
  if (now === undefined || then === undefined || !shareMembers(sides)) {
    // A datacenter that has just redeemed an invitation has no record of that event yet.
    if (hasCredential(live) && (now === undefined || now.Primary === live.datacenter)) return false
    return aheadMs > 0 && (membersOf(saved).length > 1 || live.caRoots()?.ClusterID === saved.caRoots()?.ClusterID)
  }
  const active = new Set(activeFederationMembers(then).map(({ ID }) => ID))
  if (then.Epoch < now.Epoch || changedMembers(sides).some(({ ID }) => active.has(ID))) return false
  if (then.Epoch > now.Epoch) return true
  const isAhead = then.History?.Changes?.includes(lastTrustChange(now.History)) === true
  const isBehind = now.History?.Changes?.includes(lastTrustChange(then.History)) === true
  if (isAhead !== isBehind) return isAhead
  // An outdated primary may have made changes of its own since its rebuild, which its members reject.
  const isFork = !isAhead && then.Lineage === now.Lineage && overlaps(now.History, then.History)
  if (isFork && now.Primary === live.datacenter && readDivergences(live).some(({ kind }) => kind === 'primary'))
    return true
  return (aheadMs || then.Version - now.Version) > 0
}

/** Returns "live" if the live trust is to be kept, and otherwise why the snapshot's replaces it. */
export function chooseTrust(sides: RestoreSides, continuesSnapshot = false): 'live' | 'unrelated' | 'newer' {
  if (!continuesSnapshot && !isEstablished(sides)) return 'unrelated'
  return isSnapshotNewer(sides) ? 'newer' : 'live'
}

/** Describes the parts of the live trust that differ from the snapshot's. */
export function describeLiveTrust(sides: RestoreSides): readonly string[] {
  const { live, saved } = sides
  const trust = live.federationTrust()
  const ifChanged = (line: string, read: (tx: ReadTx) => unknown) =>
    isDeepStrictEqual(read(live), read(saved)) ? [] : [line]
  const members = changedMembers(sides).map(({ Datacenter, Status }) => `${Datacenter} (${Status})`)
  return [
    ...ifChanged(
      `the primary: ${trust?.Primary ?? 'none'} (epoch ${trust?.Epoch ?? 0})`,
      (tx) => tx.federationTrust()?.Epoch ?? 0,
    ),
    ...reportLine('members', members),
    ...ifChanged("the members' grants", (tx) =>
      membersOf(tx).flatMap(({ ID, ConfigWritePrefixes }) => ConfigWritePrefixes?.map((each) => ID + each) ?? []),
    ),
    ...ifChanged('the mesh CA and its configuration', (tx) => [
      rootIdsOf(tx),
      tx.caAuthority()?.CertPEM,
      tx.caRoots()?.Configuration.Config,
    ]),
    ...ifChanged('the promotion key', (tx) => tx.federationTrust()?.PromotionKey?.PublicKey),
    ...ifChanged('the server CAs', (tx) => tx.federationTrust()?.ServerCAs ?? []),
    ...ifChanged('the progress of the last rotation', (tx) => tx.federationTrust()?.Rotation ?? null),
    ...ifChanged("this datacenter's keys, credentials and invitations", readLastingTrustSecrets),
  ]
}
