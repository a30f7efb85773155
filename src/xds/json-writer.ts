/**
 * Fast path for encoding JSON-form messages directly to protobuf bytes, driven by their descriptors.
 *
 * The protobuf library first converts each message to an intermediate object, which is several times slower and
 * dominated the cost of an update. The library remains the slow path: it encodes types with a special JSON form, such
 * as durations, and reports unknown fields and invalid values. Its results are cached, because few of them differ.
 */

import { hash } from 'node:crypto'
import {
  type DescField,
  type DescMessage,
  fromJson,
  type JsonValue,
  type Registry,
  ScalarType,
  toBinary,
} from '@bufbuild/protobuf'
import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { BoundedMap, MINUTE_MS, systemClock } from '#base'

/**
 * Writes a field's tag and value. Returns false without writing anything if only the protobuf library can encode the
 * value.
 */
type Write = (writer: BinaryWriter, tag: number, value: unknown) => boolean

const isWhole = (value: unknown, min: number, max: number): value is number =>
  Number.isInteger(value) && Number(value) >= min && Number(value) <= max

const SCALARS: Readonly<Partial<Record<ScalarType, readonly [type: WireType, write: Write]>>> = {
  [ScalarType.STRING]: [
    WireType.LengthDelimited,
    (writer, tag, value) => typeof value === 'string' && !!writer.uint32(tag).string(value),
  ],
  [ScalarType.BOOL]: [
    WireType.Varint,
    (writer, tag, value) => typeof value === 'boolean' && !!writer.uint32(tag).bool(value),
  ],
  [ScalarType.UINT32]: [
    WireType.Varint,
    (writer, tag, value) => isWhole(value, 0, 2 ** 32 - 1) && !!writer.uint32(tag).uint32(value),
  ],
}

/** Starts the URL of every message type. */
export const TYPE_URL = 'type.googleapis.com/'
/** The type URL of a string in an Any. */
export const STRING_TYPE_URL = `${TYPE_URL}google.protobuf.StringValue`

const ANY = 'google.protobuf.Any'
/** Whether a message is one of protobuf's well-known types, which have special JSON forms. */
const isSpecial = ({ typeName }: DescMessage) => typeName.startsWith('google.protobuf.')

const PRIMITIVE_TYPE = /^google\.protobuf\.(?:Duration|BoolValue|UInt32Value)$/
const MAX_VALUES_PER_FIELD = 64
/** Longer cache keys are hashed. */
const MAX_PLAIN_KEY = 128
/** Limits the cached results of the library. The largest users are the matchers of outbound listeners. */
const LIBRARY_CACHE = {
  maxEntries: 32_768,
  maxWeight: 16 * 1024 * 1024,
  maxIdle: { ms: 10 * MINUTE_MS, clock: systemClock },
}

/** Encodes messages whose types are in a registry. */
export class JsonToProtobufEncoder {
  readonly #registry: Registry
  /** The function that encodes each field, by message type and then by JSON field name. */
  readonly #writes = new Map<DescMessage, ReadonlyMap<string, (writer: BinaryWriter, value: unknown) => boolean>>()
  /** The library's bytes as Latin-1 text, which needs far less memory than an array, by their input. */
  readonly #cached = new BoundedMap<string, string>({ ...LIBRARY_CACHE, weigh: ({ length }) => length })
  readonly #typesByUrl = new Map<string, DescMessage>()
  /** Reused, because growing a buffer is slow. A failed write discards it. */
  #idle: BinaryWriter | undefined

  constructor(registry: Registry) {
    this.#registry = registry
  }

  /** Encodes a message as protobuf. Throws for an unknown field or invalid value */
  bytes(type: DescMessage, message: object): Uint8Array {
    const writer = this.#idle ?? new BinaryWriter()
    this.#idle = undefined
    this.#members(writer, type, message)
    this.#idle = writer
    return writer.finish()
  }

  #members(writer: BinaryWriter, type: DescMessage, message: object, skipped?: string): void {
    const writes = this.#writesOf(type)
    for (const name in message) {
      if (name === skipped) continue
      const value = message[name as keyof typeof message]
      if (!writes.get(name)?.(writer, value)) writer.raw(this.#byLibrary(type, { [name]: value }))
    }
  }

  #byLibrary(type: DescMessage, message: object): Uint8Array {
    return Buffer.from(this.#textByLibrary(type, message), 'latin1')
  }

