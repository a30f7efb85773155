/**
 * The etcd API methods that Hanse calls, with their paths and their request and response types.
 */
import {
  EtcdAlarmReply,
  EtcdAlarmRequest,
  EtcdCompactionRequest,
  EtcdEmptyReply,
  EtcdEmptyRequest,
  type EtcdResponseHeader as EtcdHeaderMessage,
  EtcdLeaseGrantReply,
  EtcdLeaseGrantRequest,
  EtcdLeaseIdRequest,
  EtcdLeaseKeepAliveReply,
  EtcdLeaseRevokeReply,
  EtcdMemberAddReply,
  EtcdMemberAddRequest,
  EtcdMemberIdRequest,
  EtcdMemberListRequest,
  EtcdMembersReply,
  EtcdMemberUpdateRequest,
  EtcdRangeReply,
  EtcdRangeRequest,
  EtcdStatus,
  EtcdTxn,
  EtcdTxnReply,
  EtcdWatchReply,
  EtcdWatchRequest,
  type InferProtobufMessage,
  type ProtobufMessage,
} from '#codec'

/** The header of an etcd response: cluster ID, member ID and revision. */
export type EtcdHeader = InferProtobufMessage<typeof EtcdHeaderMessage>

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

export const rangeRpc = method('KV/Range', EtcdRangeRequest, EtcdRangeReply, ({ header }) => header)
export const txnRpc = { ...method('KV/Txn', EtcdTxn, EtcdTxnReply, ({ header }) => header), preferLeader: true }
export const watchRpc = method('Watch/Watch', EtcdWatchRequest, EtcdWatchReply)
export const leaseGrantRpc = method('Lease/LeaseGrant', EtcdLeaseGrantRequest, EtcdLeaseGrantReply)
export const leaseRevokeRpc = method('Lease/LeaseRevoke', EtcdLeaseIdRequest, EtcdLeaseRevokeReply)
export const leaseKeepAliveRpc = method('Lease/LeaseKeepAlive', EtcdLeaseIdRequest, EtcdLeaseKeepAliveReply)
export const memberListRpc = method('Cluster/MemberList', EtcdMemberListRequest, EtcdMembersReply)
export const memberAddRpc = method('Cluster/MemberAdd', EtcdMemberAddRequest, EtcdMemberAddReply)
export const memberRemoveRpc = method('Cluster/MemberRemove', EtcdMemberIdRequest, EtcdMembersReply)
export const memberPromoteRpc = method('Cluster/MemberPromote', EtcdMemberIdRequest, EtcdMembersReply)
export const memberUpdateRpc = method('Cluster/MemberUpdate', EtcdMemberUpdateRequest, EtcdMembersReply)
export const statusRpc = method('Maintenance/Status', EtcdEmptyRequest, EtcdStatus)
export const compactRpc = method('KV/Compact', EtcdCompactionRequest, EtcdEmptyReply)
export const defragmentRpc = method('Maintenance/Defragment', EtcdEmptyRequest, EtcdEmptyReply)
export const alarmRpc = method('Maintenance/Alarm', EtcdAlarmRequest, EtcdAlarmReply)
export const moveLeaderRpc = method('Maintenance/MoveLeader', EtcdMemberIdRequest, EtcdEmptyReply)
