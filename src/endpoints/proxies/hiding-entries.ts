/**
 * Finds the local entries that keep a change of the federation's entries from applying in this datacenter.
 */
import { foldCase, intentionPatternCovers, isWildcardName, matchingIntentionPatterns, ObjectIdentityMemo } from '#base'
import {
  type AcknowledgementsRequest,
  type ConfigEntryKind,
  configEntryName,
  type HidingEntry,
  type LocalEntry,
} from '#codec'
import {
  API_WRITER,
  type CallerDifference,
  contentDigest,
  type EntryLayers,
  effectiveEntrySource,
  findCallerDifferences,
  L7_KINDS,
  LOCAL_KINDS,
  listedLayers,
  resolveEntry,
} from '#mesh'
import type { ReadTx } from '#state'
import { canReadConfigEntry } from '../config/config-entry-acl.ts'
import { entryLayersOf } from '../config/entry-source.ts'
import type { AclPermissions } from '../permissions.ts'

const MAX_LISTED = { entries: 20, callers: 5 } as const
const ABSENT = {}
const DEFAULT_POLICIES = { allow: {}, deny: {} } as const
/** Clients poll, and a comparison costs as much as a merge. */
const differences = new ObjectIdentityMemo<readonly CallerDifference[]>()

interface Hiding {
  readonly record: LocalEntry
  /** For intentions, the callers that the local entry treats differently. */
  readonly callers: readonly CallerDifference[]
  readonly isObstacle: boolean
}

function differingCallers(
  layers: EntryLayers,
  name: string,
  defaultAllow: boolean,
  only: Pick<AcknowledgementsRequest, 'Sources' | 'SourceDatacenter'> | undefined,
): readonly CallerDifference[] {
  const [applied = [], federation = []] = [effectiveEntrySource(layers), layers.replicas].map((source) =>
    matchingIntentionPatterns(name).map((each) => source.get('service-intentions', each)),
  )
  if (only) return findCallerDifferences(applied, federation, defaultAllow, only.Sources ?? [], only.SourceDatacenter)
  const inputs = [...applied, ...federation].map((each) => each ?? ABSENT)
  return differences.get([...inputs, DEFAULT_POLICIES[defaultAllow ? 'allow' : 'deny']], () =>
    findCallerDifferences(applied, federation, defaultAllow),
  )
}

const overlaps = (patterns: readonly string[] | null, { name }: CallerDifference): boolean =>
  !!patterns?.some((each) => intentionPatternCovers(each, name) || intentionPatternCovers(name, each))

/** Returns the record that applies instead of the federation's entry. A tombstone does until its deletion is published. */
function hidingRecord(layers: EntryLayers, kind: ConfigEntryKind, name: string): LocalEntry | undefined {
  const resolved = resolveEntry(layers, kind, name)
  return resolved || !layers.replicas.get(kind, name) ? resolved?.record : layers.local.get(kind, name)[0]
}

function hidingOf(
  layers: EntryLayers,
  [kind, name]: readonly [ConfigEntryKind, string],
  args: AcknowledgementsRequest,
  defaultAllow: boolean,
): Hiding | undefined {
  const { Kind, Name, Sources, Callers } = args
  const replica = layers.replicas.get(kind, name)
  const isWrite = Kind !== '' && Name !== ''
  // Without a known change, an entry that only this datacenter has is no sign of a hidden one.
  if (Kind === '' && Name === '' && replica === undefined) return undefined
  if (kind !== 'service-intentions') {
    const defaults = replica && L7_KINDS.has(kind) ? resolveEntry(layers, 'service-defaults', name) : undefined
    if (defaults?.record && defaults.entry.Kind === 'service-defaults' && defaults.entry.Protocol === 'tcp')
      return { record: defaults.record, callers: [], isObstacle: Kind !== '' }
    const [record, entry] = [hidingRecord(layers, kind, name), resolveEntry(layers, kind, name)?.entry]
    if (!record || (replica && entry && contentDigest(replica) === contentDigest(entry))) return undefined
    return { record, callers: [], isObstacle: Kind !== '' }
  }
  // A local entry for a wider destination decides the callers that the federation's entry no longer names.
  const [record] = matchingIntentionPatterns(name).flatMap((each) => hidingRecord(layers, kind, each) ?? [])
  if (!record) return undefined
  // Only the written entry is compared for each request, so that a request for many entries stays cheap.
  const isWritten = isWrite && name === foldCase(Name)
  const hasSources = isWrite && !!Sources?.length
  const callers = differingCallers(layers, name, defaultAllow, isWritten && hasSources ? args : undefined)
  if (isWrite && !isWritten) {
    // A more exact intention outranks the written wildcard by design, but the federation's entries do not show this one.
    const open = callers.filter((each) => each.isMoreOpen && (!hasSources || overlaps(Sources, each)))
    return open.length === 0 ? undefined : { record, callers: open, isObstacle: false }
  }
  if (callers.length === 0) return undefined
  const isMoreOpen = callers.some((each) => each.isMoreOpen)
  // Released versions confirm changes despite overlays, so only a revocation that is known to be hidden fails there.
  if (record.IsOverlay) return { record, callers, isObstacle: isMoreOpen && hasSources }
  // A stricter entry hides only a change by which a caller may gain access.
  const hidesWrite = isMoreOpen || !hasSources || callers.some((each) => overlaps(Callers, each))
  const isPending = isMoreOpen || record.WithdrawnMs !== 0
  return { record, callers, isObstacle: isWrite ? hidesWrite : isPending && replica !== undefined }
}

