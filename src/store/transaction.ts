/**
 * Transaction limits and validation, applied before queueing so that every engine rejects the same transactions.
 *
 * The size limit derives from etcd's `--max-request-bytes` (1.5 MiB, part of which is reserved for framing). The number
 * of keys is limited so that one transaction cannot block the others for long.
 */
import type { KeyValueRecord, Transaction } from './engine.ts'
import { storeError } from './errors.ts'

/**
 * Maximum number of keys that one transaction may write. The same limit applies separately to the keys that it
 * compares.
 */
export const MAX_TRANSACTION_KEYS = 1024
/** Maximum total size of one transaction's keys and values. */
export const MAX_TRANSACTION_BYTES = 1_048_576
export const MAX_KEY_BYTES = 16_384

function checkKey(key: string, seen: Set<string>): number {
  if (key === '') throw storeError('STORE_TRANSACTION_INVALID', { reason: 'a key is empty' })
  if (!key.isWellFormed()) throw storeError('STORE_TRANSACTION_INVALID', { reason: 'a key is not valid Unicode' })
  if (seen.has(key)) throw storeError('STORE_TRANSACTION_INVALID', { reason: 'a key occurs twice' })
  seen.add(key)
  const keyBytes = Buffer.byteLength(key)
  checkLimit('bytes in one key', keyBytes, MAX_KEY_BYTES)
  return keyBytes
}

function checkExpect(expect: number): void {
  if (!Number.isSafeInteger(expect) || expect < 0) {
    throw storeError('STORE_TRANSACTION_INVALID', { reason: 'an expected revision is not a non-negative integer' })
  }
}

/** Tracks the last key passed to Engine.replaceAll(), to check that keys are in ascending order. */
export interface KeyOrderCursor {
  last: Uint8Array
}

export const newKeyOrderCursor = (): KeyOrderCursor => ({ last: new Uint8Array(0) })

/**
 * Validates a batch of replacement records and returns its size. Each record must fit in a transaction, and keys must
 * ascend.
 *
 * @throws STORE_TRANSACTION_TOO_LARGE, STORE_TRANSACTION_INVALID
 */
export function validateReplacementRecords(records: readonly KeyValueRecord[], cursor: KeyOrderCursor): number {
  let bytes = 0
  for (const { key, value } of records) {
    const size = checkKey(key, new Set()) + value.byteLength
    checkLimit('bytes', size, MAX_TRANSACTION_BYTES)
    const encoded = Buffer.from(key)
    if (Buffer.compare(encoded, cursor.last) <= 0) {
      throw storeError('STORE_TRANSACTION_INVALID', {
        reason: 'the keys of the records to restore are not in ascending order',
      })
    }
    cursor.last = encoded
    bytes += size
  }
  return bytes
}

function checkLimit(what: string, count: number, limit: number): void {
  if (count > limit) throw storeError('STORE_TRANSACTION_TOO_LARGE', { what, count, limit })
}

/**
 * Validates a transaction and returns the total size of its keys and values in bytes.
 *
 * @throws STORE_TRANSACTION_TOO_LARGE, STORE_TRANSACTION_INVALID
 */
export function validateAndMeasureTransaction({ writes, conditions = [] }: Transaction): number {
  checkLimit('keys to write', writes.length, MAX_TRANSACTION_KEYS)
  let expectations = conditions.length
  let bytes = 0
  const seen = new Set<string>()
  for (const { key, value, expect } of writes) {
    bytes += checkKey(key, seen) + (value?.byteLength ?? 0)
    if (expect === undefined) continue
    checkExpect(expect)
    expectations++
  }
  checkLimit('expectations', expectations, MAX_TRANSACTION_KEYS)
  for (const { key, expect } of conditions) {
    bytes += checkKey(key, seen)
    checkExpect(expect)
  }
  checkLimit('bytes', bytes, MAX_TRANSACTION_BYTES)
  return bytes
}
