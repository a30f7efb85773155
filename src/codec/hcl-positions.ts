/**
 * Parsed configuration values, and where a key stood in its text: told beside the value, not inside it.
 *
 * Parsers return plain objects and lists, as decoders expect them, and tell the place of every key and element to whoever
 * asks (`TextSource.notePlace`). So a later check can say `server.hcl:12` about a key it does not like.
 */

/** Longest text that is parsed, in characters. Far above any configuration; the store's largest entry is 512 KB. */
export const MAX_TEXT_CHARACTERS = 4 * 1024 * 1024
/** Most values in one text, whatever their kind: an ACL rule is two. */
export const MAX_TEXT_VALUES = 500_000

/** A parsed configuration value. Integers above 2^53 lose digits, as in every JSON reader for people. */
export type TextValue = string | number | boolean | null | TextValue[] | TextObject
/** An object or block of a configuration text. */
export interface TextObject {
  [key: string]: TextValue
}

/** 1-based; columns count UTF-16 units. */
export interface Position {
  readonly line: number
  readonly column: number
}

/** The file that is parsed, and who is told where its keys stand. */
export interface TextSource {
  /** Named in errors. */
  readonly file: string
  /** Told where each key of an object, and each element of a list, stood. */
  readonly notePlace?: (holder: object, key: string | number, position: Position) => void
  /** Told of a key that a JSON object has again, while it still has the earlier value and place. */
  readonly noteRepeat?: (holder: object, key: string) => void
  /** Errors quote no word of the text. */
  readonly holdsSecrets?: boolean
}

/** Sets an own property whatever its name, `__proto__` included. */
export function setOwn(holder: TextObject, key: string, value: TextValue): void {
  if (key === '__proto__') {
    Object.defineProperty(holder, key, { value, writable: true, enumerable: true, configurable: true })
  } else {
    holder[key] = value
  }
}

/** Own property or undefined, never one of Object's own (`constructor`, `toString`). */
export function getOwn(holder: TextObject, key: string): TextValue | undefined {
  return Object.hasOwn(holder, key) ? holder[key] : undefined
}

/** Says whether a configuration value is an object, and neither a list nor a single value. */
export function isTextObject(value: TextValue | undefined): value is TextObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

export function positionAt(text: string, offset: number): Position {
  let line = 1
  let start = 0
  for (let next = text.indexOf('\n'); next !== -1 && next < offset; next = text.indexOf('\n', next + 1)) {
    line++
    start = next + 1
  }
  return { line, column: offset - start + 1 }
}
