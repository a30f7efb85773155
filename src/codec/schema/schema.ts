/**
 * Struct schemas: the fields of a type, how each is encoded in msgpack and JSON, and when it is omitted.
 *
 * The msgpack codec, the JSON codec and the TypeScript type are all derived from one schema. Fields are declared in the
 * order of Consul's JSON; on the wire they are sorted by name, as Consul agents send them. Anything that Go may send as
 * nil (lists, maps, byte strings, pointers) is `null` here, because nil and empty encode differently in both msgpack
 * and JSON.
 *
 * Source: docs/protocol/gossip.md §1 (reading rules), docs/protocol/rpc.md §4.
 */
import { lazy } from '#base'
import { codecError } from '../errors.ts'
import { type MsgpackLimits, MsgpackReader, type UndecodableRecordHandler } from '../msgpack/msgpack-reader.ts'
import { MsgpackWriter } from '../msgpack/msgpack-writer.ts'
import {
  checkNestingDepth,
  type FieldEncodingOptions,
  type Json,
  type JsonReadOptions,
  type Kind,
  throwJsonTypeError,
} from './kind.ts'

export type { FieldEncodingOptions, Infer, Json, JsonReadOptions, Kind } from './kind.ts'
export { any } from './kind-any.ts'
export { list, map, pointer } from './kind-containers.ts'
export { bool, bytes, clampedInt, float, int, int64, string, uint, uint64 } from './kind-scalars.ts'
export { time, timeFromBytes, timeToBytes, ZERO_TIME } from './kind-time.ts'

function withTraits<T>(kind: Kind<T>, traits: FieldEncodingOptions): Kind<T> {
  return { ...kind, traits: { ...kind.traits, ...traits } }
}

/** Omits a field from msgpack when it is empty. */
export const wireOmitEmpty = <T>(kind: Kind<T>): Kind<T> => withTraits(kind, { wireOmitEmpty: true })
/** Omits a field from JSON when it is empty. */
export const jsonOmitEmpty = <T>(kind: Kind<T>): Kind<T> => withTraits(kind, { jsonOmitEmpty: true })
/** Gives a field a different name in JSON. */
export const jsonName = <T>(name: string, kind: Kind<T>): Kind<T> => withTraits(kind, { jsonName: name })
/** Marks a field that appears only in msgpack. */
export const wireOnly = <T>(kind: Kind<T>): Kind<T> => withTraits(kind, { json: false })
/** Marks a field that appears only in JSON. */
export const jsonOnly = <T>(kind: Kind<T>): Kind<T> => withTraits(kind, { wire: false })

const isOmittedWhenEmpty = (kind: Kind<unknown>): boolean => kind.traits?.wireOmitEmpty === true

function encodedName(field: string): Uint8Array {
  const writer = new MsgpackWriter()
  writer.string(field)
  return writer.finish()
}

type Fields = Readonly<Record<string, Kind<unknown>>>
/** The object type that a set of fields describes. */
export type StructValue<F> = { readonly [K in keyof F]: F[K] extends Kind<infer T> ? T : never }

/** The schema of an object. `of()` creates an instance, with zero values for omitted fields. */
export interface Struct<T> extends Kind<T> {
  readonly fields: Readonly<Record<string, Kind<unknown>>>
  of(given?: Partial<T>): T
}

/**
 * Computes a struct's msgpack layout: its fields sorted by name.
 *
 * @param zeros - the zero value of each field
 */
function wireForm(fields: Fields, zeros: Readonly<Record<string, unknown>>) {
  const all = Object.entries(fields)
    .filter(([, kind]) => kind.traits?.wire !== false)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([field, kind], place) => ({
      field,
      kind,
      place,
      name: encodedName(field),
      zero: zeros[field],
      empty: encode(kind, zeros[field]),
      optional: isOmittedWhenEmpty(kind),
    }))
  const byName = new Map(all.map((entry) => [entry.field, entry]))
  return { all, byName, alwaysSent: all.every(({ optional }) => !optional) }
}

/** Computes a struct's JSON layout: its fields in declaration order, with case-insensitive lookup. */
function jsonForm(fields: Fields) {
  const all = Object.entries(fields)
    .filter(([, kind]) => kind.traits?.json !== false)
    .map(([field, kind]) => ({ field, kind, name: kind.traits?.jsonName ?? field }))
  return { all, byName: new Map(all.map((entry) => [entry.name.toLowerCase(), entry])) }
}

