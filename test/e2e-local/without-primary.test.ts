/**
 * Two secondaries with ACLs and default timings learn each other's gateways and services while the primary is down.
 * dc2 has joined with the federation secret, and dc3 by invitation. Each test continues the previous one.
 */
import assert from 'node:assert/strict'
import { Resolver } from 'node:dns/promises'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { connect } from 'node:tls'
import { systemClock } from '#base'
import { encode, FederationState, PushStateRequest } from '#codec'
import { RpcConnectionPool } from '#net'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { GLOBAL_MANAGEMENT, startInvited } from '../support/invited.ts'
import {
  CallingServices,
  entryNames,
  hanseAt,
  replicatesEverywhere,
  untilFollowing,
  writeEntry,
} from '../support/promotion.ts'

const bed = new TestBed()
const services = new CallingServices()
let dc1: Datacenter
let dc2: Datacenter
let dc3: Datacenter
let primaryGateway: string
/** The address of dc3's newest gateway. */
let replacement: string

interface StateResponse {
  readonly State: { readonly MeshGateways: { Service: { Port: number }; Checks: { Status: string }[] }[] | null }
}

const statePath = (of: Datacenter) => `/v1/internal/federation-state/${of.name}`

/** Returns the addresses of the gateways of `of` that have no critical check, according to `where`. */
async function gatewaysOf(of: Datacenter, where: Datacenter): Promise<readonly string[]> {
  const { State } = (await where.client.json('GET', statePath(of))) as StateResponse
  const usable = (State.MeshGateways ?? []).filter(({ Checks }) => Checks.every(({ Status }) => Status !== 'critical'))
  return usable.map(({ Service }) => `127.0.0.1:${Service.Port}`)
}

/** `PrimaryModifyIndex` is 0 for a pushed state. */
async function stateIndex(of: Datacenter, where: Datacenter, field = 'ModifyIndex'): Promise<number | undefined> {
  const { State } = (await where.client.json('GET', statePath(of))) as { State: Record<string, number> }
  return State[field]
}

/** Kills the gateway of dc3, and only then starts one at another address. */
async function replaceGateway(oldId: string, id: string): Promise<void> {
  await dc3.gateway?.stop('SIGKILL')
  await dc3.client.expect('PUT', `/v1/agent/service/maintenance/${oldId}`, { query: { enable: 'true' } })
  replacement = await bed.address()
  dc3.startGateway(replacement, { id })
  await eventually('dc2 has the addresses and their health', async () =>
    assert.deepEqual(await gatewaysOf(dc3, dc2), [replacement]),
  )
}

function virtualIp(service: string, of: Datacenter, where: Datacenter): Promise<readonly string[]> {
  const resolver = new Resolver({ timeout: 1_000, tries: 1 })
  resolver.setServers([`${where.host}:${where.ports.dns}`])
  return resolver.resolve4(`${service}.virtual.${of.name}.consul`)
}

const register = ({ client }: Datacenter, Name: string) =>
  client.expect('PUT', '/v1/agent/service/register', { body: { Name, Port: 80, Connect: { Native: true } } })

const kill = ({ server, gateway }: Datacenter) => Promise.all([server?.stop('SIGKILL'), gateway?.stop('SIGKILL')])

before(async () => {
  primaryGateway = await bed.address()
  const token = GLOBAL_MANAGEMENT
  const acl = (tokens: object) => ({
    acl: { enabled: true, default_policy: 'deny', enable_token_replication: true, tokens: { agent: token, ...tokens } },
  })
  dc1 = await bed.make({ name: 'dc1', token, settings: acl({ initial_management: token }) })
  dc2 = await bed.make({ name: 'dc2', token, primaryGateways: [primaryGateway], settings: acl({ replication: token }) })
  for (const each of [dc1, dc2]) each.startServer()
  await dc1.ready()
  const policy = { Name: 'dns', Rules: 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }' }
  await eventually('the ACL system is ready', () => dc1.client.expect('PUT', '/v1/acl/policy', { body: policy }))
  const anonymous = { Description: 'Anonymous Token', Policies: [{ Name: policy.Name }] }
  await dc1.client.expect('PUT', '/v1/acl/token/00000000-0000-0000-0000-000000000002', { body: anonymous })
  const query = { source: 'app', destination: 'app' }
  await dc1.client.expect('PUT', '/v1/connect/intentions/exact', { query, body: { Action: 'allow' } })
  dc1.startGateway(primaryGateway)
  await eventually('dc2 resolves tokens', () => dc2.client.expect('GET', '/v1/acl/token/self'))
  dc2.startGateway(await bed.address())
  await readEachOther([dc1, dc2])
  dc3 = await startInvited(bed, dc1, { name: 'dc3' })
  await services.start([dc2, dc3], async () => token)
  await kill(dc1)
})
after(() => {
  services.stop()
  return bed.stop()
})

test('a secondary follows a gateway that is replaced without any overlap', async () => {
  await replaceGateway('mesh-gateway', 'second')
  await services.untilWorking([dc2, dc3])
  await eventually('the status vouches for the new gateway', async () => {
    const { Gateways } = await dc2.statusOf('dc3')
    assert.deepEqual(
      Gateways.map(({ Address, Healthy, Unknown }) => [Address, Healthy, Unknown]),
      [[replacement, true, []]],
    )
  })
})

