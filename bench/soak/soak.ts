/**
 * How much memory grows in 45 minutes of churn: a run of bench/soak/main.ts. It requires root, curl, and HANSE_ENVOY,
 * the path of an Envoy binary.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'

const MAIN = fileURLToPath(new URL('main.ts', import.meta.url))
const FLAGS = sized([], ['--minutes=0.1', '--namespaces=1', '--samples=3'])
const LABELS: Readonly<Record<string, string>> = {
  serverKib: 'live heap of the server',
  controllerKib: 'live heap of the controller',
  agentKib: 'live heap of a client agent',
  storeKib: 'size of the store',
  recordsKib: 'size of the store without its 8,192 tombstone and guard slots',
  envoyKib: 'allocated memory of an Envoy whose intentions name its callers',
  openEnvoyKib: 'allocated memory of an Envoy that allows all callers',
}

export async function run(): Promise<readonly BenchResult[]> {
  const child = spawn(process.execPath, [...process.execArgv, MAIN, ...FLAGS], { stdio: ['ignore', 'pipe', 'inherit'] })
  const exited = once(child, 'exit')
  const results: BenchResult[] = []
  for await (const line of createInterface(child.stdout)) {
    process.stdout.write(`    ${line}\n`)
    const { figure, before, after } = JSON.parse(line)
    if (!LABELS[figure]) continue
    const question = `${LABELS[figure]} after 45 minutes of churn; baseline: after 15 minutes`
    results.push(benchResult(question, 'MiB', after / 1_024, before / 1_024, { ratioAtMost: 1.05 }))
  }
  const [code] = await exited
  if (code !== 0) throw new Error(`the soak exited with status ${code}`)
  return results
}
