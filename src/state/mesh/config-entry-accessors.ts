/**
 * Read (ReadTx) and write (WriteTx) accessors for the federation's and the local config entries. Callers validate the entries.
 */

import { foldCase, ObjectIdentityMemo } from '#base'
import {
  type ConfigEntry,
  type ConfigEntryKind,
  type ConfigEntryOfKind,
  configEntryName,
  LocalEntry,
  type ServiceIntentions,
} from '#codec'
import { preventConcurrentTableWrites, type WritePlan } from '../plan.ts'
import { rowValues } from '../table.ts'
import type { ReadSource } from '../tables.ts'
import { configEntryKey } from './config-entry-declarations.ts'
import {
  clusterOfLocalIntentions,
  localEntryId,
  localEntryKey,
  localEntrySlot,
  localIntentionsInCluster,
  localIntentionsKey,
} from './local-entry-declarations.ts'

/** Reads config entries. Names are case-insensitive, and lists are sorted by kind, then by name. */
export interface ConfigEntriesReader {
  get<K extends ConfigEntryKind>(kind: K, name: string): ConfigEntryOfKind<K> | undefined
  ofKind<K extends ConfigEntryKind>(kind: K): readonly ConfigEntryOfKind<K>[]
  all(): readonly ConfigEntry[]
  /** Returns an index since which an entry has been the same, or absent. This read is not watched. */
  unchangedSince(kind: ConfigEntryKind, name: string): number
}

/** Reads the records of all writers in this datacenter, including withdrawn ones. */
export interface LocalEntriesReader {
  get(kind: ConfigEntryKind, name: string): readonly LocalEntry[]
  ofKind(kind: ConfigEntryKind): readonly LocalEntry[]
  all(): readonly LocalEntry[]
  /** Returns an index since which no record of an entry has been deleted. This read is not watched. */
  lastDeletion(kind: ConfigEntryKind, name: string): number
}

/** What a datacenter applies is a merge of both: see `configEntrySourceForReads()`. */
export interface ConfigEntryReaders {
  /** The entries that the primary stores and replicates. */
  readonly federationEntries: ConfigEntriesReader
  readonly localEntries: LocalEntriesReader
}

export interface ConfigEntryWriters {
  putConfigEntry(entry: ConfigEntry): boolean
  deleteConfigEntry(kind: ConfigEntryKind, name: string): boolean
  putLocalEntry(record: LocalEntry): boolean
  deleteLocalEntry(record: Pick<LocalEntry, 'Entry' | 'Cluster' | 'IsOverlay'>): boolean
}

const NONE: readonly LocalEntry[] = []
const overlays = new ObjectIdentityMemo<LocalEntry>()

const asOverlay = (stored: ServiceIntentions): LocalEntry =>
  overlays.get([stored], () =>
    LocalEntry.of({
      Entry: localIntentionsInCluster(stored, ''),
      Cluster: clusterOfLocalIntentions(stored),
      IsOverlay: true,
      CreateIndex: stored.CreateIndex,
      ModifyIndex: stored.ModifyIndex,
    }),
  )

export const createConfigEntryReaders = (source: ReadSource): ConfigEntryReaders => ({
  federationEntries: configEntriesReader(source),
  localEntries: localEntriesReader(source),
})

