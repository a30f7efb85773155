/**
 * The messages between the SQLite engine and its worker thread. Keys and values share one buffer that is transferred,
 * not copied. Long lists of numbers use typed arrays, which are copied in one step.
 *
 * Both threads run in the same process, so messages are not validated. Only the database file's content is untrusted.
 */
import type { StoredRecord, StoreUsage, Transaction } from './engine.ts'
import type { StoragePathErrorCode } from './errors.ts'

/** Sentinel value length for a key that is compared but not written. */
export const COMPARE_ONLY_SENTINEL = -2
/** Sentinel value length for a deletion. */
export const DELETION_SENTINEL = -1
/** Sentinel mod revision for a write without a condition. */
export const ANY_REVISION = -1

/** Sentinel revision for a transaction whose conditions failed. */
export const CONFLICT_SENTINEL = -1

/**
 * Transactions packed for the worker thread, with one entry per key. `bytes` holds the keys and values in alternation.
 */
export interface PackedTransactions {
  /**
   * For each transaction: its number of entries (writes first, then conditions). Then for each entry: the key length,
   * the value length (or DELETION_SENTINEL or COMPARE_ONLY_SENTINEL), and the expected revision (or ANY_REVISION).
   */
  readonly numbers: Float64Array
  readonly bytes: Uint8Array<ArrayBuffer>
}

/**
 * The results of a batch of transactions, packed as numbers.
 * - A successful transaction: its revision, then one number per entry (the key's create revision, DELETION_SENTINEL, or
 *   0 if unchanged).
 * - A conflicting transaction: CONFLICT_SENTINEL, then one number per entry (1 if its condition failed, otherwise 0).
 */
export type PackedCommitResults = Float64Array

/** Records in columnar form. `bytes` is laid out as in PackedTransactions. */
export interface PackedRecords {
  readonly keyBytes: readonly number[]
  readonly valueBytes: readonly number[]
  readonly createRevisions: readonly number[]
  readonly modRevisions: readonly number[]
  readonly bytes: Uint8Array<ArrayBuffer>
}

export type SqliteRequest =
  | { readonly kind: 'commit'; readonly transactions: PackedTransactions }
  /** Requests the page of records that follows the key `after`, or the first page if `after` is null. */
  | { readonly kind: 'page'; readonly after: Uint8Array | null }
  | { readonly kind: 'begin-replacing' }
  /** Adds these records as unconditional puts. */
  | { readonly kind: 'replace'; readonly records: PackedTransactions }
  | { readonly kind: 'end-replacing' }
  | { readonly kind: 'stop-replacing' }
  | { readonly kind: 'raise-version' }
  | { readonly kind: 'measure' }
  | { readonly kind: 'close' }

/** A worker thread error as plain data, from which the engine recreates the error. */
export interface SqliteFailure {
  readonly code: StoragePathErrorCode
  readonly path: string
  readonly reason: string
}

/** A reply from the worker thread. `opened` is sent first, without a request. */
export type SqliteReply =
  | { readonly kind: 'opened'; readonly revision: number }
  | { readonly kind: 'committed'; readonly outcomes: PackedCommitResults; readonly tookMs: number }
  | { readonly kind: 'records'; readonly records: PackedRecords }
  | { readonly kind: 'replacing' }
  | { readonly kind: 'replaced'; readonly revision: number }
  | { readonly kind: 'raised' }
  | { readonly kind: 'measured'; readonly usage: StoreUsage }
  | { readonly kind: 'closed' }
  | { readonly kind: 'failed'; readonly failure: SqliteFailure }

export interface SqliteWorkerOptions {
  /** The path of the database file, or null for an in-memory store. */
  readonly path: string | null
  readonly maxBytes: number
}

/**
 * Packs transactions into one buffer that can be transferred to the thread without copying.
 *
 * @param totalBytes - the size of all keys and values, as counted by validateAndMeasureTransaction()
 */
export function packTransactions(transactions: readonly Transaction[], totalBytes: number): PackedTransactions {
  const bytes = Buffer.allocUnsafeSlow(totalBytes)
  const numbers: number[] = []
  let at = 0
  for (const { writes, conditions = [] } of transactions) {
    numbers.push(writes.length + conditions.length)
    for (const { key, value, expect = ANY_REVISION } of writes) {
      const keyBytes = bytes.write(key, at)
      at += keyBytes
      numbers.push(keyBytes, value ? value.byteLength : DELETION_SENTINEL, expect)
      if (!value) continue
      bytes.set(value, at)
      at += value.byteLength
    }
    for (const { key, expect } of conditions) {
      const keyBytes = bytes.write(key, at)
      at += keyBytes
      numbers.push(keyBytes, COMPARE_ONLY_SENTINEL, expect)
    }
  }
  return { numbers: Float64Array.from(numbers), bytes }
}

/** Unpacks a page of records. Values are views into the page's buffer, not copies. */
export function unpackRecords(packed: PackedRecords): StoredRecord[] {
  const { keyBytes, valueBytes, createRevisions, modRevisions } = packed
  const bytes = Buffer.from(packed.bytes.buffer, packed.bytes.byteOffset, packed.bytes.byteLength)
  let at = 0
  return keyBytes.map((length, index) => {
    const key = bytes.toString('utf8', at, at + length)
    at += length
    const value = bytes.subarray(at, at + (valueBytes[index] ?? 0))
    at += value.byteLength
    return { key, value, createRevision: createRevisions[index] ?? 0, modRevision: modRevisions[index] ?? 0 }
  })
}
