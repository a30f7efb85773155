/**
 * What the engine and its thread say to each other. Keys and values travel in one buffer that is handed over, not
 * copied; numbers travel beside it: many of them in typed arrays, which are copied as a whole.
 *
 * Both ends are this program: the shapes are trusted, and only the file's content is not.
 */
import type { StoredRecord, Transaction } from './engine.ts'
import type { PlaceCode } from './errors.ts'

/** A condition on a key that is not written, in place of a value's length. */
export const NOT_WRITTEN = -2
/** Stands for a deletion, in the place of a value's length. */
export const DELETED = -1
/** Stands for no expectation, in the place of a mod revision. */
export const ANY = -1

/** In place of a transaction's revision: an expectation did not hold. */
export const REFUSED = -1

/** Transactions, one entry per key; `bytes` has key, value, key, value, … */
export interface PackedTransactions {
  /**
   * For each transaction the number of its entries, writes before conditions; then for each entry the length of its key, the length
   * of its value (or DELETED, NOT_WRITTEN), and the expected revision or ANY.
   */
  readonly numbers: Float64Array
  readonly bytes: Uint8Array<ArrayBuffer>
}

/**
 * What became of transactions: for each its revision, then for each entry the revision that made the key, DELETED, or 0 where
 * nothing changed. Or REFUSED, then for each entry 1 where its expectation failed, else 0.
 */
export type Outcomes = Float64Array

/** Records, one entry each in every column; `bytes` as in PackedTransactions. */
export interface PackedRecords {
  readonly keyBytes: readonly number[]
  readonly valueBytes: readonly number[]
  readonly createRevisions: readonly number[]
  readonly modRevisions: readonly number[]
  readonly bytes: Uint8Array<ArrayBuffer>
}

export type Request =
  | { readonly kind: 'commit'; readonly transactions: PackedTransactions }
  /** Asks for the records after this key, or from the first one where it is null. */
  | { readonly kind: 'page'; readonly after: Uint8Array | null }
  | { readonly kind: 'begin-replacing' }
  /** Adds these records; they are puts without expectations. */
  | { readonly kind: 'replace'; readonly records: PackedTransactions }
  | { readonly kind: 'end-replacing' }
  | { readonly kind: 'stop-replacing' }
  | { readonly kind: 'raise-version' }
  | { readonly kind: 'close' }

/** An error of the thread, as plain data from which the engine makes the error again. */
export interface Failure {
  readonly code: PlaceCode
  readonly path: string
  readonly reason: string
}

/** What the thread answers; `opened` comes first, without a request. */
export type Reply =
  | { readonly kind: 'opened'; readonly revision: number }
  | { readonly kind: 'committed'; readonly outcomes: Outcomes; readonly tookMs: number }
  | { readonly kind: 'records'; readonly records: PackedRecords }
  | { readonly kind: 'replacing' }
  | { readonly kind: 'replaced'; readonly revision: number }
  | { readonly kind: 'raised' }
  | { readonly kind: 'closed' }
  | { readonly kind: 'failed'; readonly failure: Failure }

export interface ThreadOptions {
  /** The path of the database's file, or null for a store in memory. */
  readonly path: string | null
  readonly maxBytes: number
}

/**
 * Packs transactions into one buffer, which goes to the thread without being copied.
 *
 * @param totalBytes - of all keys and values, as checkTransaction() counted them
 */
export function packTransactions(transactions: readonly Transaction[], totalBytes: number): PackedTransactions {
  const bytes = Buffer.allocUnsafeSlow(totalBytes)
  const numbers: number[] = []
  let at = 0
  for (const { writes, conditions = [] } of transactions) {
    numbers.push(writes.length + conditions.length)
    for (const { key, value, expect = ANY } of writes) {
      const keyBytes = bytes.write(key, at)
      at += keyBytes
      numbers.push(keyBytes, value ? value.byteLength : DELETED, expect)
      if (!value) continue
      bytes.set(value, at)
      at += value.byteLength
    }
    for (const { key, expect } of conditions) {
      const keyBytes = bytes.write(key, at)
      at += keyBytes
      numbers.push(keyBytes, NOT_WRITTEN, expect)
    }
  }
  return { numbers: Float64Array.from(numbers), bytes }
}

/** Views into the page's buffer, not copies. */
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
