/**
 * The etcd v3 API messages, limited to the fields that Hanse uses.
 *
 * Keys are strings, because all of Hanse's keys are text. IDs are 64-bit and held as BigInt. Revisions are numbers.
 *
 * Source: etcd.io, "API reference" (rpc.proto, kv.proto), checked against etcd 3.4 and 3.5.
 */
import {
  count,
  encoded,
  encodedList,
  flag,
  type MessageOf,
  message,
  messages,
  optional,
  text,
  texts,
  uint64,
} from '../protobuf/protobuf-message.ts'

export const EtcdHeader = message({ cluster: uint64(1), member: uint64(2), revision: count(3), term: count(4) })

/** A key with its value and the revisions at which it was created and last changed. */
export const EtcdKeyValue = message({
  key: text(1),
  createRevision: count(2),
  modRevision: count(3),
  value: encoded(5),
  lease: uint64(6),
})
export type EtcdKeyValue = MessageOf<typeof EtcdKeyValue>

/** Reads one key, or the keys from `key` up to but excluding `rangeEnd`. */
export const EtcdRange = message({
  key: text(1),
  rangeEnd: text(2),
  limit: count(3),
  /** 0 means the latest revision. */
  revision: count(4),
  /** Read from the local state of the contacted member instead of through a quorum. */
  serializable: flag(7),
  keysOnly: flag(8),
  countOnly: flag(9),
})
export type EtcdRange = MessageOf<typeof EtcdRange>
/** Response to EtcdRange. `more` is true if the limit truncated the result. */
export const EtcdRangeReply = message({
  header: optional(1, EtcdHeader),
  kvs: messages(2, EtcdKeyValue),
  more: flag(3),
  count: count(4),
})
export type EtcdRangeReply = MessageOf<typeof EtcdRangeReply>

export const EtcdPut = message({ key: text(1), value: encoded(2), lease: uint64(3) })
const EtcdPutReply = message({ header: optional(1, EtcdHeader) })
export const EtcdDelete = message({ key: text(1), rangeEnd: text(2) })
const EtcdDeleteReply = message({ header: optional(1, EtcdHeader), deleted: count(2) })

export const ETCD_COMPARE = { createRevision: 1, modRevision: 2, value: 3 } as const
/** The value of a comparison's `result` field that means "less than". The value 0 means "equal". */
export const ETCD_COMPARE_LESS = 2
/** A transaction condition on a key or a key range. */
export const EtcdCompare = message({
  result: count(1),
  target: count(2),
  key: text(3),
  createRevision: count(5),
  modRevision: count(6),
  value: encoded(7),
  /** If set, the comparison applies to every key from `key` up to but excluding `rangeEnd`. */
  rangeEnd: text(64),
})
export type EtcdCompare = MessageOf<typeof EtcdCompare>

const basic = { range: optional(1, EtcdRange), put: optional(2, EtcdPut), delete: optional(3, EtcdDelete) }
const EtcdGroup = message({ success: messages(2, message(basic)) })
/** One transaction operation. Exactly one field is set; `group` is a nested transaction of several operations. */
export const EtcdOperation = message({ ...basic, group: optional(4, EtcdGroup) })
export type EtcdOperation = MessageOf<typeof EtcdOperation>
export const EtcdOperationReply = message({
  range: optional(1, EtcdRangeReply),
  put: optional(2, EtcdPutReply),
  delete: optional(3, EtcdDeleteReply),
})

/** A transaction: runs `success` if all conditions hold, and `failure` otherwise. */
export const EtcdTxn = message({
  compare: messages(1, EtcdCompare),
  success: messages(2, EtcdOperation),
  failure: messages(3, EtcdOperation),
})
export type EtcdTxn = MessageOf<typeof EtcdTxn>
/** Response to EtcdTxn. `succeeded` is true if all conditions held. */
export const EtcdTxnReply = message({
  header: optional(1, EtcdHeader),
  succeeded: flag(2),
  /** EtcdOperationReply messages, left encoded because most are never read. */
  replies: encodedList(3),
})
export type EtcdTxnReply = MessageOf<typeof EtcdTxnReply>

