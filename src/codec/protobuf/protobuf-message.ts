/**
 * Protobuf message schemas. A schema lists a message's fields and their numbers, and provides its encoder, decoder and
 * TypeScript type.
 *
 * Fields are written in declaration order, which is field number order. Zero values are omitted, except for `nested`
 * fields, which Consul always writes. Unknown fields are skipped. Absent lists and maps decode as `null`.
 */
import { codecError } from '../errors.ts'
import { MAX_DECODE_DEPTH } from '../msgpack/msgpack-reader.ts'
import { setPropertySafely } from '../schema/kind.ts'
import {
  fieldNumberFromTag,
  ProtobufReader,
  ProtobufWriter,
  readMapEntry,
  WIRE_TYPE,
  wireTypeFromTag,
} from './protobuf.ts'

/** Accumulates the occurrences of one field in a message into the field's value. */
export interface FieldAccumulator<T> {
  add(reader: ProtobufReader, depth: number): void
  value(): T
}

/** One field of a message schema, created by a function such as `textField()` or `boolField()`. */
export interface ProtobufField<T> {
  readonly number: number
  /** The wire type, one of WIRE_TYPE. */
  readonly wire: number
  /** The value of an absent field. */
  readonly zero: T
  write(writer: ProtobufWriter, value: T): void
  /** Fast path for singular fields, where the last occurrence wins and no accumulator is needed. */
  readonly read?: (reader: ProtobufReader, depth: number) => T
  gather(): FieldAccumulator<T>
}

/** Encoder and decoder for one message type. `depth` is the nesting depth of the message. */
export interface ProtobufMessage<T> {
  encode(value: T): Buffer
  /** Appends the message's fields to `writer`. */
  write(writer: ProtobufWriter, value: T): void
  /** Decodes a message. @throws HanseError PROTOBUF_TRUNCATED, PROTOBUF_INVALID */
  decode(bytes: Uint8Array, depth?: number): T
}

/** The TypeScript type of a schema's decoded messages. */
export type InferProtobufMessage<M> = M extends ProtobufMessage<infer T> ? T : never

type Fields = Readonly<Record<string, ProtobufField<unknown>>>
type Shape<F> = { readonly [K in keyof F]: F[K] extends ProtobufField<infer T> ? T : never }

export function message<F extends Fields>(fields: F): ProtobufMessage<Shape<F>> {
  // Widening to `unknown` is safe, because each value is looked up by field name and so always matches its field's
  // codec.
  const entries = Object.entries<ProtobufField<unknown>>(fields)
  // Index the fields by number in an array, which is faster than a Map. Field numbers are small enough for that.
  const byNumber: { readonly name: string; readonly field: ProtobufField<unknown> }[] = []
  for (const [name, field] of entries) byNumber[field.number] = { name, field }
  const zeros: Readonly<Record<string, unknown>> = Object.fromEntries(entries.map(([name, { zero }]) => [name, zero]))
  const write = (writer: ProtobufWriter, value: Shape<F>) => {
    const values: Readonly<Record<string, unknown>> = value
    for (const [name, field] of entries) field.write(writer, values[name])
  }
  return {
    write,
    encode(value) {
      const writer = new ProtobufWriter()
      write(writer, value)
      return writer.finish()
    },
    decode(bytes, depth = 0) {
      if (depth > MAX_DECODE_DEPTH)
        throw codecError('PROTOBUF_INVALID', { what: 'messages nested too deep', offset: 0 })
      // Avoid `{ ...zeros }`: all message types share this call site, and V8 optimizes a spread only if the call site
      // is monomorphic.
      const value: Record<string, unknown> = Object.assign({}, zeros)
      let gathered: Map<string, FieldAccumulator<unknown>> | undefined
      const reader = depth === 0 ? ProtobufReader.outermost(bytes) : new ProtobufReader(bytes)
      for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
        const entry = byNumber[fieldNumberFromTag(tag)]
        if (entry === undefined) {
          reader.skip(wireTypeFromTag(tag))
          continue
        }
        const { name, field } = entry
        reader.expect(fieldNumberFromTag(tag), wireTypeFromTag(tag), field.wire)
        if (field.read !== undefined) value[name] = field.read(reader, depth)
        else {
          gathered ??= new Map()
          const gathering = gathered.get(name) ?? field.gather()
          gathered.set(name, gathering)
          gathering.add(reader, depth)
        }
      }
      if (gathered !== undefined) for (const [name, gathering] of gathered) value[name] = gathering.value()
      return value as Shape<F>
    },
  }
}

/** Whether a message has more than `limit` fields. It decodes none, so it can guard the decoding of a long list. */
export function hasMoreFieldsThan(bytes: Uint8Array, limit: number): boolean {
  const reader = ProtobufReader.outermost(bytes)
  for (let count = 1, tag = reader.tag(); tag !== 0; count++, tag = reader.tag()) {
    if (count > limit) return true
    reader.skip(wireTypeFromTag(tag))
  }
  return false
}

interface Single<T> {
  readonly wire: number
  readonly zero: T
  write(writer: ProtobufWriter, value: T): void
  read(reader: ProtobufReader, depth: number): T
}

/** A singular field. If it occurs more than once, the last value wins. */
function single<T>(number: number, { wire, zero, write, read }: Single<T>): ProtobufField<T> {
  const gather = (): FieldAccumulator<T> => {
    let last = zero
    return {
      add(reader, depth) {
        last = read(reader, depth)
      },
      value: () => last,
    }
  }
  return { number, wire, zero, write, read, gather }
}

/** A field of type `string`. */
export function textField(number: number): ProtobufField<string> {
  return single(number, {
    wire: WIRE_TYPE.bytes,
    zero: '',
    write: (writer, value) => void (value !== '' && writer.string(number, value)),
    read: (reader) => reader.string(),
  })
}

