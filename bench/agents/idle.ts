/**
 * Idle cost of three servers, each with a managed etcd member, as the chart runs them: CPU and anonymous memory after
 * startup has finished and its garbage has been collected.
 *
 * Baseline: three etcd members alone, at the same time. Requires etcd in HANSE_ETCD, like the tests in test/etcd/.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { EtcdCluster } from '../../test/support/etcd.ts'
import { EtcdDatacenter } from '../../test/support/etcd-datacenter.ts'
import { cpuUsOf, memoryOf } from '../support/process-use.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'

const SETTLE_MS = sized(60_000, 0)
const REST_MS = sized(60_000, 1_000)
const MEMORY_GOAL_MIB = 200
const BYTES_PER_MIB = 2 ** 20

/** The chart's settings, except those that need other clusters. */
const SETTINGS = {
  log_level: 'info',
  connect: { enabled: true },
  acl: { enabled: true, default_policy: 'deny', down_policy: 'extend-cache', enable_token_persistence: true },
  auto_reload_config: true,
  telemetry: { prometheus_retention_time: '1m' },
  gossip_lan: {},
}

const sumOf = (pids: readonly number[], use: (pid: number) => number) => pids.reduce((sum, pid) => sum + use(pid), 0)

export async function run(): Promise<readonly BenchResult[]> {
  const endings: (() => unknown)[] = []
  try {
    const bare = await EtcdCluster.start(3)
    endings.push(() => bare.stop())
    const datacenter = await EtcdDatacenter.make({ after: (end) => endings.push(end) }, ['s1', 's2', 's3'], SETTINGS)
    for (const server of datacenter.servers) {
      const { ports } = server.settings as { ports: object }
      server.settings = { ...server.settings, ports: { ...ports, serf_wan: 0 } }
    }
    await datacenter.start()
    const servers = datacenter.servers.map(({ program }) => program.pid)
    const members = bare.members.map(({ pid = 0 }) => pid)
    await delay(SETTLE_MS)
    const percents = await percentsOf([servers, members])
    const [memory = 0, bareMemory = 0] = [servers, members].map((pids) => sumOf(pids, memoryOf) / BYTES_PER_MIB)
    const [cpu = 0, bareCpu = 0] = percents
    const what = 'of three idle servers and their etcd members; baseline: three etcd members'
    return [
      benchResult(`CPU, of one core, ${what}`, '%', cpu, bareCpu),
      benchResult(`anonymous memory ${what}`, 'MiB', memory, bareMemory, { valueAtMost: MEMORY_GOAL_MIB }),
    ]
  } finally {
    for (const end of endings.reverse()) await end()
  }
}

/** Measures the CPU usage of each process group during the same minute. */
async function percentsOf(groups: readonly (readonly number[])[]): Promise<readonly number[]> {
  const used = () => groups.map((pids) => sumOf(pids, cpuUsOf))
  const [before, startedMs] = [used(), performance.now()]
  await delay(REST_MS)
  const [after, tookMs] = [used(), performance.now() - startedMs]
  return after.map((us, at) => (us - (before[at] ?? 0)) / (10 * tookMs))
}
