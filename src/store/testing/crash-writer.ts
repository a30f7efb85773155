/**
 * A process that crash.test.ts kills. It runs 16 concurrent writers at full speed and prints each acknowledged write to
 * standard output. `kill -9` can cut the output at any byte, so only lines that end in a newline count.
 *
 * Each line is: writer, round, revision. In one transaction, a writer sets `w/<writer>` to the round by
 * compare-and-set, adds `log/<writer>/<round>`, and deletes the log entry from two rounds earlier.
 */
import { argv } from 'node:process'
import { openCrashTestStore, printLine } from './crash-store.ts'

const WRITERS = 16

const engine = await openCrashTestStore(argv.slice(2))
/** Distinguishes the servers that share one store. */
const server = argv[3] ?? ''
const rounds = new Map<string, { round: number; modRevision: number }>()
await engine.load((batch) => {
  for (const { key, value, modRevision } of batch) {
    rounds.set(key, { round: Number(Buffer.from(value).toString()), modRevision })
  }
})

async function write(writer: string): Promise<void> {
  const key = `w/${writer}`
  let { round, modRevision } = rounds.get(key) ?? { round: 0, modRevision: 0 }
  for (;;) {
    round++
    const value = Buffer.from(String(round))
    const result = await engine.commit({
      writes: [
        { key, value, expect: modRevision },
        { key: `log/${writer}/${round}`, value: Buffer.concat([value, Buffer.alloc(round % 3000, ' ')]), expect: 0 },
        { key: `log/${writer}/${round - 2}`, value: null },
      ],
    })
    if (!result.ok) throw new Error(`writer ${writer} had a conflict on ${result.conflicts.join(', ')}`)
    modRevision = result.revision
    await printLine(`${writer} ${round} ${result.revision}`)
  }
}

await Promise.all(Array.from({ length: WRITERS }, (_, writer) => write(`${server}${writer}`)))
