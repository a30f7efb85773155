/**
 * The etcd v3 API messages, limited to the fields that Hanse uses.
 *
 * Keys are strings, because all of Hanse's keys are text. IDs are 64-bit and held as BigInt. Revisions are numbers.
 *
 * Source: etcd.io, "API reference" (rpc.proto, kv.proto), checked against etcd 3.4 and 3.5.
 */
import {
  boolField,
  bytesField,
  type InferProtobufMessage,
  message,
  optional,
  repeatedBytes,
  repeatedMessage,
  repeatedString,
  textField,
  uint64,
  uintField,
} from '../protobuf/protobuf-message.ts'

export const EtcdResponseHeader = message({
  cluster: uint64(1),
  member: uint64(2),
  revision: uintField(3),
  term: uintField(4),
})

/** A key with its value and the revisions at which it was created and last changed. */
export const EtcdKeyValue = message({
  key: textField(1),
  createRevision: uintField(2),
  modRevision: uintField(3),
  value: bytesField(5),
  lease: uint64(6),
})
export type EtcdKeyValue = InferProtobufMessage<typeof EtcdKeyValue>

/** Reads one key, or the keys from `key` up to but excluding `rangeEnd`. */
export const EtcdRangeRequest = message({
  key: textField(1),
  rangeEnd: textField(2),
  limit: uintField(3),
  /** 0 means the latest revision. */
  revision: uintField(4),
  /** Read from the local state of the contacted member instead of through a quorum. */
  serializable: boolField(7),
  keysOnly: boolField(8),
  countOnly: boolField(9),
})
export type EtcdRangeRequest = InferProtobufMessage<typeof EtcdRangeRequest>
/** Response to EtcdRangeRequest. `more` is true if the limit truncated the result. */
export const EtcdRangeReply = message({
  header: optional(1, EtcdResponseHeader),
  kvs: repeatedMessage(2, EtcdKeyValue),
  more: boolField(3),
  count: uintField(4),
})
export type EtcdRangeReply = InferProtobufMessage<typeof EtcdRangeReply>

export const EtcdPutRequest = message({ key: textField(1), value: bytesField(2), lease: uint64(3) })
const EtcdPutReply = message({ header: optional(1, EtcdResponseHeader) })
export const EtcdDeleteRequest = message({ key: textField(1), rangeEnd: textField(2) })
const EtcdDeleteReply = message({ header: optional(1, EtcdResponseHeader), deleted: uintField(2) })

export const ETCD_COMPARE_TARGET = { createRevision: 1, modRevision: 2, value: 3 } as const
/** The value of a comparison's `result` field that means "less than". The value 0 means "equal". */
export const ETCD_COMPARE_LESS = 2
/** A transaction condition on a key or a key range. */
export const EtcdCompare = message({
  result: uintField(1),
  target: uintField(2),
  key: textField(3),
  createRevision: uintField(5),
  modRevision: uintField(6),
  value: bytesField(7),
  /** If set, the comparison applies to every key from `key` up to but excluding `rangeEnd`. */
  rangeEnd: textField(64),
})
export type EtcdCompare = InferProtobufMessage<typeof EtcdCompare>

const basic = {
  range: optional(1, EtcdRangeRequest),
  put: optional(2, EtcdPutRequest),
  delete: optional(3, EtcdDeleteRequest),
}
const EtcdGroup = message({ success: repeatedMessage(2, message(basic)) })
/** One transaction operation. Exactly one field is set; `group` is a nested transaction of several operations. */
export const EtcdOperation = message({ ...basic, group: optional(4, EtcdGroup) })
export type EtcdOperation = InferProtobufMessage<typeof EtcdOperation>
export const EtcdOperationReply = message({
  range: optional(1, EtcdRangeReply),
  put: optional(2, EtcdPutReply),
  delete: optional(3, EtcdDeleteReply),
})

/** A transaction: runs `success` if all conditions hold, and `failure` otherwise. */
export const EtcdTxn = message({
  compare: repeatedMessage(1, EtcdCompare),
  success: repeatedMessage(2, EtcdOperation),
  failure: repeatedMessage(3, EtcdOperation),
})
export type EtcdTxn = InferProtobufMessage<typeof EtcdTxn>
/** Response to EtcdTxn. `succeeded` is true if all conditions held. */
export const EtcdTxnReply = message({
  header: optional(1, EtcdResponseHeader),
  succeeded: boolField(2),
  /** EtcdOperationReply messages, left encoded because most are never read. */
  replies: repeatedBytes(3),
})
export type EtcdTxnReply = InferProtobufMessage<typeof EtcdTxnReply>

