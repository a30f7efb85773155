/**
 * Chooses among the records that a datacenter's writers have for one entry, and recognizes a federation's entry that is
 * only an earlier version of the chosen one.
 */
import type { ConfigEntry, ConfigEntryKind, LocalEntry } from '#codec'
import { contentDigest, copiesOf, recordedOwnerOf } from './origin.ts'

/** The kinds of which a datacenter can have a version of its own. */
export const LOCAL_KINDS: readonly ConfigEntryKind[] = [
  'service-intentions',
  'service-defaults',
  'proxy-defaults',
  'service-router',
  'service-splitter',
  'service-resolver',
  'ingress-gateway',
]

/** Stands for the cluster of an entry that a user wrote with `-local`. No cluster can have this name. */
export const API_WRITER = '(api)'

const MAX_EARLIER_VERSIONS = 4

const ownsReplica = ({ Entry }: LocalEntry, replica: ConfigEntry | undefined): boolean =>
  replica !== undefined && recordedOwnerOf(replica) !== undefined && recordedOwnerOf(replica) === recordedOwnerOf(Entry)

/**
 * Returns the record that the datacenter applies: the one written with `-local`, else the last that took over, else that
 * of the cluster that owns the federation's entry, else the oldest. An overlay comes last.
 */
export function enforcedRecord(
  records: readonly LocalEntry[],
  replica: ConfigEntry | undefined,
): LocalEntry | undefined {
  const present = records.filter(({ WithdrawnMs }) => WithdrawnMs === 0)
  if (present.length < 2) return present[0]
  const rankings: readonly ((record: LocalEntry) => number)[] = [
    ({ IsOverlay }) => Number(!IsOverlay),
    ({ Cluster }) => Number(Cluster === API_WRITER),
    ({ TakesOver, ModifyIndex }) => (TakesOver ? ModifyIndex : 0),
    (record) => Number(!record.IsOverlay && ownsReplica(record, replica)),
    ({ CreateIndex }) => -CreateIndex,
  ]
  return present.sort((a, b) => rankings.map((rank) => rank(b) - rank(a)).find((order) => order !== 0) ?? 0)[0]
}

/** Whether a record's cluster once had exactly this content, so that nobody else has added a deny to it. */
const wrote = ({ Entry, EarlierVersions }: LocalEntry, replica: ConfigEntry): boolean =>
  contentDigest(Entry) === contentDigest(replica) || EarlierVersions?.includes(contentDigest(replica)) === true

/**
 * Returns the federation's entry as it will be once this datacenter's clusters have published their changes. Local
 * behavior thus depends neither on when the primary learns of them, nor on whether it is reachable.
 *
 * @param mayPublish - whether the primary accepts this datacenter's writes of an entry
 */
export function withPendingPublication(
  records: readonly LocalEntry[],
  replica: ConfigEntry | undefined,
  mayPublish: (entry: ConfigEntry) => boolean,
): ConfigEntry | undefined {
  const enforced = enforcedRecord(
    records.filter(({ Cluster }) => Cluster !== API_WRITER),
    replica,
  )
  if (enforced?.IsPublished) {
    const replaces = replica === undefined || (ownsReplica(enforced, replica) && wrote(enforced, replica))
    if (!replaces || (replica && contentDigest(replica) === contentDigest(enforced.Entry))) return replica
    return mayPublish(enforced.Entry) ? enforced.Entry : replica
  }
  if (replica === undefined) return undefined
  const leaving = records.filter((each) => !each.IsOverlay && (each.WithdrawnMs !== 0 || !each.IsPublished))
  const isLeft = (cluster: string) => leaving.some(({ Entry }) => recordedOwnerOf(Entry) === cluster)
  const isOnlyOurs =
    leaving.some((each) => ownsReplica(each, replica) && wrote(each, replica)) && copiesOf(replica).every(isLeft)
  return isOnlyOurs && mayPublish(replica) ? undefined : replica
}

/** Returns the versions that the federation's entry may have, or may still get, after a record is replaced. */
export function earlierVersionsAfter(old: LocalEntry | undefined, next: ConfigEntry, replica: ConfigEntry | undefined) {
  if (old === undefined) return null
  const all = [...new Set([...(old.EarlierVersions ?? []), contentDigest(old.Entry)])]
  const published = replica && contentDigest(replica)
  const kept = all
    .filter((each) => each !== contentDigest(next))
    .filter((each, at, { length }) => each === published || at >= length - MAX_EARLIER_VERSIONS)
  return kept.length === 0 ? null : kept
}
