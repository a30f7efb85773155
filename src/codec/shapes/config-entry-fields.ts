/**
 * Field codecs for config entries: strict in msgpack, lenient when reading JSON.
 *
 * Users write entries in JSON and HCL, in CamelCase or snake_case, with numbers as strings and a single block in place
 * of a list, and Consul accepts all of these. Errors are collected rather than thrown, so that a user can fix a file in
 * one pass. The msgpack encoding and the JSON output are the same as in schema.ts.
 */
import { formatDuration, type Nanoseconds, parseNanoseconds } from '#base'
import { codecError } from '../errors.ts'
import { goJsonError } from '../json/go-json-errors.ts'
import type { MsgpackValue } from '../msgpack/msgpack-value.ts'
import { findConflictingSpellings, normalizeKey } from '../schema/key-spellings.ts'
import { type JsonReadOptions, type Kind, setPropertySafely } from '../schema/kind.ts'
import * as schema from '../schema/schema.ts'

/** Decoding problems, with their paths: unknown keys and invalid values. */
export interface DecodeProblems {
  readonly unknown: string[]
  readonly errors: string[]
  /** Fields with different values in two spellings. Not among `errors`, because stored values must stay usable. */
  readonly conflicts: string[]
  /** Numbers that would lose a fraction. Not among `errors` either. */
  readonly fractions: string[]
}

/** Returns empty lists for a decoder to fill. */
export const newDecodeProblems = (): DecodeProblems => ({ unknown: [], errors: [], conflicts: [], fractions: [] })

/**
 * Read options that make the codecs in this file collect decoding problems and continue, instead of throwing at the
 * first problem.
 */
export interface LenientReadOptions extends JsonReadOptions {
  readonly problems: DecodeProblems
  /** The structs in the lists that have been read so far. */
  listedStructs?: number
}

/**
 * More structs than fit into a stored entry. The JSON reader's limit on objects does not cover them, because `null` or a
 * number also decodes to a whole struct.
 */
const MAX_LISTED_STRUCTS = 65_536

function report(options: JsonReadOptions, text: string): void {
  if (isLenient(options)) options.problems.errors.push(text)
  else throw goJsonError('JSON_DECODE', { problem: text })
}

function isLenient(options: JsonReadOptions): options is LenientReadOptions {
  return 'problems' in options
}

function lenient<T>(kind: Kind<T>, read: (json: unknown, path: string, options: JsonReadOptions) => T): Kind<T> {
  return { ...kind, fromJson: (json, path, options) => (isNullish(json) ? kind.zero() : read(json, path, options)) }
}

function isNullish(json: unknown): json is null | undefined {
  return json === null || json === undefined
}

type Scalar = string | number | bigint | boolean
const isScalar = (json: unknown): json is Scalar => json !== null && typeof json !== 'object' && json !== undefined

function unconvertible(options: JsonReadOptions, path: string, wanted: string, json: unknown): void {
  const got = Array.isArray(json) ? '[]interface {}' : isScalar(json) ? goType(json) : 'map[string]interface {}'
  report(options, `'${path}' expected type '${wanted}', got unconvertible type '${got}'`)
}

function goType(json: Scalar): string {
  return typeof json === 'boolean' ? 'bool' : typeof json === 'string' ? 'string' : 'float64'
}

function unparsable(options: JsonReadOptions, path: string, as: string, call: string, text: string): void {
  report(options, `cannot parse '${path}' as ${as}: strconv.${call}: parsing ${JSON.stringify(text)}: invalid syntax`)
}

/** A string. Numbers and booleans are converted. */
export const text: Kind<string> = lenient(schema.string, (json, path, options) => {
  if (!isScalar(json)) unconvertible(options, path, 'string', json)
  else return typeof json === 'boolean' ? (json ? '1' : '0') : String(json)
  return ''
})

const TRUE = new Set(['1', 't', 'T', 'TRUE', 'true', 'True'])
const FALSE = new Set(['', '0', 'f', 'F', 'FALSE', 'false', 'False'])

export const lenientBool: Kind<boolean> = lenient(schema.bool, (json, path, options) => {
  if (typeof json === 'string') {
    if (!TRUE.has(json) && !FALSE.has(json)) unparsable(options, path, 'bool', 'ParseBool', json)
    return TRUE.has(json)
  }
  if (isScalar(json)) return typeof json === 'boolean' ? json : Number(json) !== 0
  unconvertible(options, path, 'bool', json)
  return false
})

function readNumber(json: unknown, path: string, options: JsonReadOptions, type: string, call: string): number {
  if (typeof json === 'string') {
    const number = json.trim() === '' ? Number.NaN : Number(json)
    if (!Number.isNaN(number)) return number
    unparsable(options, path, type.startsWith('float') ? 'float' : type, call, json)
    return 0
  }
  if (isScalar(json)) return Number(json)
  unconvertible(options, path, type, json)
  return 0
}

