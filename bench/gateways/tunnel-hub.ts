/**
 * Part of tunnel.ts: a hub gateway with 200 idle members. The hub is `hanse connect tunnel`, with its config from a fake
 * API, and an Envoy with a static configuration. The members are tunnel agents in this process.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { Metrics, SECOND_MS, silentLogger, systemClock, systemRandom } from '#base'
import { type TunnelConfig, tunnelSni } from '#mesh'
import { TunnelAgent } from '#tunnel'
import { TestMeshCa } from '../../src/tunnel/testing/certificates-fixture.ts'
import { ENVOY } from '../../test/support/envoy.ts'
import { eventually } from '../../test/support/eventually.ts'
import { TestBed } from '../../test/support/federation.ts'
import { HANSE } from '../../test/support/programs.ts'
import { memoryOf, scheduledUsOf } from '../support/process-use.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'
import { gateway } from '../support/static-envoys.ts'

const MEMBERS = Array.from({ length: sized(200, 5) }, (_, index) => `shop${index}`)
const WARM_UP_MS = sized(10 * SECOND_MS, 0)
const IDLE_MS = sized(20 * SECOND_MS, SECOND_MS)
const LOOPBACK = '127.0.0.1'
const PORTS = { api: 8500, hub: 8443, plain: 8444, agent: 20_700 }
const HUB = { Address: LOOPBACK, Port: PORTS.hub }

const ca = new TestMeshCa(['hub', ...MEMBERS])
const bed = new TestBed()

const configOf = (Datacenter: string): TunnelConfig => ({
  ...ca.trust,
  Role: Datacenter === 'hub' ? 'accept' : 'outbound',
  Datacenter,
  Domain: 'consul',
  Gateway: { Lan: HUB, Wan: HUB, Healthy: true },
  Siblings: [],
  Hubs: ['hub'],
  Leaf: ca.leaf(Datacenter),
  Datacenters: ['hub', ...MEMBERS]
    .filter((name) => name !== Datacenter)
    .map((Name) => ({
      Name,
      GatewayServices: ['mesh-gateway'],
      Addresses: Name === 'hub' ? [HUB] : [],
    })),
})

function startEnvoy(port: number, names?: readonly string[]): number {
  const file = join(bed.root, `${port}.json`)
  writeFileSync(file, JSON.stringify(gateway(port, PORTS.agent, names)))
  return bed.programs.start('Envoy', [ENVOY, '-c', file, '--concurrency', '2', '--disable-hot-restart']).pid
}

async function startAgent(): Promise<number> {
  const api = createServer((request, response) => {
    if (request.method === 'PUT') request.resume().on('end', () => response.end())
    else if (!request.url?.includes('hash=1'))
      response.setHeader('X-Consul-ContentHash', '1').end(JSON.stringify(configOf('hub')))
  })
  await once(api.listen(PORTS.api, LOOPBACK).unref(), 'listening')
  const flags = [
    '-address',
    `${LOOPBACK}:${PORTS.hub}`,
    '-port',
    `${PORTS.agent}`,
    '-http-addr',
    `${LOOPBACK}:${PORTS.api}`,
  ]
  return bed.programs.start('agent', [HANSE, 'connect', 'tunnel', '-service', 'mesh-gateway', ...flags]).pid
}

async function idlePercent(pid: number): Promise<number> {
  const beforeUs = scheduledUsOf(pid)
  await delay(IDLE_MS)
  return (100 * (scheduledUsOf(pid) - beforeUs)) / (1_000 * IDLE_MS)
}

async function measure(members: ReadonlyMap<string, TunnelAgent>): Promise<readonly BenchResult[]> {
  // Like a real gateway, the hub routes to the services and to the servers of each member.
  const names = MEMBERS.flatMap((name) => [`*.${name}.internal.consul`, `*.server.${name}.consul`])
  const envoy = startEnvoy(PORTS.hub, [tunnelSni('consul', 'hub', '*'), ...names])
  const [plain, agent] = [startEnvoy(PORTS.plain), await startAgent()]
  for (const [name, member] of members) member.update(configOf(name))
  const areConnected = () => {
    for (const { status } of members.values()) assert.equal(status.Tunnels.length, 1, JSON.stringify(status))
  }
  await eventually('all members have a tunnel', areConnected)
  await delay(WARM_UP_MS)
  const [agentPercent, envoyPercent] = await Promise.all([idlePercent(agent), idlePercent(envoy)])
  areConnected()
  const mib = (pid: number) => memoryOf(pid) / 2 ** 20
  const hub = `a hub gateway with ${MEMBERS.length} idle members`
  return [
    benchResult(
      `anonymous memory of ${hub}, above an Envoy without any`,
      'MiB',
      mib(agent) + mib(envoy) - mib(plain),
      undefined,
      { valueAtMost: 150 },
    ),
    benchResult("the agent's part of that memory", 'MiB', mib(agent), undefined),
    benchResult(`CPU of ${hub}`, '% of a core', agentPercent + envoyPercent, undefined, { valueAtMost: 5 }),
    benchResult("the agent's part of that CPU", '% of a core', agentPercent, undefined),
  ]
}

execFileSync('ip', ['link', 'set', 'lo', 'up'])
const dependencies = { clock: systemClock, random: systemRandom, log: silentLogger, metrics: new Metrics() }
const members = new Map(MEMBERS.map((name) => [name, new TunnelAgent(dependencies)]))
try {
  process.stdout.write(JSON.stringify(await measure(members)))
} catch (error) {
  for (const { output } of bed.programs.started) process.stderr.write(output.slice(-1_000))
  throw error
} finally {
  for (const member of members.values()) member.close()
  await bed.stop()
}
