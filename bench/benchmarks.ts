/**
 * The table of all benchmarks, in the order of their results. Each has a smoke test in test/bench-smoke/.
 */
import type { BenchResult } from './support/result.ts'

/** Loads a benchmark only when it runs, because its modules read HANSE_PROGRAM on load. */
export const BENCHMARKS: Readonly<Record<string, () => Promise<{ run(): Promise<readonly BenchResult[]> }>>> = {
  http: () => import('./reads/http.ts'),
  dns: () => import('./reads/dns.ts'),
  'agent-reads': () => import('./reads/agent-reads.ts'),
  readers: () => import('./reads/readers.ts'),
  features: () => import('./reads/features.ts'),
  gossip: () => import('./gossip/gossip.ts'),
  start: () => import('./agents/start.ts'),
  memory: () => import('./agents/memory.ts'),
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
  'kube-3': () => import('./kubernetes/kube.ts'),
  'kube-mesh': () => import('./kubernetes/kube-mesh.ts'),
  'kube-injection': () => import('./kubernetes/kube-injection.ts'),
}

/** The benchmarks that `npm run bench:kube` runs on real clusters. */
export const ON_CLUSTERS = ['kube-3', 'kube-mesh', 'kube-injection']