/** Reports a fraction, because cutting it off would turn a rate of 0.5 into 0, which means no limit. */
function readInteger(json: unknown, path: string, options: JsonReadOptions, type: string, call: string): number {
  const number = readNumber(json, path, options, type, call)
  if (Number.isInteger(number) || !Number.isFinite(number)) return number
  const problem = `cannot parse '${path}' as ${type}: ${number} is not a whole number`
  if (isLenient(options)) options.problems.fractions.push(problem)
  else report(options, problem)
  return Math.trunc(number)
}

export const lenientInt: Kind<number> = lenient(schema.int, (json, path, options) => {
  const number = readInteger(json, path, options, 'int', 'ParseInt')
  if (Number.isSafeInteger(number)) return number
  report(options, `cannot parse '${path}' as int: ${String(json)} is out of range`)
  return 0
})

export const lenientUint: Kind<number> = lenient(schema.uint, (json, path, options) => {
  const number = readInteger(json, path, options, 'uint', 'ParseUint')
  if (Number.isSafeInteger(number) && number >= 0) return number
  report(options, `cannot parse '${path}', ${String(json)} overflows uint`)
  return 0
})

/** A Raft-style index such as `ModifyIndex`, clamped at 2^53. */
export const lenientRaftIndex: Kind<number> = { ...lenientUint, read: schema.clampedInt.read }

/** A full 64-bit unsigned integer, as needed for hashes. */
export const lenientUint64: Kind<number | bigint> = lenient(schema.uint64, (json, path, options) =>
  typeof json === 'bigint' && json >= 0n ? json : lenientUint.fromJson(json, path, options),
)

/** 32-bit floats: five bytes on the wire, the shortest decimal in JSON. */
export const float32: Kind<number> = {
  ...lenient(schema.float, (json, path, options) => {
    const number = Math.fround(readNumber(json, path, options, 'float32', 'ParseFloat'))
    if (Number.isFinite(number)) return number
    report(options, `cannot parse '${path}' as float32: ${String(json)} is out of range`)
    return 0
  }),
  kindName: 'float32',
  write: (writer, value) => {
    const encoded = Buffer.alloc(5)
    encoded[0] = 0xca
    encoded.writeFloatBE(value, 1)
    writer.append(encoded)
  },
  toJson: shortestFloat32,
}

/**
 * Returns the shortest decimal that rounds to the same 32-bit float as `value`: 100.001 rather than 100.00099945068359.
 */
export function shortestFloat32(value: number): number {
  for (let digits = 1; digits < 9; digits++) {
    const short = Number(value.toPrecision(digits))
    if (Math.fround(short) === Math.fround(value)) return short
  }
  return value
}

function readDuration(json: unknown, path: string, options: JsonReadOptions): Nanoseconds {
  if (typeof json !== 'string') {
    const ns = typeof json === 'bigint' ? json : readInteger(json, path, options, 'time.Duration', 'ParseInt')
    if (ns >= -(2 ** 63) && ns < 2 ** 63) return ns
    report(options, `cannot parse '${path}' as time.Duration: ${String(json)} is out of range`)
    return 0
  }
  const ns = parseNanoseconds(json)
  if (ns !== undefined) return ns
  const problem = /^[+-]?\d+(\.\d*)?$/.test(json) ? 'missing unit in' : 'invalid'
  report(options, `error decoding '${path}': time: ${problem} duration ${JSON.stringify(json)}`)
  return 0
}

/** A duration: nanoseconds on the wire, "5s" in JSON; left out of JSON when zero. */
export const duration: Kind<Nanoseconds> = {
  ...lenient(schema.int64, readDuration),
  kindName: 'duration',
  toJson: formatDuration,
  traits: { jsonOmitEmpty: true },
}
/**
 * A duration that is a number of nanoseconds both on the wire and in JSON. Consul's JSON uses this form for some
 * fields.
 */
export const numericDurationNs: Kind<Nanoseconds> = { ...lenient(schema.int64, readDuration), kindName: 'duration' }

export const lenientTime: Kind<string> = lenient(schema.time, (json, path, options) => {
  try {
    return schema.time.fromJson(json, path, options)
  } catch {
    report(options, `error decoding '${path}': not an RFC 3339 time`)
    return schema.ZERO_TIME
  }
})

/** Omits a field from JSON when it is empty. */
export const omitEmpty = <T>(kind: Kind<T>): Kind<T> => schema.jsonOmitEmpty(kind)