/** Declares a struct. List the fields in JSON order; on the wire they are sorted by name. */
export function struct<F extends Fields>(name: string, declared: F): Struct<StructValue<F>> {
  type T = StructValue<F>
  // Widening the type is safe: each field's codec is looked up by field name, so it always matches the field's value.
  const fields: Fields = declared
  const entries = Object.entries(fields)
  // Copying a template is faster than building each record. All records share the template's values, so those values
  // must not be mutated.
  const template = lazy(() => {
    const values = Object.fromEntries(entries.map(([field, kind]) => [field, Object.freeze(kind.zero())]))
    // Return a spread copy: V8 stores an object built key by key in dictionary mode, which would make the template a
    // hundred times slower to copy.
    return { ...values }
  })
  // Computed lazily, because a process declares hundreds of struct types and uses only a few.
  const wire = lazy(() => wireForm(fields, template()))
  const json = lazy(() => jsonForm(fields))

  const typed = (record: Record<string, unknown>): T => record as T
  // Avoid `{ ...template() }`: all types share this call site, and V8's spread is fast only when monomorphic.
  const newRecord = (): Record<string, unknown> => Object.assign({}, template())
  const untyped = (value: T): Readonly<Record<string, unknown>> => value as Readonly<Record<string, unknown>>

  return {
    kindName: name,
    fields,
    inside: { fields },
    of: (given) => typed(Object.assign(newRecord(), given)),
    zero: () => typed(newRecord()),
    isEmpty: (value) => entries.every(([field, kind]) => kind.isEmpty(untyped(value)[field])),
    write: (writer, value) => {
      const record = untyped(value)
      const { all, alwaysSent } = wire()
      const sent = alwaysSent
        ? all
        : all.filter(({ field, kind, optional }) => !(optional && kind.isEmpty(record[field])))
      writer.mapHeader(sent.length)
      for (const { field, kind, name: encoded, zero, empty } of sent) {
        writer.appendShort(encoded)
        if (Object.is(record[field], zero)) writer.appendShort(empty)
        else kind.write(writer, record[field])
      }
    },
    read: (reader, depth) => {
      reader.countRecord()
      const out = newRecord()
      if (reader.nil()) return typed(out)
      checkNestingDepth(reader, depth)
      const count = reader.mapHeader()
      const { all, byName } = wire()
      let expected = 0
      for (let i = 0; i < count; i++) {
        // Senders write fields in the same order as `all`, so an incoming field name can usually be compared with the
        // expected name as bytes, without being decoded.
        const next = all[expected]
        const entry = next !== undefined && reader.consumeIfNext(next.name) ? next : byName.get(reader.string())
        if (entry === undefined) reader.skip()
        else {
          // Most fields have their zero value, which the record already holds, so they need no decoding. A field that
          // arrives out of order is always decoded, because it may be a duplicate that overwrites an earlier value.
          const isEmpty = entry.place >= expected && reader.consumeIfNext(entry.empty)
          if (!isEmpty) out[entry.field] = entry.kind.read(reader, depth + 1)
          expected = Math.max(expected, entry.place + 1)
        }
      }
      return typed(out)
    },
    toJson: (value) => {
      const record = untyped(value)
      const out: Record<string, Json> = {}
      for (const { field, kind, name } of json().all) {
        if (kind.traits?.jsonOmitEmpty && kind.isEmpty(record[field])) continue
        out[name] = kind.toJson(record[field])
      }
      return out
    },
    fromJson: (given, path, options) => {
      const out = newRecord()
      if (given === null) return typed(out)
      if (typeof given !== 'object' || Array.isArray(given)) return throwJsonTypeError('object', given, path)
      const { byName } = json()
      for (const [key, entry] of Object.entries(given)) {
        const match = byName.get(key.toLowerCase())
        if (match) out[match.field] = match.kind.fromJson(entry, path === '' ? key : `${path}.${key}`, options)
        else if (options.unknownKeys === 'refuse') throw codecError('JSON_UNKNOWN_FIELD', { field: key })
        else options.onSkipped?.(path, key, entry)
      }
      return typed(out)
    },
  }
}

/** Overrides a kind's JSON encoding and leaves its msgpack encoding unchanged. */
export function withJsonCodec<T>(
  kind: Kind<T>,
  json: { toJson: (value: T) => Json; fromJson: (json: unknown, path: string, options: JsonReadOptions) => T },
): Kind<T> {
  return { ...kind, ...json }
}

/** Encodes one value as msgpack. */
export function encode<T>(kind: Kind<T>, value: T): Buffer {
  const writer = new MsgpackWriter()
  kind.write(writer, value)
  return writer.finish()
}

/**
 * Decodes one value from the start of `encoded` and ignores trailing bytes.
 *
 * @param onUnreadable - see MsgpackReader
 */
export function decode<T>(
  kind: Kind<T>,
  encoded: Uint8Array,
  limits?: MsgpackLimits,
  onUnreadable?: UndecodableRecordHandler,
): T {
  const reader = new MsgpackReader(encoded, 0, limits)
  reader.onUnreadable = onUnreadable
  return kind.read(reader, 0)
}

/** Decodes the next value from a reader. */
export function decodeFrom<T>(kind: Kind<T>, reader: MsgpackReader): T {
  return kind.read(reader, 0)
}
