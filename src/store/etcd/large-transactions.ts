/**
 * Encodes transactions that exceed etcd's operation limit (`--max-txn-ops`). Pure.
 *
 * Writes are split into nested transactions, because the limit applies to each separately. If there are too many
 * conditions to include, their keys are first read at one revision. The transaction is then committed on the condition
 * that no server has committed since, which takes a single range comparison over all fencing tokens.
 */
import type { EtcdCompare, EtcdTxn } from '#codec'
import type { Transaction } from '../engine.ts'
import type { GenerationKeys } from './keyspace.ts'
import {
  etcdNestedTxnOp,
  etcdPutOp,
  etcdReadOp,
  etcdWriteOp,
  expectNoWritesAfter,
  expectRevision,
} from './operations.ts'
import {
  countExpectedRevisions,
  ETCD_MAX_TXN_OPS,
  expectedRevisionsOf,
  type FencingToken,
  preconditionKeys,
} from './write-batch.ts'

/**
 * Maximum writes per nested transaction. Half of etcd's operation limit, because etcd counts the outer transaction's
 * comparisons and a nested transaction's writes together.
 */
const MAX_GROUP_OPERATIONS = ETCD_MAX_TXN_OPS / 2

/**
 * Whether the transaction has too many conditions for etcd to compare, so that they must be checked by a read before
 * the commit.
 */
export function hasTooManyConditions(transaction: Transaction): boolean {
  return countExpectedRevisions(transaction) >= MAX_GROUP_OPERATIONS
}

/** Returns the keys of the transaction's conditions, in groups that each fit one etcd request. */
export function chunkConditionKeys(transaction: Transaction): string[][] {
  return inGroups(preconditionKeys([transaction]), ETCD_MAX_TXN_OPS)
}

/**
 * Encodes a transaction that is too large for a batch as an etcd transaction with nested groups of writes.
 *
 * @param fence - the revision at which the transaction's conditions were found to hold, or undefined if etcd compares
 *   them directly
 */
export function encodeLargeTransaction(
  transaction: Transaction,
  keys: GenerationKeys,
  token: FencingToken,
  fence: number | undefined,
): EtcdTxn {
  const expected = (): EtcdCompare[] =>
    expectedRevisionsOf(transaction).map(({ key, expect }) =>
      expectRevision(keys.record(key), keys.etcdRevision(key, expect)),
    )
  const writes = transaction.writes.map(({ key, value }) => etcdWriteOp(keys.record(key), value))
  return {
    compare: [
      expectRevision(token.key, token.expect),
      ...(fence === undefined ? expected() : [expectNoWritesAfter(keys.writers, fence)]),
    ],
    success: [...inGroups(writes, MAX_GROUP_OPERATIONS).map(etcdNestedTxnOp), etcdPutOp(token.key, token.value)],
    failure: [etcdReadOp(token.key)],
  }
}

function inGroups<T>(all: readonly T[], size: number): T[][] {
  return Array.from({ length: Math.ceil(all.length / size) }, (_, at) => all.slice(at * size, (at + 1) * size))
}
