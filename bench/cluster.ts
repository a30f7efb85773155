/**
 * What a whole cluster costs one server in the recommended set-up. Each size is a run of bench/fleet/main.ts. The runs
 * with real pods require root, and HANSE_ENVOY, the path of an Envoy binary.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { type BenchResult, benchResult } from './result.ts'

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

interface Run {
  readonly label: string
  /** @param occurrence - which run of the step; by default the last */
  figure(step: string, name: string, occurrence?: number): number
}

async function runFleet(size: Size, words: string): Promise<Run> {
  const args = [...Object.entries(size).map(([name, value]) => `--${name}=${value}`), ...words.split(' ')]
  process.stdout.write(`  ${args.join(' ')}\n`)
  const child = spawn(process.execPath, [...process.execArgv, MAIN, WINDOW, ...args], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const exited = once(child, 'exit')
  const steps: Readonly<Record<string, unknown>>[] = []
  for await (const line of createInterface(child.stdout)) {
    process.stdout.write(`    ${line}\n`)
    steps.push(JSON.parse(line))
  }
  const [code] = await exited
  if (code !== 0) throw new Error(`the fleet exited with status ${code}`)
  const calls = size.upstreams === 'all' ? 'allow-all' : `${size.upstreams} upstreams each`
  return {
    label: `${size.pods.toLocaleString('en')} pods, ${size.services.toLocaleString('en')} Services, ${calls}`,
    figure: (step, name, occurrence = -1) =>
      Number(steps.filter((each) => each['step'] === step).at(occurrence)?.[name]),
  }
}

/** Returns a function that makes a result from one figure of a run. @param released - the same run with 0.2.0 */
const resultsOf =
  (run: Run, released?: Run) => (what: string, unit: string, step: string, name: string, goal?: number) =>
    benchResult(
      `${run.label}: ${what}${released ? '; baseline: 0.2.0' : ''}`,
      unit,
      run.figure(step, name),
      released?.figure(step, name),
      goal === undefined ? undefined : { valueAtMost: goal },
    )

function steadyState(run: Run, memoryGoalMib?: number, released?: Run): BenchResult[] {
  const result = resultsOf(run, released)
  const affected = run.figure('unready', 'affectedProxies')
  return [
    result('server memory', 'MiB', 'reports', 'peakMib', memoryGoalMib),
    result('server CPU for one traffic report', 'ms', 'reports', 'reportMs'),
    result(
      `server CPU when a pod with ${affected} callers becomes unready`,
      'ms',
      'unready',
      'changeMs',
      5 + 0.15 * affected,
    ),
  ]
}

function restart(run: Run): BenchResult[] {
  const result = resultsOf(run)
  return [
    result('restart until all proxies are current', 's', 'restart', 'currentS', 30),
    result('server CPU during the restart', 's', 'restart', 'cpuS'),
    result('peak server memory during the restart', 'MiB', 'restart', 'peakMib', LIMIT_MIB),
    result('failed calls during the restart', 'calls', 'restart', 'failedCalls', 0),
  ]
}

/** The sizes that release 0.2.0 can carry. */
export async function runSmall(): Promise<readonly BenchResult[]> {
  const sizes: Size[] = [
    { pods: 100, services: 50, upstreams: 'all' },
    { pods: 400, services: 200, upstreams: 10 },
  ]
  const results: BenchResult[] = []
  for (const size of sizes) {
    const run = await runFleet(size, 'reports unready')
    results.push(...steadyState(run, undefined, await runFleet(size, '--released reports unready')))
  }
  return results
}

export async function runAllowAll(): Promise<readonly BenchResult[]> {
  const run = await runFleet(
    { pods: 2_000, services: 1_000, upstreams: 'all' },
    '--real --warm-up=5 --rounds=9 reports unready restart',
  )
  return [...steadyState(run, 600), ...restart(run)]
}

export async function runEvents(): Promise<readonly BenchResult[]> {
  const size = { pods: 2_000, services: 1_000, upstreams: 10 }
  const run = await runFleet(size, '--real --warm-up=40 --rounds=31 --rolling=500 reports unready deny restart')
  const result = resultsOf(run)
  return [
    ...steadyState(run),
    result('slowest deny while 500 pods roll, until new calls fail', 's', 'deny', 'refusedS', 1),
    result('slowest deny while 500 pods roll, until an open stream closes', 's', 'deny', 'closedS'),
    ...restart(run),
  ]
}

export async function runStatus(): Promise<readonly BenchResult[]> {
  const run = await runFleet({ pods: 2_000, services: 1_000, upstreams: 10 }, 'reports status')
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
  const steps = '--warm-up=40 --rounds=31 reports unready service'
  const small = await runFleet({ pods: 1_000, services: 200, upstreams: 10 }, steps)
  const large = await runFleet(
    { pods: 10_000, services: 2_000, upstreams: 10 },
    `--connected=3334 reports rest ${steps}`,
  )
  const third = `${large.label}: server memory with a third of the proxies, as one of three servers has`
  return [
    ...steadyState(small),
    ...steadyState(large, LIMIT_MIB),
    benchResult(third, 'MiB', large.figure('reports', 'peakMib', 0), undefined),
    benchResult(
      `${large.label}: server CPU for a new Service that nobody may call; baseline: 1,000 pods`,
      'ms',
      large.figure('service', 'changeMs'),
      small.figure('service', 'changeMs'),
      { ratioAtMost: 1.3 },
    ),
  ]
}
