/**
 * Declares the KV table and the tombstone slots that record the indexes of its deletions.
 */
import { foldCase } from '#base'
import { DirEntry } from '#codec'
import type { TableDeclaration } from '../table.ts'

/**
 * Number of KV directory levels that get separate tombstone slots. Deeper directories use their ancestor's slot. Each
 * level costs one extra store key per deletion.
 */
const KV_SLOT_DEPTH = 3

/**
 * Returns the tombstone slot for deletions under a prefix: the slot of the deepest directory that contains the whole
 * prefix.
 */
export function tombstoneSlotForKvPrefix(prefix: string): string {
  let end = 0
  for (let depth = 1; depth < KV_SLOT_DEPTH; depth++) {
    const next = prefix.indexOf('/', end)
    if (next === -1) break
    end = next + 1
  }
  return `kv.dir:${prefix.slice(0, end)}`
}

function kvSlots(key: string): readonly string[] {
  const slots = [`kv/${key}`, 'kv.dir:']
  let end = 0
  for (let depth = 1; depth < KV_SLOT_DEPTH; depth++) {
    const next = key.indexOf('/', end)
    if (next === -1) break
    end = next + 1
    slots.push(`kv.dir:${key.slice(0, end)}`)
  }
  return slots
}

export const kvTable: TableDeclaration<DirEntry> = {
  name: 'kv',
  schema: DirEntry,
  matchesKey: (entry, key) => entry.Key === key,
  // When a locked key is unlocked or deleted, the index is recorded in the tombstone slot of the whole table, so no
  // extra store key is written.
  indexes: { session: { of: ({ Session }) => (Session === '' ? [] : [foldCase(Session)]), slot: () => 'kv' } },
  slots: kvSlots,
  // Copy the value, because the decoded view would keep the whole source message in memory.
  compact: (entry) => ({ ...entry, Value: entry.Value === null ? null : Buffer.from(entry.Value) }),
}
