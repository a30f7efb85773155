/**
 * What three servers cost that nobody asks anything, each with a member of etcd beside it, as the chart runs them: CPU and
 * anonymous memory, once the start is over and its garbage is collected.
 *
 * Yardstick: three members of etcd alone, at the same time. Needs etcd: HANSE_ETCD, as for the tests in test/etcd/.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { EtcdCluster } from '../test/support/etcd.ts'
import { EtcdDatacenter } from '../test/support/etcd-datacenter.ts'
import { cpuUsOf, memoryOf } from './process-use.ts'
import { type BenchResult, benchResult } from './result.ts'

const SETTLE_MS = 60_000
const REST_MS = 60_000
const CPU_GOAL_PERCENT = 4
const MEMORY_GOAL_MIB = 200
const BYTES_PER_MIB = 2 ** 20

/** As the chart sets them, but for what needs other clusters. */
const SETTINGS = {
  log_level: 'info',
  connect: { enabled: true },
  acl: { enabled: true, default_policy: 'deny', down_policy: 'extend-cache', enable_token_persistence: true },
  auto_reload_config: true,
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
      benchResult(`CPU, of one core, ${what}`, '%', cpu, bareCpu, { valueAtMost: CPU_GOAL_PERCENT }),
      benchResult(`anonymous memory ${what}`, 'MiB', memory, bareMemory, { valueAtMost: MEMORY_GOAL_MIB }),
    ]
  } finally {
    for (const end of endings.reverse()) await end()
  }
}

/** CPU that each of these groups of processes takes in the same minute. */
async function percentsOf(groups: readonly (readonly number[])[]): Promise<readonly number[]> {
  const used = () => groups.map((pids) => sumOf(pids, cpuUsOf))
  const [before, startedMs] = [used(), performance.now()]
  await delay(REST_MS)
  const [after, tookMs] = [used(), performance.now() - startedMs]
  return after.map((us, at) => (us - (before[at] ?? 0)) / (10 * tookMs))
}