function localEntriesReader(source: ReadSource): LocalEntriesReader {
  const allOverlays = () => {
    const { localIntentions } = source.tables()
    source.see(localIntentions.allTopic())
    return rowValues(localIntentions.rows).map(asOverlay)
  }
  return {
    get(kind, name) {
      const { localEntries, localIntentions } = source.tables()
      const id = localEntryId(kind, name)
      source.see(localEntries.bucketTopic('entry', id))
      const rows = localEntries.bucket('entry', id)
      const records = rows ? rowValues(rows) : NONE
      if (kind !== 'service-intentions') return records
      source.see(localIntentions.bucketTopic('name', foldCase(name)))
      return [...records, ...rowValues(localIntentions.bucket('name', foldCase(name))).map(asOverlay)]
    },
    ofKind(kind) {
      const { localEntries } = source.tables()
      source.see(localEntries.bucketTopic('kind', kind))
      const records = rowValues(localEntries.bucket('kind', kind))
      return kind === 'service-intentions' ? [...records, ...allOverlays()] : records
    },
    all() {
      const { localEntries } = source.tables()
      source.see(localEntries.allTopic())
      return [...rowValues(localEntries.rows), ...allOverlays()]
    },
    lastDeletion(kind, name) {
      const { localEntries, guards, base } = source.tables()
      const written = guards.revisionOf(localEntries.name)
      return written && Math.min(base + written, localEntries.slotIndex(localEntrySlot(localEntryId(kind, name))))
    },
  }
}

function configEntriesReader(source: ReadSource): ConfigEntriesReader {
  return {
    get<K extends ConfigEntryKind>(kind: K, name: string) {
      const { configEntries } = source.tables()
      const key = configEntryKey(kind, name)
      source.see(configEntries.recordTopic(key))
      const entry = configEntries.get(key)?.value
      return entry && isOfKind(entry, kind) ? entry : undefined
    },
    ofKind<K extends ConfigEntryKind>(kind: K) {
      const { configEntries } = source.tables()
      source.see(configEntries.bucketTopic('kind', kind))
      return rowValues(configEntries.bucket('kind', kind)).filter((entry) => isOfKind(entry, kind))
    },
    all() {
      const { configEntries } = source.tables()
      source.see(configEntries.allTopic())
      return rowValues(configEntries.rows)
    },
    unchangedSince(kind, name) {
      const { configEntries, guards, base, headerRevision } = source.tables()
      const key = configEntryKey(kind, name)
      const index = configEntries.recordIndex(key)
      if (configEntries.get(key)) return index
      // Deletions in other tables share the tombstone slot, but a deletion in this one also writes its guard.
      return Math.min(index, base + Math.max(guards.revisionOf(configEntries.name), headerRevision))
    },
  }
}

function isOfKind<K extends ConfigEntryKind>(entry: ConfigEntry, kind: K): entry is ConfigEntry & ConfigEntryOfKind<K> {
  return entry.Kind === kind
}

export function createConfigEntryWriters(plan: WritePlan): ConfigEntryWriters {
  return {
    putLocalEntry(record) {
      const { Entry, Cluster, IsOverlay } = record
      const { localEntries, localIntentions } = plan.tables()
      if (IsOverlay && Entry.Kind === 'service-intentions')
        return plan.put(
          localIntentions,
          localIntentionsKey(Entry.Name, Cluster),
          localIntentionsInCluster(Entry, Cluster),
        )
      const key = localEntryKey(Entry.Kind, configEntryName(Entry), Cluster)
      return preventConcurrentTableWrites(plan, 'local-entries', plan.put(localEntries, key, record))
    },
    deleteLocalEntry({ Entry, Cluster, IsOverlay }) {
      const { localEntries, localIntentions } = plan.tables()
      const name = configEntryName(Entry)
      if (IsOverlay) return plan.delete(localIntentions, localIntentionsKey(name, Cluster))
      const key = localEntryKey(Entry.Kind, name, Cluster)
      return preventConcurrentTableWrites(plan, 'local-entries', plan.delete(localEntries, key))
    },
    putConfigEntry: (entry) =>
      preventConcurrentTableWrites(
        plan,
        'config-entries',
        plan.put(plan.tables().configEntries, configEntryKey(entry.Kind, configEntryName(entry)), entry),
      ),
    deleteConfigEntry: (kind, name) =>
      preventConcurrentTableWrites(
        plan,
        'config-entries',
        plan.delete(plan.tables().configEntries, configEntryKey(kind, name)),
      ),
  }
}
