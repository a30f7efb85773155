/**
 * Calls each URL in the arguments repeatedly until stdin closes, and prints the count of each result. Runs in a pod.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { call } from './calls.ts'

const PAUSE_MS = 100

let isStopped = false
process.stdin.resume().on('end', () => {
  isStopped = true
})

async function load(url: string): Promise<readonly [string, object]> {
  const counts = new Map<string, number>()
  do {
    const result = await call(url)
    counts.set(result, (counts.get(result) ?? 0) + 1)
    if (result.startsWith('failed')) process.stderr.write(`${new Date().toISOString()} ${url} ${result}\n`)
    await pause(PAUSE_MS)
  } while (!isStopped)
  return [url, Object.fromEntries(counts)]
}

const results = Promise.all(process.argv.slice(2).map(load))
process.stdout.write('started\n')
process.stdout.write(JSON.stringify(Object.fromEntries(await results)), () => process.exit())
