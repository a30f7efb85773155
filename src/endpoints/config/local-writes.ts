/**
 * Validates and stores changes of local entries. They are checked against what this datacenter applies, and never need the
 * primary.
 */
import { foldCase, HanseError, intentionNamespace } from '#base'
import { type ConfigEntry, configEntryName, LocalEntry, SourceIntention } from '#codec'
import {
  API_WRITER,
  type ConfigEntrySource,
  type EntryLayers,
  earlierVersionsAfter,
  failClosedVersion,
  findLocalIntentionsSizeProblem,
  normalizeAndHashEntry,
  overlayConfigEntryChange,
  remainsOfSilentCluster,
  validateConfigEntryChange,
  validateConfigEntryWrite,
  validateEntry,
} from '#mesh'
import type { ReadTx, WriteTx } from '#state'
import { effectiveSourceOf, entryLayersForWrites } from './entry-source.ts'
import { validateResolverSubsets } from './subset-checks.ts'

/** For each kind. */
const LIMITS = { entries: 16_384, entriesPerNamespace: 512 } as const

type RecordKey = Pick<LocalEntry, 'Entry' | 'Cluster' | 'IsOverlay'>

export const recordsFor = (tx: ReadTx, entry: ConfigEntry): readonly LocalEntry[] =>
  tx.localEntries.get(entry.Kind, configEntryName(entry))

const isSameWriter = (a: RecordKey, b: RecordKey): boolean => a.Cluster === b.Cluster && a.IsOverlay === b.IsOverlay

export const storedRecord = (tx: ReadTx, key: RecordKey): LocalEntry | undefined =>
  recordsFor(tx, key.Entry).find((each) => isSameWriter(each, key))

/** Returns which limit a write would exceed. Changing a stored entry exceeds no limit on their number. */
export function findLimitProblem(tx: ReadTx, record: LocalEntry): string | undefined {
  const { entries, entriesPerNamespace } = LIMITS
  const { Entry, IsOverlay } = record
  const tooLarge = Entry.Kind === 'service-intentions' && findLocalIntentionsSizeProblem(Entry, IsOverlay)
  if (tooLarge) return tooLarge
  if (storedRecord(tx, record)) return undefined
  const [all, namespace] = [tx.localEntries.ofKind(Entry.Kind), intentionNamespace(configEntryName(Entry))]
  if (all.length >= entries) return `the datacenter has reached the limit of ${entries} entries`
  // Without qualified names, all services are in one namespace.
  if (!IsOverlay && namespace === 'default') return undefined
  const own = all.filter((each) => isSameWriter(each, record))
  if (own.filter((each) => intentionNamespace(configEntryName(each.Entry)) === namespace).length < entriesPerNamespace)
    return undefined
  return `namespace "${namespace}" has reached the limit of ${entriesPerNamespace} entries`
}

/** Returns the layers in which `records` are the only ones of an entry. */
function withRecords(layers: EntryLayers, entry: ConfigEntry, records: readonly LocalEntry[]): EntryLayers {
  const isChanged = (kind: string, name: string) =>
    kind === entry.Kind && foldCase(name) === foldCase(configEntryName(entry))
  const others = (kind: ConfigEntry['Kind']) =>
    layers.local.ofKind(kind).filter(({ Entry }) => !isChanged(kind, configEntryName(Entry)))
  return {
    ...layers,
    local: {
      get: (kind, name) => (isChanged(kind, name) ? records : layers.local.get(kind, name)),
      ofKind: (kind) => (kind === entry.Kind ? [...others(kind), ...records] : layers.local.ofKind(kind)),
    },
  }
}

/** @returns the entry to store @throws HanseError ENTRY_INVALID, CHAIN_INVALID, CHAIN_TOO_LARGE */
function validated(tx: ReadTx, record: LocalEntry, accepted: ConfigEntry | undefined): ConfigEntry {
  const entry = normalizeAndHashEntry(record.Entry)
  if (record.Cluster === API_WRITER && entry.Kind === 'service-intentions' && !entry.Sources?.length) {
    // An entry without sources keeps the federation's allows hidden. Its other fields are validated as usual.
    const Sources = [SourceIntention.of({ Name: '*', Action: 'deny' })]
    validated(tx, { ...record, Entry: { ...entry, Sources } }, accepted)
    return entry
  }
  validateEntry(entry)
  const [layers, kind, name] = [entryLayersForWrites(tx), entry.Kind, configEntryName(entry)]
  const after = effectiveSourceOf(tx, withRecords(layers, entry, [{ ...record, Entry: entry }]))
  // Validation tolerates problems that the previous version had, so that they cannot block a new deny.
  const effective = effectiveSourceOf(tx, layers)
  const previous = kind === 'service-intentions' ? accepted : effective.get(kind, name)
  const before = overlayConfigEntryChange(effective, { kind, name, entry: previous })
  // Other entries may use the subsets that a resolver gets from the federation's.
  const applied = (kind === 'service-resolver' && after.get(kind, name)) || entry
  validateConfigEntryWrite({ ...before, isUnroutable: after.isUnroutable }, applied, tx.datacenter)
  validateResolverSubsets(tx, previous, entry)
  return entry
}

