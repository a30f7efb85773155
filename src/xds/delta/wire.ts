/**
 * The envelopes of delta discovery ⇄ values. Envoy says again with each request who it is, in some 50 KB, of which little is
 * read; and a resource that many proxies get is written once.
 *
 * Source: Envoy's discovery.proto (DeltaDiscoveryRequest, DeltaDiscoveryResponse) and base.proto (Node).
 */
import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { typeUrlOf } from '../messages.ts'
import { RESOURCE_KINDS, type ResourceKind } from '../resources/kinds.ts'
import type { DeltaRequest, DeltaResponse } from './exchange.ts'

/** Who a proxy says that it is. */
export interface EnvoyNode {
  readonly id: string
  /** The catalog node in its metadata; empty where it names none. */
  readonly nodeName: string
  /** Such as `1.40.0`; empty where it does not say so. */
  readonly version: string
  /** The name of its TLS library, such as `BoringSSL`; empty where it does not say so. */
  readonly tls: string
}

/** A request with the bytes of the node, which are the same in each. */
export interface ReadRequest extends Omit<DeltaRequest, 'kind'> {
  /** Undefined for a type that is not served. */
  readonly kind: ResourceKind | undefined
  readonly typeUrl: string
  readonly node: Uint8Array | undefined
}

const KIND_OF_URL = new Map(
  (Object.keys(RESOURCE_KINDS) as ResourceKind[]).map((kind) => [typeUrlOf(RESOURCE_KINDS[kind].message), kind]),
)

/** Names in one request. A real one of the largest size has some 40,000; empty ones would be millions. */
export const MAX_NAMES_PER_REQUEST = 100_000
/** The ID of a proxy, and each text of its metadata that is read. */
export const MAX_NODE_TEXT_BYTES = 2_048
/** Envoy appends the whole resource to some reasons. */
export const MAX_REASON_BYTES = 2_048
const MAX_TYPE_URL_BYTES = 256

/** Cut before decoding: a slice of a string would keep all of it in memory. */
const truncated = (bytes: Uint8Array, maxBytes: number): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('utf8', 0, maxBytes)

function nodeText(reader: BinaryReader, what: string): string {
  const bytes = reader.bytes()
  if (bytes.length > MAX_NODE_TEXT_BYTES) throw new Error(`${what} is longer than ${MAX_NODE_TEXT_BYTES} bytes`)
  return truncated(bytes, MAX_NODE_TEXT_BYTES)
}

type Fields = Readonly<Record<number, (reader: BinaryReader) => void>>

/** Reads the fields that are named, and skips all others. */
function readFields(bytes: Uint8Array, fields: Fields): void {
  const reader = new BinaryReader(bytes)
  while (reader.pos < reader.len) {
    const [number, type] = reader.tag()
    const read = fields[number]
    if (read) read(reader)
    else reader.skip(type, number)
  }
}

/** @throws Error for bytes that are no such request */
export function readRequest(bytes: Uint8Array): ReadRequest {
  let node: Uint8Array | undefined
  let typeUrl = ''
  let responseNonce = ''
  let refusal: string | undefined
  const subscribe: string[] = []
  const unsubscribe: string[] = []
  const initialVersions: Record<string, string> = {}
  let names = 0
  const counted = (reader: BinaryReader) => {
    if (++names > MAX_NAMES_PER_REQUEST) throw new Error(`it names more than ${MAX_NAMES_PER_REQUEST} resources`)
    return reader
  }
  readFields(bytes, {
    1: (reader) => (node = reader.bytes()),
    2: (reader) => (typeUrl = truncated(reader.bytes(), MAX_TYPE_URL_BYTES)),
    3: (reader) => subscribe.push(counted(reader).string()),
    4: (reader) => unsubscribe.push(counted(reader).string()),
    5: (reader) => {
      let [name, version] = ['', '']
      readFields(counted(reader).bytes(), {
        1: (each) => (name = each.string()),
        2: (each) => (version = each.string()),
      })
      Object.defineProperty(initialVersions, name, { value: version, enumerable: true, configurable: true })
    },
    6: (reader) => (responseNonce = reader.string()),
    7: (reader) => {
      refusal = ''
      readFields(reader.bytes(), { 2: (each) => (refusal = truncated(each.bytes(), MAX_REASON_BYTES)) })
    },
  })
  return {
    kind: KIND_OF_URL.get(typeUrl),
    typeUrl,
    node,
    subscribe,
    unsubscribe,
    initialVersions,
    responseNonce,
    refusal,
  }
}

