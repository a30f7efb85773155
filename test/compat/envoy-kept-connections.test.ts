/**
 * Revocation on open connections to a real Envoy: once an intention denies a caller, its HTTP requests are denied on
 * existing connections too, and its TCP (L4) connections are closed. These Envoys have Consul's bootstrap, and
 * therefore no lanes; envoy-lanes.test.ts tests Hanse's.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { Agent, request } from 'node:https'
import { type AddressInfo, createServer as createTcpServer, type Server } from 'node:net'
import { after, before, test } from 'node:test'
import { connect, type TLSSocket } from 'node:tls'
import { IndexedCARoots } from '#codec'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { identityOf, startService } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

const LOOPBACK = '127.0.0.1'
const GREETING = 'hello'
const bed = new TestBed()
let datacenter: Datacenter
const application = createServer((_, answer) => answer.end('from api'))
/** Sends a greeting first, as databases do, and then echoes its input. */
const database = createTcpServer((socket) => {
  socket.on('error', () => undefined).write(GREETING)
  socket.pipe(socket)
})
const agents: Agent[] = []
const sockets: TLSSocket[] = []

before(async () => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  datacenter = await bed.make({ name: 'dc1', ports: { http, dns, server, serf_lan, serf_wan, grpc } })
  datacenter.startServer()
  await datacenter.ready()
})

after(async () => {
  for (const each of [...agents, ...sockets]) each.destroy()
  application.close()
  database.close()
  await bed.stop()
})

const startSidecar = (name: string, program: Server, binary?: string) =>
  startService(bed, datacenter, { name, program, binary, startedByConsul: true })

const intend = (Name: string, ...Sources: readonly object[]) =>
  datacenter.client.expect('PUT', '/v1/config', { body: { Kind: 'service-intentions', Name, Sources } })

test('a deny intention applies to existing connections', async () => {
  const { client } = datacenter
  await client.expect('PUT', '/v1/config', { body: { Kind: 'service-defaults', Name: 'api', Protocol: 'http' } })
  const { sidecar } = await startSidecar('api', application)
  const identity = await identityOf(datacenter, 'web')
  const newAgent = () => {
    const agent = new Agent({ keepAlive: true, maxSockets: 1, ...identity })
    agents.push(agent)
    return agent
  }
  const ask = async (agent: Agent) => {
    const asked = request({ host: LOOPBACK, port: sidecar, agent }).end()
    const [answer] = await once(asked, 'response')
    await once(answer.resume(), 'end')
    return { status: answer.statusCode, isKept: asked.reusedSocket }
  }

  const kept = newAgent()
  await eventually('the call succeeds', async () => assert.equal((await ask(kept)).status, 200))
  await intend('api', { Name: 'web', Action: 'deny' })
  await eventually('requests on new connections are denied', async () =>
    assert.equal((await ask(newAgent())).status, 403),
  )
  assert.deepEqual(await ask(kept), { status: 403, isKept: true })
})

test("TCP connections opened before a service's protocol changed to HTTP are closed, so that they cannot bypass L7 intentions", async () => {
  const { client } = datacenter
  const { sidecar } = await startSidecar('shop', application)
  const agent = new Agent({ keepAlive: true, maxSockets: 1, ...(await identityOf(datacenter, 'web')) })
  agents.push(agent)
  const ask = async (path: string) => {
    const asked = request({ host: LOOPBACK, port: sidecar, agent, path }).end()
    const [answer] = await once(asked, 'response')
    await once(answer.resume(), 'end')
    return answer.statusCode
  }
  await eventually('the call succeeds', async () => assert.equal(await ask('/admin'), 200))
  await client.expect('PUT', '/v1/config', { body: { Kind: 'service-defaults', Name: 'shop', Protocol: 'http' } })
  const Permissions = [{ Action: 'deny', HTTP: { PathPrefix: '/admin' } }]
  await intend('shop', { Name: 'web', Permissions })
  await eventually('L7 intentions apply to the keep-alive client', async () => assert.equal(await ask('/admin'), 403), {
    timeoutMs: 8_000,
  })
  assert.equal(await ask('/'), 200)
})

