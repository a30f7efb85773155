/**
 * Prepares a config entry for storage: fills in defaults, computed fields and the content hash.
 */
import { createHash } from 'node:crypto'
import { type ConfigEntry, encodeConfigEntry } from '#codec'
import { getEntryKindDefinition } from './kinds.ts'

/** Fills in defaults for omitted fields. Does not modify its argument. */
export function normalizeEntry(entry: ConfigEntry): ConfigEntry {
  return getEntryKindDefinition(entry.Kind).normalize?.(entry) ?? entry
}

/** Returns the content hash. Replication skips entries whose hashes are equal. Never 0, which means "unknown". */
export function entryHash(entry: ConfigEntry): bigint {
  const content = { ...entry, Hash: 0, CreateIndex: 0, ModifyIndex: 0 }
  const hash = createHash('sha256').update(entry.Kind).update(encodeConfigEntry(content)).digest().readBigUInt64BE(0)
  return hash === 0n ? 1n : hash
}

/** Returns the entry to store: normalized, with its hash. The store assigns the indexes. */
export function normalizeAndHashEntry(entry: ConfigEntry): ConfigEntry {
  const normalized = normalizeEntry(entry)
  return { ...normalized, Hash: entryHash(normalized) }
}
