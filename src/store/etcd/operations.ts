/**
 * Builders for etcd comparisons and operations, and accessors for transaction responses. Pure.
 */
import {
  ETCD_COMPARE_LESS,
  ETCD_COMPARE_TARGET,
  type EtcdCompare,
  type EtcdKeyValue,
  type EtcdOperation,
  EtcdOperationReply,
  type EtcdTxnReply,
} from '#codec'
import { prefixRangeEnd } from './keyspace.ts'

const NO_RANGE = {
  key: '',
  rangeEnd: '',
  limit: 0,
  revision: 0,
  serializable: false,
  keysOnly: false,
  countOnly: false,
}

/** Compares the mod revision of a key; 0 expects that the key does not exist. */
export const expectRevision = (key: string, modRevision: number): EtcdCompare => ({
  result: 0,
  target: ETCD_COMPARE_TARGET.modRevision,
  key,
  createRevision: 0,
  modRevision,
  value: null,
  rangeEnd: '',
})
/** Requires that a key, or every key under a prefix that ends in a slash, was not written after a revision. */
export const expectNoWritesAfter = (prefix: string, revision: number): EtcdCompare => ({
  ...expectRevision(prefix, revision + 1),
  result: ETCD_COMPARE_LESS,
  rangeEnd: prefix.endsWith('/') ? prefixRangeEnd(prefix) : '',
})
/** Compares the value of a key. */
export const expectValue = (key: string, value: Buffer): EtcdCompare => ({
  result: 0,
  target: ETCD_COMPARE_TARGET.value,
  key,
  createRevision: 0,
  modRevision: 0,
  value,
  rangeEnd: '',
})
/** Writes a key, optionally attached to an etcd `lease`. */
export const etcdPutOp = (key: string, value: Uint8Array, lease = 0n): EtcdOperation => ({
  range: null,
  put: { key, value: asBuffer(value), lease },
  delete: null,
  group: null,
})
/** Deletes a key, or the keys from `key` up to but excluding `rangeEnd`. */
export const etcdDeleteOp = (key: string, rangeEnd = ''): EtcdOperation => ({
  range: null,
  put: null,
  delete: { key, rangeEnd },
  group: null,
})
/** Converts an engine write to a put, or to a delete if the value is `null`. */
export const etcdWriteOp = (key: string, value: Uint8Array | null): EtcdOperation =>
  value === null ? etcdDeleteOp(key) : etcdPutOp(key, value)
/** A range request for one key, or for several if the options have a `rangeEnd`. */
export const rangeRequest = (key: string, options: Partial<typeof NO_RANGE> = {}) => ({ ...NO_RANGE, ...options, key })
/** Builds a transaction operation that reads one key, or a key range if the options have a `rangeEnd`. */
export const etcdReadOp = (key: string, options: Partial<typeof NO_RANGE> = {}): EtcdOperation => ({
  range: rangeRequest(key, options),
  put: null,
  delete: null,
  group: null,
})
/**
 * A nested transaction. It gets a separate operation limit: `--max-txn-ops` minus the number of nested transactions in
 * its parent.
 */
export const etcdNestedTxnOp = (success: readonly EtcdOperation[]): EtcdOperation => ({
  range: null,
  put: null,
  delete: null,
  group: { success },
})
/** A range request for all keys under a prefix that ends in a slash. */
export const prefixRangeRequest = (prefix: string, options: Partial<typeof NO_RANGE> = {}) =>
  rangeRequest(prefix, { ...options, rangeEnd: prefixRangeEnd(prefix) })

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

/** Decodes the response to one operation of a transaction. */
export function decodeOperationReply(reply: EtcdTxnReply, position: number) {
  const bytes = reply.replies?.[position]
  return bytes && EtcdOperationReply.decode(bytes)
}

/** Returns the key found by one read operation of a transaction. */
export function keyValueFromTxnReply(reply: EtcdTxnReply, position: number): EtcdKeyValue | undefined {
  return decodeOperationReply(reply, position)?.range?.kvs?.[0]
}