/** Connects, and records the received data. */
function dial(port: number, identity: Awaited<ReturnType<typeof identityOf>> & { readonly servername?: string }) {
  const socket = connect({ host: LOOPBACK, port, ...identity })
  sockets.push(socket)
  const heard: string[] = []
  socket.on('data', (data) => void heard.push(String(data))).on('error', () => undefined)
  const closed = new Promise<void>((resolve) => socket.once('close', () => resolve()))
  const hears = (text: string) => eventually(`"${text}" is received`, () => assert.equal(heard.join(''), text))
  return { socket, heard, closed, hears }
}

for (const [name, binary] of [
  ['the newest Envoy', undefined],
  ['the oldest Envoy', OLD_ENVOY],
] as const) {
  test(`a TCP connection is closed when its caller is denied, and other callers reconnect immediately: ${name}`, {
    timeout: 60_000,
  }, async () => {
    const service = binary ? 'old-database' : 'database'
    const { sidecar, envoy } = await startSidecar(service, database, binary)
    const [web, job] = [await identityOf(datacenter, 'web'), await identityOf(datacenter, 'job')]
    const [ofWeb, ofJob] = [dial(sidecar, web), dial(sidecar, job)]
    await Promise.all([ofWeb.hears(GREETING), ofJob.hears(GREETING)])
    // Operators and tools request this dump from a serving Envoy, and some configurations crash Envoy when it dumps
    // them.
    assert.equal((await envoy.admin.request('GET', '/config_dump?include_eds')).status, 200)

    // The caller was allowed by default, and is still allowed.
    await intend(service, { Name: 'web', Action: 'allow' })
    await intend(service, { Name: 'web', Action: 'deny' })
    const deniedMs = performance.now()
    await ofWeb.closed
    const lastedMs = performance.now() - deniedMs
    assert.ok(lastedMs < 5_000, `the connection stayed open for ${lastedMs} ms`)

    const back = dial(sidecar, job)
    await back.hears(GREETING)
    back.socket.write('!')
    await back.hears(`${GREETING}!`)
    // A server-first application sends nothing to a denied caller.
    const refused = dial(sidecar, web)
    await refused.closed
    assert.deepEqual(refused.heard, [])
  })
}

const write = (body: object) => datacenter.client.expect('PUT', '/v1/config', { body })

/** Starts a terminating gateway for services that all point to the same database. */
async function startExit(Name: string, services: readonly string[]) {
  const { client } = datacenter
  if (!database.listening) await once(database.listen(0, LOOPBACK), 'listening')
  for (const name of services) {
    const Service = { Service: name, Port: (database.address() as AddressInfo).port }
    await client.expect('PUT', '/v1/catalog/register', { body: { Node: 'far', Address: LOOPBACK, Service } })
  }
  await write({ Kind: 'terminating-gateway', Name, Services: services.map((name) => ({ Name: name })) })
  const [Port = 0] = await findFreePorts(1)
  const body = { Kind: 'terminating-gateway', Name, Address: LOOPBACK, Port }
  await client.expect('PUT', '/v1/agent/service/register', { body })
  const { admin } = await startEnvoy(bed.programs, { folder: bed.root, datacenter, id: Name, startedByConsul: true })
  const { TrustDomain } = await client.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots })
  const identity = await identityOf(datacenter, 'web')
  return {
    call: (service: string) =>
      dial(Port, { ...identity, servername: `${service}.default.dc1.internal.${TrustDomain}` }),
    clusters: async () => String((await admin.request('GET', '/clusters')).body),
  }
}

