/**
 * What the handling of failures costs while nothing fails: the CPU time of real pods' Envoys for a request, and for an
 * endpoint change in a large Service. Two builds take turns in short rounds, because machine speed drifts.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { eventually } from '../../test/support/eventually.ts'
import { clusterIpOf, Fleet, numbers, serviceName } from '../../test/support/fleet/fleet.ts'
import type { Program } from '../../test/support/programs.ts'
import { insideOf, setUpNetwork, startPod } from '../fleet/real-pods.ts'
import { NO_WORSE } from '../support/baseline.ts'
import { median } from '../support/child.ts'
import { scheduledUsOf } from '../support/process-use.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'
import { untilReady } from './hosts.ts'
import type { Build } from './world.ts'

const [CALLER, CALLEE, LARGE] = [0, 1, 2]
const LARGE_PODS = sized(1_000, 20)
const REQUESTS = sized(500, 50)
const REQUEST_ROUNDS = sized(31, 1)
const CHANGE_ROUNDS = sized(9, 1)
const BURST = { changes: 10, pauseMs: 100 }
/** Longer than the second for which Envoy can defer an update of health. */
const SETTLE_MS = 1_300

const usedUs = (envoys: readonly Program[]) => envoys.reduce((total, { pid }) => total + scheduledUsOf(pid), 0)

async function startPair(fleet: Fleet, program: string) {
  await fleet.start()
  for (const service of [CALLER, CALLEE, LARGE]) fleet.putService(service)
  const pods = [fleet.addPod(CALLER), fleet.addPod(CALLEE)]
  const ready = numbers(LARGE_PODS).map(() => fleet.addPod(LARGE))
  await fleet.write()
  for (const service of [CALLEE, LARGE]) await fleet.setIntentions(serviceName(service), [serviceName(CALLER)])
  const envoys = (await Promise.all(pods.map((pod) => startPod(fleet, pod, program)))).map(({ envoy }) => envoy)
  for (const { ip } of pods) await untilReady(ip)
  const [nsenter = '', ...inside] = insideOf(envoys[0]!)
  const curl = async (...words: readonly string[]) =>
    (await promisify(execFile)(nsenter, [...inside, 'curl', '-s', ...words], { maxBuffer: 64 << 20 })).stdout
  await eventually('a call succeeds', () => curl('--fail', clusterIpOf(CALLEE)))
  // Envoy's worker creates a cluster on its first use. The call fails, because nothing routes to these pods.
  await curl('--max-time', '1', clusterIpOf(LARGE)).catch(() => undefined)
  return { fleet, envoys, caller: envoys.slice(0, 1), curl, ready }
}

type Pair = Awaited<ReturnType<typeof startPair>>

async function requestUs({ envoys, curl }: Pair, ...flags: readonly string[]): Promise<number> {
  const beforeUs = usedUs(envoys)
  const url = `http://${clusterIpOf(CALLEE)}/[1-${REQUESTS}]`
  await curl('--fail', '--fail-early', '--parallel', '--parallel-max', '16', ...flags, url)
  return (usedUs(envoys) - beforeUs) / REQUESTS
}

/** Makes pods unready, one after the other. The other build's Envoy idles meanwhile, and its CPU time is subtracted. */
async function changeMs({ fleet, caller, ready }: Pair, idle: Pair, changes: number): Promise<number> {
  const excessUs = () => usedUs(caller) - usedUs(idle.caller)
  const beforeUs = excessUs()
  for (const pod of ready.splice(0, changes)) {
    fleet.workloads.putPod(pod, false)
    await Promise.all([fleet.write(), sleep(BURST.pauseMs)])
  }
  await sleep(SETTLE_MS)
  return (excessUs() - beforeUs) / changes / 1_000
}

/** Returns the median of each pair. The pair that goes first alternates. */
async function inTurns(pairs: readonly Pair[], rounds: number, measure: (pair: Pair, other: Pair) => Promise<number>) {
  const values = pairs.map((): number[] => [])
  for (const round of numbers(rounds))
    for (const at of [round % 2, 1 - (round % 2)]) values[at]?.push(await measure(pairs[at]!, pairs[1 - at]!))
  return values.map(median)
}

/** Compares two builds. It needs a network namespace of its own. */
export async function compareCpu(build: Build, baseline: Build): Promise<BenchResult[]> {
  setUpNetwork()
  const builds = [build, baseline]
  const fleets = builds.map((each, at) => {
    const networks = { hosts: `10.${at}7`, pods: `10.${at}8` }
    return new Fleet({ ...each, settings: { client_addr: '0.0.0.0' }, ...(at > 0 && { networks }) })
  })
  try {
    const pairs: Pair[] = []
    for (const [at, fleet] of fleets.entries()) pairs.push(await startPair(fleet, builds[at]!.program))
    const results: BenchResult[] = []
    const compare = async (what: string, unit: string, rounds: number, measure: Parameters<typeof inTurns>[2]) => {
      const [value = 0, before] = await inTurns(pairs, rounds, measure)
      const question = `CPU time of ${what}, against the previous release`
      results.push(benchResult(question, unit, value, before, NO_WORSE))
    }
    await compare('two sidecars for a GET', 'µs', REQUEST_ROUNDS, (pair) => requestUs(pair))
    await compare('two sidecars for a POST', 'µs', REQUEST_ROUNDS, (pair) => requestUs(pair, '--data', 'x'))
    const change = `the caller's sidecar when one of ${LARGE_PODS} pods becomes unready`
    await compare(change, 'ms', CHANGE_ROUNDS, (pair, other) => changeMs(pair, other, 1))
    await compare(`${change}, ten times a second`, 'ms', CHANGE_ROUNDS, (pair, other) =>
      changeMs(pair, other, BURST.changes),
    )
    for (const { curl, ready } of pairs) {
      const hosts = new RegExp(`${serviceName(LARGE)}\\.default\\..*health_flags::healthy`, 'g')
      assert.equal(
        (await curl('localhost:19000/clusters')).match(hosts)?.length,
        ready.length,
        'Envoy has received every change',
      )
    }
    return results
  } finally {
    await Promise.all(fleets.map((fleet) => fleet.stop()))
  }
}
