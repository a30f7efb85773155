/**
 * Envoy's messages: written as JSON, with the names of Envoy's own documentation and under types that are made from its
 * definitions, and turned into bytes by a library.
 *
 * The descriptors take some megabytes, so they are loaded with the first proxy that needs them.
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
import { JsonWriter } from './json-writer.ts'
import { lazyRegistry } from './lazy-registry.ts'
import { patch } from './patch.ts'

/** The full name of one of Envoy's messages. */
export type MessageName = keyof EnvoyMessages
/** One of Envoy's messages as JSON, by its full name. */
export type Message<N extends MessageName> = EnvoyMessages[N]

/** A message that says of which type it is, where Envoy takes one of several. */
export type AnyMessage = { readonly '@type': string; readonly [field: string]: unknown }

const TYPE_URL = 'type.googleapis.com/'

/** The URL by which Envoy and its control planes name a type. */
export const typeUrlOf = (name: MessageName): string => `${TYPE_URL}${name}`

/** A message for a place that takes one of several. */
export const typed = <N extends MessageName>(name: N, message: Message<N>): AnyMessage => ({
  '@type': typeUrlOf(name),
  ...message,
})

/** Writes messages, and reads those that people wrote. */
export class MessageWriter {
  readonly #registry: Registry
  readonly #writer: JsonWriter

  private constructor(registry: Registry) {
    this.#registry = registry
    this.#writer = new JsonWriter(registry)
  }

  /** Loads the descriptors of all messages. */
  static async load(): Promise<MessageWriter> {
    const { DESCRIPTORS } = await import('./definitions/descriptors.ts')
    return new MessageWriter(lazyRegistry(Buffer.from(DESCRIPTORS, 'base64')))
  }

  /** @throws XDS_MESSAGE_INVALID for a field or a value that the message does not have */
  bytes<N extends MessageName>(name: N, message: Message<N>): Uint8Array {
    return this.#with(name, (schema) => this.#writer.bytes(schema, message))
  }

  /** The reverse of bytes(). Equal messages give equal JSON. @throws XDS_MESSAGE_INVALID */
  decoded<N extends MessageName>(name: N, bytes: Uint8Array): Message<N> {
    return this.#with(name, (schema) => this.#written<N>(schema, fromBinary(schema, bytes)))
  }

  /**
   * Reads the text of a message that somebody wrote, with the type as its member `@type`.
   *
   * @returns the message with the names of Envoy's documentation
   * @throws XDS_MESSAGE_INVALID
   */
  read<N extends MessageName>(name: N, text: string): Message<N> {
    return this.#with(name, (schema) => {
      const { '@type': type = typeUrlOf(name), ...message }: Readonly<Record<string, unknown>> = JSON.parse(text)
      if (type !== typeUrlOf(name)) throw new Error(`its type is ${JSON.stringify(type)}`)
      return this.#written<N>(schema, this.#parsed(schema, message))
    })
  }

  /**
   * Returns a message with one field changed, however deep it is.
   *
   * @param path - the names of the fields that lead there
   * @param value - undefined removes the field
   * @throws XDS_MESSAGE_INVALID for a path that leads to no field, or through a list, a map or a message of any type
   */
  patched<N extends MessageName>(name: N, message: Message<N>, path: readonly string[], value: unknown): Message<N> {
    return this.#with(name, (schema) => {
      const parsed = this.#parsed(schema, message)
      patch(reflect(schema, parsed), path, value, this.#registry)
      return this.#written<N>(schema, parsed)
    })
  }

  #parsed(schema: DescMessage, message: object): MessageOfLibrary {
    return fromJson(schema, message as JsonValue, { registry: this.#registry })
  }

  #written<N extends MessageName>(schema: DescMessage, message: MessageOfLibrary): Message<N> {
    // What is read by a message's own schema has the form that is made from the same definition.
    return toJson(schema, message, { registry: this.#registry, useProtoFieldName: true }) as unknown as Message<N>
  }

  #with<T>(name: MessageName, use: (schema: DescMessage) => T): T {
    const schema = this.#registry.getMessage(name)
    if (!schema) throw xdsError('XDS_MESSAGE_INVALID', { name, problem: 'there is no such message' })
    try {
      return use(schema)
    } catch (error) {
      throw xdsError('XDS_MESSAGE_INVALID', { name, problem: error instanceof Error ? error.message : String(error) })
    }
  }
}
