/**
 * Replaces all records, batch by batch, inside one SQLite transaction.
 *
 * The worker thread serves no other requests meanwhile. On failure, the transaction is rolled back and the error is
 * rethrown.
 */
import type { Content } from './engine.ts'
import type { SqliteChannel } from './sqlite-channel.ts'
import { packTransactions } from './sqlite-wire.ts'
import { checkReplacement, startOfAscent } from './transaction.ts'

/** @returns the revision of all new records; see Engine.replaceAll() for errors */
export async function replaceAll(
  ask: SqliteChannel['ask'],
  records: AsyncIterable<readonly Content[]>,
): Promise<number> {
  try {
    await ask('replacing', { kind: 'begin-replacing' })
    const ascent = startOfAscent()
    for await (const writes of records) {
      const packed = packTransactions([{ writes }], checkReplacement(writes, ascent))
      await ask('replacing', { kind: 'replace', records: packed }, [packed.bytes.buffer])
    }
    return (await ask('replaced', { kind: 'end-replacing' })).revision
  } catch (error) {
    await ask('replacing', { kind: 'stop-replacing' })
    throw error
  }
}