export const EtcdWatchCreateRequest = message({
  key: textField(1),
  rangeEnd: textField(2),
  startRevision: uintField(3),
  /** Allows large responses to be split into fragments. */
  fragment: boolField(8),
})
export const EtcdWatchRequest = message({ create: optional(1, EtcdWatchCreateRequest) })
/** The watch event type for a deletion. Type 0 is a put. */
export const ETCD_EVENT_DELETE = 1
/** A key change reported by a watch. */
export const EtcdEvent = message({ type: uintField(1), kv: optional(2, EtcdKeyValue) })
export type EtcdEvent = InferProtobufMessage<typeof EtcdEvent>
/** A watch response: creation, cancellation, or events. */
export const EtcdWatchReply = message({
  header: optional(1, EtcdResponseHeader),
  created: boolField(3),
  canceled: boolField(4),
  /** Non-zero if the requested revision has been compacted. */
  compactRevision: uintField(5),
  cancelReason: textField(6),
  /** More fragments of this response follow. */
  fragment: boolField(7),
  events: repeatedMessage(11, EtcdEvent),
})
export type EtcdWatchReply = InferProtobufMessage<typeof EtcdWatchReply>

export const EtcdLeaseGrantRequest = message({ ttlSeconds: uintField(1) })
export const EtcdLeaseGrantReply = message({
  header: optional(1, EtcdResponseHeader),
  id: uint64(2),
  ttlSeconds: uintField(3),
})
export const EtcdLeaseIdRequest = message({ id: uint64(1) })
export const EtcdLeaseRevokeReply = message({ header: optional(1, EtcdResponseHeader) })
export const EtcdLeaseKeepAliveReply = message({
  header: optional(1, EtcdResponseHeader),
  id: uint64(2),
  ttlSeconds: uintField(3),
})

/** An etcd member, with its peer and client URLs. */
export const EtcdMember = message({
  id: uint64(1),
  name: textField(2),
  peerUrls: repeatedString(3),
  clientUrls: repeatedString(4),
  learner: boolField(5),
})
export type EtcdMember = InferProtobufMessage<typeof EtcdMember>
export const EtcdMemberListRequest = message({ linearizable: boolField(1) })
export const EtcdMemberAddRequest = message({ peerUrls: repeatedString(1), learner: boolField(2) })
export const EtcdMemberIdRequest = message({ id: uint64(1) })
export const EtcdMemberUpdateRequest = message({ id: uint64(1), peerUrls: repeatedString(2) })
export const EtcdMembersReply = message({
  header: optional(1, EtcdResponseHeader),
  members: repeatedMessage(2, EtcdMember),
})
export const EtcdMemberAddReply = message({
  header: optional(1, EtcdResponseHeader),
  member: optional(2, EtcdMember),
  members: repeatedMessage(3, EtcdMember),
})

export const EtcdEmptyRequest = message({})
/** The status of the contacted etcd member. */
export const EtcdStatus = message({
  header: optional(1, EtcdResponseHeader),
  version: textField(2),
  dbBytes: uintField(3),
  leader: uint64(4),
  raftIndex: uintField(5),
  raftTerm: uintField(6),
  raftAppliedIndex: uintField(7),
  errors: repeatedString(8),
  dbBytesInUse: uintField(9),
  learner: boolField(10),
})
export type EtcdStatus = InferProtobufMessage<typeof EtcdStatus>

/**
 * Discards history before a revision. With `physical`, etcd responds only after the space is freed in the database
 * file.
 */
export const EtcdCompactionRequest = message({ revision: uintField(1), physical: boolField(2) })
/** Alarm actions: list or disarm. */
export const ETCD_ALARM_ACTION = { list: 0, disarm: 2 } as const
/** The alarm raised when a member's database has reached its quota. */
export const ETCD_ALARM_NO_SPACE = 1
export const EtcdAlarmRequest = message({ action: uintField(1), member: uint64(2), alarm: uintField(3) })
const EtcdAlarm = message({ member: uint64(1), alarm: uintField(2) })
export const EtcdAlarmReply = message({
  header: optional(1, EtcdResponseHeader),
  alarms: repeatedMessage(2, EtcdAlarm),
})
/** The response of calls that return no data. */
export const EtcdEmptyReply = message({ header: optional(1, EtcdResponseHeader) })
