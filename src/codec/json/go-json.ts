/**
 * JSON encoding and decoding compatible with Go's encoding/json, which Consul's clients send and expect.
 *
 * Encoding escapes `<`, `>`, `&`, U+2028 and U+2029, writes a BigInt as a number, bytes as base64 and a `Map` with
 * sorted keys, and omits `undefined` members. Decoding reports errors in Go's wording. Values are untyped here;
 * schema.ts converts them to typed values.
 */

import { documentParseError } from '../hcl/hcl-errors.ts'
import {
  type DocumentSource,
  type DocumentValue,
  MAX_DOCUMENT_CHARACTERS,
  MAX_DOCUMENT_VALUES,
  sourcePositionAtOffset,
} from '../hcl/hcl-positions.ts'
import { goJsonError } from './go-json-errors.ts'
import { JsonSyntaxError, type JsonValue, MAX_JSON_DEPTH, MAX_JSON_OBJECTS, readJson } from './go-json-reader.ts'

export { goJsonError }

export interface GoJsonOptions {
  /** Indentation per level, for `?pretty` (four spaces) and the CLI. Output is compact if unset. */
  readonly indent?: string
}

/** Maximum encoding depth, so that a cycle fails with an error instead of a stack overflow. */
export const MAX_ENCODE_DEPTH = 1000

/**
 * Encodes a value as Go does.
 *
 * @throws HanseError JSON_ENCODE for NaN, infinities, functions, symbols and cyclic values
 */
export function encodeGoJson(value: unknown, options: GoJsonOptions = {}): string {
  const plain = isPlain(value, 0) ? JSON.stringify(value, null, options.indent) : undefined
  if (plain !== undefined && plain.search(LONE_SURROGATE) === -1) return plain.replace(HTML, escaped)
  return write(value, options.indent ?? '', options.indent === undefined ? '' : '\n', 0)
}

const HTML = /[<>&\u2028\u2029]/g
/**
 * Matches a lone surrogate in the output of JSON.stringify. JSON.stringify escapes lone surrogates, whereas Go writes
 * U+FFFD. An escaped backslash followed by `u` can cause a false positive.
 */
const LONE_SURROGATE = /\\ud[89a-f]/

function escaped(char: string): string {
  return `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`
}

/**
 * Whether a value can be encoded with JSON.stringify, which is several times faster and, apart from escapes, gives the
 * same text as Go. False for BigInt, bytes, maps, −0, infinities and class instances, where the output would differ.
 */
function isPlain(value: unknown, depth: number): boolean {
  switch (typeof value) {
    case 'string':
    case 'boolean':
      return true
    case 'undefined':
      return depth > 0
    case 'number':
      return Number.isFinite(value) && !Object.is(value, -0)
    case 'object':
      break
    default:
      return false
  }
  if (value === null) return true
  if (depth > MAX_PLAIN_DEPTH) return false
  if (Array.isArray(value)) return value.every((item) => isPlain(item, depth + 1))
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype !== Object.prototype && prototype !== null) return false
  for (const key in value) {
    if (!isPlain(Reflect.get(value, key), depth + 1)) return false
  }
  return !('toJSON' in value)
}
const MAX_PLAIN_DEPTH = 100

function write(value: unknown, indent: string, newline: string, depth: number): string {
  if (value === null || value === undefined) return 'null'
  switch (typeof value) {
    case 'string':
      return quoteGoJsonString(value)
    case 'number':
      if (!Number.isFinite(value)) throw goJsonError('JSON_ENCODE', { value: goNumberName(value) })
      return Object.is(value, -0) ? '-0' : String(value)
    case 'bigint':
    case 'boolean':
      return String(value)
    case 'object':
      break
    default:
      throw goJsonError('JSON_ENCODE', { value: typeof value })
  }
  if (depth > MAX_ENCODE_DEPTH) throw goJsonError('JSON_ENCODE', { value: `nested deeper than ${MAX_ENCODE_DEPTH}` })
  if (value instanceof Uint8Array) {
    return `"${Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString('base64')}"`
  }
  const isList = Array.isArray(value)
  const parts: string[] = []
  if (isList) {
    for (const item of value) parts.push(write(item, indent, newline, depth + 1))
  } else {
    const colon = newline === '' ? ':' : ': '
    for (const [key, member] of members(value)) {
      if (member !== undefined)
        parts.push(`${quoteGoJsonString(key)}${colon}${write(member, indent, newline, depth + 1)}`)
    }
  }
  const [open, close] = isList ? '[]' : '{}'
  if (parts.length === 0) return `${open}${close}`
  const inner = newline + indent.repeat(newline === '' ? 0 : depth + 1)
  const outer = newline + indent.repeat(newline === '' ? 0 : depth)
  return `${open}${inner}${parts.join(`,${inner}`)}${outer}${close}`
}

