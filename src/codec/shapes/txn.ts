/**
 * Schemas of transactions: atomic operations on keys, nodes, services, checks and sessions, and their results.
 *
 * On the wire, a KV operation nests its entry. In the HTTP API's JSON, the entry's fields are next to the verb
 * (TxnBodyOp).
 */
import { goJsonError } from '../json/go-json-errors.ts'
import {
  any,
  bool,
  bytes,
  clampedInt,
  int,
  jsonOmitEmpty,
  list,
  pointer,
  string,
  struct,
  uint64,
  withJsonCodec,
} from '../schema/schema.ts'
import { HealthCheck, Node, NodeService } from './catalog.ts'
import { clampedDurationNs, queryOptions } from './common.ts'
import { DirEntry } from './kv.ts'
import { Session } from './session.ts'

/** An operation on a key of the KV store. */
export const TxnKVOp = struct('TxnKVOp', { Verb: string, DirEnt: DirEntry })
export type TxnKVOp = ReturnType<typeof TxnKVOp.of>
/** An operation on a node. */
export const TxnNodeOp = struct('TxnNodeOp', { Verb: string, Node })
export type TxnNodeOp = ReturnType<typeof TxnNodeOp.of>
/** An operation on a service of the named node. */
export const TxnServiceOp = struct('TxnServiceOp', { Verb: string, Node: string, Service: NodeService })
export type TxnServiceOp = ReturnType<typeof TxnServiceOp.of>
/** An operation on a check. */
export const TxnCheckOp = struct('TxnCheckOp', { Verb: string, Check: HealthCheck })
export type TxnCheckOp = ReturnType<typeof TxnCheckOp.of>
/** An operation on a session. */
export const TxnSessionOp = struct('TxnSessionOp', { Verb: string, Session })
export type TxnSessionOp = ReturnType<typeof TxnSessionOp.of>

/**
 * One transaction operation, with exactly one field set. `Intention` comes from old Consul versions and is rejected.
 */
export const TxnOp = struct('TxnOp', {
  KV: pointer(TxnKVOp),
  Node: pointer(TxnNodeOp),
  Service: pointer(TxnServiceOp),
  Check: pointer(TxnCheckOp),
  Session: pointer(TxnSessionOp),
  Intention: pointer(any),
})
export type TxnOp = ReturnType<typeof TxnOp.of>

/** A transaction that may write. */
export const TxnRequest = struct('TxnRequest', { Datacenter: string, Ops: list(TxnOp), Token: string })
export type TxnRequest = ReturnType<typeof TxnRequest.of>
/** A read-only transaction, which therefore accepts query options. */
export const TxnReadRequest = struct('TxnReadRequest', { Datacenter: string, Ops: list(TxnOp), ...queryOptions })
export type TxnReadRequest = ReturnType<typeof TxnReadRequest.of>

/** A check in a transaction result. Its JSON shows nil tags as null, whereas other responses show []. */
const TxnCheck = withJsonCodec(HealthCheck, {
  toJson: (check) => Object.assign(Object(HealthCheck.toJson(check)), { ServiceTags: check.ServiceTags }),
  fromJson: HealthCheck.fromJson,
})

/** The result of one operation, with exactly one field set. */
export const TxnResult = struct('TxnResult', {
  KV: jsonOmitEmpty(pointer(DirEntry)),
  Node: jsonOmitEmpty(pointer(Node)),
  Service: jsonOmitEmpty(pointer(NodeService)),
  Check: jsonOmitEmpty(pointer(TxnCheck)),
})
export type TxnResult = ReturnType<typeof TxnResult.of>
/** The error of a failed operation. `OpIndex` is its zero-based position in the request. */
export const TxnError = struct('TxnError', { OpIndex: int, What: string })
export type TxnError = ReturnType<typeof TxnError.of>

/** Response to a transaction. If there are errors, nothing was changed. */
export const TxnResponse = struct('TxnResponse', { Results: list(TxnResult), Errors: list(TxnError) })
export type TxnResponse = ReturnType<typeof TxnResponse.of>

/** Response to TxnReadRequest. Its JSON includes the query metadata in the body. */
export const TxnReadResponse = struct('TxnReadResponse', {
  Results: list(TxnResult),
  Errors: list(TxnError),
  Index: clampedInt,
  LastContact: clampedDurationNs,
  KnownLeader: bool,
  ConsistencyLevel: string,
  NotModified: bool,
  Backend: int,
  ResultsFilteredByACLs: bool,
})
export type TxnReadResponse = ReturnType<typeof TxnReadResponse.of>

const BASE64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/

const base64Value = withJsonCodec(bytes, {
  toJson: bytes.toJson,
  fromJson: (json, path, options) => {
    if (typeof json === 'string' && !BASE64.test(json)) {
      throw goJsonError('JSON_DECODE', { problem: 'illegal base64 data in "Value"' })
    }
    return bytes.fromJson(json, path, options)
  },
})

const KVBodyOp = struct('KVTxnOp', {
  Verb: string,
  Key: string,
  Value: base64Value,
  Flags: uint64,
  Index: clampedInt,
  Session: string,
})

/** An operation in the body of /v1/txn. */
export const TxnBodyOp = struct('TxnOp', {
  KV: pointer(KVBodyOp),
  Node: pointer(TxnNodeOp),
  Service: pointer(TxnServiceOp),
  Check: pointer(TxnCheckOp),
})
export type TxnBodyOp = ReturnType<typeof TxnBodyOp.of>
