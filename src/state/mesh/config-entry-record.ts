/**
 * The storage encoding of a config entry: its kind, followed by the entry in that kind's schema.
 *
 * One table holds all kinds, because lookups use kind and name, and replication covers all entries. Each record must
 * therefore declare its kind before it can be decoded.
 */
import {
  type ConfigEntry,
  configEntryToJson,
  decodeConfigEntry,
  encodeConfigEntry,
  isConfigEntryKind,
  ServiceDefaults,
} from '#codec'
import type { RecordSchema } from '../records.ts'

export const configEntryRecordSchema: RecordSchema<ConfigEntry> = {
  kindName: 'ConfigEntry',
  // The fields common to all entries. The state layer sets CreateIndex and ModifyIndex.
  fields: { Kind: true, Meta: true, Hash: true, CreateIndex: true, ModifyIndex: true },
  zero: ServiceDefaults.zero,
  isEmpty: () => false,
  write(writer, entry) {
    writer.string(entry.Kind)
    writer.raw(encodeConfigEntry(entry))
  },
  /** Decodes a stored config entry. @throws TypeError for a kind that was added in a later Hanse version */
  read(reader) {
    const kind = reader.string()
    if (!isConfigEntryKind(kind)) throw new TypeError(`unknown kind "${kind}"`)
    return decodeConfigEntry(kind, reader.raw())
  },
  toJson: configEntryToJson,
  fromJson: ServiceDefaults.zero,
}
