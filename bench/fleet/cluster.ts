/**
 * What a whole cluster costs its servers in the recommended set-up. Each size is a run of bench/fleet/main.ts. The runs
 * with real pods require root, and HANSE_ENVOY, the path of an Envoy binary.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { baselineRelease, NO_WORSE } from '../support/baseline.ts'
import { median } from '../support/child.ts'
import { type BenchResult, benchResult, type Goal } from '../support/result.ts'
import { sized } from '../support/smoke.ts'
import { compareFleets, type FleetProcess, type FleetSize, fleetSize, runFleet } from './fleet-process.ts'

/** The chart's memory limit for a server. */
const LIMIT_MIB = 1_024
/** Reconnecting proxies back off at random, so these figures vary more than others. */
const NO_WORSE_AFTER_A_LOSS = { ratioAtMost: 1.2 }

const AGAINST = `; baseline: ${baselineRelease().version}`

const TYPICAL = fleetSize(2_000, 1_000, 10)
const ONE_ROUND = '--warm-up=1 --rounds=1'
const SMALL_CHANGES = sized('--warm-up=40 --rounds=31', ONE_ROUND)

/** Runs a script that prints lines of JSON, and returns those. */
export async function runSteps(script: string, args: readonly string[]) {
  const child = spawn(process.execPath, [...process.execArgv, script, ...args], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const exited = once(child, 'exit')
  const steps: Readonly<Record<string, unknown>>[] = []
  for await (const line of createInterface(child.stdout)) {
    process.stdout.write(`    ${line}\n`)
    steps.push(JSON.parse(line))
  }
  const [code] = await exited
  if (code !== 0) throw new Error(`${script} exited with status ${code}`)
  return steps
}

/** Returns a function that makes a result from one figure of a run. @param released - the baseline's run */
const resultsOf =
  (run: FleetProcess, released?: FleetProcess) =>
  (what: string, unit: string, step: string, name: string, goal?: Goal) =>
    benchResult(
      `${run.label}: ${what}${released ? AGAINST : ''}`,
      unit,
      run.figure(step, name),
      released?.figure(step, name),
      goal,
    )

const memory = (run: FleetProcess, released?: FleetProcess): BenchResult =>
  resultsOf(run, released)('server memory', 'MiB', 'reports', 'peakMib', released && NO_WORSE)

function unready(run: FleetProcess, released?: FleetProcess): BenchResult {
  const what = `server CPU when a pod with ${run.figure('unready', 'affectedProxies')} callers becomes unready`
  return resultsOf(run, released)(what, 'ms', 'unready', 'changeMs', released && NO_WORSE)
}

function afterCrash(run: FleetProcess, released: FleetProcess, step: string, event: string) {
  const result = (what: string, unit: string, name: string) =>
    benchResult(
      `${run.label}, ${event}: ${what}${AGAINST}${step === 'restart' ? '' : ', restarted'}`,
      unit,
      run.figure(step, name),
      released.figure('restart', name),
      NO_WORSE_AFTER_A_LOSS,
    )
  const peakMib = Math.max(...run.figures(step, 'peakMib'))
  return [
    result('slowest of five denies', 's', 'denyS'),
    result('a new endpoint at all callers', 's', 'endpointS'),
    result('slowest of five new pods', 's', 'newPodS'),
    result('all proxies are current', 's', 'currentS'),
    result('peak server memory', 'MiB', 'peakMib'),
    benchResult(`${run.label}, ${event}: highest peak`, 'MiB', peakMib, undefined, { valueAtMost: LIMIT_MIB }),
  ]
}

/** Returns the CPU time of the busiest server's main thread in a step, and how long that thread waited for a CPU. */
function cpuAndWaits(run: FleetProcess, released: FleetProcess, step: string, label: (what: string) => string) {
  const ofBusiest = (fleet: FleetProcess, name: string) =>
    median(
      fleet.figures(step, 'wallS').map((_, turn) => {
        const of = (server: number, figure: string) => fleet.figures(step, `server${server}.${figure}`)[turn] ?? 0
        const [busiest = 1] = [1, 2, 3].sort((a, b) => of(b, 'mainCpuS') - of(a, 'mainCpuS'))
        return of(busiest, name)
      }),
    )
  const result = (what: string, name: string) =>
    benchResult(label(what), 's', ofBusiest(run, name), ofBusiest(released, name))
  return [
    result("CPU time of the busiest server's main thread", 'mainCpuS'),
    result("that thread's waits for a CPU", 'mainWaitS'),
  ]
}

function failedCalls(run: FleetProcess, step: string): BenchResult {
  const failed = Math.max(...run.figures(step, 'failedCalls'))
  return benchResult(`${run.label}, ${step}: failed calls and closed streams`, 'calls', failed, undefined, {
    valueAtMost: 0,
  })
}

async function restarts(size: FleetSize): Promise<readonly BenchResult[]> {
  const { run, released } = await compareFleets(size, `--real ${sized('--warm-up=20 --rounds=21', ONE_ROUND)}`, {
    first: ['reports'],
    alternating: ['unready', 'restart'],
    last: ['upgrade'],
  })
  return [
    memory(run, released),
    unready(run, released),
    ...afterCrash(run, released, 'restart', 'restart'),
    failedCalls(run, 'restart'),
    ...afterCrash(released, released, 'upgrade', 'one upgrade'),
    failedCalls(released, 'upgrade'),
  ]
}

export const runEvents = () => restarts(TYPICAL)
export const runAllowAll = () => restarts({ ...TYPICAL, upstreams: 'all' })

export async function runRollout(): Promise<readonly BenchResult[]> {
  const size = fleetSize(500, 200, 'all')
  const { run, released } = await compareFleets(size, `--real --rounds=${sized(3, 1)} --rolling=${size.pods}`, {
    alternating: ['pod-ip', 'deny'],
  })
  const result = resultsOf(run, released)
  return [
    result('xDS bytes for each proxy when a pod starts', 'kB', 'pod-ip', 'proxyKb', NO_WORSE),
    result("Envoy's CPU when a pod starts", 'ms', 'pod-ip', 'envoyMs', NO_WORSE),
    result('until all proxies have the IP of a pod that follows another', 's', 'pod-ip', 'dialableS'),
    result('slowest deny while 500 pods roll, until new calls fail', 's', 'deny', 'refusedS'),
    result('slowest deny while 500 pods roll, until an open stream closes', 's', 'deny', 'closedS'),
    result('duration of the rollout', 's', 'deny', 'rolloutS'),
    result('peak server memory while 500 pods roll', 'MiB', 'deny', 'peakMib', { valueAtMost: LIMIT_MIB }),
  ]
}

/** Three servers on managed etcd, as the chart installs them. Requires HANSE_ETCD. */
export async function runEtcd(): Promise<readonly BenchResult[]> {
  const { run, released } = await compareFleets(TYPICAL, '--servers=3', {
    first: ['reports'],
    alternating: ['restart'],
  })
  const result = resultsOf(run, released)
  return [
    result('memory of the largest of three servers, with its etcd member', 'MiB', 'reports', 'containerMib', NO_WORSE),
    ...afterCrash(run, released, 'restart', 'crash of one server'),
    ...cpuAndWaits(run, released, 'restart', (what) => `${run.label}, crash of one server: ${what}${AGAINST}`),
    result('memory of the largest server after that, with its etcd member', 'MiB', 'restart', 'containerMib', {
      valueAtMost: LIMIT_MIB,
    }),
  ]
}

/** One of three servers stops or crashes, and another takes all its proxies, on the own-core clock. Requires HANSE_ETCD. */
export async function runHandover(): Promise<readonly BenchResult[]> {
  const size = fleetSize(400, 200, 10)
  const { run, released } = await compareFleets(size, '--servers=3 --one-receiver --own-core', {
    first: ['reports'],
    alternating: ['stop', 'crash'],
  })
  const resultsOfLoss = (step: string, event: string, goal?: Goal) => {
    const label = (what: string) => `${run.label}, ${event}: ${what}${AGAINST}`
    const result = (what: string, name: string) =>
      benchResult(label(`${what}, own core`), 's', run.figure(step, name), released.figure(step, name), goal)
    return [
      result('median gap', 'medianGapS'),
      result('longest gap', 'longestGapS'),
      result('slowest deny', 'denyS'),
      result('until all proxies have moved', 'servedS'),
      ...cpuAndWaits(run, released, step, label),
    ]
  }
  return [...resultsOfLoss('stop', 'planned stop', NO_WORSE_AFTER_A_LOSS), ...resultsOfLoss('crash', 'crash')]
}

export async function runLarge(): Promise<readonly BenchResult[]> {
  const size = fleetSize(10_000, 2_000, 10)
  const steps = `${SMALL_CHANGES} reports unready service`
  const released = await runFleet(size, '--released')
  const small = await runFleet(fleetSize(1_000, 200, 10), steps)
  const large = await runFleet(size, steps)
  const result = resultsOf(large)
  return [
    memory(small),
    unready(small),
    resultsOf(large, released)('server memory without traffic reports', 'MiB', 'connect', 'peakMib', NO_WORSE),
    memory(large),
    unready(large),
    result('server CPU while all proxies report traffic', '% of a core', 'reports', 'cpuPercent'),
    result('traffic reports that were sent on time', '%', 'reports', 'sentPercent', { valueAtLeast: 99 }),
    benchResult(
      `${large.label}: server CPU for a new Service that nobody may call; baseline: 1,000 pods`,
      'ms',
      large.figure('service', 'changeMs'),
      small.figure('service', 'changeMs'),
      { ratioAtMost: 1.3 },
    ),
  ]
}
