/**
 * Declares the table that holds config entries of all kinds.
 */
import { foldCase } from '#base'
import { type ConfigEntry, configEntryName } from '#codec'
import { joinKeyParts, joinKeyPartsUnchecked } from '../keys.ts'
import type { TableDeclaration } from '../table.ts'
import { configEntryRecordSchema } from './config-entry-record.ts'

/**
 * Returns the record key of a config entry. The name is case-folded, because entry names are service names, which are
 * case-insensitive.
 */
export const configEntryKey = (kind: string, name: string): string =>
  joinKeyParts('config-entries', kind, foldCase(name))

export const configEntriesTable: TableDeclaration<ConfigEntry> = {
  name: 'config-entries',
  schema: configEntryRecordSchema,
  matchesKey: (entry, key) => joinKeyPartsUnchecked(entry.Kind, foldCase(configEntryName(entry))) === key,
  indexes: {
    kind: { of: ({ Kind }) => [Kind] },
  },
}
