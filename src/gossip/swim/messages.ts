/**
 * The memberlist wire messages: a type byte followed by a msgpack map. Only schemas and types are here; packet.ts and
 * stream.ts do the framing.
 *
 * Source: docs/protocol/gossip.md §3, §6.
 */
import { bool, bytes, decode, encode, type Infer, int, type Kind, string, struct, uint, wireOmitEmpty } from '#codec'
import { gossipError } from '../errors.ts'

export const SWIM_MESSAGE_TYPE = {
  ping: 0,
  indirectPing: 1,
  ackResp: 2,
  suspect: 3,
  alive: 4,
  dead: 5,
  pushPull: 6,
  compound: 7,
  user: 8,
  compress: 9,
  encrypt: 10,
  nackResp: 11,
  hasCrc: 12,
  err: 13,
  label: 244,
} as const

/** A port number, validated as 16 bits because sending to an out-of-range port would crash the thread. */
export const portSchema: Kind<number> = {
  ...uint,
  read: (reader, depth) => {
    const value = uint.read(reader, depth)
    if (value > 0xffff) throw gossipError('GOSSIP_PACKET', { reason: `${value} is not a valid port` })
    return value
  },
}

const source = {
  SourceAddr: wireOmitEmpty(bytes),
  SourcePort: wireOmitEmpty(portSchema),
  SourceNode: wireOmitEmpty(string),
}

/** A direct probe. The ack has the same `SeqNo`. */
export const Ping = struct('ping', { SeqNo: uint, Node: string, ...source })
/** Asks another node to ping a target that did not respond to a direct probe. */
export const IndirectPing = struct('indirectPing', {
  SeqNo: uint,
  Target: bytes,
  Port: portSchema,
  Node: string,
  Nack: bool,
  ...source,
})
/** Acknowledges a ping. Serf uses the payload for its network coordinate. */
export const AckResp = struct('ackResp', { SeqNo: uint, Payload: bytes })
/** Reports that the target of an indirect ping did not respond, which shows that the intermediary is reachable. */
export const NackResp = struct('nackResp', { SeqNo: uint })
/** Reports that a node failed a probe. The node can refute the suspicion with a higher incarnation number. */
export const Suspect = struct('suspect', { Incarnation: uint, Node: string, From: string })
/** Reports that a node is dead. If `From` is the node itself, the node has left gracefully. */
export const Dead = struct('dead', { Incarnation: uint, Node: string, From: string })
/** Announces a node with its address, its tags (`Meta`) and its supported protocol versions. */
export const Alive = struct('alive', {
  Incarnation: uint,
  Node: string,
  Addr: bytes,
  Port: portSchema,
  Meta: bytes,
  Vsn: bytes,
})
export const Compress = struct('compress', { Algo: uint, Buf: bytes })
export const ErrResp = struct('err', { Error: string })
export const UserHeader = struct('userMsgHeader', { UserMsgLen: uint })
/** The header of a push/pull: the number of nodes, and the length of the Serf state that follows them. */
export const PushPullHeader = struct('pushPullHeader', { Nodes: uint, UserStateLen: uint, Join: bool })
/** The sender's view of one node in a push/pull. */
export const PushNodeState = struct('pushNodeState', {
  Name: string,
  Addr: bytes,
  Port: portSchema,
  Meta: bytes,
  Incarnation: uint,
  State: int,
  Vsn: bytes,
})

export type Ping = Infer<typeof Ping>
export type IndirectPing = Infer<typeof IndirectPing>
export type AckResp = Infer<typeof AckResp>
export type NackResp = Infer<typeof NackResp>
export type Suspect = Infer<typeof Suspect>
export type Dead = Infer<typeof Dead>
export type Alive = Infer<typeof Alive>
export type PushPullHeader = Infer<typeof PushPullHeader>
export type PushNodeState = Infer<typeof PushNodeState>

/** The node states, indexed by the `State` value of a PushNodeState. */
export const NODE_STATES = ['alive', 'suspect', 'dead', 'left'] as const
/** A node's SWIM state. */
export type NodeState = (typeof NODE_STATES)[number]

/** Encodes a message: the type byte, then the body. */
export function encodeMessage<T>(type: number, schema: Kind<T>, value: T): Buffer {
  const body = encode(schema, value)
  const out = Buffer.allocUnsafe(1 + body.length)
  out[0] = type
  body.copy(out, 1)
  return out
}

/**
 * Decodes a message body, i.e. the bytes after the type byte.
 * @throws HanseError MSGPACK_…
 */
export function decodeMessage<T>(schema: Kind<T>, body: Uint8Array): T {
  return decode(schema, body)
}

/**
 * A node's six version bytes: memberlist protocol min, max and current, then Serf protocol min, max and current. These
 * are the values that Consul and Serf agents send.
 */
export const LOCAL_PROTOCOL_VERSIONS: Buffer = Buffer.from([1, 5, 2, 2, 5, 4])
export const PROTOCOL_VERSIONS_LENGTH = 6
