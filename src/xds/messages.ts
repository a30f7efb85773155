/**
 * Envoy's protobuf messages. They are built as JSON with the field names from Envoy's documentation, typed by generated
 * definitions, and encoded by a library.
 *
 * The descriptors take several megabytes, so they are loaded when the first Envoy connects.
 */
import {
  type DescMessage,
  fromBinary,
  fromJson,
  type JsonValue,
  type Message as MessageOfLibrary,
  type Registry,
  toJson,
} from '@bufbuild/protobuf'
import { reflect } from '@bufbuild/protobuf/reflect'
import type { EnvoyMessages } from './definitions/types.ts'
import { xdsError } from './errors.ts'
import { JsonToProtobufEncoder, STRING_TYPE_URL, TYPE_URL } from './json-writer.ts'
import { createLazyProtobufRegistry } from './lazy-registry.ts'
import { patchMessageField } from './patch.ts'

/** The full name of an Envoy message type. */
export type EnvoyMessageName = keyof EnvoyMessages
/** An Envoy message in JSON form, by its full name. */
export type Message<N extends EnvoyMessageName> = EnvoyMessages[N]

/** A google.protobuf.Any in JSON form. */
export type AnyMessage = { readonly '@type': string; readonly [field: string]: unknown }

/** Each URL is built once, because comparing or serializing a concatenated string first copies it. */
const typeUrls: Partial<Record<EnvoyMessageName, string>> = {}

/** Returns the type URL of a message type. */
export function typeUrlOf(name: EnvoyMessageName): string {
  typeUrls[name] ??= `${TYPE_URL}${name}`
  return typeUrls[name]
}

/** Wraps a message as an Any. */
export const packAny = <N extends EnvoyMessageName>(name: N, message: Message<N>): AnyMessage => ({
  '@type': typeUrlOf(name),
  ...message,
})

/** Wraps a string as an Any. */
export const packString = (value: string): AnyMessage => ({ '@type': STRING_TYPE_URL, value })

/** Encodes Envoy messages as protobuf, and parses user-supplied JSON messages. */
export class EnvoyMessageCodec {
  readonly #registry: Registry
  readonly #writer: JsonToProtobufEncoder

  private constructor(registry: Registry) {
    this.#registry = registry
    this.#writer = new JsonToProtobufEncoder(registry)
  }

  /** Loads the descriptors of all messages. */
  static async load(): Promise<EnvoyMessageCodec> {
    const { DESCRIPTORS } = await import('./definitions/descriptors.ts')
    return new EnvoyMessageCodec(createLazyProtobufRegistry(Buffer.from(DESCRIPTORS, 'base64')))
  }

  /** Encodes a message as protobuf. Throws XDS_MESSAGE_INVALID for an unknown field or invalid value */
  bytes<N extends EnvoyMessageName>(name: N, message: Message<N>): Uint8Array {
    return this.#with(name, (schema) => this.#writer.bytes(schema, message))
  }

  /**
   * The inverse of bytes(). Equal messages produce equal JSON.
   *
   * @throws XDS_MESSAGE_INVALID
   */
  decoded<N extends EnvoyMessageName>(name: N, bytes: Uint8Array): Message<N> {
    return this.#with(name, (schema) => this.#written<N>(schema, fromBinary(schema, bytes)))
  }

  /**
   * Parses a user-supplied JSON message, whose type is in its `@type` member.
   *
   * @returns the message with the field names from Envoy's documentation
   * @throws XDS_MESSAGE_INVALID
   */
  read<N extends EnvoyMessageName>(name: N, text: string): Message<N> {
    return this.#with(name, (schema) => {
      const { '@type': type = typeUrlOf(name), ...message }: Readonly<Record<string, unknown>> = JSON.parse(text)
      if (type !== typeUrlOf(name)) throw new Error(`unexpected type ${JSON.stringify(type)}`)
      return this.#written<N>(schema, this.#parsed(schema, message))
    })
  }

  /**
   * Returns a copy of a message with one field changed, at any depth.
   *
   * @param path - the field names from the root to the field
   * @param value - undefined removes the field
   * @throws XDS_MESSAGE_INVALID if the path matches no field, or passes through a list, a map or an Any
   */
  patched<N extends EnvoyMessageName>(
    name: N,
    message: Message<N>,
    path: readonly string[],
    value: unknown,
  ): Message<N> {
    return this.#with(name, (schema) => {
      const parsed = this.#parsed(schema, message)
      patchMessageField(reflect(schema, parsed), path, value, this.#registry)
      return this.#written<N>(schema, parsed)
    })
  }

  #parsed(schema: DescMessage, message: object): MessageOfLibrary {
    return fromJson(schema, message as JsonValue, { registry: this.#registry })
  }

  #written<N extends EnvoyMessageName>(schema: DescMessage, message: MessageOfLibrary): Message<N> {
    // The cast is safe: the schema and the TypeScript type are generated from the same definition.
    return toJson(schema, message, { registry: this.#registry, useProtoFieldName: true }) as unknown as Message<N>
  }

  #with<T>(name: EnvoyMessageName, use: (schema: DescMessage) => T): T {
    const schema = this.#registry.getMessage(name)
    if (!schema) throw xdsError('XDS_MESSAGE_INVALID', { name, problem: 'unknown message type' })
    try {
      return use(schema)
    } catch (error) {
      throw xdsError('XDS_MESSAGE_INVALID', { name, problem: error instanceof Error ? error.message : String(error) })
    }
  }
}
