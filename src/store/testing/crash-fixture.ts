/**
 * Helpers for the crash tests of both engines: kill a writer process, then verify that the store has every write it
 * acknowledged.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { execPath } from 'node:process'
import { fileURLToPath } from 'node:url'
import { sleep, systemClock } from '#base'
import type { StoreEngine } from '../engine.ts'
import { generation, RECORDS } from './crash-replacer.ts'

export const REPLACER = fileURLToPath(new URL('./crash-replacer.ts', import.meta.url))
export const WRITER = fileURLToPath(new URL('./crash-writer.ts', import.meta.url))

export interface AcknowledgedWrites {
  readonly lines: number
  /** The last acknowledged round of each writer. */
  readonly rounds: ReadonlyMap<string, number>
  readonly revision: number
}

export function parseAcknowledged(output: string): AcknowledgedWrites {
  const rounds = new Map<string, number>()
  let revision = 0
  const lines = output.split('\n').slice(0, -1)
  for (const line of lines) {
    const [writer = '', round, answered] = line.split(' ')
    rounds.set(writer, Number(round))
    revision = Math.max(revision, Number(answered))
  }
  return { lines: lines.length, rounds, revision }
}

/**
 * Runs a writer process for `stormMs` after its first acknowledged write, kills it, and returns its output.
 *
 * @param beside - an additional fault to inject just before the kill
 */
export async function runAndKill(
  program: string,
  args: readonly string[],
  stormMs: number,
  beside?: () => Promise<unknown>,
): Promise<string> {
  const child = spawn(execPath, ['--disable-warning=ExperimentalWarning', program, ...args], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const closed = new Promise<NodeJS.Signals | null>((resolve) => child.once('close', (_, signal) => resolve(signal)))
  let output = ''
  child.stdout.setEncoding('utf8').on('data', (chunk: string) => {
    output += chunk
  })
  await Promise.race([new Promise((resolve) => child.stdout.once('data', resolve)), closed])
  await sleep(systemClock, stormMs)
  await beside?.()
  child.kill('SIGKILL')
  assert.equal(await closed, 'SIGKILL', 'the process exited before it was killed')
  return output
}

/**
 * Verifies that every acknowledged write is stored, that transactions are atomic, and that the revision has not
 * decreased.
 */
export async function verifyWrites(engine: StoreEngine, answered: AcknowledgedWrites): Promise<void> {
  const stored = new Map<string, string>()
  const { revision } = await engine.load((batch) => {
    for (const { key, value } of batch) stored.set(key, Buffer.from(value).toString().trim())
  })
  assert.ok(revision >= answered.revision, `revision went back from ${answered.revision} to ${revision}`)
  for (const [writer, round] of answered.rounds) {
    const kept = Number(stored.get(`w/${writer}`))
    assert.ok(kept >= round, `writer ${writer} had round ${round} acknowledged, but the store has ${kept}`)
    const own = [...stored.keys()].filter((key) => key.startsWith(`log/${writer}/`)).sort()
    const whole = [kept - 1, kept].filter((log) => log > 0).map((log) => `log/${writer}/${log}`)
    assert.deepEqual(own, whole.sort(), 'a transaction is only partly stored')
    assert.equal(stored.get(`log/${writer}/${kept}`), String(kept))
  }
}

/**
 * Verifies that the store holds exactly one complete generation: the last one acknowledged, or the next.
 *
 * @returns whether it is the last acknowledged generation
 */
export async function verifyReplacement(engine: StoreEngine, output: string): Promise<boolean> {
  const [answered = 0, revision = 0] = (output.split('\n').at(-2) ?? '').split(' ').map(Number)
  const stored: string[] = []
  const loaded = await engine.load((batch) => {
    for (const { key, value } of batch) stored.push(`${key} ${Buffer.from(value).toString().trim()}`)
  })
  const kept = stored.length - RECORDS
  assert.ok(
    kept === answered || kept === answered + 1,
    `generation ${kept} is stored, but ${answered} was acknowledged`,
  )
  const whole = [...generation(kept)].flat().map(({ key }) => `${key} ${kept}`)
  assert.deepEqual(stored, whole, 'two generations are mixed')
  assert.ok(loaded.revision >= revision)
  return kept === answered
}
