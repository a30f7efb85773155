/**
 * Transaction operations on keys. Reads and checks are implemented here; writes reuse KVS.Apply and add error messages.
 *
 * Reading a key without permission fails the transaction, so that its existence is not revealed. `get-tree` omits such
 * keys.
 */
import type { DirEntry, TxnKVOp } from '#codec'
import type { ReadTx, WriteTx } from '#state'
import { findKvWriteHandler, validateKvEntry } from './kvs.ts'
import { type TxnContext, type TxnOpResults, txnOpError, unknownTxnVerbError } from './txn-context.ts'

type Read = (tx: ReadTx, entry: DirEntry, txnContext: TxnContext) => readonly DirEntry[]

const withoutValue = (entry: DirEntry): DirEntry => ({ ...entry, Value: null })

const READS: Readonly<Record<string, Read>> = {
  get: (tx, { Key }) => [requireKey(tx, Key, (name) => `key ${name} doesn't exist`)],
  'get-or-empty': (tx, { Key }) => [tx.kv.get(Key) ?? { ...EMPTY, Key }],
  'get-tree': (tx, { Key }, { permissions }) =>
    tx.kv.list(Key).filter((entry) => permissions.allows.keyRead(entry.Key)),
  'check-index': (tx, { Key, ModifyIndex }) => {
    const known = requireKey(tx, Key, (name) => `failed index check for key ${name}, key doesn't exist`)
    if (known.ModifyIndex === ModifyIndex) return [withoutValue(known)]
    throw txnOpError(
      `failed index check for key ${quoted(Key)}, current modify index ${known.ModifyIndex} != ${ModifyIndex}`,
    )
  },
  'check-session': (tx, { Key, Session }) => {
    const known = requireKey(tx, Key, (name) => `failed session check for key ${name}, key doesn't exist`)
    if (known.Session === Session) return [withoutValue(known)]
    throw txnOpError(
      `failed session check for key ${quoted(Key)}, current session ${quoted(known.Session)} != ${quoted(Session)}`,
    )
  },
  'check-not-exists': (tx, { Key }) => {
    if (tx.kv.get(Key) !== undefined) throw txnOpError(`key ${quoted(Key)} exists`)
    return []
  },
}

const EMPTY: DirEntry = { LockIndex: 0, Key: '', Flags: 0, Value: null, Session: '', CreateIndex: 0, ModifyIndex: 0 }

function quoted(text: string): string {
  return JSON.stringify(text)
}

function requireKey(tx: ReadTx, key: string, missing: (name: string) => string): DirEntry {
  const known = tx.kv.get(key)
  if (known === undefined) throw txnOpError(missing(quoted(key)))
  return known
}

/** Error messages for conditional writes whose condition was not met. */
const CONDITION_ERRORS: Readonly<Record<string, (tx: ReadTx, key: string) => string>> = {
  cas: (_, key) => `failed to set key ${quoted(key)}, index is stale`,
  'delete-cas': (_, key) => `failed to delete key ${quoted(key)}, index is stale`,
  lock: (tx, key) =>
    `failed to lock key ${quoted(key)}, ${tx.lockDelays.get(key) ? 'its lock-delay is not over' : 'lock is already held'}`,
  unlock: (_, key) => `failed to unlock key ${quoted(key)}, lock isn't held, or is held by another session`,
}

/** Returns whether a verb changes keys. */
export function isKvWriteOp({ Verb }: TxnKVOp): boolean {
  return findKvWriteHandler(Verb) !== undefined
}

/** Reads or checks a key, or reads all keys under a prefix. @throws HanseError if the operation is denied or fails */
export function runKvReadOp(tx: ReadTx, { Verb, DirEnt }: TxnKVOp, txnContext: TxnContext): TxnOpResults {
  const read = Object.hasOwn(READS, Verb) ? READS[Verb] : undefined
  if (read === undefined) throw unknownTxnVerbError('KV', Verb)
  const { allows } = txnContext.permissions
  if (Verb !== 'get-tree') txnContext.permissions.need(allows.keyRead(DirEnt.Key), 'key:read', DirEnt.Key)
  else if (txnContext.acl.keyListPolicy) txnContext.permissions.need(allows.keyList(DirEnt.Key), 'key:list', DirEnt.Key)
  return read(tx, DirEnt, txnContext).map((KV) => ({ KV }))
}

/**
 * Writes, locks or deletes a key, or deletes all keys under a prefix.
 *
 * @throws HanseError if the operation is denied or fails
 */
export function runKvWriteOp(
  tx: WriteTx,
  { Verb, DirEnt }: TxnKVOp,
  { permissions, maxValueBytes }: TxnContext,
): TxnOpResults {
  const { Key } = DirEnt
  // Deleting a prefix requires write permission on every key under it.
  if (Verb === 'delete-tree') permissions.need(permissions.allows.keyWritePrefix(Key), 'key:write', Key)
  else permissions.need(permissions.allows.keyWrite(Key), 'key:write', Key)
  validateKvEntry(Verb, DirEnt, maxValueBytes)
  const met = findKvWriteHandler(Verb)?.(tx, DirEnt)
  const conditionError = Object.hasOwn(CONDITION_ERRORS, Verb) ? CONDITION_ERRORS[Verb] : undefined
  if (!met && conditionError !== undefined) throw txnOpError(conditionError(tx, Key))
  const left = Verb === 'delete-tree' ? undefined : tx.kv.get(Key)
  return left === undefined ? [] : [{ KV: withoutValue(left) }]
}
