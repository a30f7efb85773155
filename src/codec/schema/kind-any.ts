/**
 * Codec for schemaless values, such as opaque `Config` maps.
 */

import type { MsgpackReader } from '../msgpack/msgpack-reader.ts'
import { type MsgpackValue, writeMsgpackValue } from '../msgpack/msgpack-value.ts'
import type { MsgpackWriter } from '../msgpack/msgpack-writer.ts'
import { checkNestingDepth, type Json, type Kind, setPropertySafely } from './kind.ts'
import { map } from './kind-containers.ts'
import { rawJson } from './kind-scalars.ts'

/**
 * A schemaless value, as in opaque `Config` maps. Numbers are float64 on the wire, as Go decodes them from JSON. A
 * number that arrived as a msgpack integer is held as a bigint, so that it is re-encoded as an integer.
 */
export const any: Kind<MsgpackValue> = {
  kindName: 'any',
  zero: () => null,
  isEmpty: (value) => value === null,
  write: writeAny,
  read: (reader, depth) => readAny(reader, depth),
  toJson: anyToJson,
  fromJson: (json) => anyFromJson(json),
}

function writeAny(writer: MsgpackWriter, value: MsgpackValue): void {
  if (typeof value === 'number') writer.float(value)
  else if (value === null || typeof value !== 'object' || value instanceof Uint8Array) writeMsgpackValue(writer, value)
  else if (isList(value)) {
    writer.arrayHeader(value.length)
    for (const item of value) writeAny(writer, item)
  } else {
    const keys = Object.keys(value).sort()
    writer.mapHeader(keys.length)
    for (const key of keys) {
      writer.string(key)
      writeAny(writer, value[key] ?? null)
    }
  }
}

function isList(value: MsgpackValue): value is readonly MsgpackValue[] {
  return Array.isArray(value)
}

function readAny(reader: MsgpackReader, depth: number): MsgpackValue {
  checkNestingDepth(reader, depth)
  const code = reader.peek()
  const integer = code < 0x80 || code >= 0xe0 || (code >= 0xcc && code <= 0xd3)
  if (integer) return BigInt(reader.integer())
  if ((code >= 0x80 && code <= 0x8f) || code === 0xde || code === 0xdf) {
    const out: Record<string, MsgpackValue> = {}
    const count = reader.mapHeader()
    for (let i = 0; i < count; i++) {
      const key = reader.string()
      setPropertySafely(out, key, readAny(reader, depth + 1))
    }
    return out
  }
  if ((code >= 0x90 && code <= 0x9f) || code === 0xdc || code === 0xdd) {
    const count = reader.arrayHeader()
    return Array.from({ length: count }, () => readAny(reader, depth + 1))
  }
  return reader.value(depth)
}

function anyToJson(value: MsgpackValue): Json {
  if (typeof value === 'bigint') return rawJson(value.toString())
  if (value === null || typeof value !== 'object') return value
  if (value instanceof Uint8Array) return Buffer.from(value).toString('base64')
  if (isList(value)) return value.map(anyToJson)
  const out: Record<string, Json> = {}
  for (const key of Object.keys(value).sort()) setPropertySafely(out, key, anyToJson(value[key] ?? null))
  return out
}

function anyFromJson(json: unknown): MsgpackValue {
  if (json === null || json === undefined) return null
  if (typeof json === 'boolean' || typeof json === 'number' || typeof json === 'string' || typeof json === 'bigint')
    return json
  if (Array.isArray(json)) return json.map(anyFromJson)
  const out: Record<string, MsgpackValue> = {}
  for (const [key, entry] of Object.entries(json)) setPropertySafely(out, key, anyFromJson(entry))
  return out
}

/** An opaque `Config` whose reader accepts each key in several spellings, like a struct's fields. */
export const settingsMap: ReturnType<typeof map<MsgpackValue>> = {
  ...map(any),
  inside: { map: any, ignoresSpelling: true },
}
