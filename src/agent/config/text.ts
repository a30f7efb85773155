/**
 * Parsed configuration texts as the agent handles them: plain values, and beside them where each key stood.
 */
import type { parseHcl, parseJson } from '#codec'

/** What a JSON or HCL text holds. */
export type TextValue = ReturnType<typeof parseJson>
/** The settings of a JSON or HCL text, with the place of each. */
export type TextObject = ReturnType<typeof parseHcl>

interface Position {
  readonly line: number
  readonly column: number
}

const places = new WeakMap<object, Map<string, Position>>()

/** For the parsers: notes where `key` of `holder` stood. */
export function notePlace(holder: object, key: string | number, position: Position): void {
  const known = places.get(holder) ?? new Map<string, Position>()
  known.set(String(key), position)
  places.set(holder, known)
}

/** Where `key` of `holder` stood; undefined for values that came from no text, such as flags. */
export function positionOf(holder: object, key: string | number): Position | undefined {
  return places.get(holder)?.get(String(key))
}

/** A key with its value, as it stood in a text. */
export interface TextEntry {
  readonly key: string
  readonly value: TextValue
  readonly position: Position | undefined
  /** Whether the same key comes again, so that the parsed object does not have this value. */
  readonly isReplaced: boolean
}

const replaced = new WeakMap<object, TextEntry[]>()

/** For the parser of JSON: keeps the value of `key` that a later one is about to replace. */
export function noteRepeat(holder: object, key: string): void {
  const known = replaced.get(holder) ?? []
  known.push({ key, value: Reflect.get(holder, key), position: positionOf(holder, key), isReplaced: true })
  replaced.set(holder, known)
}

/** The keys of an object; one that was given several times comes as often, the replaced values first. */
export function entriesOf(holder: TextObject): TextEntry[] {
  const kept = Object.entries(holder).map(([key, value]) => {
    return { key, value, position: positionOf(holder, key), isReplaced: false }
  })
  return [...(replaced.get(holder) ?? []), ...kept]
}
