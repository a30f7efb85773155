/**
 * The etcd API methods that Hanse calls, with their paths and their request and response types.
 */
import {
  EtcdAlarmRequest,
  EtcdAlarms,
  EtcdCompaction,
  EtcdEmptyReply,
  EtcdEmptyRequest,
  type EtcdHeader as EtcdHeaderMessage,
  EtcdLeaseGrant,
  EtcdLeaseGrantReply,
  EtcdLeaseId,
  EtcdLeaseKeepAliveReply,
  EtcdLeaseRevokeReply,
  EtcdMemberAdd,
  EtcdMemberAdded,
  EtcdMemberId,
  EtcdMemberList,
  EtcdMembers,
  EtcdMemberUpdate,
  EtcdRange,
  EtcdRangeReply,
  EtcdStatus,
  EtcdTxn,
  EtcdTxnReply,
  EtcdWatch,
  EtcdWatchReply,
  type MessageOf,
  type ProtobufMessage,
} from '#codec'

/** The header of an etcd response: cluster ID, member ID and revision. */
export type EtcdHeader = MessageOf<typeof EtcdHeaderMessage>

/** An etcd API method: its path, and the codecs of its request and response. */
export interface EtcdMethod<Q, R> {
  readonly path: string
  readonly request: ProtobufMessage<Q>
  readonly reply: ProtobufMessage<R>
  /**
   * Extracts the header of a linearizable response, which must have the known cluster ID and a revision no older than
   * any seen before.
   */
  readonly linearizableHeader?: (reply: R) => EtcdHeader | null
  /**
   * If true, the request is sent to the etcd leader when the leader is known, because other members would only forward
   * the request to the leader.
   */
  readonly preferLeader?: boolean
}

function method<Q, R>(
  path: string,
  request: ProtobufMessage<Q>,
  reply: ProtobufMessage<R>,
  linearizableHeader?: (reply: R) => EtcdHeader | null,
): EtcdMethod<Q, R> {
  return { path: `/etcdserverpb.${path}`, request, reply, ...(linearizableHeader && { linearizableHeader }) }
}

export const range = method('KV/Range', EtcdRange, EtcdRangeReply, ({ header }) => header)
export const txn = { ...method('KV/Txn', EtcdTxn, EtcdTxnReply, ({ header }) => header), preferLeader: true }
export const watch = method('Watch/Watch', EtcdWatch, EtcdWatchReply)
export const leaseGrant = method('Lease/LeaseGrant', EtcdLeaseGrant, EtcdLeaseGrantReply)
export const leaseRevoke = method('Lease/LeaseRevoke', EtcdLeaseId, EtcdLeaseRevokeReply)
export const leaseKeepAlive = method('Lease/LeaseKeepAlive', EtcdLeaseId, EtcdLeaseKeepAliveReply)
export const memberList = method('Cluster/MemberList', EtcdMemberList, EtcdMembers)
export const memberAdd = method('Cluster/MemberAdd', EtcdMemberAdd, EtcdMemberAdded)
export const memberRemove = method('Cluster/MemberRemove', EtcdMemberId, EtcdMembers)
export const memberPromote = method('Cluster/MemberPromote', EtcdMemberId, EtcdMembers)
export const memberUpdate = method('Cluster/MemberUpdate', EtcdMemberUpdate, EtcdMembers)
export const status = method('Maintenance/Status', EtcdEmptyRequest, EtcdStatus)
export const compact = method('KV/Compact', EtcdCompaction, EtcdEmptyReply)
export const defragment = method('Maintenance/Defragment', EtcdEmptyRequest, EtcdEmptyReply)
export const alarm = method('Maintenance/Alarm', EtcdAlarmRequest, EtcdAlarms)
export const moveLeader = method('Maintenance/MoveLeader', EtcdMemberId, EtcdEmptyReply)
