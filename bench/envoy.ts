/**
 * Overhead of Hanse's Envoy configuration: web calls api in another datacenter over HTTP through four Envoys (sidecar,
 * gateway, gateway, sidecar), with intentions enforced.
 *
 * Baseline: four more Envoys of the same build with a minimal static configuration (static-envoys.ts) and the same kind
 * of certificates. The two chains are loaded alternately in short rounds, because machine speed drifts. Requires
 * HANSE_ENVOY, the path of an Envoy binary.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { findFreePorts } from '#local'
import { ChaosWorld } from '../test/compat/chaos-world.ts'
import { ENVOY } from '../test/support/envoy.ts'
import { eventually } from '../test/support/eventually.ts'
import { Programs } from '../test/support/programs.ts'
import { median } from './child.ts'
import { type Connection, open } from './http-load.ts'
import { type BenchResult, benchResult } from './result.ts'
import { application, calledSidecar, callingSidecar, gateway } from './static-envoys.ts'

const CONNECTIONS = 16
const WARM_MS = 5_000
const RUN_MS = 2_000
const ROUNDS = 15

/** Result of one round of requests. */
interface Round {
  readonly perSecond: number
  readonly p99Ms: number
}

/** Sends requests on all connections for `runMs`, one at a time per connection. */
async function ask(connections: readonly Connection[], runMs: number): Promise<Round> {
  const beginMs = performance.now()
  const tookMs: number[] = []
  await Promise.all(
    connections.map(async (connection) => {
      for (let startedMs = beginMs; startedMs < beginMs + runMs; ) {
        await connection.ask()
        const now = performance.now()
        tookMs.push(now - startedMs)
        startedMs = now
      }
    }),
  )
  const perSecond = (tookMs.length * 1_000) / (performance.now() - beginMs)
  tookMs.sort((left, right) => left - right)
  return { perSecond, p99Ms: tookMs[Math.floor(tookMs.length * 0.99)] ?? Number.NaN }
}

export async function run(): Promise<readonly BenchResult[]> {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-bench-'))
  const programs = new Programs()
  const [answering = 0, calling = 0, first = 0, second = 0, called = 0] = await findFreePorts(5)
  const world = new ChaosWorld(answering)
  const start = async (name: string, port: number, config: object) => {
    const file = join(folder, `${name}.json`)
    writeFileSync(file, JSON.stringify(config), { mode: 0o600 })
    const words = ['-c', file, '--concurrency', '1', '--disable-hot-restart', '--log-level', 'warning']
    const program = programs.start(name, [ENVOY, ...words])
    await eventually(`${name} listens`, async () => {
      if (!program.running) throw new Error(`the process exited:\n${program.output.slice(-2_000)}`)
      for (const connection of await open(port, '/', 1)) connection.close()
    })
  }
  try {
    await start('application', answering, application(answering))
    await world.start()
    await start('called', called, calledSidecar(called, answering, await world.identityOf('api')))
    await start('second gateway', second, gateway(second, called))
    await start('first gateway', first, gateway(first, second))
    await start('calling', calling, callingSidecar(calling, first, await world.identityOf('web')))
    const ours = await open(world.portOf('web api'), '/', CONNECTIONS)
    const baseline = await open(calling, '/', CONNECTIONS)
    for (const each of [ours, baseline]) await ask(each, WARM_MS)
    const rounds: { ours: Round; baseline: Round }[] = []
    while (rounds.length < ROUNDS) rounds.push({ ours: await ask(ours, RUN_MS), baseline: await ask(baseline, RUN_MS) })
    for (const connection of [...ours, ...baseline]) connection.close()
    const of = (who: keyof (typeof rounds)[number], what: keyof Round) => median(rounds.map((each) => each[who][what]))
    const question = 'HTTP through sidecar, gateway, gateway and sidecar'
    return [
      benchResult(`${question}: rate`, 'requests/s', of('ours', 'perSecond'), of('baseline', 'perSecond'), {
        ratioAtLeast: 0.95,
      }),
      benchResult(`${question}: 99th percentile`, 'ms', of('ours', 'p99Ms'), of('baseline', 'p99Ms'), {
        ratioAtMost: 1.1,
      }),
    ]
  } finally {
    await world.stop()
    await programs.stop()
    rmSync(folder, { recursive: true, force: true })
  }
}