/** A list. A single value is accepted as a list of one. */
export function list<T>(item: Kind<T>): Kind<readonly T[] | null> {
  return lenient(schema.list(item), (json, path, options) => {
    const items: readonly unknown[] = Array.isArray(json) ? json : [json]
    if (isLenient(options) && item.inside !== undefined) {
      options.listedStructs = (options.listedStructs ?? 0) + items.length
      if (options.listedStructs > MAX_LISTED_STRUCTS) {
        report(options, `'${path}' exceeds the limit of ${MAX_LISTED_STRUCTS} objects in one value`)
        return null
      }
    }
    return items.map((entry, index) => item.fromJson(entry, `${path}[${index}]`, options))
  })
}

/** A map. A list of maps (repeated HCL blocks) is merged. */
export function map<T>(item: Kind<T>): Kind<Readonly<Record<string, T>> | null> {
  return lenient(schema.map(item), (json, path, options) => {
    const out: Record<string, T> = {}
    for (const part of Array.isArray(json) ? json : [json]) {
      if (!isObject(part)) {
        report(options, `'${path}' expected a map, got '${isScalar(part) ? goType(part) : 'slice'}'`)
        continue
      }
      for (const [key, entry] of Object.entries(part)) {
        setPropertySafely(out, key, item.fromJson(entry, `${path}[${key}]`, options))
      }
    }
    return out
  })
}

function isObject(json: unknown): json is Readonly<Record<string, unknown>> {
  return typeof json === 'object' && json !== null && !Array.isArray(json)
}

/** A struct that is decoded leniently from JSON. List the fields in JSON order. */
export function lenientStruct<F extends Readonly<Record<string, Kind<unknown>>>>(
  name: string,
  declared: F,
): schema.Struct<schema.StructValue<F>> {
  const base = schema.struct(name, declared)
  const byKey = new Map(
    Object.entries(base.fields)
      .filter(([, kind]) => kind.traits?.json !== false)
      .map(([field, kind]) => [normalizeKey(kind.traits?.jsonName ?? field), { field, kind }]),
  )
  const read: typeof base.fromJson = (json, path, options) => {
    const given = Array.isArray(json) && json.length === 1 ? json[0] : json
    if (isNullish(given)) return base.zero()
    if (!isObject(given)) {
      report(options, `'${path}' expected a map, got '${Array.isArray(given) ? 'slice' : typeof given}'`)
      return base.zero()
    }
    const out: Record<string, unknown> = {}
    for (const [key, member] of Object.entries(given)) {
      const at = path === '' ? key : `${path}.${key}`
      const found = byKey.get(normalizeKey(key))
      if (found) out[found.field] = found.kind.fromJson(member, at, options)
      else if (isLenient(options)) options.problems.unknown.push(at)
      else if (options.unknownKeys === 'refuse') throw codecError('JSON_UNKNOWN_FIELD', { field: key })
    }
    if (isLenient(options) && Object.keys(out).length < Object.keys(given).length) {
      for (const conflict of findConflictingSpellings(given, path)) options.problems.conflicts.push(conflict)
    }
    return base.of(out as Partial<schema.StructValue<F>>)
  }
  return { ...base, fromJson: read }
}

/** A schemaless map, such as user-supplied Envoy configuration. */
export const opaqueMap: Kind<Readonly<Record<string, MsgpackValue>> | null> = lenient(
  schema.map(schema.any),
  (json, path, options) => {
    const given: unknown = Array.isArray(json) && json.length === 1 ? json[0] : json
    if (isObject(given)) return schema.map(schema.any).fromJson(withoutNull(given), path, options)
    report(options, `'${path}' expected a map, got '${Array.isArray(given) ? 'slice' : typeof given}'`)
    return null
  },
)

/** Drops nulls, because a nil inside an opaque map makes Consul 1.21 panic. Also converts integers to floats. */
function withoutNull(json: unknown): unknown {
  if (typeof json === 'bigint') return Number(json)
  if (Array.isArray(json)) return json.filter((item) => !isNullish(item)).map(withoutNull)
  if (!isObject(json)) return json
  const out: Record<string, unknown> = {}
  for (const [key, member] of Object.entries(json)) {
    if (!isNullish(member)) setPropertySafely(out, key, withoutNull(member))
  }
  return out
}

/**
 * Codec for a config entry's `Kind` field. The field appears in JSON and, for most kinds, in msgpack. Some clients
 * leave it empty in msgpack.
 */
export function constant<K extends string>(value: K): Kind<K> {
  return {
    kindName: 'string',
    zero: () => value,
    isEmpty: () => false,
    write: (writer) => writer.string(value),
    read: (reader) => {
      if (!reader.nil()) reader.string()
      return value
    },
    toJson: () => value,
    fromJson: () => value,
  }
}
