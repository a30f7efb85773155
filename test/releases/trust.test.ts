/**
 * A federation made by 1fa59881 is stopped and upgraded, and gains all protections by the commands of docs/reference/federation-secret.md
 * while a service calls across datacenters.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { gunzipSync } from 'node:zlib'
import { errorMessageOf } from '#base'
import { findFreePorts } from '#local'
import { type Datacenter, type DatacenterOptions, readEachOther } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { memberOf } from '../support/invited.ts'
import { Page } from '../support/pages.ts'
import { HANSE } from '../support/programs.ts'
import { releasedProgram } from './released.ts'

const page = new Page('docs/reference/federation-secret.md')
const SLOW = { timeoutMs: 120_000 }
const CALL_PAUSE_MS = 100
const READ_ALL = 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }'
const TOKENS = { management: randomUUID(), replication: randomUUID(), proxies: randomUUID() }
const RULES = {
  replication: `acl = "write" operator = "write" agent_prefix "" { policy = "read" } node_prefix "" { policy = "write" }
    service_prefix "" { policy = "read" intentions = "read" }`,
  proxies: `${READ_ALL} agent_prefix "" { policy = "read" } ${['mesh-gateway', 'app', 'app-sidecar-proxy']
    .map((name) => `service "${name}" { policy = "write" }`)
    .join(' ')}`,
}

const bed = new TestBed()
const application = createServer((_, response) => response.end('hello')).listen(0, '127.0.0.1')
await once(application, 'listening')
after(async () => {
  application.close()
  await bed.stop()
})
const gateways = { dc1: await bed.address(), dc2: await bed.address() }
const [upstream = 0, ...sidecarPorts] = await findFreePorts(3)

function optionsOf(name: 'dc1' | 'dc2'): Partial<DatacenterOptions> & { name: string } {
  const tokens = name === 'dc1' ? { initial_management: TOKENS.management } : { replication: TOKENS.replication }
  const acl = { enabled: true, default_policy: 'deny', enable_token_replication: name === 'dc2', tokens }
  const common = { name, token: TOKENS.management, programToken: TOKENS.proxies, settings: { acl } }
  return name === 'dc1' ? common : { ...common, primaryGateways: [gateways.dc1] }
}

/** Starts the server, and once the proxies' token works, the gateway and a sidecar. In dc2, the sidecar calls dc1. */
async function start(datacenter: Datacenter, prepare = async () => {}): Promise<Datacenter> {
  const isPrimary = datacenter.name === 'dc1'
  datacenter.startServer()
  await datacenter.ready()
  await eventually('the management token works', () => datacenter.client.expect('GET', '/v1/acl/token/self'))
  await prepare()
  const Upstreams = isPrimary ? [] : [{ DestinationName: 'app', Datacenter: 'dc1', LocalBindPort: upstream }]
  const Checks = [{ Name: 'alive', TTL: '1h', Status: 'passing' }]
  const SidecarService = { Port: sidecarPorts[isPrimary ? 0 : 1], Checks, Proxy: { Upstreams } }
  const body = { Name: 'app', Port: (application.address() as AddressInfo).port, Connect: { SidecarService } }
  await datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
  datacenter.startGateway(isPrimary ? gateways.dc1 : gateways.dc2)
  datacenter.startSidecar('app')
  return datacenter
}

async function upgrade({ name, ports }: Datacenter): Promise<Datacenter> {
  return start(await bed.make({ ...optionsOf(name === 'dc1' ? 'dc1' : 'dc2'), ports }))
}

function call(): Promise<string> {
  const options = { headers: { connection: 'close' }, signal: AbortSignal.timeout(15_000) }
  return fetch(`http://127.0.0.1:${upstream}`, options).then((response) => response.text(), errorMessageOf)
}

