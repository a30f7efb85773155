/**
 * What a whole cluster costs its servers in the recommended set-up. Each size is a run of bench/fleet/main.ts. The runs
 * with real pods require root, and HANSE_ENVOY, the path of an Envoy binary.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { type BenchResult, benchResult, type Goal } from './result.ts'

const MAIN = fileURLToPath(new URL('fleet/main.ts', import.meta.url))
/** In a longer window, the server's periodic work and garbage collection would drown the cost of one change. */
const WINDOW = '--window=100'
/** The chart's memory limit for a server. */
const LIMIT_MIB = 1_024

interface Size {
  readonly pods: number
  readonly services: number
  readonly upstreams: number | 'all'
}

const TYPICAL: Size = { pods: 2_000, services: 1_000, upstreams: 10 }
const SMALL_CHANGES = '--warm-up=40 --rounds=31'

interface Run {
  readonly label: string
  /** @param occurrence - for a step that ran several times; by default the last */
  figure(step: string, name: string, occurrence?: number): number
}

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

export async function runFleet(size: Size, words: string): Promise<Run> {
  const args = [...Object.entries(size).map(([name, value]) => `--${name}=${value}`), ...words.split(' ')]
  process.stdout.write(`  ${args.join(' ')}\n`)
  const steps = await runSteps(MAIN, [WINDOW, ...args])
  const calls = size.upstreams === 'all' ? 'allow-all' : `${size.upstreams} upstreams each`
  return {
    label: `${size.pods.toLocaleString('en')} pods, ${size.services.toLocaleString('en')} Services, ${calls}`,
    figure: (step, name, occurrence = -1) =>
      Number(steps.filter((each) => each['step'] === step).at(occurrence)?.[name]),
  }
}

/** Returns a function that makes a result from one figure of a run. @param released - the same run with 0.3.0 */
const resultsOf = (run: Run, released?: Run) => (what: string, unit: string, step: string, name: string, goal?: Goal) =>
  benchResult(
    `${run.label}: ${what}${released ? '; baseline: 0.3.0' : ''}`,
    unit,
    run.figure(step, name),
    released?.figure(step, name),
    goal,
  )

const memory = (run: Run, released?: Run, goal?: Goal): BenchResult =>
  resultsOf(run, released)('server memory', 'MiB', 'reports', 'peakMib', goal)

function unready(run: Run, released?: Run): BenchResult {
  const what = `server CPU when a pod with ${run.figure('unready', 'affectedProxies')} callers becomes unready`
  return resultsOf(run, released)(what, 'ms', 'unready', 'changeMs', released && { ratioAtMost: 0.3 })
}

function restart(run: Run, released: Run): BenchResult[] {
  const result = resultsOf(run, released)
  return [
    result('restart until all proxies are current', 's', 'restart', 'currentS', { ratioAtMost: 0.25 }),
    result('server CPU during the restart', 's', 'restart', 'cpuS'),
    result('connect timeouts during the restart', 'timeouts', 'restart', 'connectTimeouts'),
    result('peak server memory during the restart', 'MiB', 'restart', 'peakMib', { valueAtMost: LIMIT_MIB }),
    resultsOf(run)('failed calls during the restart', 'calls', 'restart', 'failedCalls', { valueAtMost: 0 }),
  ]
}

export async function runAllowAll(): Promise<readonly BenchResult[]> {
  const size: Size = { ...TYPICAL, upstreams: 'all' }
  const steps = '--real --warm-up=5 --rounds=9 reports unready restart'
  const run = await runFleet(size, `${steps} --rolling=500 deny`)
  const released = await runFleet(size, `--released ${steps}`)
  const result = resultsOf(run)
  return [
    memory(run, released, { ratioAtMost: 0.65 }),
    unready(run, released),
    ...restart(run, released),
    result('slowest deny while 500 pods roll, until new calls fail', 's', 'deny', 'refusedS', { valueAtMost: 1 }),
    result('slowest deny while 500 pods roll, until an open stream closes', 's', 'deny', 'closedS', { valueAtMost: 2 }),
    result('peak server memory while 500 pods roll', 'MiB', 'deny', 'peakMib', { valueAtMost: LIMIT_MIB }),
  ]
}

export async function runEvents(): Promise<readonly BenchResult[]> {
  const steps = `--real ${SMALL_CHANGES} reports unready restart`
  const run = await runFleet(TYPICAL, steps)
  const released = await runFleet(TYPICAL, `--released ${steps} upgrade`)
  const upgraded = resultsOf(released)
  return [
    memory(run, released),
    unready(run, released),
    ...restart(run, released),
    upgraded('upgrade from 0.3.0 until all proxies are current', 's', 'upgrade', 'currentS'),
    upgraded('failed calls during the upgrade', 'calls', 'upgrade', 'failedCalls', { valueAtMost: 0 }),
  ]
}

/** Three servers on managed etcd, as the chart installs them. Requires HANSE_ETCD. */
export async function runEtcd(): Promise<readonly BenchResult[]> {
  const run = await runFleet(TYPICAL, `--servers=3 ${SMALL_CHANGES} reports unready restart`)
  const result = resultsOf(run)
  return [
    result('memory of the largest of three servers, with its etcd member', 'MiB', 'reports', 'containerMib'),
    unready(run),
    result('crash of one server until all proxies are current', 's', 'restart', 'currentS'),
    result('memory of the largest server after that, with its etcd member', 'MiB', 'restart', 'containerMib', {
      valueAtMost: LIMIT_MIB,
    }),
  ]
}

export async function runStatus(): Promise<readonly BenchResult[]> {
  const run = await runFleet(TYPICAL, 'reports status')
  const figure = (name: string) => run.figure('status', name)
  return [
    benchResult(`${run.label}: \`connect status\`; baseline: \`members\``, 's', figure('statusS'), figure('membersS'), {
      valueAtMost: 1,
    }),
    benchResult(
      `${run.label}: server CPU for the check of proxy states; baseline: all server CPU`,
      '% of a core',
      figure('checkPercent'),
      figure('steadyPercent'),
      { ratioAtMost: 0.02 },
    ),
  ]
}

export async function runLarge(): Promise<readonly BenchResult[]> {
  const size = { pods: 10_000, services: 2_000, upstreams: 10 }
  const steps = `${SMALL_CHANGES} reports unready service`
  // Without traffic reports, because 0.3.0 does not keep up with them.
  const released = await runFleet(size, '--released')
  const small = await runFleet({ pods: 1_000, services: 200, upstreams: 10 }, steps)
  const large = await runFleet(size, steps)
  const result = resultsOf(large)
  return [
    memory(small),
    unready(small),
    resultsOf(large, released)('server memory without traffic reports', 'MiB', 'connect', 'peakMib', {
      ratioAtMost: 0.5,
    }),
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