test("restarted secondaries learn each other's new services", async () => {
  await Promise.all([dc2, dc3].map(({ server }) => server?.stop('SIGKILL')))
  for (const each of [dc2, dc3]) each.startServer()
  for (const each of [dc2, dc3]) await eventually(`${each.name} has a new service`, () => register(each, 'new'))
  await eventually('dc3 resolves it', () => virtualIp('new', dc2, dc3))
  await eventually('dc2 resolves it', () => virtualIp('new', dc3, dc2))
})

test("secondaries fail over by each other's health", async () => {
  const failOver = async (from: Datacenter, to: Datacenter) => {
    const body = { Kind: 'service-resolver', Name: 'app', Failover: { '*': { Datacenters: [from.name] } } }
    await from.client.expect('PUT', '/v1/local-config', { body })
    for (const [enable, { name }] of [
      ['true', from],
      ['false', to],
    ] as const) {
      await to.client.expect('PUT', '/v1/agent/service/maintenance/app-sidecar-proxy', { query: { enable } })
      await eventually(`${name} responds`, async () => assert.equal(await services.call(from.name, to.name), name))
    }
    await from.client.expect('DELETE', '/v1/local-config/service-resolver/app')
  }
  await failOver(dc2, dc3)
  await failOver(dc3, dc2)
})

test('a member cannot speak for another datacenter', async (t) => {
  const [cert, key] = ['cert', 'key'].map((name) => readFileSync(join(bed.root, 'dc2', `${name}.pem`)))
  const to = { host: dc3.host, port: dc3.ports.server, servername: `${dc3.node}.server.dc3.consul` }
  const pool = new RpcConnectionPool({
    clock: systemClock,
    async dial(_, alpn) {
      const socket = connect({ ...to, cert, key, ALPNProtocols: [alpn], rejectUnauthorized: false })
      await once(socket, 'secureConnect')
      return socket
    },
  })
  t.after(() => pool.close())
  const push = (Datacenter: string, suffix = '') => {
    const body = encode(PushStateRequest, PushStateRequest.of({ State: FederationState.of({ Datacenter }) }))
    const target = { datacenter: 'dc3', node: dc3.node }
    return pool.call({ target, method: `Federation.PushState${suffix}`, body, timeoutMs: 10_000 })
  }
  const indexes = () => Promise.all([dc1, dc2, dc3].map((each) => stateIndex(each, dc3)))
  const before = await indexes()
  for (const name of ['dc1', 'dc3', 'dc4', 'DC2', '*', ''])
    await assert.rejects(push(name), /only the state that its server certificate names/, name)
  await assert.rejects(push('dc1', '@dc1'), /only servers of datacenter "dc3"/)
  assert.deepEqual(await indexes(), before)
})

test('a returning primary does not roll back what a stopped secondary has pushed', async () => {
  await dc3.server?.stop('SIGKILL')
  const [index, address] = [await stateIndex(dc3, dc2), await virtualIp('new', dc3, dc2)]
  dc1.startServer()
  await dc1.ready()
  dc1.startGateway(primaryGateway)
  await eventually('dc1 accepts a write', () => writeEntry(dc1, 'returned'))
  await eventually('dc2 replicates again', async () => (await entryNames(dc2)).includes('returned'))
  // This change of a state reaches dc2 in a round that also has the stale state of dc3.
  await register(dc1, 'returned')
  await eventually('dc2 replicates states again', () => virtualIp('returned', dc1, dc2))
  await eventually('dc1 has caught up with dc2', () => virtualIp('new', dc2, dc1))
  assert.notDeepEqual(await gatewaysOf(dc3, dc1), [replacement])
  assert.equal(await stateIndex(dc3, dc2), index)
  assert.deepEqual(await virtualIp('new', dc3, dc2), address)
})

test('replication resumes once the primary has caught up', async () => {
  assert.equal(await stateIndex(dc3, dc2, 'PrimaryModifyIndex'), 0)
  dc3.startServer()
  await eventually('dc2 has a replica again', async () => Boolean(await stateIndex(dc3, dc2, 'PrimaryModifyIndex')))
  assert.deepEqual(await gatewaysOf(dc3, dc2), [replacement])
  await virtualIp('new', dc3, dc2)
})

test('a secondary can be promoted after a move', async () => {
  await kill(dc1)
  await replaceGateway('second', 'third')
  await eventually('dc2 is promoted', async () => {
    const { code, output } = await hanseAt(bed, dc2, 'hanse federation promote -primary-lost dc2', GLOBAL_MANAGEMENT)
    assert.equal(code, 0, output)
  })
  await untilFollowing('dc2', [dc2, dc3])
  await replicatesEverywhere('promoted', [dc2])
  await register(dc2, 'promoted')
  await eventually('dc3 replicates the services of the new primary', () => virtualIp('promoted', dc2, dc3))
  assert.deepEqual(await gatewaysOf(dc3, dc2), [replacement])
  await services.untilWorking([dc2, dc3])
})
