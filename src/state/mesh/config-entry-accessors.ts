/**
 * Read (ReadTx) and write (WriteTx) accessors for config entries. Callers validate the entries.
 */
import { type ConfigEntry, type ConfigEntryKind, type ConfigEntryOfKind, configEntryName } from '#codec'
import { preventConcurrentTableWrites, type WritePlan } from '../plan.ts'
import { rowValues } from '../table.ts'
import type { ReadSource } from '../tables.ts'
import { configEntryKey } from './config-entry-declarations.ts'

/** Reads config entries. Names are case-insensitive, and lists are sorted by kind, then by name. */
export interface ConfigEntriesReader {
  get<K extends ConfigEntryKind>(kind: K, name: string): ConfigEntryOfKind<K> | undefined
  ofKind<K extends ConfigEntryKind>(kind: K): readonly ConfigEntryOfKind<K>[]
  all(): readonly ConfigEntry[]
}

export interface ConfigEntryReaders {
  readonly configEntries: ConfigEntriesReader
}

export interface ConfigEntryWriters {
  putConfigEntry(entry: ConfigEntry): boolean
  deleteConfigEntry(kind: ConfigEntryKind, name: string): boolean
}

export function createConfigEntryReaders(source: ReadSource): ConfigEntryReaders {
  return { configEntries: configEntriesReader(source) }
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
  }
}

function isOfKind<K extends ConfigEntryKind>(entry: ConfigEntry, kind: K): entry is ConfigEntry & ConfigEntryOfKind<K> {
  return entry.Kind === kind
}

export function createConfigEntryWriters(plan: WritePlan): ConfigEntryWriters {
  return {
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