function describe({ record: { Entry, Cluster, WithdrawnMs }, callers }: Hiding, namesCallers: boolean): string {
  const writer =
    Cluster === API_WRITER ? 'written with -local' : `a resource${Cluster === '' ? '' : ` in cluster "${Cluster}"`}`
  const label = `${Entry.Kind}/${configEntryName(Entry)} (${writer})`
  if (WithdrawnMs !== 0) return `it has deleted its ${label}, but the federation's entry remains`
  const text = `its own ${label} applies instead of the federation's`
  const open = callers.filter(({ isMoreOpen }) => isMoreOpen)
  const shown = open.length > 0 ? open : callers
  if (shown.length === 0) return text
  const names = shown.slice(0, MAX_LISTED.callers).map(({ name }) => JSON.stringify(name))
  const who = namesCallers ? `${names.join(', ')}${shown.length > names.length ? ' and others' : ''}` : 'some callers'
  return `${text}, and ${open.length > 0 ? 'still allows' : 'restricts'} ${who}`
}

/** Returns the entries that a change is about: the written one and those that its wildcard covers, or those of one service or of all. */
function changedEntries({ local }: EntryLayers, { Kind, Name }: AcknowledgementsRequest) {
  return LOCAL_KINDS.filter((kind) => Kind === '' || kind === Kind).flatMap((kind) => {
    if (Kind !== '' && kind === 'proxy-defaults') return [[kind, 'global'] as const]
    const own = () => local.ofKind(kind).map(({ Entry }) => configEntryName(Entry))
    const isWildcard = Kind === 'service-intentions' && isWildcardName(Name)
    const covered = isWildcard ? own().filter((each) => intentionPatternCovers(Name, each)) : []
    const names = Name === '' ? own() : [Name, ...covered]
    return [...new Set(names.map(foldCase))].map((name) => [kind, name] as const)
  })
}

/** Describes the local entries that hide a change, obstacles first. It counts those that the token may not read. */
export function findHidingEntries(
  tx: ReadTx,
  args: AcknowledgementsRequest,
  permissions: AclPermissions,
  defaultAllow: boolean,
): readonly HidingEntry[] {
  const layers = listedLayers(entryLayersOf(tx))
  const all = changedEntries(layers, args)
    .flatMap((each) => hidingOf(layers, each, args, defaultAllow) ?? [])
    .sort((a, b) => Number(b.isObstacle) - Number(a.isObstacle))
  // A member datacenter passes the reply on to its client, whose token it has checked only for `Name`.
  const isMember = permissions.member !== undefined
  const mayList = ({ record: { Entry } }: Hiding) =>
    (!isMember || args.Name === '' || foldCase(configEntryName(Entry)) === foldCase(args.Name)) &&
    canReadConfigEntry(Entry.Kind, configEntryName(Entry), permissions)
  const listed = all.filter(mayList).slice(0, MAX_LISTED.entries)
  const others = all.filter((each) => !listed.includes(each))
  const Text = `Own entries that apply instead of the federation's, not listed here or hidden from this token: ${others.length}`
  return [
    ...listed.map((each) => ({ Text: describe(each, !isMember), IsObstacle: each.isObstacle })),
    ...(others.length > 0 ? [{ Text, IsObstacle: others.some(({ isObstacle }) => isObstacle) }] : []),
  ]
}
