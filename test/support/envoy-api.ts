/**
 * Reads the API of an Envoy release from the protobuf descriptors in its binary, and finds what Envoy warns of in a
 * message. Hanse's own descriptors are older than every supported release, and have no options.
 */
import { readFileSync } from 'node:fs'
import {
  createFileRegistry,
  createMutableRegistry,
  type DescFile,
  type DescMessage,
  fromBinary,
  fromJson,
  isMessage,
  type JsonValue,
  type Registry,
  toJson,
} from '@bufbuild/protobuf'
import { isReflectMessage, nestedTypes, type ReflectMessage, reflect } from '@bufbuild/protobuf/reflect'
import { BinaryReader } from '@bufbuild/protobuf/wire'
import { AnySchema, FileDescriptorProtoSchema } from '@bufbuild/protobuf/wkt'

/** A FileDescriptorProto starts with field 1, the file's name, and field 2, its package. */
const END_OF_NAME = '.proto'
const [NAME_TAG, PACKAGE_TAG] = [0x0a, 0x12]
const MAX_NAME_BYTES = 255
/** The option `(xds.annotations.v3.field_status).work_in_progress = true`. */
const WORK_IN_PROGRESS = { number: 226_829_418, hex: '020801' }

function* embeddedDescriptors(binary: Buffer) {
  const mark = Buffer.from([...Buffer.from(END_OF_NAME), PACKAGE_TAG])
  for (let at = binary.indexOf(mark); at >= 0; at = binary.indexOf(mark, at + 1)) {
    const end = at + END_OF_NAME.length
    for (let length = 1; length <= MAX_NAME_BYTES; length++) {
      const start = end - length - (length < 128 ? 2 : 3)
      if (binary[start] !== NAME_TAG || binary[start + 1] !== length) continue
      const packageName = binary.toString('latin1', end + 2, end + 2 + binary[end + 1]!)
      yield { name: binary.toString('latin1', end - length, end), packageName, bytes: binary.subarray(start) }
      break
    }
  }
}

/** The compiler ends each descriptor with a zero byte. */
function parseDescriptor(bytes: Uint8Array) {
  const reader = new BinaryReader(bytes)
  while (bytes[reader.pos] !== 0) reader.skip(reader.tag()[1])
  return fromBinary(FileDescriptorProtoSchema, bytes.subarray(0, reader.pos))
}

/** Parses a package only when one of its messages is needed, because all of them take seconds. */
function registryOf(binary: Buffer): Registry {
  const descriptors = new Map(embeddedDescriptors(binary).map((each) => [each.name, each]))
  const registry = createMutableRegistry()
  const files = new Map<string, DescFile>()
  const fileOf = (name: string): DescFile =>
    files.getOrInsertComputed(name, () => {
      const file = createFileRegistry(parseDescriptor(descriptors.get(name)!.bytes), fileOf).getFile(name)!
      for (const type of nestedTypes(file)) registry.add(type)
      return file
    })
  const load = (typeName: string) => {
    for (const { name, packageName } of descriptors.values()) if (typeName.startsWith(`${packageName}.`)) fileOf(name)
    return registry.getMessage(typeName)
  }
  return { ...registry, getMessage: (typeName) => registry.getMessage(typeName) ?? load(typeName) }
}

/** The messages that one Envoy binary knows. */
export class EnvoyApi {
  readonly #registry: Registry

  constructor(path: string) {
    this.#registry = registryOf(readFileSync(path))
  }

  /** Lists the deprecated, unfinished and unknown parts of a message, which is in binary or in JSON form. */
  *warnings(typeUrl: string, content: Uint8Array | JsonValue): Generator<string> {
    const name = typeUrl.slice(typeUrl.lastIndexOf('/') + 1)
    const schema = this.#registry.getMessage(name)
    if (!schema) return yield `unknown message ${name}`
    yield* this.#walk(reflect(schema, this.#parse(schema, content)))
  }

  #parse(schema: DescMessage, content: Uint8Array | JsonValue) {
    if (content instanceof Uint8Array) return fromBinary(schema, content)
    return fromJson(schema, content, { registry: this.#registry })
  }

  *#walk(reflected: ReflectMessage): Generator<string> {
    const { desc, message, fields } = reflected
    if (isMessage(message, AnySchema)) return yield* this.warnings(message.typeUrl, message.value)
    if (desc.name === 'TypedStruct') {
      const { type_url, value = {} } = Object(toJson(desc, message, { useProtoFieldName: true }))
      return yield* this.warnings(type_url, value)
    }
    if (desc.deprecated) yield `deprecated ${desc.typeName}`
    for (const { no } of reflected.getUnknown() ?? []) yield `unknown field ${no} of ${desc.typeName}`
    for (const field of fields.filter((each) => reflected.isSet(each))) {
      const name = `${desc.typeName}.${field.name}`
      if (field.deprecated) yield `deprecated ${name}`
      const status = field.proto.options?.$unknown?.find(({ no }) => no === WORK_IN_PROGRESS.number)
      if (status && Buffer.from(status.data).toString('hex') === WORK_IN_PROGRESS.hex) yield `work in progress ${name}`
      const values: unknown[] =
        field.fieldKind === 'list'
          ? [...reflected.get(field)]
          : field.fieldKind === 'map'
            ? [...reflected.get(field).values()]
            : [reflected.get(field)]
      for (const value of values) {
        if (isReflectMessage(value)) yield* this.#walk(value)
        const choice = field.enum?.values.find(({ number }) => number === value)
        if (choice?.deprecated) yield `deprecated ${name} = ${choice.name}`
      }
    }
  }
}
