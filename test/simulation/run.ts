/**
 * `npm run simulate`: runs the scenarios with many seeds. Each injects random, realistic faults into a small federation
 * or gossip pool.
 *
 *   npm run simulate -- --seeds 10000     seeds 1 to 10000, on all cores
 *   npm run simulate -- --seed 42         only this seed, with a log of all actions
 *   npm run simulate -- --first 5000      start at another seed
 */
import { once } from 'node:events'
import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'
import { type Failure, simulate } from './scenarios.ts'

const DEFAULT_SEEDS = 1_000
/** Seeds per batch for a worker thread. */
const AT_A_TIME = 10
const TELL_EVERY = 100
/** Stop after this many failures. */
const MAX_FAILURES = 10

async function all(first: number, count: number): Promise<number> {
  const end = first + count
  const failures: Failure[] = []
  let next = first
  let done = 0
  const workers = Array.from({ length: Math.min(availableParallelism(), Math.ceil(count / AT_A_TIME)) }, async () => {
    const worker = new Worker(new URL(import.meta.url), { workerData: 'seeds' })
    try {
      while (next < end && failures.length < MAX_FAILURES) {
        const from = next
        const to = Math.min(end, from + AT_A_TIME)
        next = to
        worker.postMessage([from, to])
        const [found]: (readonly Failure[])[] = await once(worker, 'message')
        for (const failure of found ?? []) {
          process.stdout.write(`\nseed ${failure.seed}: ${failure.scenario}: ${failure.reason}\n`)
          process.stdout.write(`  npm run simulate -- --seed ${failure.seed}\n`)
        }
        failures.push(...(found ?? []))
        const before = done
        done += to - from
        if (Math.floor(before / TELL_EVERY) !== Math.floor(done / TELL_EVERY)) process.stdout.write(`${done} seeds\n`)
      }
    } finally {
      await worker.terminate()
    }
  })
  await Promise.all(workers)
  process.stdout.write(`\n${done} seeds, ${failures.length} failed\n`)
  return failures.length === 0 ? 0 : 1
}

async function one(seed: number): Promise<number> {
  const failure = await simulate(seed, (line) => process.stdout.write(`${line}\n`))
  process.stdout.write(failure ? `\nseed ${seed}: ${failure.scenario}: ${failure.reason}\n` : `\nseed ${seed} passed\n`)
  return failure ? 1 : 0
}

/** Worker thread: receives seed ranges and replies with the failures. */
function work(): void {
  parentPort?.on('message', async ([from, end]: readonly [number, number]) => {
    const failures: Failure[] = []
    for (let seed = from; seed < end; seed++) {
      const failure = await simulate(seed)
      if (failure) failures.push(failure)
    }
    parentPort?.postMessage(failures)
  })
}

function wholeNumber(text: string | undefined, otherwise: number): number {
  const number = text === undefined ? otherwise : Number(text)
  if (Number.isSafeInteger(number) && number > 0) return number
  process.stderr.write(`invalid seed or seed count "${text}": must be a positive integer\n`)
  process.exit(2)
}

if (isMainThread) {
  const text = { type: 'string' } as const
  const { values } = parseArgs({ options: { seeds: text, seed: text, first: text } })
  const run =
    values.seed === undefined
      ? all(wholeNumber(values.first, 1), wholeNumber(values.seeds, DEFAULT_SEEDS))
      : one(wholeNumber(values.seed, 1))
  process.exitCode = await run
} else if (workerData === 'seeds') work()