function members(value: object): Iterable<[string, unknown]> {
  if (!(value instanceof Map)) return Object.entries(value)
  const entries: [string, unknown][] = [...value].map(([key, member]) => [String(key), member])
  return entries.sort(([left], [right]) => Buffer.compare(Buffer.from(left), Buffer.from(right)))
}

const NEEDS_ESCAPE = /["\\<>&\x00-\x1f\u2028\u2029]|[\ud800-\udfff]/
const ESCAPED = /["\\<>&\x00-\x1f\u2028\u2029]/g
const SHORT: Readonly<Record<string, string>> = {
  '"': '\\"',
  '\\': '\\\\',
  '\b': '\\b',
  '\f': '\\f',
  '\n': '\\n',
  '\r': '\\r',
  '\t': '\\t',
}

/** Quotes a string as Go does. A lone surrogate becomes U+FFFD, written `\ufffd`. */
export function quoteGoJsonString(text: string): string {
  if (!NEEDS_ESCAPE.test(text)) return `"${text}"`
  const safe = text.replace(ESCAPED, (char) => SHORT[char] ?? escaped(char))
  return `"${safe.isWellFormed() ? safe : safe.replace(/\p{Cs}/gu, '\\ufffd')}"`
}

function goNumberName(value: number): string {
  if (Number.isNaN(value)) return 'NaN'
  return value > 0 ? '+Inf' : '-Inf'
}

/**
 * Parses a request body.
 *
 * @param maxObjects - maximum objects and lists; may be unlimited for a response from a trusted server
 * @returns plain values, with integers beyond 2^53 as BigInt
 * @throws HanseError JSON_DECODE with Go's message: `EOF` for an empty body, `unexpected EOF` for a truncated body,
 *   `invalid character 'b' looking for beginning of object key string`, …
 */
export function parseGoJson(text: string, maxObjects = MAX_JSON_OBJECTS): JsonValue {
  const quick = parseFastPath(text, maxObjects)
  if (quick !== undefined) return quick
  try {
    return readJson(text, { empty: 'EOF', truncated: 'unexpected EOF', bigIntegers: true, maxObjects })
  } catch (thrown) {
    if (!(thrown instanceof JsonSyntaxError)) throw thrown
    throw goJsonError('JSON_DECODE', { problem: thrown.message })
  }
}

/** Matches input that Go parses differently from JSON.parse: integers that may exceed 2^53, and surrogates. */
const NEEDS_STRICT_PARSER = /\d{16}|\\u[dD]/

/**
 * Fast path: parses with JSON.parse, which is five times faster.
 *
 * @returns undefined if the strict parser could give a different result (limits, errors, unusual values)
 */
function parseFastPath(text: string, maxObjects: number): JsonValue | undefined {
  if (
    NEEDS_STRICT_PARSER.test(text) ||
    !text.isWellFormed() ||
    !isWithinObjectLimit(text, Math.min(maxObjects, MAX_JSON_DEPTH))
  ) {
    return undefined
  }
  try {
    const value: JsonValue = JSON.parse(text)
    return value
  } catch {
    return undefined
  }
}

/**
 * Whether a text has at most `limit` objects and lists. Brackets inside strings are counted too, so this can
 * overestimate.
 */
function isWithinObjectLimit(text: string, limit: number): boolean {
  let count = 0
  for (const bracket of ['{', '[']) {
    for (let at = text.indexOf(bracket); at !== -1; at = text.indexOf(bracket, at + 1)) {
      if (++count > limit) return false
    }
  }
  return true
}

/**
 * Parses a JSON configuration file.
 *
 * @throws HanseError JSON_SYNTAX with file, line and column; TEXT_TOO_LARGE
 */
export function parseJson(text: string, source: DocumentSource): DocumentValue {
  const body = text.charCodeAt(0) === 0xfeff ? text.slice(1) : text
  if (body.length > MAX_DOCUMENT_CHARACTERS) {
    throw documentParseError('TEXT_TOO_LARGE', { file: source.file, size: body.length, limit: MAX_DOCUMENT_CHARACTERS })
  }
  try {
    return withoutBigInt(
      readJson(body, {
        empty: 'the text is empty',
        truncated: 'unexpected end of JSON input',
        bigIntegers: false,
        maxObjects: MAX_DOCUMENT_VALUES,
        recordsEntries: true,
      }),
    )
  } catch (thrown) {
    if (!(thrown instanceof JsonSyntaxError)) throw thrown
    throw documentParseError('JSON_SYNTAX', {
      file: source.file,
      ...sourcePositionAtOffset(body, thrown.offset),
      problem: thrown.message,
    })
  }
}

/** Narrows the type: with `bigIntegers: false` the parser returns no BigInt. */
function withoutBigInt(value: JsonValue): DocumentValue {
  return value as DocumentValue
}
