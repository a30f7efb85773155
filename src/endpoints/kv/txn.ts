/**
 * Txn.*: atomic transactions, in which each operation sees the writes of the operations before it.
 *
 * An unmet condition or a missing permission is reported as that operation's error in the reply. All operations are
 * evaluated, so the client sees every error at once.
 */
import { aclError } from '#acl'
import { errorMessageOf, HanseError } from '#base'
import { type TxnError, type TxnOp, TxnReadRequest, TxnReadResponse, TxnRequest, TxnResponse, TxnResult } from '#codec'
import type { ReadTx, WriteTx } from '#state'
import { endpointError } from '../errors.ts'
import { catchUpWithStore, satisfiesConsistencyMode, toLeaderContact, withLeaderContact } from '../freshness.ts'
import { type CallContext, defineCallOperation, defineWriteOperation } from '../operation.ts'
import { isKvPrefixOp } from './kvs.ts'
import {
  isCatalogWriteOp,
  runCheckReadOp,
  runCheckWriteOp,
  runNodeReadOp,
  runNodeWriteOp,
  runServiceReadOp,
  runServiceWriteOp,
  runSessionDeleteOp,
} from './txn-catalog.ts'
import { type TxnContext, type TxnOpResults, txnOpError } from './txn-context.ts'
import { isKvWriteOp, runKvReadOp, runKvWriteOp } from './txn-kv.ts'

/** Maximum operations per transaction. */
export const MAX_TXN_OPERATIONS = 128

const AUTHORIZED_PER_OPERATION = 'each operation in the transaction is authorized separately'

/** Returns whether an operation is a write. A transaction without writes is read-only. */
export function isTxnWrite({ KV, Node, Service, Check, Session }: TxnOp): boolean {
  if (KV !== null) return isKvWriteOp(KV)
  if (Session !== null) return true
  const op = Node ?? Service ?? Check
  return op !== null && isCatalogWriteOp(op)
}

function readOne(
  tx: ReadTx,
  { KV, Node, Service, Check, Session, Intention }: TxnOp,
  txnContext: TxnContext,
): TxnOpResults {
  if (KV !== null) return runKvReadOp(tx, KV, txnContext)
  if (Node !== null) return runNodeReadOp(tx, Node, txnContext)
  if (Service !== null) return runServiceReadOp(tx, Service, txnContext)
  if (Check !== null) return runCheckReadOp(tx, Check, txnContext)
  if (Session !== null) throw txnOpError('sessions cannot be deleted in a read-only transaction')
  if (Intention !== null) throw txnOpError('transactions do not support intentions')
  return []
}

function writeOne(tx: WriteTx, op: TxnOp, txnContext: TxnContext): TxnOpResults {
  const { KV, Node, Service, Check, Session } = op
  if (!isTxnWrite(op)) return readOne(tx, op, txnContext)
  if (KV !== null) return runKvWriteOp(tx, KV, txnContext)
  if (Node !== null) return runNodeWriteOp(tx, Node, txnContext)
  if (Service !== null) return runServiceWriteOp(tx, Service, txnContext)
  if (Check !== null) return runCheckWriteOp(tx, Check, txnContext)
  return Session === null ? [] : runSessionDeleteOp(tx, Session, txnContext)
}

/** Thrown to abort a transaction in which an operation failed. */
class TxnAborted extends Error {
  readonly errors: readonly TxnError[]

  constructor(errors: readonly TxnError[]) {
    super('the transaction was aborted')
    this.errors = errors
  }
}

const isDenial = (error: HanseError): boolean => aclError.is(error, 'PERMISSION_DENIED')

/**
 * Runs every operation.
 * @throws TxnAborted with all errors, or with only the ACL denials if there are any
 */
