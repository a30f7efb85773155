/**
 * Hand-written protobuf codec for delta xDS requests and responses. The codec is hand-written for two reasons. First,
 * Envoy repeats its `node` message (about 50 KB) in every request, and most of that message can be skipped. Second, a
 * resource that many proxies receive has to be encoded only once.
 *
 * Source: Envoy's discovery.proto (DeltaDiscoveryRequest, DeltaDiscoveryResponse) and base.proto (Node).
 */

import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import type { EnvoyBuild } from '#mesh'
import { parsePodRules } from '../bootstrap/pod-rules.ts'
import { typeUrlOf } from '../messages.ts'
import { RESOURCE_KINDS, type ResourceKind } from '../resources/kinds.ts'
import {
  HOST_ADDRESSES_METADATA_KEY,
  IPV6_ONLY_METADATA_KEY,
  LINUX_METADATA_KEY,
  MEMORY_LIMIT_METADATA_KEY,
  POD_RULES_METADATA_KEY,
  STABLE_LISTENERS_METADATA_KEY,
} from '../resources/render-context.ts'
import { HELD_CHECK_EXTENSIONS } from '../revocation/lanes/held-checks.ts'
import { DENIAL_LOG_EXTENSIONS, TRAFFIC_REPORTS_METADATA_KEY } from '../traffic/protocol.ts'
import { ResourceListDecoder, skipValue } from './resource-lists.ts'
import type { ResourceTable } from './resource-table.ts'
import type { DeltaRequest, DeltaResponse } from './types.ts'

/** The identity that a proxy reports. */
export interface EnvoyNode extends EnvoyBuild {
  readonly id: string
  /** The catalog node name from Envoy's node metadata; empty if absent. */
  readonly nodeName: string
  readonly hostAddresses?: readonly string[]
}

/** A decoded request. Envoy's `node` message stays undecoded, since that message is the same in every request. */
export interface DecodedDeltaRequest extends Omit<DeltaRequest, 'kind'> {
  /** The requested resource type; undefined if this server does not serve that type. */
  readonly kind: ResourceKind | undefined
  readonly typeUrl: string
  readonly node: Uint8Array | undefined
}

const KIND_OF_URL = new Map(
  (Object.keys(RESOURCE_KINDS) as ResourceKind[]).map((kind) => [typeUrlOf(RESOURCE_KINDS[kind].message), kind]),
)

/**
 * Maximum number of resource names in one request. A legitimate request of the maximum size has about 40,000 names, but
 * a request filled with empty names could have millions.
 */
export const MAX_RESOURCE_NAMES_PER_REQUEST = 100_000
/** Maximum size of the proxy ID and of each metadata string that is read. */
export const MAX_ENVOY_NODE_FIELD_BYTES = 2_048
/**
 * Maximum size of a NACK's error message. A limit is needed because Envoy appends the whole resource to some error
 * messages.
 */
export const MAX_NACK_MESSAGE_BYTES = 2_048
const MAX_TYPE_URL_BYTES = 256
const MAX_METADATA_KEYS = 10_000

/**
 * Decodes at most `maxBytes` as text. The bytes are truncated first, because a slice of the decoded string would keep
 * the whole string in memory.
 */
const truncated = (bytes: Uint8Array, maxBytes: number): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('utf8', 0, maxBytes)

function nodeText(reader: BinaryReader, what: string): string {
  const bytes = reader.bytes()
  if (bytes.length > MAX_ENVOY_NODE_FIELD_BYTES)
    throw new Error(`${what} is longer than ${MAX_ENVOY_NODE_FIELD_BYTES} bytes`)
  return truncated(bytes, MAX_ENVOY_NODE_FIELD_BYTES)
}

type Fields = Readonly<Record<number, (reader: BinaryReader) => void>>

/** Reads the listed fields and skips all others. */
function readFields(bytes: Uint8Array, fields: Fields): void {
  const reader = new BinaryReader(bytes)
  while (reader.pos < reader.len) {
    // The reader's tag() and skip() allocate, and a Node has hundreds of fields to skip.
    const tag = reader.uint32()
    const number = tag >>> 3
    const type = tag & 7
    if (number === 0 || type > WireType.Bit32) throw new Error(`illegal tag: field no ${number} wire type ${type}`)
    const read = fields[number]
    if (read) read(reader)
    else if (type === WireType.LengthDelimited) skipValue(reader)
    else reader.skip(type, number)
  }
}

/** The length of this server's nonces. */
export const NONCE_BYTES = 8

/** Encodes a type URL and the start of a nonce, which have other field numbers in requests than in responses. */
const headOfNonce = (typeUrl: string, urlField: number, nonceField: number): Uint8Array =>
  new BinaryWriter()
    .tag(urlField, WireType.LengthDelimited)
    .string(typeUrl)
    .tag(nonceField, WireType.LengthDelimited)
    .uint32(NONCE_BYTES)
    .finish()
