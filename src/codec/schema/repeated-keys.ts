/**
 * Finds the keys that a document sets more than once, to different values. A decoder keeps only the last value, so the
 * document could lose a deny, or combine one rule's subject with another rule's action.
 *
 * A struct's keys are the same in any spelling. A map's keys are compared exactly, across all blocks that are merged
 * into the map. Repeated HCL blocks that form a list lose nothing.
 */
import { isDeepStrictEqual } from 'node:util'
import { writtenEntries } from '../hcl/written-entries.ts'
import { normalizeKey } from './key-spellings.ts'
import type { Kind, KindStructure } from './kind.ts'

const MAX_REPEATED_KEYS = 10

/**
 * Returns the paths of the first repeated keys, such as `Sources[0].Action`.
 *
 * @param document - from `parseHcl()` or `parseJson()`; other parsers forget repetitions in the same spelling
 * @param kind - the document's schema, if it has one
 */
export function findRepeatedKeys(document: unknown, kind?: Kind<unknown>, root = ''): readonly string[] {
  const found = new Set<string>()
  const visit = (value: unknown, inside: KindStructure | undefined, path: string): void => {
    if (typeof value !== 'object' || value === null) return
    const mapItem = inside && 'map' in inside ? inside.map : undefined
    const listItem = inside && 'list' in inside ? inside.list : undefined
    const fields = inside && 'fields' in inside ? fieldsByKey(inside.fields) : undefined
    if (Array.isArray(value) && !mapItem) {
      for (const [at, item] of value.entries()) visit(item, listItem ? listItem.inside : inside, `${path}[${at}]`)
    } else if (listItem) visit(value, listItem.inside, path)
    else {
      const earlier = new Map<string, unknown>()
      for (const entry of [value].flat().flatMap(writtenEntries)) {
        if (found.size >= MAX_REPEATED_KEYS) return
        const key = fields ? normalizeKey(entry.key) : entry.key
        const at = path === '' ? entry.key : `${path}.${entry.key}`
        if (key !== COMMENT_KEY && earlier.has(key) && !isDeepStrictEqual(earlier.get(key), entry.value)) found.add(at)
        else visit(entry.value, (mapItem ?? fields?.get(key))?.inside, at)
        earlier.set(key, entry.value)
      }
    }
  }
  visit(document, kind?.inside, root)
  return [...found]
}

/** The customary key for a comment in JSON. */
const COMMENT_KEY = '//'
const knownFields = new WeakMap<object, ReadonlyMap<string, Kind<unknown>>>()

function fieldsByKey(fields: Readonly<Record<string, Kind<unknown>>>): ReadonlyMap<string, Kind<unknown>> {
  const byKey =
    knownFields.get(fields) ??
    new Map(Object.entries(fields).map(([name, kind]) => [normalizeKey(kind.traits?.jsonName ?? name), kind]))
  knownFields.set(fields, byKey)
  return byKey
}