function runAll(ops: readonly TxnOp[], run: (op: TxnOp) => TxnOpResults): readonly TxnResult[] {
  const results: TxnResult[] = []
  const errors: { readonly error: HanseError; readonly OpIndex: number }[] = []
  for (const [OpIndex, op] of ops.entries()) {
    try {
      results.push(...run(op).map((shown) => TxnResult.of(shown)))
    } catch (error) {
      if (!(error instanceof HanseError)) throw error
      errors.push({ error, OpIndex })
    }
  }
  if (errors.length === 0) return results
  const reported = errors.some(({ error }) => isDenial(error)) ? errors.filter(({ error }) => isDenial(error)) : errors
  throw new TxnAborted(reported.map(({ error, OpIndex }) => ({ OpIndex, What: errorMessageOf(error) })))
}

function opsOf({ Ops }: { readonly Ops: readonly TxnOp[] | null }): readonly TxnOp[] {
  const ops = Ops ?? []
  if (ops.length > MAX_TXN_OPERATIONS) {
    throw endpointError('TXN_TOO_LARGE', { operations: ops.length, limit: MAX_TXN_OPERATIONS })
  }
  return ops
}

/**
 * Returns whether the transaction only deletes one session. Such a delete need not be atomic with anything else, so it
 * may span several commits, as in Session.Apply.
 */
const isSingleSessionDelete = ([first, second]: readonly TxnOp[]): boolean =>
  first?.Session != null && second === undefined

const txnContextOf = ({ datacenter, permissions, acl, maxValueBytes }: CallContext): TxnContext => ({
  datacenter,
  permissions,
  acl,
  maxValueBytes,
})

/** Replaces the provisional index in a written record with the index of the commit. */
function withCommitIndex(result: TxnResult, pending: number, index: number): TxnResult {
  const stamped = <T extends { readonly CreateIndex: number; readonly ModifyIndex: number }>(shown: T | null) =>
    shown?.ModifyIndex === pending
      ? { ...shown, CreateIndex: shown.CreateIndex === pending ? index : shown.CreateIndex, ModifyIndex: index }
      : shown
  const { KV, Node, Service, Check } = result
  return { KV: stamped(KV), Node: stamped(Node), Service: stamped(Service), Check: stamped(Check) }
}

export const apply = defineWriteOperation({
  name: 'Txn.Apply',
  args: TxnRequest,
  reply: TxnResponse,
  scope: 'datacenter',
  publicReason: AUTHORIZED_PER_OPERATION,
  bearer: ({ Token }) => Token,
  async run(context, args) {
    const ops = opsOf(args)
    const txnContext = txnContextOf(context)
    if (ops.some(({ KV }) => KV !== null && isKvPrefixOp(KV.Verb))) await context.state.consistent()
    try {
      const work = (tx: WriteTx) => ({
        pending: tx.pendingIndex,
        results: runAll(ops, (op) => writeOne(tx, op, txnContext)),
      })
      const { value, index } = await context.state.write(work, { whole: !isSingleSessionDelete(ops) })
      return TxnResponse.of({ Results: value.results.map((each) => withCommitIndex(each, value.pending, index)) })
    } catch (error) {
      if (error instanceof TxnAborted) return TxnResponse.of({ Errors: error.errors })
      throw error
    }
  },
})

/** Runs a read-only transaction on a single snapshot of the state. */
export const read = defineCallOperation({
  name: 'Txn.Read',
  args: TxnReadRequest,
  reply: TxnReadResponse,
  scope: 'datacenter',
  publicReason: AUTHORIZED_PER_OPERATION,
  bearer: ({ Token }) => Token,
  async run(context, args) {
    const ops = opsOf(args)
    let txnContext = txnContextOf(context)
    const { freshness } = context.ports
    if (!satisfiesConsistencyMode(freshness, args)) {
      await catchUpWithStore({ ...context, freshness }, args)
      txnContext = txnContextOf({ ...context, permissions: await context.currentPermissions() })
    }
    try {
      const { value } = context.state.read((tx) => runAll(ops, (op) => readOne(tx, op, txnContext)))
      return withLeaderContact(
        TxnReadResponse.of({ Results: value, Index: 1, KnownLeader: true }),
        toLeaderContact(freshness),
      )
    } catch (error) {
      if (error instanceof TxnAborted) return TxnReadResponse.of({ Errors: error.errors })
      throw error
    }
  },
})