const ACK_HEADS = Array.from(KIND_OF_URL, ([typeUrl, kind]) => ({ kind, typeUrl, head: headOfNonce(typeUrl, 2, 6) }))
const TRAILER_HEADS = new Map(Array.from(KIND_OF_URL, ([typeUrl, kind]) => [kind, headOfNonce(typeUrl, 4, 5)]))
const NO_VERSIONS: DeltaRequest['initialVersions'] = Object.freeze(Object.create(null))

/** Recognizes a request with only a type URL and a nonce. Each change of endpoints gets such ACKs from every caller. */
function decodePlainAck(bytes: Uint8Array): DecodedDeltaRequest | undefined {
  for (const { kind, typeUrl, head } of ACK_HEADS) {
    if (bytes.length !== head.length + NONCE_BYTES) continue
    let at = 0
    while (at < head.length && bytes[at] === head[at]) at++
    if (at < head.length) continue
    let responseNonce = ''
    while (at < bytes.length) responseNonce += String.fromCharCode(bytes[at++]!)
    return {
      kind,
      typeUrl,
      node: undefined,
      unsubscribe: [],
      responseNonce,
      errorDetail: undefined,
      subscribe: [],
      initialVersions: NO_VERSIONS,
    }
  }
  return undefined
}

/**
 * Decodes a DeltaDiscoveryRequest.
 *
 * @param tableFor - returns the table that a first request's lists probably repeat
 * @throws Error if the bytes are malformed
 */
export function decodeDeltaRequest(
  bytes: Uint8Array,
  tableFor?: (kind: ResourceKind) => ResourceTable | undefined,
): DecodedDeltaRequest {
  const ack = decodePlainAck(bytes)
  if (ack) return ack
  let node: Uint8Array | undefined
  let typeUrl = ''
  let responseNonce = ''
  let errorDetail: string | undefined
  const unsubscribe: string[] = []
  let decoder: ResourceListDecoder | undefined
  const lists = () => {
    if (decoder) return decoder
    const kind = KIND_OF_URL.get(typeUrl)
    decoder = new ResourceListDecoder(bytes, kind && tableFor?.(kind))
    return decoder
  }
  let names = 0
  const counted = (reader: BinaryReader) => {
    if (++names > MAX_RESOURCE_NAMES_PER_REQUEST)
      throw new Error(`the request lists more than ${MAX_RESOURCE_NAMES_PER_REQUEST} resources`)
    return reader
  }
  readFields(bytes, {
    1: (reader) => (node = reader.bytes()),
    // The first type counts, because it has chosen the table.
    2: (reader) => {
      const url = truncated(reader.bytes(), MAX_TYPE_URL_BYTES)
      typeUrl ||= url
    },
    3: (reader) => lists().readName(counted(reader)),
    4: (reader) => unsubscribe.push(counted(reader).string()),
    5: (reader) => lists().readVersion(counted(reader)),
    6: (reader) => (responseNonce = reader.string()),
    7: (reader) => {
      errorDetail = ''
      readFields(reader.bytes(), { 2: (each) => (errorDetail = truncated(each.bytes(), MAX_NACK_MESSAGE_BYTES)) })
    },
  })
  return {
    kind: KIND_OF_URL.get(typeUrl),
    typeUrl,
    node,
    unsubscribe,
    responseNonce,
    errorDetail,
    ...lists().finish(),
  }
}

/**
 * Decodes a Node.
 *
 * @throws Error if the bytes are malformed
 */
export function decodeEnvoyNode(bytes: Uint8Array): EnvoyNode {
  let id = ''
  let nodeName = ''
  const numbers = [0, 0, 0]
  let hasVersion = false
  let tls = ''
  let reports = false
  let linux = ''
  let ipv6Only = false
  let memoryLimit = false
  let podRules = ''
  let addresses = ''
  let stableListeners = false
  readFields(bytes, {
    1: (reader) => (id = nodeText(reader, 'the node ID')),
    3: (reader) => {
      const metadata = structFields(reader.bytes())
      nodeName = structText(metadata, 'node_name')
      linux = structText(metadata, LINUX_METADATA_KEY)
      ipv6Only = structText(metadata, IPV6_ONLY_METADATA_KEY) === 'true'
      memoryLimit = structText(metadata, MEMORY_LIMIT_METADATA_KEY) === 'true'
      podRules = structText(metadata, POD_RULES_METADATA_KEY)
      addresses = structText(metadata, HOST_ADDRESSES_METADATA_KEY)
      stableListeners = structText(metadata, STABLE_LISTENERS_METADATA_KEY) === 'true'
      reports = structText(metadata, TRAFFIC_REPORTS_METADATA_KEY) === 'true'
    },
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
        2: (facts) => (tls = structText(structFields(facts.bytes()), 'ssl.version')),
      }),
  })
  // hasExtensions() scans the whole Node, so call it once here rather than in the metadata handler above, which runs as
  // often as the client repeats that field.
  reports &&= hasExtensions(bytes, DENIAL_LOG_EXTENSIONS)
  const lacksHoldFilters = stableListeners && !hasExtensions(bytes, HELD_CHECK_EXTENSIONS)
  return {
    id,
    nodeName,
    version: hasVersion ? numbers.join('.') : '',
    tls,
    ...(reports ? { reports } : {}),
    ...(/^\d{1,3}\.\d{1,3}$/.test(linux) ? { linux } : {}),
    ...(ipv6Only ? { ipv6Only } : {}),
    ...(memoryLimit ? { memoryLimit } : {}),
    ...(podRules ? { podRules: parsePodRules(podRules) } : {}),
    ...(addresses ? { hostAddresses: addresses.split(',') } : {}),
    ...(stableListeners ? { stableListeners } : {}),
    ...(lacksHoldFilters ? { lacksHoldFilters } : {}),
  }
}