test("existing connections are closed for all of a gateway's services when they change to HTTP in quick succession", async () => {
  const services = ['first', 'second', 'third', 'fourth']
  const exit = await startExit('exit-of-four', services)
  const kept = services.map(exit.call)
  await Promise.all(kept.map(({ hears }) => hears(GREETING)))
  for (const Name of services) {
    await write({ Kind: 'service-defaults', Name, Protocol: 'http' })
    const beside = new RegExp(`^${Name}\\.\\S*next::`, 'm')
    await eventually('Envoy has an HTTP cluster for the service', async () =>
      assert.match(await exit.clusters(), beside),
    )
  }
  const open = () => services.filter((_, index) => !kept[index]?.socket.closed)
  await eventually('all connections are closed', () => assert.deepEqual(open(), []), { timeoutMs: 15_000 })
})

test('a TCP connection stays open when an unrelated subset of its service is removed', async () => {
  const resolver = { Kind: 'service-resolver', Name: 'ledger' }
  await write({ ...resolver, Subsets: { old: { Filter: 'Service.Meta.version == old' } } })
  const exit = await startExit('exit-of-ledger', ['ledger'])
  const kept = exit.call('ledger')
  await kept.hears(GREETING)
  assert.match(await exit.clusters(), /^old\.ledger\./m)
  // The gateway retains a removed subset for minutes, unless 64 newer ones displace it.
  await write({ ...resolver, Subsets: Object.fromEntries(Array.from({ length: 64 }, (_, at) => [`v${at}`, {}])) })
  await eventually('the new subsets exist', async () => assert.match(await exit.clusters(), /^v63\.ledger\./m))
  assert.match(await exit.clusters(), /^old\.ledger\./m)
  await write(resolver)
  await eventually('the subset is gone', async () => assert.doesNotMatch(await exit.clusters(), /^old\.ledger\./m))
  assert.equal(kept.socket.closed, false)
  kept.socket.write('!')
  await kept.hears(`${GREETING}!`)
})

test('a TCP connection survives a server restart, unless its caller was denied in the meantime', {
  timeout: 60_000,
}, async () => {
  const { sidecar, envoy } = await startSidecar('archive', database)
  const kept = dial(sidecar, await identityOf(datacenter, 'web'))
  await kept.hears(GREETING)
  const restart = async () => {
    await datacenter.server?.stop()
    datacenter.startServer()
    await datacenter.ready()
  }
  const connected = () =>
    eventually('Envoy is connected to the server', async () => {
      const { body } = await envoy.admin.request('GET', '/stats?filter=control_plane.connected_state')
      assert.match(String(body), /: 1/)
    })

  await restart()
  await connected()
  kept.socket.write('!')
  await kept.hears(`${GREETING}!`)

  process.kill(envoy.program.pid, 'SIGSTOP')
  await intend('archive', { Name: 'web', Action: 'deny' })
  await restart()
  process.kill(envoy.program.pid, 'SIGCONT')
  await kept.closed
})

test('with graceful_default_deny, a TCP connection survives the switch to default-deny, but not its own denial', {
  timeout: 60_000,
}, async () => {
  await write({ Kind: 'proxy-defaults', Name: 'global', Config: { graceful_default_deny: true } })
  await intend('vault', { Name: 'web', Action: 'allow' })
  const { sidecar, envoy } = await startSidecar('vault', database)
  const [web, job] = [await identityOf(datacenter, 'web'), await identityOf(datacenter, 'job')]
  const kept = dial(sidecar, web)
  await kept.hears(GREETING)
  const passedChecks = async () => {
    const { body } = await envoy.admin.request('GET', '/stats?filter=local_app.health_check.success')
    return Number(/: (\d+)/.exec(String(body))?.[1])
  }

  await intend('*', { Name: '*', Action: 'deny' })
  await eventually('a caller without an intention is denied', async () => {
    const { socket, heard, closed } = dial(sidecar, job)
    await Promise.race([closed, once(socket, 'data').catch(() => undefined)])
    assert.deepEqual(heard, [])
  })
  // A revocation would have begun within two checks.
  const passed = await passedChecks()
  await eventually('four more health checks pass', async () => assert.ok((await passedChecks()) >= passed + 4))
  kept.socket.write('!')
  await kept.hears(`${GREETING}!`)

  await intend('vault', { Name: 'web', Action: 'deny' })
  await kept.closed
})
