/**
 * Replaces all records, batch by batch, inside one SQLite transaction.
 *
 * The worker thread serves no other requests meanwhile. On failure, the transaction is rolled back and the error is
 * rethrown.
 */
import type { KeyValueRecord } from './engine.ts'
import type { SqliteWorkerChannel } from './sqlite-channel.ts'
import { packTransactions } from './sqlite-wire.ts'
import { newKeyOrderCursor, validateReplacementRecords } from './transaction.ts'

/**
 * Replaces the database's contents.
 * @returns the revision of all new records; see StoreEngine.replaceAll() for errors
 */
export async function replaceAllRecords(
  call: SqliteWorkerChannel['call'],
  records: AsyncIterable<readonly KeyValueRecord[]>,
): Promise<number> {
  try {
    await call('replacing', { kind: 'begin-replacing' })
    const ascent = newKeyOrderCursor()
    for await (const writes of records) {
      const packed = packTransactions([{ writes }], validateReplacementRecords(writes, ascent))
      await call('replacing', { kind: 'replace', records: packed }, [packed.bytes.buffer])
    }
    return (await call('replaced', { kind: 'end-replacing' })).revision
  } catch (error) {
    await call('replacing', { kind: 'stop-replacing' })
    throw error
  }
}
