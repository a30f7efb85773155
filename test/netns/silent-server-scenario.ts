/**
 * Envoy's detection of a silent xDS server. dead-peers.test.ts runs this file in a network namespace.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { after, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { findFreePorts } from '#local'
import { startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

/** Twice the user timeout, because a PING or a report just before the last probe starts it again. */
const DETECTION_MS = 15_000

execFileSync('ip', ['link', 'set', 'lo', 'up'])
const bed = new TestBed()
after(() => bed.stop())
const [http = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, Port] = await findFreePorts(6)
const ports = { http, dns: -1, server, serf_lan, serf_wan, grpc }
const datacenter = await bed.make({ name: 'dc1', ports, settings: { connect: { enabled: true } } })
await datacenter.startServer().says(/serving: /)
const body = { Kind: 'connect-proxy', Name: 'web-proxy', Port, Proxy: { DestinationServiceName: 'web' } }
await datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
const extraStats = ['cluster_manager.cds.update_failure']
const { admin } = await startEnvoy(bed.programs, { folder: bed.root, datacenter, id: 'web-proxy', extraStats })

async function statistic(filter: string): Promise<number> {
  const { body } = await admin.expect('GET', '/stats', { query: { filter } })
  return Number(/: (\d+)/.exec(String(body))?.[1] ?? assert.fail(`Envoy has no ${filter}`))
}

/** Drops a percentage of the packets between Envoy and the server while `during` runs. */
async function withLoss(percent: number, during: () => Promise<unknown>): Promise<void> {
  const drop = `${grpc} numgen random mod 100 <= ${percent - 1} drop`
  const input = `table ip cut { chain in { type filter hook input priority 0; tcp dport ${drop}; tcp sport ${drop}; }; }\n`
  execFileSync('nft', ['-f', '-'], { input })
  await during().finally(() => execFileSync('nft', ['delete', 'table', 'ip', 'cut']))
}

test('Envoy keeps its stream through a short outage, packet loss, and a pause of the server', async () => {
  const failures = await statistic('cds.update_failure')
  await withLoss(100, () => sleep(2_500))
  const { pid } = datacenter.server!
  process.kill(pid, 'SIGSTOP')
  await withLoss(1, () => sleep(8_000)).finally(() => process.kill(pid, 'SIGCONT'))
  assert.equal(await statistic('cds.update_failure'), failures)
})

test('Envoy leaves a silent server within 15 seconds', async () => {
  const hasLeft = async () => (await statistic('control_plane.connected_state')) === 0
  assert.ok(!(await hasLeft()))
  await withLoss(100, () => eventually('Envoy has left', hasLeft, { timeoutMs: DETECTION_MS }))
})
