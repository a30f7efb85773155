/**
 * Serf's wire messages, carried in memberlist user messages and push/pulls: a type byte followed by a msgpack map.
 *
 * Source: docs/protocol/gossip.md §10, §12, §13.
 */
import {
  bool,
  bytes,
  compileRegex,
  decode,
  encode,
  FilterEvaluationBudget,
  float,
  type Infer,
  int,
  type Kind,
  list,
  MsgpackReader,
  map,
  pointer,
  string,
  struct,
  uint,
} from '#codec'
import { internBytes } from '../swim/intern-bytes.ts'
import { portSchema } from '../swim/messages.ts'
import type { Coordinate } from './coordinates.ts'

export const SERF_MESSAGE_TYPE = {
  leave: 0,
  join: 1,
  pushPull: 2,
  userEvent: 3,
  query: 4,
  queryResponse: 5,
  conflictResponse: 6,
  keyRequest: 7,
  keyResponse: 8,
  relay: 9,
} as const

/** A leave intent, sent by the leaving node or by a force-leave. With `Prune` the node is reaped immediately. */
export const SerfLeave = struct('messageLeave', { LTime: uint, Node: string, Prune: bool })
/** A join intent, which overrides an older leave intent. */
export const SerfJoin = struct('messageJoin', { LTime: uint, Node: string })
/** A user event. `CC` allows coalescing events with the same name. */
export const SerfUserEvent = struct('messageUserEvent', { LTime: uint, Name: string, Payload: bytes, CC: bool })
/** A query, with the address that members respond to. */
export const SerfQuery = struct('messageQuery', {
  LTime: uint,
  ID: uint,
  Addr: bytes,
  Port: portSchema,
  SourceNode: string,
  Filters: list(bytes),
  Flags: uint,
  RelayFactor: uint,
  Timeout: int,
  Name: string,
  Payload: bytes,
})
/** A query response or, depending on `Flags`, an acknowledgement. */
export const SerfQueryResponse = struct('messageQueryResponse', {
  LTime: uint,
  ID: uint,
  From: string,
  Flags: uint,
  Payload: bytes,
})
const BufferedEvent = struct('userEvent', { Name: string, Payload: bytes })
const EventSlot = struct('userEvents', { LTime: uint, Events: list(BufferedEvent) })
/**
 * Serf's state in a push/pull: its clocks, the members' Lamport times, the members that have left, and recent events.
 */
export const SerfPushPull = struct('messagePushPull', {
  LTime: uint,
  StatusLTimes: map(uint),
  LeftMembers: list(string),
  EventLTime: uint,
  Events: list(pointer(EventSlot)),
  QueryLTime: uint,
})
export const KeyRequest = struct('keyRequest', { Key: bytes })
/** One member's response to a keyring operation. */
export const KeyResponse = struct('nodeKeyResponse', {
  Result: bool,
  Message: string,
  Keys: list(string),
  PrimaryKey: string,
})
const RelayAddress = struct('UDPAddr', { IP: bytes, Port: portSchema, Zone: string })
/** The header of a relayed message, with its final destination. */
export const RelayHeader = struct('relayHeader', { DestAddr: RelayAddress, DestName: string })
/** A member, as encoded in the response to Serf's conflict query. */
export const SerfMemberRecord = struct('Member', {
  Name: string,
  Addr: bytes,
  Port: portSchema,
  Tags: map(string),
  Status: int,
  ProtocolMin: uint,
  ProtocolMax: uint,
  ProtocolCur: uint,
  DelegateMin: uint,
  DelegateMax: uint,
  DelegateCur: uint,
})
const TagFilter = struct('filterTag', { Tag: string, Expr: string })
const NodeFilter = list(string)
const WireCoordinate = struct('Coordinate', { Vec: list(float), Error: float, Adjustment: float, Height: float })
const Tags = map(string)

export type SerfLeave = Infer<typeof SerfLeave>
export type SerfJoin = Infer<typeof SerfJoin>
export type SerfUserEvent = Infer<typeof SerfUserEvent>
export type SerfQuery = Infer<typeof SerfQuery>
export type SerfQueryResponse = Infer<typeof SerfQueryResponse>
export type SerfPushPull = Infer<typeof SerfPushPull>
export type KeyResponse = Infer<typeof KeyResponse>
export type RelayHeader = Infer<typeof RelayHeader>
export type SerfMemberRecord = Infer<typeof SerfMemberRecord>