/**
 * Whether an encoded Node lists all of these extensions. A byte search is much faster than decoding the Node's hundreds
 * of extensions.
 */
const hasExtensions = (node: Uint8Array, names: readonly string[]): boolean =>
  names.every((name) => Buffer.from(node.buffer, node.byteOffset, node.length).includes(name))

/** Splits a google.protobuf.Struct into its fields. Their values stay undecoded, however large or deeply nested. */
function structFields(struct: Uint8Array): ReadonlyMap<string, Uint8Array> {
  const entries = new Map<string, Uint8Array>()
  readFields(struct, {
    1: (reader) => {
      const entry = reader.bytes()
      const key = truncated(readBytesField(entry, 1), MAX_ENVOY_NODE_FIELD_BYTES)
      if (entries.set(key, entry).size > MAX_METADATA_KEYS)
        throw new Error(`the node has more than ${MAX_METADATA_KEYS} metadata keys`)
    },
  })
  return entries
}

/** Reads one string field of a Struct; empty if absent. */
function structText(fields: ReadonlyMap<string, Uint8Array>, key: string): string {
  let text = ''
  const entry = fields.get(key)
  if (entry) readFields(readBytesField(entry, 2), { 3: (value) => (text = nodeText(value, `"${key}"`)) })
  return text
}

const NO_BYTES = new Uint8Array()

/** Returns a length-delimited field of a message; empty if absent. @throws Error if the bytes are malformed */
export function readBytesField(message: Uint8Array, number: number): Uint8Array {
  let found: Uint8Array = NO_BYTES
  readFields(message, { [number]: (reader) => (found = reader.bytes()) })
  return found
}

/**
 * Extracts the encoded Envoy message from the output of encodeDeltaResource(). The message is nested three levels deep:
 * in the response's `Resource`, in that resource's `Any`, and in the `value` field of the `Any`.
 */
export const extractMessageBytes = (resource: Uint8Array): Uint8Array =>
  readBytesField(readBytesField(readBytesField(resource, 2), 2), 2)

/** One writer is shared by all calls, because creating a writer takes longer than the write itself. */
const writer = new BinaryWriter()

/** Returns the total length of the chunks. */
export const totalByteLength = (parts: readonly Uint8Array[]): number =>
  parts.reduce((sum, { length }) => sum + length, 0)

/**
 * Concatenates chunks into an unpooled buffer. A long-lived slice of Node's buffer pool would keep the whole pool slab
 * in memory.
 */
export function joined(parts: readonly Uint8Array[]): Uint8Array {
  const all = Buffer.allocUnsafeSlow(totalByteLength(parts))
  let at = 0
  for (const part of parts) {
    all.set(part, at)
    at += part.length
  }
  return all
}

/**
 * Encodes one resource as it appears in a response, with its name and version.
 *
 * @param message - the encoded message in chunks. It can be large, so it is written last and copied only once
 */
export function encodeDeltaResource(
  kind: ResourceKind,
  name: string,
  version: string,
  message: readonly Uint8Array[],
): Uint8Array {
  const messageLength = totalByteLength(message)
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

/** Encodes a response around resources that are already encoded, without copying them. */
export function deltaResponseParts({ kind, nonce, resources, removed }: DeltaResponse): readonly Uint8Array[] {
  const head = removed.length === 0 && nonce.length === NONCE_BYTES && TRAILER_HEADS.get(kind)
  if (head) return [...resources.map(({ bytes }) => bytes), head, Buffer.from(nonce, 'latin1')]
  writer.tag(4, WireType.LengthDelimited).string(typeUrlOf(RESOURCE_KINDS[kind].message))
  writer.tag(5, WireType.LengthDelimited).string(nonce)
  for (const name of removed) writer.tag(6, WireType.LengthDelimited).string(name)
  // Finish first, because a compact resource uses the same writer.
  const trailer = writer.finish()
  return [...resources.map(({ bytes }) => bytes), trailer]
}

/** Encodes a response in one buffer. */
export const encodeDeltaResponse = (response: DeltaResponse): Buffer => Buffer.concat(deltaResponseParts(response))
