/**
 * Adapts state transactions to `ConfigEntrySource`, through which the mesh logic reads config entries.
 */
import { foldCase } from '#base'
import { type ConfigEntry, type ConfigEntryKind, type ConfigEntryOfKind, configEntryName } from '#codec'
import type { ConfigEntrySource } from '#mesh'
import type { ReadTx } from '#state'

/** Returns an entry source for reads, which watches each requested entry individually. */
export function configEntrySourceForReads(tx: ReadTx): ConfigEntrySource {
  return {
    get: (kind, name) => tx.configEntries.get(kind, name),
    all: (kind) => tx.configEntries.ofKind(kind),
  }
}

/**
 * Returns an entry source for writes. It lists all entries of a kind instead of reading them by name, because each read
 * by name adds a commit precondition. Validation may touch any number of entries, and a transaction can have only a
 * limited number of preconditions. Config entry writes are serialized, so the entries stay valid until the commit.
 */
export function configEntrySourceForWrites(tx: ReadTx): ConfigEntrySource {
  const byKind = new Map<ConfigEntryKind, ReadonlyMap<string, ConfigEntry>>()
  const namesOf = (kind: ConfigEntryKind) => {
    const known = byKind.get(kind)
    if (known) return known
    const entries: readonly ConfigEntry[] = tx.configEntries.ofKind(kind)
    const names = new Map(entries.map((entry): [string, ConfigEntry] => [foldCase(configEntryName(entry)), entry]))
    byKind.set(kind, names)
    return names
  }
  return {
    get: (kind, name) => {
      const entry = namesOf(kind).get(foldCase(name))
      return entry && isOfKind(kind, entry) ? entry : undefined
    },
    all: (kind) => tx.configEntries.ofKind(kind),
  }
}

function isOfKind<K extends ConfigEntryKind>(kind: K, entry: ConfigEntry): entry is ConfigEntryOfKind<K> & ConfigEntry {
  return entry.Kind === kind
}