export const QUERY_FLAG_ACK = 1
export const QUERY_FLAG_NO_BROADCAST = 2

/** Encodes a Serf message: the type byte, then the body. */
export function encodeSerfMessage<T>(type: number, schema: Kind<T>, value: T): Buffer {
  return Buffer.concat([Buffer.from([type]), encode(schema, value)])
}

/** Maximum size of the encoded tags. */
export const MAX_ENCODED_TAGS_BYTES = 512
const TAGS_MAGIC = 255

/** Encodes a node's tags for the `Meta` field of its alive messages. */
export function encodeTags(tags: Readonly<Record<string, string>>): Buffer {
  return encodeSerfMessage(TAGS_MAGIC, Tags, tags)
}

/** Decodes a node's tags. Very old peers send only a role, and invalid data is treated as no tags. */
export function decodeTags(meta: Buffer): Readonly<Record<string, string>> {
  if (meta[0] !== TAGS_MAGIC) return { role: meta.toString('utf8') }
  try {
    return Object.freeze(decode(Tags, meta.subarray(1)) ?? {})
  } catch {
    return {}
  }
}

const tagsByMeta = new WeakMap<Buffer, Readonly<Record<string, string>>>()

/**
 * Memoized decodeTags(), since every message about a node repeats the node's `Meta` bytes. Equal bytes return the same
 * object.
 */
export function decodeTagsCached(meta: Buffer): Readonly<Record<string, string>> {
  const known = tagsByMeta.get(meta)
  if (known) return known
  const kept = internBytes(meta)
  const tags = tagsByMeta.get(kept) ?? decodeTags(kept)
  tagsByMeta.set(kept, tags)
  return tags
}

/** Splits a relay message into its header and the inner message. */
export function splitRelayMessage(body: Buffer): { header: RelayHeader; inner: Buffer } {
  const reader = new MsgpackReader(body)
  const header = RelayHeader.read(reader, 0)
  return { header, inner: body.subarray(reader.offset) }
}

const PING_VERSION = 1

/** Encodes an ack payload, which carries this node's coordinate. */
export function encodeAckPayload(coordinate: Coordinate): Buffer {
  return encodeSerfMessage(PING_VERSION, WireCoordinate, coordinate)
}

/**
 * Decodes the coordinate in an ack payload. Returns undefined if the coordinate is missing or the payload has an
 * unsupported version.
 */
export function decodeAckPayload(payload: Buffer): Coordinate | undefined {
  if (payload[0] !== PING_VERSION) return undefined
  const coordinate = decode(WireCoordinate, payload.subarray(1))
  return { ...coordinate, Vec: coordinate.Vec ?? [] }
}

const FILTER_NODE = 0
const FILTER_TAG = 1

/** Encodes a query filter that matches the named nodes. */
export function encodeNodeFilter(names: readonly string[]): Buffer {
  return encodeSerfMessage(FILTER_NODE, NodeFilter, names)
}

/** Encodes a query filter that matches a tag against a regular expression. */
export function encodeTagFilter(tag: string, expression: string): Buffer {
  return encodeSerfMessage(FILTER_TAG, TagFilter, { Tag: tag, Expr: expression })
}

/**
 * Maximum number of matching steps for all regular expressions of one query. This many steps take about two
 * milliseconds.
 */
const MAX_FILTER_STEPS = 100_000

/**
 * Whether a query's filters match a node. A filter does not match if its type is unknown or if it exceeds
 * `MAX_FILTER_STEPS`.
 */
export function queryFiltersMatchNode(
  filters: readonly (Buffer | null)[],
  node: { readonly name: string; readonly tags: Readonly<Record<string, string>> },
): boolean {
  const work = new FilterEvaluationBudget(MAX_FILTER_STEPS)
  return filters.every((filter) => {
    try {
      if (filter?.[0] === FILTER_NODE) return (decode(NodeFilter, filter.subarray(1)) ?? []).includes(node.name)
      if (filter?.[0] !== FILTER_TAG) return false
      const { Tag, Expr } = decode(TagFilter, filter.subarray(1))
      return compileRegex(Expr, work)(node.tags[Tag] ?? '')
    } catch {
      return false
    }
  })
}