async function run(datacenter: Datacenter, line: string): Promise<string> {
  const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${datacenter.ports.http}`, HANSE, FOLDER: bed.root }
  const token: Record<string, string> = line.includes('-token-file') ? {} : { CONSUL_HTTP_TOKEN: TOKENS.management }
  const script = `cd "$FOLDER" && exec "$HANSE"${line.slice('hanse'.length)}`
  const command = bed.programs.start(line, ['sh', '-c', script], { env: { ...env, ...token } })
  await eventually(`"${line}" ends`, () => assert.ok(!command.running, command.output), SLOW)
  assert.equal((await command.ended).code, 0, command.output)
  return command.output
}

async function statusWith(datacenter: Datacenter, token: string, path: string): Promise<number> {
  const client = datacenter.as(token)
  return (await client.request('GET', path).finally(() => client.close())).status
}

test('a federation made by 1fa59881 gains all protections by the documented steps, without a failed call', async () => {
  const program = releasedProgram('1fa59881')
  const released = { serverProgram: program, proxyProgram: program }
  let dc1 = await bed.make({ ...optionsOf('dc1'), ...released })
  await start(dc1, async () => {
    const put = (path: string, body: object) => dc1.client.expect('PUT', path, { body })
    for (const Name of ['replication', 'proxies'] as const) {
      await put('/v1/acl/policy', { Name, Rules: RULES[Name] })
      await put('/v1/acl/token', { SecretID: TOKENS[Name], Policies: [{ Name }] })
    }
    await put('/v1/config', { Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'local' } })
    await put('/v1/config', { Kind: 'service-intentions', Name: 'app', Sources: [{ Name: 'app', Action: 'allow' }] })
  })
  let dc2 = await start(await bed.make({ ...optionsOf('dc2'), ...released }))
  const works = () => eventually('dc2 calls dc1', async () => assert.equal(await call(), 'hello'))
  await works()

  await bed.programs.stop()
  dc1 = await upgrade(dc1)
  dc2 = await upgrade(dc2)
  await readEachOther([dc1, dc2])
  await works()
  await eventually('the federation is healthy', async () => {
    assert.deepEqual(await dc1.problems(), [])
    // A degraded datacenter need not have a problem, and `invite` needs a gateway that has passed its first check.
    const { Datacenters } = await dc1.status()
    return Datacenters.every(({ State, Gateways }) => State === 'ok' && Gateways.some(({ Healthy }) => Healthy))
  })

  const failures: string[] = []
  let isOver = false
  const calling = (async () => {
    for (; !isOver; await delay(CALL_PAUSE_MS)) failures.push(...[await call()].filter((body) => body !== 'hello'))
  })()
  try {
    await run(dc1, page.command('convert-status'))
    await run(dc1, page.command('convert-invite'))
    await run(dc2, page.command('convert-join'))
    // The conversion ends after `join` has returned, and the primary rejects a rotation whose plan has changed.
    await eventually('dc2 is converted', async () => (await memberOf(dc1, 'dc2')).JoinedBy === 'invitation', SLOW)
    await run(dc1, page.command('convert-rotate'))
    await run(dc1, page.command('convert-check'))
  } finally {
    isOver = true
    await calling
  }
  assert.deepEqual(failures, [])

  const management = readFileSync(join(bed.root, 'new-management.token'), 'utf8').trim()
  const operator = dc1.as(management)
  after(() => operator.close())
  await eventually('all protections are in effect', async () => {
    const { Protections } = (await operator.json('GET', '/v1/federation/members')) as {
      Protections: { InEffect: boolean }[]
    }
    assert.ok(Protections.length > 0 && Protections.every(({ InEffect }) => InEffect), JSON.stringify(Protections))
  })
  for (const datacenter of [dc1, dc2]) {
    assert.equal(await statusWith(datacenter, TOKENS.management, '/v1/acl/tokens'), 403)
    assert.equal(await statusWith(datacenter, TOKENS.replication, '/v1/acl/tokens'), 403)
  }
  const { body: snapshot } = await operator.expect('GET', '/v1/snapshot', { query: { dc: 'dc2' } })
  const stored = gunzipSync(snapshot)
  assert.ok(stored.includes('proxies'), 'the snapshot has the replicated ACLs')
  assert.deepEqual([stored.includes(management), stored.includes(TOKENS.replication)], [false, false])
})
