/**
 * Callers that keep their connection to a real Envoy: as soon as an intention denies them, their requests are refused on it as on a new one, and
 * connections whose requests nobody looks at end.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { Agent, request } from 'node:https'
import { type AddressInfo, createServer as createTcpServer } from 'node:net'
import { after, before, test } from 'node:test'
import { connect, type TLSSocket } from 'node:tls'
import { IndexedCARoots } from '#codec'
import { freePorts } from '#local'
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
/** Speaks first, as databases do, and then says again what it hears. */
const database = createTcpServer((socket) => {
  socket.on('error', () => undefined).write(GREETING)
  socket.pipe(socket)
})
const agents: Agent[] = []
const sockets: TLSSocket[] = []

before(async () => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await freePorts(6)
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

const intend = (Name: string, ...Sources: readonly object[]) =>
  datacenter.client.expect('PUT', '/v1/config', { body: { Kind: 'service-intentions', Name, Sources } })

test('an intention that denies a caller holds on connections from before', async () => {
  const { client } = datacenter
  await client.expect('PUT', '/v1/config', { body: { Kind: 'service-defaults', Name: 'api', Protocol: 'http' } })
  const { sidecar } = await startService(bed, datacenter, { name: 'api', program: application })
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
  await eventually('the call is answered', async () => assert.equal((await ask(kept)).status, 200))
  await intend('api', { Name: 'web', Action: 'deny' })
  await eventually('new connections are refused', async () => assert.equal((await ask(newAgent())).status, 403))
  assert.deepEqual(await ask(kept), { status: 403, isKept: true })
})

test('connections from before a service speaks HTTP end, since nobody looks at their requests', async () => {
  const { client } = datacenter
  const { sidecar } = await startService(bed, datacenter, { name: 'shop', program: application })
  const agent = new Agent({ keepAlive: true, maxSockets: 1, ...(await identityOf(datacenter, 'web')) })
  agents.push(agent)
  const ask = async (path: string) => {
    const asked = request({ host: LOOPBACK, port: sidecar, agent, path }).end()
    const [answer] = await once(asked, 'response')
    await once(answer.resume(), 'end')
    return answer.statusCode
  }
  await eventually('the call is answered', async () => assert.equal(await ask('/admin'), 200))
  await client.expect('PUT', '/v1/config', { body: { Kind: 'service-defaults', Name: 'shop', Protocol: 'http' } })
  const Permissions = [{ Action: 'deny', HTTP: { PathPrefix: '/admin' } }]
  await intend('shop', { Name: 'web', Permissions })
  await eventually('the kept connection is judged', async () => assert.equal(await ask('/admin'), 403), {
    timeoutMs: 8_000,
  })
  assert.equal(await ask('/'), 200)
})

/** Connects, and keeps what is heard. */
function dial(port: number, identity: Awaited<ReturnType<typeof identityOf>> & { readonly servername?: string }) {
  const socket = connect({ host: LOOPBACK, port, ...identity })
  sockets.push(socket)
  const heard: string[] = []
  socket.on('data', (data) => void heard.push(String(data))).on('error', () => undefined)
  const closed = new Promise<void>((resolve) => socket.once('close', () => resolve()))
  const hears = (text: string) => eventually(`"${text}" is heard`, () => assert.equal(heard.join(''), text))
  return { socket, heard, closed, hears }
}

for (const [name, binary] of [
  ['the newest Envoy', undefined],
  ['the oldest Envoy', OLD_ENVOY],
] as const) {
  test(`a TCP connection ends when its caller may not connect any more, and others come back at once: ${name}`, {
    timeout: 60_000,
  }, async () => {
    const service = binary ? 'old-database' : 'database'
    const { sidecar, envoy } = await startService(bed, datacenter, { name: service, program: database, binary })
    const [web, job] = [await identityOf(datacenter, 'web'), await identityOf(datacenter, 'job')]
    const [ofWeb, ofJob] = [dial(sidecar, web), dial(sidecar, job)]
    await Promise.all([ofWeb.hears(GREETING), ofJob.hears(GREETING)])
    // People and tools ask this of an Envoy that serves, and there are things that it crashes of when it says them.
    assert.equal((await envoy.admin.request('GET', '/config_dump?include_eds')).status, 200)

    // Who was allowed by default still is.
    await intend(service, { Name: 'web', Action: 'allow' })
    await intend(service, { Name: 'web', Action: 'deny' })
    const deniedMs = performance.now()
    await ofWeb.closed
    const lastedMs = performance.now() - deniedMs
    assert.ok(lastedMs < 5_000, `it went on for ${lastedMs} ms`)

    const back = dial(sidecar, job)
    await back.hears(GREETING)
    back.socket.write('!')
    await back.hears(`${GREETING}!`)
    // An application that speaks first tells nothing to those who may not call.
    const refused = dial(sidecar, web)
    await refused.closed
    assert.deepEqual(refused.heard, [])
  })
}

const write = (body: object) => datacenter.client.expect('PUT', '/v1/config', { body })

/** A terminating gateway before services that are all the same database. */
async function startExit(Name: string, services: readonly string[]) {
  const { client } = datacenter
  if (!database.listening) await once(database.listen(0, LOOPBACK), 'listening')
  for (const name of services) {
    const Service = { Service: name, Port: (database.address() as AddressInfo).port }
    await client.expect('PUT', '/v1/catalog/register', { body: { Node: 'far', Address: LOOPBACK, Service } })
  }
  await write({ Kind: 'terminating-gateway', Name, Services: services.map((name) => ({ Name: name })) })
  const [Port = 0] = await freePorts(1)
  const body = { Kind: 'terminating-gateway', Name, Address: LOOPBACK, Port }
  await client.expect('PUT', '/v1/agent/service/register', { body })
  const { admin } = await startEnvoy(bed.programs, { folder: bed.root, datacenter, id: Name })
  const { TrustDomain } = await client.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots })
  const identity = await identityOf(datacenter, 'web')
  return {
    call: (service: string) =>
      dial(Port, { ...identity, servername: `${service}.default.dc1.internal.${TrustDomain}` }),
    clusters: async () => String((await admin.request('GET', '/clusters')).body),
  }
}

