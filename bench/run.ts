/**
 * `npm run bench`: asks all benchmarks but those in clusters, or those named (`npm run bench -- http dns`), prints what they
 * answered, and keeps it in bench/results/: latest.json to compare with, README.md to read.
 *
 * One that is not reached is marked and fails nothing: the machine may be busy. One that throws fails the run.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { arch, cpus, loadavg, platform, release, totalmem } from 'node:os'
import { askRelease } from './release.ts'
import { asMarkdown, asText, FOLDER, keptResults, type Results } from './report.ts'
import type { BenchResult } from './result.ts'

const BENCHMARKS: Readonly<Record<string, () => Promise<{ run(): Promise<readonly BenchResult[]> }>>> = {
  http: () => import('./http.ts'),
  dns: () => import('./dns.ts'),
  readers: () => import('./readers.ts'),
  gossip: () => import('./gossip.ts'),
  simulation: () => import('./simulation.ts'),
  start: () => import('./start.ts'),
  memory: () => import('./memory.ts'),
  state: () => import('./state.ts'),
  store: () => import('./store.ts'),
  scale: () => import('./scale.ts'),
  writes: () => import('./writes.ts'),
  etcd: () => import('./etcd.ts'),
  idle: () => import('./idle.ts'),
  xds: () => import('./xds.ts'),
  envoy: () => import('./envoy.ts'),
  gateway: () => import('./gateway.ts'),
  pods: () => import('./pods.ts'),
  'kube-1': async () => ({ run: (await import('./kube.ts')).runWithOneServer }),
  'kube-3': async () => ({ run: (await import('./kube.ts')).runWithThreeServers }),
  'kube-mesh': () => import('./kube-mesh.ts'),
}
/** These need clusters, which `npm run bench:kube` makes. */
const IN_CLUSTERS = ['kube-1', 'kube-3', 'kube-mesh']

/** What measures, and its load average just before. */
function machine(): string {
  const model = cpus()[0]?.model.trim() ?? 'unknown'
  const memoryGb = Math.round(totalmem() / 2 ** 30)
  const system = `${platform()} ${release().split('-')[0]} ${arch()}`
  return `${cpus().length} × ${model}, ${memoryGb} GB, ${system}, Node ${process.versions.node}, load before ${loadavg()[0]?.toFixed(1)}`
}

async function main(names: readonly string[]): Promise<number> {
  const unknown = names.filter((name) => !Object.hasOwn(BENCHMARKS, name))
  if (unknown.length > 0) {
    process.stderr.write(`no benchmark "${unknown.join('", "')}": there are ${Object.keys(BENCHMARKS).join(', ')}\n`)
    return 2
  }
  await askRelease()
  const fresh: Record<string, Results[string]> = {}
  let failures = 0
  for (const [name, load] of Object.entries(BENCHMARKS)) {
    if (names.length > 0 ? !names.includes(name) : IN_CLUSTERS.includes(name)) continue
    process.stdout.write(`\n${name}\n`)
    const measuredOn = machine()
    try {
      const results = await (await load()).run()
      fresh[name] = { machine: measuredOn, day: new Date().toISOString().slice(0, 10), results }
      process.stdout.write(asText(results))
    } catch (error) {
      failures++
      process.stdout.write(`  FAILED: ${error instanceof Error ? error.stack : String(error)}\n`)
    }
  }
  const all = { ...keptResults(), ...fresh }
  const inOrder = Object.fromEntries(Object.keys(BENCHMARKS).flatMap((name) => (all[name] ? [[name, all[name]]] : [])))
  mkdirSync(FOLDER, { recursive: true })
  writeFileSync(new URL('latest.json', FOLDER), `${JSON.stringify(inOrder, undefined, 2)}\n`)
  writeFileSync(new URL('README.md', FOLDER), asMarkdown(inOrder))
  process.stdout.write('\nkept in bench/results/\n')
  return failures === 0 ? 0 : 1
}

process.exit(await main(process.argv.slice(2)))
