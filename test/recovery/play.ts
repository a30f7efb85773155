/**
 * Plays a history on new machines, and checks the invariants at its end. Importing this file takes over the threads and
 * TCP connections of the process.
 */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { errorMessageOf } from '#base'
import { trackErrorHandlers } from '../../src/cli/testing/program-fixture.ts'
import { startExternalEtcd } from './external-etcd.ts'
import { withFastTime } from './fast-time.ts'
import { inlineThreads } from './inline-threads.ts'
import { describeStatus } from './invariants.ts'
import { interceptConnections } from './network.ts'
import { startPrimary } from './setup.ts'
import { takeShortcuts } from './shortcuts.ts'
import { runStep } from './steps.ts'
import { World } from './world.ts'

/** The clock cannot see what is under way on etcd's watches and leases, so it leaves them more real time. */
const ETCD_SPEED = 15

inlineThreads()
interceptConnections()
takeShortcuts()
// Each program and thread adds its own handlers.
process.setMaxListeners(0)

export interface Outcome {
  /** The broken invariant, with each datacenter's status. */
  readonly failure: string | undefined
  readonly story: readonly string[]
  /** The file with the output of all programs, if it was kept. */
  readonly logFile: string
}

type Scenario = (world: World) => Promise<void>

async function failureOf(world: World, scenario: Scenario): Promise<string | undefined> {
  try {
    await startPrimary(world)
    await scenario(world)
    return undefined
  } catch (error) {
    world.log('=====', (error instanceof Error && error.stack) || String(error))
    const statuses = world.running.map((machine) => world.status(machine).then(describeStatus, errorMessageOf))
    return [errorMessageOf(error), ...(await Promise.all(statuses))].join('\n  ')
  } finally {
    await Promise.all(world.running.map((machine) => machine.stop()))
  }
}

/** Plays one history at a time. It keeps the files of a failure, or always with `keep`. */
export function play(words: readonly string[], keep = false): Promise<Outcome> {
  const steps = words.filter((word) => word !== 'etcd')
  const scenario = async (world: World) => {
    for (const step of ['backup:dc1', ...steps, 'repair']) await runStep(world, step)
  }
  return playScenario(scenario, { hasEtcd: words.includes('etcd'), keep })
}

/** Runs one scenario at a time, in a world that has only its first primary. */
export async function playScenario(scenario: Scenario, { hasEtcd = false, keep = false } = {}): Promise<Outcome> {
  const directory = mkdtempSync(join(tmpdir(), 'hanse-history-'))
  const etcd = hasEtcd ? await startExternalEtcd() : undefined
  const removeErrorHandlers = trackErrorHandlers()
  const run = async () => {
    const world = new World({ directory, etcd })
    const failure = await failureOf(world, scenario)
    const logFile = world.path('log')
    if (failure || keep) writeFileSync(logFile, `${world.lines.join('\n')}\n`)
    else rmSync(directory, { recursive: true })
    return { failure, story: world.story, logFile }
  }
  try {
    return await withFastTime(run, etcd && ETCD_SPEED)
  } finally {
    await etcd?.stop()
    removeErrorHandlers()
  }
}

/** Describes an outcome, with the command that replays it. */
export const describeOutcome = (words: readonly string[], { failure, story, logFile }: Outcome): string =>
  [...story, failure ?? 'passed', `log: ${logFile}`, `replay: npm run histories -- "${words.join(' ')}"`].join('\n')
