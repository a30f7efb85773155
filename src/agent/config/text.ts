/**
 * Parsed configuration files as plain values. The source position of each key is stored separately from the values.
 */
import type { parseHcl, parseJson } from '#codec'

/** Any value parsed from JSON or HCL. */
export type ParsedConfigValue = ReturnType<typeof parseJson>
/** An object parsed from JSON or HCL. */
export type ParsedConfigObject = ReturnType<typeof parseHcl>

interface Position {
  readonly line: number
  readonly column: number
}

const places = new WeakMap<object, Map<string, Position>>()

/** Parser callback that records the source position of `key` in `holder`. */
export function recordKeyPosition(holder: object, key: string | number, position: Position): void {
  const known = places.get(holder) ?? new Map<string, Position>()
  known.set(String(key), position)
  places.set(holder, known)
}

/** Returns the source position of `key` in `holder`, or undefined for values that were not parsed, such as flags. */
export function keySourcePosition(holder: object, key: string | number): Position | undefined {
  return places.get(holder)?.get(String(key))
}

/** One occurrence of a key in a source file, with its value. */
export interface KeyOccurrence {
  readonly key: string
  readonly value: ParsedConfigValue
  readonly position: Position | undefined
  /** Whether a later duplicate of the key overwrote this value in the parsed object. */
  readonly isReplaced: boolean
}

const replaced = new WeakMap<object, KeyOccurrence[]>()

/** JSON parser callback that saves the value of `key` before a duplicate key overwrites it. */
export function recordDuplicateKey(holder: object, key: string): void {
  const known = replaced.get(holder) ?? []
  known.push({ key, value: Reflect.get(holder, key), position: keySourcePosition(holder, key), isReplaced: true })
  replaced.set(holder, known)
}

/** Returns an object's entries, including every occurrence of duplicate keys. Overwritten values come first. */
export function entriesWithDuplicates(holder: ParsedConfigObject): KeyOccurrence[] {
  const kept = Object.entries(holder).map(([key, value]) => {
    return { key, value, position: keySourcePosition(holder, key), isReplaced: false }
  })
  return [...(replaced.get(holder) ?? []), ...kept]
}