/** An unsigned integer field below 2^53, such as an index or an enum. */
export function uintField(number: number): ProtobufField<number> {
  return integer(number, (reader) => reader.uint())
}

export function int32(number: number): ProtobufField<number> {
  return integer(number, (reader) => reader.int32())
}

function integer(number: number, read: (reader: ProtobufReader) => number): ProtobufField<number> {
  const write = (writer: ProtobufWriter, value: number) => void (value !== 0 && writer.varint(number, value))
  return single(number, { wire: WIRE_TYPE.varint, zero: 0, write, read })
}

/** A `uint64` field that needs all 64 bits, such as an ID. */
export function uint64(number: number): ProtobufField<bigint> {
  return single(number, {
    wire: WIRE_TYPE.varint,
    zero: 0n,
    write: (writer, value) => void (value !== 0n && writer.varint(number, value)),
    read: (reader) => reader.varint(),
  })
}

/** A field of type `bool`. */
export function boolField(number: number): ProtobufField<boolean> {
  return single(number, {
    wire: WIRE_TYPE.varint,
    zero: false,
    write: (writer, value) => void (value && writer.varint(number, 1)),
    read: (reader) => reader.varint() !== 0n,
  })
}

/** A `bytes` field, or a message that is left encoded. Null if absent. */
export function bytesField(number: number): ProtobufField<Buffer | null> {
  return single<Buffer | null>(number, {
    wire: WIRE_TYPE.bytes,
    zero: null,
    write: (writer, value) => void (value && writer.bytes(number, value)),
    read: (reader) => reader.bytes(),
  })
}

function writeNested<T>(writer: ProtobufWriter, number: number, type: ProtobufMessage<T>, value: T): void {
  writer.begin(number)
  type.write(writer, value)
  writer.end()
}

/** A message field that is written even if it is empty. */
export function nested<T>(number: number, type: ProtobufMessage<T>): ProtobufField<T> {
  return single(number, {
    wire: WIRE_TYPE.bytes,
    zero: type.decode(new Uint8Array()),
    write: (writer, value) => writeNested(writer, number, type, value),
    read: (reader, depth) => type.decode(reader.bytes(), depth + 1),
  })
}

/** A message field that is null if absent. */
export function optional<T>(number: number, type: ProtobufMessage<T>): ProtobufField<T | null> {
  return single<T | null>(number, {
    wire: WIRE_TYPE.bytes,
    zero: null,
    write: (writer, value) => void (value !== null && writeNested(writer, number, type, value)),
    read: (reader, depth) => type.decode(reader.bytes(), depth + 1),
  })
}

/** A field of type `repeated string`. */
export function repeatedString(number: number): ProtobufField<readonly string[] | null> {
  return listOf<string>(
    number,
    (writer, each) => writer.string(number, each),
    (reader) => reader.string(),
  )
}

/** A repeated message field. */
export function repeatedMessage<T>(number: number, type: ProtobufMessage<T>): ProtobufField<readonly T[] | null> {
  return listOf<T>(
    number,
    (writer, each) => writeNested(writer, number, type, each),
    (reader, depth) => type.decode(reader.bytes(), depth + 1),
  )
}

/** A repeated message field whose items are left encoded. */
export function repeatedBytes(number: number): ProtobufField<readonly Buffer[] | null> {
  return listOf<Buffer>(
    number,
    (writer, each) => writer.bytes(number, each),
    (reader) => reader.bytes(),
  )
}

function listOf<T>(
  number: number,
  write: (writer: ProtobufWriter, each: T) => void,
  read: (reader: ProtobufReader, depth: number) => T,
): ProtobufField<readonly T[] | null> {
  return {
    number,
    wire: WIRE_TYPE.bytes,
    zero: null,
    write(writer, value) {
      for (const each of value ?? []) write(writer, each)
    },
    gather() {
      const items: T[] = []
      return { add: (reader, depth) => void items.push(read(reader, depth)), value: () => items }
    },
  }
}

type Values<T> = Readonly<Record<string, T>> | null

/** A field of type `map<string, string>`. An entry's key and value are always written. */
export function stringMapField(number: number): ProtobufField<Values<string>> {
  return mapOf<string>(number, {
    wire: WIRE_TYPE.bytes,
    zero: '',
    write: (writer, value) => writer.string(2, value),
    read: (reader) => reader.string(),
  })
}

/** A field of type `map<string, M>`, where M is a message. */
export function messageMap<T>(number: number, type: ProtobufMessage<T>): ProtobufField<Values<T>> {
  return mapOf<T>(number, {
    wire: WIRE_TYPE.bytes,
    zero: type.decode(new Uint8Array()),
    write: (writer, value) => writeNested(writer, 2, type, value),
    read: (reader, depth) => type.decode(reader.bytes(), depth + 1),
  })
}

/** A map is encoded as repeated entries {1: key, 2: value}. For duplicate keys, the last entry wins. */
function mapOf<T>(number: number, value: Single<T>): ProtobufField<Values<T>> {
  return {
    number,
    wire: WIRE_TYPE.bytes,
    zero: null,
    write(writer, values) {
      for (const [key, each] of Object.entries(values ?? {})) {
        writer.begin(number)
        writer.string(1, key)
        value.write(writer, each)
        writer.end()
      }
    },
    gather() {
      const values: Record<string, T> = {}
      const add = (reader: ProtobufReader, depth: number) => {
        const [key, each] = readMapEntry(reader.bytes(), value.zero, (entry) => value.read(entry, depth + 1))
        setPropertySafely(values, key, each)
      }
      return { add, value: () => values }
    },
  }
}