export const EtcdWatchCreate = message({
  key: text(1),
  rangeEnd: text(2),
  startRevision: count(3),
  /** Allows large responses to be split into fragments. */
  fragment: flag(8),
})
export const EtcdWatch = message({ create: optional(1, EtcdWatchCreate) })
/** The watch event type for a deletion. Type 0 is a put. */
export const ETCD_EVENT_DELETE = 1
/** A key change reported by a watch. */
export const EtcdEvent = message({ type: count(1), kv: optional(2, EtcdKeyValue) })
export type EtcdEvent = MessageOf<typeof EtcdEvent>
/** A watch response: creation, cancellation, or events. */
export const EtcdWatchReply = message({
  header: optional(1, EtcdHeader),
  created: flag(3),
  canceled: flag(4),
  /** Non-zero if the requested revision has been compacted. */
  compactRevision: count(5),
  cancelReason: text(6),
  /** More fragments of this response follow. */
  fragment: flag(7),
  events: messages(11, EtcdEvent),
})
export type EtcdWatchReply = MessageOf<typeof EtcdWatchReply>

export const EtcdLeaseGrant = message({ ttlSeconds: count(1) })
export const EtcdLeaseGrantReply = message({ header: optional(1, EtcdHeader), id: uint64(2), ttlSeconds: count(3) })
export const EtcdLeaseId = message({ id: uint64(1) })
export const EtcdLeaseRevokeReply = message({ header: optional(1, EtcdHeader) })
export const EtcdLeaseKeepAliveReply = message({ header: optional(1, EtcdHeader), id: uint64(2), ttlSeconds: count(3) })

/** An etcd member, with its peer and client URLs. */
export const EtcdMember = message({
  id: uint64(1),
  name: text(2),
  peerUrls: texts(3),
  clientUrls: texts(4),
  learner: flag(5),
})
export type EtcdMember = MessageOf<typeof EtcdMember>
export const EtcdMemberList = message({ linearizable: flag(1) })
export const EtcdMemberAdd = message({ peerUrls: texts(1), learner: flag(2) })
export const EtcdMemberId = message({ id: uint64(1) })
export const EtcdMemberUpdate = message({ id: uint64(1), peerUrls: texts(2) })
export const EtcdMembers = message({ header: optional(1, EtcdHeader), members: messages(2, EtcdMember) })
export const EtcdMemberAdded = message({
  header: optional(1, EtcdHeader),
  member: optional(2, EtcdMember),
  members: messages(3, EtcdMember),
})

export const EtcdEmptyRequest = message({})
/** The status of the contacted etcd member. */
export const EtcdStatus = message({
  header: optional(1, EtcdHeader),
  version: text(2),
  dbBytes: count(3),
  leader: uint64(4),
  raftIndex: count(5),
  raftTerm: count(6),
  raftAppliedIndex: count(7),
  errors: texts(8),
  dbBytesInUse: count(9),
  learner: flag(10),
})
export type EtcdStatus = MessageOf<typeof EtcdStatus>

/**
 * Discards history before a revision. With `physical`, etcd responds only after the space is freed in the database
 * file.
 */
export const EtcdCompaction = message({ revision: count(1), physical: flag(2) })
/** Alarm actions: list or disarm. */
export const ETCD_ALARM_ACTION = { list: 0, disarm: 2 } as const
/** The alarm raised when a member's database has reached its quota. */
export const ETCD_NO_SPACE = 1
export const EtcdAlarmRequest = message({ action: count(1), member: uint64(2), alarm: count(3) })
const EtcdAlarm = message({ member: uint64(1), alarm: count(2) })
export const EtcdAlarms = message({ header: optional(1, EtcdHeader), alarms: messages(2, EtcdAlarm) })
/** The response of calls that return no data. */
export const EtcdEmptyReply = message({ header: optional(1, EtcdHeader) })
