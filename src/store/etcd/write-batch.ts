/**
 * Combines many engine transactions into one etcd transaction, and maps the result back to the individual transactions.
 * Pure.
 *
 * Transactions share a batch only if none writes a key that another compares or writes, so the result is the same as
 * running them serially in any order. If one comparison fails, etcd applies nothing. The keys' revisions are then read,
 * and only the transactions whose conditions hold are retried.
 *
 * Each batch also compares and writes the server's fencing token, so a resent batch is applied only once. A restore
 * deletes the old generation's tokens, so a batch for that generation is never applied.
 */
import type { EtcdCompare, EtcdOperation, EtcdTxn, EtcdTxnReply } from '#codec'
import type { QueuedTransaction } from '../commit-queue.ts'
import type { Transaction } from '../engine.ts'
import { MAX_TRANSACTION_BYTES } from '../transaction.ts'
import type { GenerationKeys } from './keyspace.ts'
import {
  decodeOperationReply,
  etcdPutOp,
  etcdReadOp,
  etcdWriteOp,
  expectRevision,
  keyValueFromTxnReply,
} from './operations.ts'

/**
 * etcd's `--max-txn-ops`, which limits comparisons and operations separately. The fencing token uses one comparison and
 * one operation.
 */
export const ETCD_MAX_TXN_OPS = 128

/** Returns all expected revisions of a transaction: writes first, then conditions. */
export function expectedRevisionsOf({ writes, conditions = [] }: Transaction): { key: string; expect: number }[] {
  const expected: { key: string; expect: number }[] = []
  for (const { key, expect } of writes) if (expect !== undefined) expected.push({ key, expect })
  expected.push(...conditions)
  return expected
}

/** Whether the transaction and the fencing token fit etcd's operation limit. If not, see large-transactions.ts. */
export function fitsInBatch(transaction: Transaction): boolean {
  return transaction.writes.length < ETCD_MAX_TXN_OPS && countExpectedRevisions(transaction) < ETCD_MAX_TXN_OPS
}

export function countExpectedRevisions({ writes, conditions }: Transaction): number {
  let count = conditions?.length ?? 0
  for (const { expect } of writes) if (expect !== undefined) count++
  return count
}

/**
 * Returns a stateful predicate that decides whether each successive transaction joins the batch. The first transaction
 * is always accepted.
 */
export function createBatchAdmissionCheck(): (queued: QueuedTransaction) => boolean {
  const written = new Set<string>()
  /**
   * Expected revisions of keys that are compared but not written. A condition shared by many transactions is compared
   * once.
   */
  const relied = new Map<string, number>()
  let writes = 1
  let expectations = 1
  let bytes = 0
  let alone = false
  return ({ transaction, bytes: ownBytes }) => {
    if (alone) return false
    const conditions = transaction.conditions ?? []
    const own = countExpectedRevisions(transaction) - conditions.filter(({ key }) => relied.has(key)).length
    if (written.size + relied.size > 0) {
      if (writes + transaction.writes.length > ETCD_MAX_TXN_OPS || expectations + own > ETCD_MAX_TXN_OPS) return false
      if (bytes + ownBytes > MAX_TRANSACTION_BYTES || !fitsInBatch(transaction)) return false
      for (const { key } of transaction.writes) if (written.has(key) || relied.has(key)) return false
      for (const { key, expect } of conditions) {
        if (written.has(key) || (relied.get(key) ?? expect) !== expect) return false
      }
    } else if (!fitsInBatch(transaction)) alone = true
    for (const { key, expect } of conditions) relied.set(key, expect)
    for (const { key } of transaction.writes) written.add(key)
    writes += transaction.writes.length
    expectations += own
    bytes += ownBytes
    return true
  }
}

/** The writer's fencing token: its required revision, and the value that the batch writes to it. */
export interface FencingToken {
  readonly key: string
  readonly expect: number
  readonly value: Buffer
}

export function encodeBatch(batch: readonly Transaction[], keys: GenerationKeys, token: FencingToken): EtcdTxn {
  const compare: EtcdCompare[] = []
  const success: EtcdOperation[] = []
  const conditions = new Map<string, number>()
  const expect = (key: string, revision: number) => {
    compare.push(expectRevision(keys.record(key), keys.etcdRevision(key, revision)))
  }
  for (const transaction of batch) {
    for (const { key, value, expect: revision } of transaction.writes) {
      if (revision !== undefined) expect(key, revision)
      success.push(etcdWriteOp(keys.record(key), value))
    }
    for (const { key, expect: revision } of transaction.conditions ?? []) {
      // Compare a condition only once, even if many transactions share it.
      if (conditions.get(key) === revision) continue
      conditions.set(key, revision)
      expect(key, revision)
    }
  }
  compare.push(expectRevision(token.key, token.expect))
  success.push(etcdPutOp(token.key, token.value))
  return { compare, success, failure: [etcdReadOp(token.key)] }
}

/** Returns the distinct keys that a batch compares. */
export function preconditionKeys(batch: readonly Transaction[]): string[] {
  return [...new Set(batch.flatMap((transaction) => expectedRevisionsOf(transaction)).map(({ key }) => key))]
}

/**
 * Encodes a read of the mod revisions of at most ETCD_MAX_TXN_OPS keys.
 *
 * @param revision - the revision to read at, or 0 for the latest
 */
export function encodeModRevisionsRequest(recordKeys: readonly string[], keys: GenerationKeys, revision = 0): EtcdTxn {
  return {
    compare: [],
    success: recordKeys.map((key) => etcdReadOp(keys.record(key), { keysOnly: true, revision })),
    failure: [],
  }
}

/** Extracts each requested key's mod revision from etcd's reply. A key that does not exist gets 0. */
export function decodeModRevisionsReply(request: EtcdTxn, reply: EtcdTxnReply): ReadonlyMap<string, number> {
  const revisions = new Map<string, number>()
  for (const [position, operation] of (request.success ?? []).entries()) {
    revisions.set(operation.range?.key ?? '', keyValueFromTxnReply(reply, position)?.modRevision ?? 0)
  }
  return revisions
}

/** Returns the keys whose expected revisions do not match, in the transaction's order. */
export function findConflictingKeys(
  transaction: Transaction,
  keys: GenerationKeys,
  revisions: ReadonlyMap<string, number>,
): readonly string[] {
  return expectedRevisionsOf(transaction)
    .filter(({ key, expect }) => (revisions.get(keys.record(key)) ?? 0) !== keys.etcdRevision(key, expect))
    .map(({ key }) => key)
}

/** Whether a successful batch changed a record, by a put or by deleting an existing key. */
export function didChangeRecords(batch: readonly Transaction[], reply: EtcdTxnReply): boolean {
  const writes = batch.flatMap((transaction) => transaction.writes)
  if (writes.some(({ value }) => value !== null)) return true
  return writes.some((_, position) => (decodeOperationReply(reply, position)?.delete?.deleted ?? 0) > 0)
}
