/**
 * Idle cost of a client agent with 20 HTTP checks, TLS from auto_encrypt and gossip encryption: CPU and anonymous
 * memory after startup has finished and its garbage has been collected.
 *
 * Baseline: its server, at the same time.
 */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { ConsulDatacenter } from '../../test/support/consul.ts'
import { eventually } from '../../test/support/eventually.ts'
import { cpuUsOf, memoryOf } from '../support/process-use.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'

const CHECKS = 20
const SETTLE_MS = sized(65_000, 0)
const REST_MS = sized(60_000, 1_000)
const CPU_GOAL_PERCENT = 1
const MEMORY_GOAL_MB = 35

export async function run(): Promise<readonly BenchResult[]> {
  const endings: (() => unknown)[] = []
  try {
    const target = createServer((_, response) => response.end('ok')).listen(0, '127.0.0.1')
    endings.push(() => target.close())
    await once(target, 'listening')
    const http = `http://127.0.0.1:${(target.address() as AddressInfo).port}/`
    const datacenter = await ConsulDatacenter.make({ after: (end) => endings.push(end) })
    const [server] = await datacenter.startHanseServers()
    const NodeIdentities = [{ NodeName: 'web-1', Datacenter: datacenter.name }]
    await server.api('PUT', 'acl/token', { SecretID: datacenter.agentToken, NodeIdentities })
    const services = Array.from({ length: CHECKS }, (_, at) => ({
      name: `web-${at}`,
      token: datacenter.token,
      check: { http, interval: '10s' },
    }))
    const settings = { retry_join: [server.lanAddress], services }
    // The first start fills the compile cache.
    const agent = await datacenter.startAgent('web-1', settings, 'hanse')
    await agent.stop()
    agent.start('hanse')
    await eventually(
      'all checks pass',
      async () => (await server.api<unknown[]>('GET', 'health/state/passing')).length >= CHECKS + 2,
    )
    await delay(SETTLE_MS)
    const pids = [agent.program.pid, server.program.pid]
    const [before, startedMs] = [pids.map(cpuUsOf), performance.now()]
    await delay(REST_MS)
    const tookMs = performance.now() - startedMs
    const [cpu = 0, serverCpu = 0] = pids.map((pid, at) => (cpuUsOf(pid) - (before[at] ?? 0)) / (10 * tookMs))
    const [memory = 0, serverMemory = 0] = pids.map((pid) => memoryOf(pid) / 1e6)
    const what = `of an idle client agent with ${CHECKS} HTTP checks; baseline: its server`
    return [
      benchResult(`CPU, of one core, ${what}`, '%', cpu, serverCpu, { valueAtMost: CPU_GOAL_PERCENT }),
      benchResult(`anonymous memory ${what}`, 'MB', memory, serverMemory, { valueAtMost: MEMORY_GOAL_MB }),
    ]
  } finally {
    for (const end of endings.reverse()) await end()
  }
}