test('connections from before end for all services of a gateway that begin to speak HTTP one after the other', async () => {
  const services = ['first', 'second', 'third', 'fourth']
  const exit = await startExit('exit-of-four', services)
  const kept = services.map(exit.call)
  await Promise.all(kept.map(({ hears }) => hears(GREETING)))
  for (const Name of services) {
    await write({ Kind: 'service-defaults', Name, Protocol: 'http' })
    const beside = new RegExp(`^${Name}\\.\\S*next::`, 'm')
    await eventually('Envoy has a cluster for its requests', async () => assert.match(await exit.clusters(), beside))
  }
  const open = () => services.filter((_, index) => !kept[index]?.socket.closed)
  await eventually('all have ended', () => assert.deepEqual(open(), []), { timeoutMs: 15_000 })
})

test('a TCP connection goes on when a subset of its service is taken away that it does not lead to', async () => {
  const resolver = { Kind: 'service-resolver', Name: 'ledger' }
  await write({ ...resolver, Subsets: { old: { Filter: 'Service.Meta.version == old' } } })
  const exit = await startExit('exit-of-ledger', ['ledger'])
  const kept = exit.call('ledger')
  await kept.hears(GREETING)
  assert.match(await exit.clusters(), /^old\.ledger\./m)
  await write(resolver)
  await eventually('the subset is gone', async () => assert.doesNotMatch(await exit.clusters(), /^old\.ledger\./m))
  assert.equal(kept.socket.closed, false)
  kept.socket.write('!')
  await kept.hears(`${GREETING}!`)
})

test('a TCP connection outlasts a restart of the server, unless its caller was denied meanwhile', {
  timeout: 60_000,
}, async () => {
  const { sidecar, envoy } = await startService(bed, datacenter, { name: 'archive', program: database })
  const kept = dial(sidecar, await identityOf(datacenter, 'web'))
  await kept.hears(GREETING)
  const restart = async () => {
    await datacenter.server?.stop()
    datacenter.startServer()
    await datacenter.ready()
  }
  const connected = () =>
    eventually('Envoy follows the server', async () => {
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
