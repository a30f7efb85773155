/**
 * Builds the datacenter's initial config entries from `config_entries.bootstrap`. An invalid entry is a configuration
 * error.
 */
import { isDeepStrictEqual } from 'node:util'
import { errorMessageOf } from '#base'
import { CONFIG_ENTRY_SCHEMAS, type ConfigEntry, configEntryName, findRepeatedKeys } from '#codec'
import { decodeEntryValue, findNoEffectWarnings, normalizeAndHashEntry, validateEntry } from '#mesh'
import { type ConfigProblems, configError } from './errors.ts'
import type { ConfigTreeReader } from './read.ts'

/** Maximum number of bootstrap config entries. This is a sanity limit, far above any realistic configuration. */
export const MAX_BOOTSTRAP_CONFIG_ENTRIES = 1000

/** Returns the bootstrap config entries. Errors are added to `problems`. */
export function buildConfigEntries(
  reader: ConfigTreeReader,
  problems: ConfigProblems,
  warnings: string[],
): readonly ConfigEntry[] {
  const key = 'config_entries.bootstrap'
  const fault = (problem: string) => {
    problems.add(configError('CONFIG_INVALID_VALUE', { key, place: reader.place(key), problem }))
    return []
  }
  const given = reader.get(key)
  if (given === undefined) return []
  // A single HCL block is treated as a one-element list.
  const list = Array.isArray(given) ? given : [given]
  if (list.length > MAX_BOOTSTRAP_CONFIG_ENTRIES)
    return fault(`there are ${list.length} entries, but the limit is ${MAX_BOOTSTRAP_CONFIG_ENTRIES}`)
  const earlier = new Map<string, ConfigEntry>()
  return list.flatMap((value, index) => {
    try {
      // Earlier releases start with such an entry, so an error would stop the server in an upgrade.
      const entry = decodeEntryValue(value, undefined, (conflict) => {
        warnings.push(`"${key}", config entry ${index + 1}: ${conflict}, and only the last value applies`)
      })
      validateEntry(normalizeAndHashEntry(entry))
      for (const each of findNoEffectWarnings(entry)) warnings.push(`"${key}", config entry ${index + 1}: ${each}`)
      const path = `${key}[${entry.Kind}/${configEntryName(entry)}]`
      const isRepeated = !isDeepStrictEqual(earlier.get(path) ?? entry, entry)
      earlier.set(path, entry)
      for (const each of isRepeated ? [path] : findRepeatedKeys(value, CONFIG_ENTRY_SCHEMAS[entry.Kind], path))
        problems.repeatedKeys.push({ key: each, place: reader.place(key) })
      return [entry]
    } catch (error) {
      return fault(`config entry ${index + 1}: ${errorMessageOf(error)}`)
    }
  })
}
