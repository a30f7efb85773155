/**
 * Validates a config entry in isolation. check-write.ts validates it against other entries.
 */
import { type ConfigEntry, configEntryName } from '#codec'
import { meshError } from '../errors.ts'
import { getEntryKindDefinition } from './kinds.ts'

export const MAX_ENTRY_NAME_LENGTH = 512
/** Maximum length of a list in an entry, such as routes, splits or sources. */
export const MAX_ENTRY_LIST_ITEMS = 4096

/**
 * Validates a normalized entry.
 *
 * @throws HanseError ENTRY_INVALID, with the same message as in recorded Consul responses
 */
export function validateEntry(entry: ConfigEntry): void {
  for (const problem of problemsOf(entry)) {
    throw meshError('ENTRY_INVALID', { problem, kind: entry.Kind, name: configEntryName(entry) })
  }
}

function* problemsOf(entry: ConfigEntry): Generator<string> {
  if (entry.Kind !== 'mesh' && entry.Kind !== 'proxy-defaults') {
    if (entry.Name === '') yield 'Name is required'
    if (entry.Name.length > MAX_ENTRY_NAME_LENGTH) yield `Name must be ${MAX_ENTRY_NAME_LENGTH} characters or fewer`
  }
  for (const [field, value] of Object.entries(entry)) {
    if (Array.isArray(value) && value.length > MAX_ENTRY_LIST_ITEMS)
      yield `${field} must have ${MAX_ENTRY_LIST_ITEMS} items or fewer`
  }
  yield* getEntryKindDefinition(entry.Kind).problems?.(entry) ?? []
}