/**
 * Stores a record. If a resource's entry is invalid, its fail-closed version is stored instead.
 *
 * @returns why the entry is invalid, so that the caller can throw that after the commit
 */
export function upsertRecord(tx: WriteTx, record: LocalEntry): HanseError | undefined {
  const { Kind } = record.Entry
  const [old, replica] = [storedRecord(tx, record), tx.federationEntries.get(Kind, configEntryName(record.Entry))]
  const accepted = old?.WithdrawnMs === 0 ? old.Entry : replica
  const put = (Entry: ConfigEntry) => {
    const EarlierVersions = earlierVersionsAfter(old, Entry, replica)
    tx.putLocalEntry({ ...record, Entry: { ...Entry, CreateIndex: 0, ModifyIndex: 0 }, EarlierVersions })
  }
  try {
    put(validated(tx, record, accepted))
    return undefined
  } catch (error) {
    if (!(error instanceof HanseError) || record.IsOverlay || record.Cluster === API_WRITER) throw error
    const strict = failClosedVersion(normalizeAndHashEntry(record.Entry), accepted)
    if (strict) put(strict)
    return error
  }
}

const BUILT_UPON: ReadonlySet<string> = new Set(['service-defaults', 'proxy-defaults', 'service-resolver'])

/**
 * Rejects the removal of a record that other local entries need. The federation's entries do not count, because this
 * datacenter could not remove those.
 *
 * @param rest - the tombstone that replaces the record
 * @throws HanseError ENTRY_INVALID, CHAIN_INVALID
 */
export function validateRemoval(tx: ReadTx, record: LocalEntry, rest?: LocalEntry): void {
  const { Entry } = record
  if (record.WithdrawnMs !== 0 || !BUILT_UPON.has(Entry.Kind)) return
  const [layers, kind, name] = [entryLayersForWrites(tx), Entry.Kind, configEntryName(Entry)]
  const others = recordsFor(tx, Entry).flatMap((each) => (each === record ? (rest ?? []) : each))
  const entry = effectiveSourceOf(tx, withRecords(layers, Entry, others)).get(kind, name)
  const effective = effectiveSourceOf(tx, layers)
  const isLocal = (of: ConfigEntry['Kind'], named: string) =>
    layers.local.get(of, named).some((each) => !each.WithdrawnMs)
  const before: ConfigEntrySource = {
    ...effective,
    get: (of, named) => (BUILT_UPON.has(of) || isLocal(of, named) ? effective.get(of, named) : undefined),
    all: (of) => effective.all(of).filter((each: ConfigEntry) => isLocal(of, configEntryName(each))),
  }
  validateConfigEntryChange(before, { kind, name, entry }, tx.datacenter)
}

/** Marks a resource's record as deleted. A cluster that has none gets one, if it has a part in the federation's entry. */
export function withdrawRecord(tx: WriteTx, key: LocalEntry, nowMs: number): void {
  const old = storedRecord(tx, key)
  if (old && old.WithdrawnMs !== 0) return
  if (old) validateRemoval(tx, old, { ...old, WithdrawnMs: nowMs })
  const replica = tx.federationEntries.get(key.Entry.Kind, configEntryName(key.Entry))
  const record =
    old ?? (replica && LocalEntry.of({ Entry: { ...replica, Meta: key.Entry.Meta }, Cluster: key.Cluster }))
  if (record) tx.putLocalEntry({ ...record, WithdrawnMs: nowMs })
}

/** Removes the records that block a live cluster's change, or would undo its deletion, of clusters whose lease has expired. */
export function displaceRecords(tx: WriteTx, records: readonly LocalEntry[], isDeletion: boolean): void {
  for (const record of records) {
    const Entry = isDeletion ? remainsOfSilentCluster(record.Entry) : undefined
    if (Entry) tx.putLocalEntry({ ...record, Entry, IsPublished: false })
    else tx.deleteLocalEntry(record)
  }
}