/** @throws Error for bytes that are no node */
export function readNode(bytes: Uint8Array): EnvoyNode {
  let id = ''
  let nodeName = ''
  const numbers = [0, 0, 0]
  let hasVersion = false
  let tls = ''
  readFields(bytes, {
    1: (reader) => (id = nodeText(reader, 'the node ID')),
    3: (reader) => (nodeName = structText(reader.bytes(), 'node_name')),
    8: (reader) =>
      readFields(reader.bytes(), {
        1: (build) => {
          hasVersion = true
          readFields(build.bytes(), {
            1: (each) => (numbers[0] = each.uint32()),
            2: (each) => (numbers[1] = each.uint32()),
            3: (each) => (numbers[2] = each.uint32()),
          })
        },
        2: (facts) => (tls = structText(facts.bytes(), 'ssl.version')),
      }),
  })
  return { id, nodeName, version: hasVersion ? numbers.join('.') : '', tls }
}

/** One text field of a google.protobuf.Struct; empty where it has none. The rest is skipped, however large and deep. */
function structText(struct: Uint8Array, key: string): string {
  let text = ''
  readFields(struct, {
    1: (reader) => {
      const entry = reader.bytes()
      if (truncated(fieldOf(entry, 1), key.length + 1) !== key) return
      readFields(fieldOf(entry, 2), { 3: (value) => (text = nodeText(value, `"${key}"`)) })
    },
  })
  return text
}

const NO_BYTES = new Uint8Array()

function fieldOf(message: Uint8Array, number: number): Uint8Array {
  let found: Uint8Array = NO_BYTES
  readFields(message, { [number]: (reader) => (found = reader.bytes()) })
  return found
}

/** The message inside of what resourceBytes() wrote: the response's resource, its `Any`, and the value of that. */
export const messageBytes = (resource: Uint8Array): Uint8Array => fieldOf(fieldOf(fieldOf(resource, 2), 2), 2)

/** It is used again, since a new one takes longer than what it writes. */
const writer = new BinaryWriter()

/** The length of all parts together. */
export const lengthOf = (parts: readonly Uint8Array[]): number => parts.reduce((sum, { length }) => sum + length, 0)

/** In memory of its own: what stays for long would keep all that was written beside it. */
function joined(parts: readonly Uint8Array[]): Uint8Array {
  const all = Buffer.allocUnsafeSlow(lengthOf(parts))
  let at = 0
  for (const part of parts) {
    all.set(part, at)
    at += part.length
  }
  return all
}

/**
 * Writes one resource as it stands in an answer, with its version and name.
 *
 * @param message - in parts. They come last, and are copied once: there may be much of them
 */
export function resourceBytes(
  kind: ResourceKind,
  name: string,
  version: string,
  message: readonly Uint8Array[],
): Uint8Array {
  const messageLength = lengthOf(message)
  const any = writer.tag(1, WireType.LengthDelimited).string(typeUrlOf(RESOURCE_KINDS[kind].message))
  const anyHead = any.tag(2, WireType.LengthDelimited).uint32(messageLength).finish()
  writer.tag(1, WireType.LengthDelimited).string(version).tag(3, WireType.LengthDelimited).string(name)
  const resourceHead = writer
    .tag(2, WireType.LengthDelimited)
    .uint32(anyHead.length + messageLength)
    .finish()
  const length = resourceHead.length + anyHead.length + messageLength
  const head = writer.tag(2, WireType.LengthDelimited).uint32(length).finish()
  return joined([head, resourceHead, anyHead, ...message])
}

/** Writes an answer around resources that are written. */
export function responseBytes({ kind, nonce, resources, removed }: DeltaResponse): Buffer {
  writer.tag(4, WireType.LengthDelimited).string(typeUrlOf(RESOURCE_KINDS[kind].message))
  writer.tag(5, WireType.LengthDelimited).string(nonce)
  for (const name of removed) writer.tag(6, WireType.LengthDelimited).string(name)
  return Buffer.concat([...resources.map(({ bytes }) => bytes), writer.finish()])
}
