/**
 * A process that crash.test.ts kills. It calls replaceAll() in a loop and prints each acknowledged generation to
 * standard output.
 *
 * Generation g consists of `RECORDS + g` records with the value g, in several batches, so that a mix of two generations
 * is detectable.
 */
import { argv } from 'node:process'
import type { KeyValueRecord } from '../engine.ts'
import { openCrashTestStore, printLine } from './crash-store.ts'

export const RECORDS = 400
const BATCH_RECORDS = 50
const PADDING = ' '.repeat(2_000)

/** Yields the records of one generation in batches, which the test compares with what it finds after a kill. */
export function* generation(number: number): Generator<KeyValueRecord[]> {
  const count = RECORDS + number
  for (let at = 0; at < count; at += BATCH_RECORDS) {
    yield Array.from({ length: Math.min(BATCH_RECORDS, count - at) }, (_, index) => ({
      key: `k/${String(at + index).padStart(6, '0')}`,
      value: Buffer.from(`${number}${PADDING}`),
    }))
  }
}

async function* batches(number: number): AsyncGenerator<KeyValueRecord[]> {
  yield* generation(number)
}

if (import.meta.main) {
  const engine = await openCrashTestStore(argv.slice(2))
  let last = 0
  await engine.load((records) => {
    last = Number.parseInt(Buffer.from(records[0]?.value ?? []).toString(), 10)
  })
  for (;;) {
    last++
    const { revision } = await engine.replaceAll(batches(last))
    await printLine(`${last} ${revision}`)
  }
}
