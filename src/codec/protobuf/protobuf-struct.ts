/**
 * Encodes schemaless `Config` maps as the protobuf well-known type google.protobuf.Struct.
 *
 * Struct stores every number as a double, so integers above 2^53 lose precision, as they do with Consul servers.
 *
 * Source: protobuf.dev, "Well-known types".
 */
import { codecError } from '../errors.ts'
import { MAX_DECODE_DEPTH } from '../msgpack/msgpack-reader.ts'
import type { MsgpackValue } from '../msgpack/msgpack-value.ts'
import { setPropertySafely } from '../schema/kind.ts'
import {
  fieldNumberFromTag,
  ProtobufReader,
  type ProtobufWriter,
  readMapEntry,
  WIRE_TYPE,
  wireTypeFromTag,
} from './protobuf.ts'
import type { ProtobufField } from './protobuf-message.ts'

type AnyMap = { readonly [key: string]: MsgpackValue }

/** Field numbers of the oneof in google.protobuf.Value. */
const VALUE = { null: 1, number: 2, text: 3, bool: 4, map: 5, list: 6 } as const

/** A field of type google.protobuf.Struct. An empty map is omitted. */
export function structField(number: number): ProtobufField<AnyMap | null> {
  return {
    number,
    wire: WIRE_TYPE.bytes,
    zero: null,
    write(writer, value) {
      if (value !== null && Object.keys(value).length > 0) nested(writer, number, () => writeMap(writer, value))
    },
    gather() {
      let last: AnyMap | null = null
      return {
        add(reader, depth) {
          last = readMap(reader.bytes(), depth + 1)
        },
        value: () => last,
      }
    },
  }
}

function nested(writer: ProtobufWriter, number: number, write: () => void): void {
  writer.begin(number)
  write()
  writer.end()
}

function writeMap(writer: ProtobufWriter, map: AnyMap): void {
  for (const [key, value] of Object.entries(map)) {
    nested(writer, 1, () => {
      writer.string(1, key)
      nested(writer, 2, () => writeValue(writer, value))
    })
  }
}

function writeValue(writer: ProtobufWriter, value: MsgpackValue): void {
  if (value === null) writer.varint(VALUE.null, 0)
  else if (typeof value === 'number' || typeof value === 'bigint') writer.double(VALUE.number, Number(value))
  else if (typeof value === 'string') writer.string(VALUE.text, value)
  else if (typeof value === 'boolean') writer.varint(VALUE.bool, value ? 1 : 0)
  else if (value instanceof Uint8Array) writer.string(VALUE.text, Buffer.from(value).toString('utf8'))
  else if (isList(value)) nested(writer, VALUE.list, () => writeList(writer, value))
  else nested(writer, VALUE.map, () => writeMap(writer, value))
}

function isList(value: readonly MsgpackValue[] | AnyMap): value is readonly MsgpackValue[] {
  return Array.isArray(value)
}

function writeList(writer: ProtobufWriter, list: readonly MsgpackValue[]): void {
  for (const value of list) nested(writer, 1, () => writeValue(writer, value))
}

function readMap(bytes: Buffer, depth: number): AnyMap {
  const map: Record<string, MsgpackValue> = {}
  for (const entry of repeatedItems(bytes, depth)) {
    const [key, value] = readMapEntry<MsgpackValue>(entry, null, (reader) => readValue(reader.bytes(), depth + 1))
    setPropertySafely(map, key, value)
  }
  return map
}

function readValue(bytes: Buffer, depth: number): MsgpackValue {
  const reader = new ProtobufReader(bytes)
  let value: MsgpackValue = null
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    const [field, wire] = [fieldNumberFromTag(tag), wireTypeFromTag(tag)]
    if (field > VALUE.list) reader.skip(wire)
    else {
      reader.expect(field, wire, WIRE_OF_VALUE[field] ?? WIRE_TYPE.bytes)
      value = readOne(reader, field, depth)
    }
  }
  return value
}

const WIRE_OF_VALUE: Readonly<Record<number, number>> = {
  [VALUE.null]: WIRE_TYPE.varint,
  [VALUE.number]: WIRE_TYPE.eightBytes,
  [VALUE.bool]: WIRE_TYPE.varint,
}

function readOne(reader: ProtobufReader, field: number, depth: number): MsgpackValue {
  if (field === VALUE.number) return reader.double()
  if (field === VALUE.text) return reader.string()
  if (field === VALUE.bool) return reader.varint() !== 0n
  if (field === VALUE.map) return readMap(reader.bytes(), depth + 1)
  if (field === VALUE.list) return repeatedItems(reader.bytes(), depth + 1).map((each) => readValue(each, depth + 2))
  reader.varint()
  return null
}

/** Returns the items of repeated field 1, the only field of both Struct and ListValue. */
function repeatedItems(bytes: Buffer, depth: number): Buffer[] {
  if (depth > MAX_DECODE_DEPTH) throw codecError('PROTOBUF_INVALID', { what: 'values nested too deep', offset: 0 })
  const reader = new ProtobufReader(bytes)
  const found: Buffer[] = []
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (fieldNumberFromTag(tag) === 1) {
      reader.expect(1, wireTypeFromTag(tag), WIRE_TYPE.bytes)
      found.push(reader.bytes())
    } else reader.skip(wireTypeFromTag(tag))
  }
  return found
}
