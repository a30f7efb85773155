/**
 * Codecs for scalars: strings, booleans, numbers and bytes.
 */

import type { MsgpackReader } from '../msgpack/msgpack-reader.ts'
import { type Json, type Kind, throwJsonTypeError } from './kind.ts'

export const string: Kind<string> = {
  kindName: 'string',
  zero: () => '',
  isEmpty: (value) => value === '',
  write: (writer, value) => writer.string(value),
  read: (reader) => (reader.nil() ? '' : reader.string()),
  toJson: (value) => value,
  fromJson: (json, path) =>
    json === null ? '' : typeof json === 'string' ? json : throwJsonTypeError('string', json, path),
}

export const bool: Kind<boolean> = {
  kindName: 'bool',
  zero: () => false,
  isEmpty: (value) => !value,
  write: (writer, value) => writer.bool(value),
  read: (reader) => (reader.nil() ? false : reader.bool()),
  toJson: (value) => value,
  fromJson: (json, path) =>
    json === null ? false : typeof json === 'boolean' ? json : throwJsonTypeError('bool', json, path),
}

function numberKind(kindName: string, read: (reader: MsgpackReader) => number, integer: boolean): Kind<number> {
  return {
    kindName,
    zero: () => 0,
    isEmpty: (value) => value === 0,
    write: integer ? (writer, value) => writer.int(value) : (writer, value) => writer.float(value),
    read: (reader) => (reader.nil() ? 0 : read(reader)),
    toJson: (value) => value,
    fromJson: (json, path) => {
      if (json === null) return 0
      const fits = typeof json === 'number' && (!integer || Number.isSafeInteger(json))
      return fits && (kindName !== 'uint' || json >= 0) ? json : throwJsonTypeError(kindName, json, path)
    },
  }
}

export const int = numberKind('int', (reader) => reader.int(), true)
/** Codec for an unsigned integer below 2^53, such as a port, an index or a Lamport time. */
export const uint = numberKind('uint', (reader) => reader.uint(), true)
export const float = numberKind('float64', (reader) => reader.float(), false)

function wideKind(kindName: string, signed: boolean): Kind<number | bigint> {
  return {
    kindName,
    zero: () => 0,
    isEmpty: (value) => value === 0,
    write: (writer, value) => writer.int(value),
    read: (reader) => (reader.nil() ? 0 : reader.integer()),
    toJson: (value) => (typeof value === 'bigint' ? rawJson(value.toString()) : value),
    fromJson: (json, path) => {
      if (json === null) return 0
      if (typeof json === 'bigint') return json
      const fits = typeof json === 'number' && Number.isInteger(json) && (signed || json >= 0)
      return fits ? json : throwJsonTypeError(kindName, json, path)
    },
  }
}

/** A full 64-bit unsigned integer: a number up to 2^53, a bigint beyond (`Hash`, KV `Flags`). */
export const uint64 = wideKind('uint64', false)
/** The signed counterpart of `uint64`, used for stored durations. */
export const int64 = wideKind('int64', true)

/**
 * A 64-bit integer that is only used as a wait time or a minimum index. Values beyond 2^53 are clamped to the largest
 * safe integer, which no real duration or index reaches.
 */
export const clampedInt: Kind<number> = {
  ...int,
  read: (reader) => (reader.nil() ? 0 : toSafe(reader.integer())),
  fromJson: (json, path, options) => int.fromJson(typeof json === 'bigint' ? toSafe(json) : json, path, options),
}

function toSafe(value: number | bigint): number {
  if (typeof value === 'number') return value
  return value < 0n ? Number.MIN_SAFE_INTEGER : Number.MAX_SAFE_INTEGER
}

declare global {
  interface JSON {
    /** Text that JSON.stringify emits verbatim (ECMAScript proposal, in V8 since 11.4). */
    rawJSON?(text: string): unknown
  }
}

/** Wraps the digits of an integer beyond 2^53 so that JSON.stringify emits them verbatim as a number. */
export function rawJson(text: string): Json {
  return JSON.rawJSON === undefined ? Number(text) : JSON.rawJSON(text)
}

/** Bytes, base64 in JSON. Decoding is zero-copy: the result is a view into the message. */
export const bytes: Kind<Buffer | null> = {
  kindName: 'bytes',
  zero: () => null,
  isEmpty: (value) => value === null || value.length === 0,
  write: (writer, value) => (value === null ? writer.nil() : writer.raw(value)),
  read: (reader) => (reader.nil() ? null : reader.raw()),
  toJson: (value) => (value === null ? null : value.toString('base64')),
  fromJson: (json, path) => {
    if (json === null) return null
    if (typeof json !== 'string') return throwJsonTypeError('[]uint8', json, path)
    return Buffer.from(json, 'base64')
  },
}
