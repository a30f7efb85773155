/**
 * The `Kind` interface: a codec for one type of value, in msgpack and in JSON. Schemas (schema.ts) are built from
 * kinds.
 *
 * Source: docs/protocol/gossip.md §1 (reading rules), docs/protocol/rpc.md §4.
 */
import { codecError } from '../errors.ts'
import { MAX_DECODE_DEPTH, type MsgpackReader } from '../msgpack/msgpack-reader.ts'
import type { MsgpackWriter } from '../msgpack/msgpack-writer.ts'

/** A value for JSON.stringify. 64-bit integers are JSON.rawJSON objects. */
export type Json = unknown

/**
 * Encodes and decodes one type of value. Declared with methods rather than properties, so that a Kind<string> is
 * assignable to Kind<unknown>.
 */
export interface Kind<T> {
  readonly kindName: string
  /** The value of a field that was not sent. */
  zero(): T
  isEmpty(value: T): boolean
  write(writer: MsgpackWriter, value: T): void
  read(reader: MsgpackReader, depth: number): T
  toJson(value: T): Json
  /** Converts parsed JSON to a typed value. @throws HanseError JSON_TYPE, with `path` in the message */
  fromJson(json: unknown, path: string, options: JsonReadOptions): T
  readonly traits?: FieldEncodingOptions
  /** The inner structure, for code that introspects schemas: an object's fields, or the item kind of a list or map. */
  readonly inside?: KindStructure
}

/** The structure of a composite value: its fields, or the kind of its items. */
export type KindStructure =
  | { readonly fields: Readonly<Record<string, Kind<unknown>>> }
  | { readonly list: Kind<unknown> }
  | { readonly map: Kind<unknown>; readonly ignoresSpelling?: boolean }

/** Per-field overrides, like Go struct tags: the JSON name, and when the field is omitted. */
export interface FieldEncodingOptions {
  /** Omit the field from msgpack when it is empty, like Go's `omitempty`. */
  readonly wireOmitEmpty?: boolean
  readonly jsonOmitEmpty?: boolean
  readonly jsonName?: string
  /** Set to false to exclude the field from JSON. */
  readonly json?: boolean
  /** Set to false to exclude the field from msgpack. */
  readonly wire?: boolean
}

export interface JsonReadOptions {
  /** How to handle an unknown key: Consul's API rejects it, while readers of stored data skip it. */
  readonly unknownKeys: 'refuse' | 'skip'
  /** Called for each key that a struct skips. `parent` is the struct's path. */
  readonly onSkipped?: (parent: string, key: string, value: unknown) => void
}

/** The TypeScript type of the values of a kind. */
export type Infer<K> = K extends Kind<infer T> ? T : never

/** Throws a JSON type mismatch, worded as by Go's decoder. */
export function throwJsonTypeError(wanted: string, json: unknown, path: string): never {
  const got = json === null ? 'null' : Array.isArray(json) ? 'array' : typeof json === 'boolean' ? 'bool' : typeof json
  throw codecError('JSON_TYPE', { wanted, got, path })
}

/** Sets an untrusted key safely: "__proto__" becomes an ordinary key. */
export function setPropertySafely<T>(target: Record<string, T>, key: string, value: T): void {
  if (key === '__proto__')
    Object.defineProperty(target, key, { value, enumerable: true, writable: true, configurable: true })
  else target[key] = value
}

/** Throws if the nesting depth exceeds the limit. */
export function checkNestingDepth(reader: MsgpackReader, depth: number): void {
  if (depth > MAX_DECODE_DEPTH)
    throw codecError('MSGPACK_LIMIT', { what: 'depth', limit: MAX_DECODE_DEPTH, offset: reader.offset })
}
