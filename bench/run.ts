/**
 * `npm run bench`: runs the named benchmarks (`npm run bench -- http dns`), or all but those in ONLY_BY_NAME.
 * Prints the results and records them in bench/results/: latest.json for comparisons, README.md for readers.
 *
 * A missed goal is marked but does not fail the run, because the machine may be busy. A benchmark that throws fails the
 * run.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { arch, cpus, loadavg, platform, release, totalmem } from 'node:os'
import { releaseOf } from './support/provenance.ts'
import { useReleaseBuild } from './support/release.ts'
import { asMarkdown, asText, FOLDER, type Results, recordedResults } from './support/report.ts'
import type { BenchResult } from './support/result.ts'

const BENCHMARKS: Readonly<Record<string, () => Promise<{ run(): Promise<readonly BenchResult[]> }>>> = {
  http: () => import('./reads/http.ts'),
  dns: () => import('./reads/dns.ts'),
  'agent-reads': () => import('./reads/agent-reads.ts'),
  readers: () => import('./reads/readers.ts'),
  gossip: () => import('./gossip/gossip.ts'),
  simulation: () => import('./gossip/simulation.ts'),
  start: () => import('./agents/start.ts'),
  memory: () => import('./agents/memory.ts'),
  state: () => import('./storage/state.ts'),
  store: () => import('./storage/store.ts'),
  scale: () => import('./storage/scale.ts'),
  import: () => import('./storage/import.ts'),
  writes: () => import('./storage/writes.ts'),
  etcd: () => import('./storage/etcd.ts'),
  idle: () => import('./agents/idle.ts'),
  steady: () => import('./agents/steady.ts'),
  'client-agent': () => import('./agents/client-agent.ts'),
  xds: () => import('./fleet/xds.ts'),
  'cluster-allow-all': async () => ({ run: (await import('./fleet/cluster.ts')).runAllowAll }),
  'cluster-events': async () => ({ run: (await import('./fleet/cluster.ts')).runEvents }),
  'cluster-rollout': async () => ({ run: (await import('./fleet/cluster.ts')).runRollout }),
  'cluster-etcd': async () => ({ run: (await import('./fleet/cluster.ts')).runEtcd }),
  'cluster-handover': async () => ({ run: (await import('./fleet/cluster.ts')).runHandover }),
  'cluster-status': async () => ({ run: (await import('./fleet/cluster.ts')).runStatus }),
  'cluster-large': async () => ({ run: (await import('./fleet/cluster.ts')).runLarge }),
  envoy: () => import('./sidecars/envoy.ts'),
  traffic: () => import('./traffic/traffic.ts'),
  'traffic-scale': () => import('./traffic/traffic-scale.ts'),
  'sidecar-cost': () => import('./sidecars/sidecar-cost.ts'),
  'request-cost': () => import('./sidecars/request-cost.ts'),
  'idle-sidecar': () => import('./sidecars/idle-sidecar.ts'),
  'caller-ip': () => import('./sidecars/caller-ip.ts'),
  'egress-audit': () => import('./sidecars/egress-audit.ts'),
  failures: () => import('./failures/failures.ts'),
  gateway: () => import('./gateways/gateway.ts'),
  'gateway-connections': () => import('./gateways/gateway-connections.ts'),
  federation: () => import('./federation/federation.ts'),
  peering: () => import('./federation/peering.ts'),
  'local-entries': () => import('./federation/local-entries.ts'),
  tunnel: () => import('./gateways/tunnel.ts'),
  'stream-throughput': () => import('./sidecars/stream-throughput.ts'),
  pods: () => import('./kubernetes/pods.ts'),
  'catalog-sync': () => import('./kubernetes/catalog-sync.ts'),
  'k8s-commands': () => import('./kubernetes/k8s-commands.ts'),
  soak: () => import('./soak/soak.ts'),
  'kube-1': async () => ({ run: (await import('./kubernetes/kube.ts')).runWithOneServer }),
  'kube-3': async () => ({ run: (await import('./kubernetes/kube.ts')).runWithThreeServers }),
  'kube-mesh': () => import('./kubernetes/kube-mesh.ts'),
  'kube-injection': () => import('./kubernetes/kube-injection.ts'),
}
/** Benchmarks that need Kubernetes' programs or clusters, or most of an hour. */
const ONLY_BY_NAME = ['catalog-sync', 'k8s-commands', 'kube-1', 'kube-3', 'kube-mesh', 'kube-injection', 'soak']

/** Describes the machine and its load average just before the run. */
function machine(): string {
  const model = cpus()[0]?.model.trim() ?? 'unknown'
  const memoryGb = Math.round(totalmem() / 2 ** 30)
  const system = `${platform()} ${release().split('-')[0]} ${arch()}`
  return `${cpus().length} × ${model}, ${memoryGb} GB, ${system}, Node ${process.versions.node}, load before ${loadavg()[0]?.toFixed(1)}`
}

function record(fresh: Results): void {
  const all = { ...recordedResults(), ...fresh }
  const inOrder = Object.fromEntries(Object.keys(BENCHMARKS).flatMap((name) => (all[name] ? [[name, all[name]]] : [])))
  mkdirSync(FOLDER, { recursive: true })
  writeFileSync(new URL('latest.json', FOLDER), `${JSON.stringify(inOrder, undefined, 2)}\n`)
  writeFileSync(new URL('README.md', FOLDER), asMarkdown(inOrder))
}

async function main(names: readonly string[]): Promise<number> {
  const unknown = names.filter((name) => !Object.hasOwn(BENCHMARKS, name))
  if (unknown.length > 0) {
    process.stderr.write(
      `unknown benchmark "${unknown.join('", "')}"; available: ${Object.keys(BENCHMARKS).join(', ')}\n`,
    )
    return 2
  }
  const version = releaseOf(await useReleaseBuild())
  let failures = 0
  for (const [name, load] of Object.entries(BENCHMARKS)) {
    if (names.length > 0 ? !names.includes(name) : ONLY_BY_NAME.includes(name)) continue
    process.stdout.write(`\n${name}\n`)
    const measuredOn = machine()
    try {
      const results = await (await load()).run()
      process.stdout.write(asText(results))
      const day = new Date().toISOString().slice(0, 10)
      record({ [name]: { machine: measuredOn, day, release: version, results } })
      process.stdout.write(`  recorded in bench/results/ for release ${version}\n`)
    } catch (error) {
      failures++
      process.stdout.write(`  FAILED: ${error instanceof Error ? error.stack : String(error)}\n`)
    }
  }
  return failures === 0 ? 0 : 1
}

process.exit(await main(process.argv.slice(2)))