  #textByLibrary(type: DescMessage, message: object): string {
    const input = type.typeName + JSON.stringify(message)
    const key = input.length > MAX_PLAIN_KEY ? hash('sha256', input, 'base64') : input
    const known = this.#cached.get(key)
    if (known !== undefined) return known
    const bytes = toBinary(type, fromJson(type, message as JsonValue, { registry: this.#registry }))
    const text = Buffer.from(bytes).toString('latin1')
    this.#cached.set(key, text)
    return text
  }

  #writesOf(type: DescMessage) {
    const known = this.#writes.get(type)
    if (known) return known
    const writes = new Map(
      type.fields.flatMap((field) => {
        const write = this.#field(type, field)
        return write ? [[field.name, write] as const] : []
      }),
    )
    this.#writes.set(type, writes)
    return writes
  }

  /** Returns the function that encodes a field, or undefined if the protobuf library must encode the field. */
  #field(type: DescMessage, field: DescField): ((writer: BinaryWriter, value: unknown) => boolean) | undefined {
    if (field.fieldKind === 'map') return this.#map(type, field)
    if (field.fieldKind === 'message' && PRIMITIVE_TYPE.test(field.message.typeName))
      return this.#primitive(type, field)
    const [wireType, write] = this.#value(field) ?? []
    if (wireType === undefined || !write) return undefined
    const tag = ((field.number << 3) | wireType) >>> 0
    if (field.fieldKind !== 'list') return (writer, value) => write(writer, tag, value)
    return (writer, value) => {
      if (!Array.isArray(value)) return false
      for (const item of value) {
        if (!write(writer, tag, item)) writer.raw(this.#byLibrary(type, { [field.name]: [item] }))
      }
      return true
    }
  }

  /** A message in a map is cached without its key, because a matcher maps many addresses to the same action. */
  #map(type: DescMessage, field: DescField & { fieldKind: 'map' }): (writer: BinaryWriter, value: unknown) => boolean {
    const valueType = field.mapKey === ScalarType.STRING ? field.message : undefined
    const known = new WeakMap<object, string>()
    return (writer, value) => {
      if (!isObject(value)) return false
      for (const [key, each] of Object.entries(value)) {
        if (valueType && isObject(each) && key.isWellFormed()) {
          if (!known.has(each)) known.set(each, this.#textByLibrary(valueType, each))
          writer.tag(field.number, WireType.LengthDelimited).fork().tag(1, WireType.LengthDelimited).string(key)
          writer
            .tag(2, WireType.LengthDelimited)
            .bytes(Buffer.from(known.get(each)!, 'latin1'))
            .join()
        } else writer.raw(this.#byLibrary(type, { [field.name]: { [key]: each } }))
      }
      return true
    }
  }

  /** Durations and wrappers are the most frequent fields, so they have a cache that needs no key to be built. */
  #primitive(type: DescMessage, { name }: DescField): (writer: BinaryWriter, value: unknown) => boolean {
    const known = new BoundedMap<unknown, Uint8Array>({ maxEntries: MAX_VALUES_PER_FIELD })
    return (writer, value) => {
      if (!known.has(value)) known.set(value, Uint8Array.from(this.#byLibrary(type, { [name]: value })))
      writer.raw(known.get(value)!)
      return true
    }
  }

  #value(field: DescField): readonly [type: WireType, write: Write] | undefined {
    if (field.message) return [WireType.LengthDelimited, this.#message(field.message)]
    if (field.enum) {
      const numbers = new Map<unknown, number>(field.enum.values.map(({ name, number }) => [name, number]))
      const write: Write = (writer, tag, value) => {
        const number = numbers.get(value)
        return number !== undefined && !!writer.uint32(tag).int32(number)
      }
      return [WireType.Varint, write]
    }
    return field.scalar && SCALARS[field.scalar]
  }

  #message(type: DescMessage): Write {
    if (type.typeName === ANY) return (writer, tag, value) => this.#any(writer, tag, value)
    if (isSpecial(type)) return () => false
    return (writer, tag, value) => {
      if (!isObject(value)) return false
      writer.uint32(tag).fork()
      this.#members(writer, type, value)
      writer.join()
      return true
    }
  }

  #any(writer: BinaryWriter, tag: number, value: unknown): boolean {
    if (!isObject(value)) return false
    const url = value['@type']
    const type = typeof url === 'string' ? this.#typeOf(url) : undefined
    if (!type || (isSpecial(type) && !isPlainString(value))) return false
    writer.uint32(tag).fork().tag(1, WireType.LengthDelimited).string(String(url))
    writer.tag(2, WireType.LengthDelimited).fork()
    this.#members(writer, type, value, '@type')
    writer.join().join()
    return true
  }

  #typeOf(url: string): DescMessage | undefined {
    const known = this.#typesByUrl.get(url)
    if (known) return known
    const type = this.#registry.getMessage(url.slice(url.lastIndexOf('/') + 1))
    if (type && url === TYPE_URL + type.typeName) this.#typesByUrl.set(url, type)
    return type
  }
}

/** Whether an Any is a StringValue whose special JSON form equals the ordinary one. Matchers name their chains so. */
const isPlainString = (any: Readonly<Record<string, unknown>>): boolean =>
  any['@type'] === STRING_TYPE_URL &&
  typeof any['value'] === 'string' &&
  any['value'] !== '' &&
  any['value'].isWellFormed() &&
  Object.keys(any).length === 2

const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value)
