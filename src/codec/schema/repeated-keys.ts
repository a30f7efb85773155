/**
 * Finds the keys that a document sets more than once, to different values. A decoder keeps only the last value, so the
 * document could lose a deny, or combine one rule's subject with another rule's action.
 *
 * The keys of a struct or `settingsMap` are the same in any spelling. Other maps' keys are compared exactly, across all
 * blocks that are merged into the map. Repeated HCL blocks that form a list lose nothing.
 */
import { isDeepStrictEqual } from 'node:util'
import { writtenEntries } from '../hcl/written-entries.ts'
import { parseJson } from '../json/go-json.ts'
import { normalizeKey } from './key-spellings.ts'
import type { Kind, KindStructure } from './kind.ts'

const MAX_REPEATED_KEYS = 10
/** An escape hatch is JSON in a string, and can hold a listener's RBAC filter or a cluster's TLS validation. */
const ESCAPE_HATCH = /^envoy_?\w{1,40}json$/i
/** Validation reports invalid escape hatches. Here, each costs an exception. */
const MAX_INVALID_ESCAPE_HATCHES = 10

/**
 * Returns the paths of the first repeated keys, such as `Sources[0].Action`.
 *
 * @param document - from `parseHcl()` or `parseJson()`; other parsers forget repetitions in the same spelling
 * @param kind - the document's schema, if it has one
 */
export function findRepeatedKeys(document: unknown, kind?: Kind<unknown>, root = ''): readonly string[] {
  const found: string[] = []
  let invalidHatches = 0
  let isInHatch = false
  const visitEscapeHatch = (text: string, path: string): void => {
    if (isInHatch || invalidHatches >= MAX_INVALID_ESCAPE_HATCHES) return
    isInHatch = true
    try {
      // Some take comma-separated objects.
      for (const each of [parseJson(`[${text}]`, { file: '' })].flat()) visit(each, undefined, path)
    } catch {
      invalidHatches++
    }
    isInHatch = false
  }
  const visit = (value: unknown, inside: KindStructure | undefined, path: string): void => {
    if (typeof value !== 'object' || value === null) return
    const mapItem = inside && 'map' in inside ? inside.map : undefined
    const listItem = inside && 'list' in inside ? inside.list : undefined
    const fields = inside && 'fields' in inside ? fieldsByKey(inside.fields) : undefined
    const ignoresSpelling = inside && 'map' in inside ? inside.ignoresSpelling : fields !== undefined
    if (Array.isArray(value) && !mapItem) {
      for (const [at, item] of value.entries()) visit(item, listItem ? listItem.inside : inside, `${path}[${at}]`)
    } else if (listItem) visit(value, listItem.inside, path)
    else {
      const earlier = new Map<string, unknown>()
      for (const entry of [value].flat().flatMap(writtenEntries)) {
        if (found.length >= MAX_REPEATED_KEYS) return
        const key = ignoresSpelling ? normalizeKey(entry.key) : entry.key
        const at = path === '' ? entry.key : `${path}.${entry.key}`
        if (key !== COMMENT_KEY && earlier.has(key) && !isDeepStrictEqual(earlier.get(key), entry.value)) found.push(at)
        else if (typeof entry.value === 'string' && ESCAPE_HATCH.test(key)) visitEscapeHatch(entry.value, at)
        else visit(entry.value, (mapItem ?? fields?.get(key))?.inside, at)
        earlier.set(key, entry.value)
      }
    }
  }
  visit(document, kind?.inside, root)
  return [...new Set(found)]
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
