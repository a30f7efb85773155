/**
 * A real Envoy calls a service in another datacenter through that datacenter's gateways (mode `remote`), one of which
 * has died without deregistering. These Envoy gateways are also the only path between the servers.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { findFreePorts } from '#local'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { type Envoy, startEnvoy } from '../support/envoy.ts'
import { startService } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { silence } from '../support/silence.ts'

const LOOPBACK = '127.0.0.1'
const CALLERS = 10
const CALLS = 40
const bed = new TestBed()
const application = createServer(({ url }, response) => response.writeHead(url === '/bug' ? 500 : 200).end('from api'))
const spare = createServer((_, response) => response.end('from spare'))
let dc1: Datacenter
let dc2: Datacenter
let localGateway: Envoy
let remoteGateway: Envoy
let upstream = 0
let gateway = 0

async function datacenterAt(name: string, primaryGateways: readonly string[] = []): Promise<Datacenter> {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  const ports = { http, dns, server, serf_lan, serf_wan, grpc }
  return bed.make({ name, ports, ...(primaryGateways.length > 0 ? { primaryGateways } : {}) })
}

const registerGateway = (datacenter: Datacenter, id: string, Address: string, Port: number, wan = Address) =>
  datacenter.client.expect('PUT', '/v1/agent/service/register', {
    body: {
      ...{ Kind: 'mesh-gateway', ID: id, Name: 'mesh-gateway', Address, Port },
      Meta: { 'consul-wan-federation': '1' },
      TaggedAddresses: { lan: { Address, Port }, wan: { Address: wan, Port } },
    },
  })

async function ask(path = '/'): Promise<string> {
  const options = { host: LOOPBACK, port: upstream, path, agent: false, signal: AbortSignal.timeout(10_000) }
  const [answer] = await once(request(options).end(), 'response')
  return `${answer.statusCode} ${await text(answer)}`
}

before(async () => {
  const [first = 0, sidecar = 0, web = 0, ...more] = await findFreePorts(5)
  ;[upstream = 0, gateway = 0] = more
  dc1 = await datacenterAt('dc1')
  dc2 = await datacenterAt('dc2', [`${LOOPBACK}:${first}`])
  for (const datacenter of [dc1, dc2]) datacenter.startServer()
  await Promise.all([dc1.ready(), dc2.ready()])
  const start = (datacenter: Datacenter, id: string) => startEnvoy(bed.programs, { folder: bed.root, datacenter, id })
  // The secondary has no CA yet, and cannot initialize it until its servers reach the primary.
  await registerGateway(dc2, 'gateway', '127.0.0.2', gateway)
  remoteGateway = await start(dc2, 'gateway')
  // A host name, as load balancers have.
  await registerGateway(dc1, 'gateway', LOOPBACK, first, 'localhost')
  localGateway = await startEnvoy(bed.programs, { folder: bed.root, datacenter: dc1, id: 'gateway', reports: 'often' })
  await readEachOther([dc1, dc2])
  const write = (body: object) => dc1.client.expect('PUT', '/v1/config', { body })
  await write({ Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'remote' } })
  await write({ Kind: 'service-defaults', Name: 'api', Protocol: 'http' })

  await once(application.listen(0, LOOPBACK), 'listening')
  const { port: Port } = application.address() as AddressInfo
  const api = { Name: 'api', Address: LOOPBACK, Port, Connect: { SidecarService: { Port: sidecar } } }
  await dc2.client.expect('PUT', '/v1/agent/service/register', { body: api })
  await start(dc2, 'api-sidecar-proxy')
  const Upstreams = [{ DestinationName: 'api', Datacenter: 'dc2', LocalBindPort: upstream }]
  const caller = { Name: 'web', Port: 1, Connect: { SidecarService: { Port: web, Proxy: { Upstreams } } } }
  await dc1.client.expect('PUT', '/v1/agent/service/register', { body: caller })
  const envoy = await start(dc1, 'web-sidecar-proxy')
  await eventually('api responds', async () => assert.equal(await ask(), '200 from api'))
  clusters = async () => String((await envoy.admin.request('GET', '/clusters')).body)
  knows = (address) =>
    eventually(`Envoy knows the gateway at ${address}`, async () => {
      const { body } = await envoy.admin.request('GET', '/clusters')
      assert.ok(String(body).includes(`::${address}:${gateway}::`))
    })
})
let clusters: () => Promise<string>
let knows: (address: string) => Promise<unknown>

after(async () => {
  application.close()
  spare.close()
  await bed.stop()
})

/**
 * Makes many concurrent calls.
 * @returns the unexpected responses
 */
async function failures(): Promise<readonly string[]> {
  const caller = async () => {
    const wrong: string[] = []
    for (let call = 0; call < CALLS; call++) {
      const answer = await ask().catch(String)
      if (answer !== '200 from api') wrong.push(answer)
    }
    return wrong
  }
  return (await Promise.all(Array.from({ length: CALLERS }, caller))).flat()
}

test('servers federate through Envoy gateways, which get their configuration before the federation exists', async () => {
  await dc1.put('greeting', 'hello')
  assert.equal(await dc2.get('greeting', { dc: 'dc1' }), 'hello')
  await eventually('the status has the traffic of the gateways', async () => {
    await dc1.reads('dc2')
    const { Traffic } = await dc1.status()
    const { Connections = 0, SentPerSecond = 0, ReceivedPerSecond = 0 } = Traffic['dc2'] ?? {}
    assert.ok(Connections > 0 && SentPerSecond > 0 && ReceivedPerSecond > 0, JSON.stringify(Traffic))
  })
  for (const { program } of [localGateway, remoteGateway]) assert.doesNotMatch(program.output, /deprecated|rejected/i)
})

test('no request fails while one of two gateways refuses connections', async () => {
  await registerGateway(dc2, 'refusing', '127.0.0.3', gateway)
  await knows('127.0.0.3')
  assert.deepEqual(await failures(), [])
  await dc2.client.expect('PUT', '/v1/agent/service/deregister/refusing')
})

test('no request fails while one of two gateways is unresponsive', async () => {
  const speak = await silence(bed.programs, '127.0.0.4', gateway)
  await registerGateway(dc2, 'silent', '127.0.0.4', gateway)
  await knows('127.0.0.4')
  assert.deepEqual(await failures(), [])
  await speak()
})

test('requests fail over when no gateway can be reached, and not for 500s from behind the gateways', async () => {
  const write = (body: object) => dc1.client.expect('PUT', '/v1/config', { body })
  await dc2.client.expect('PUT', '/v1/agent/service/deregister/silent')
  await write({ Kind: 'service-defaults', Name: 'spare', Protocol: 'http' })
  await startService(bed, dc1, { name: 'spare', program: spare })
  const Failover = { '*': { Targets: [{ Service: 'spare', Datacenter: 'dc1' }] } }
  await write({ Kind: 'service-resolver', Name: 'api', Failover })
  await eventually('Envoy has the failover and one gateway', async () => {
    const now = await clusters()
    return /^failover-target~1~.*::health_flags::healthy/m.test(now) && !/127\.0\.0\.4|^api\.\S+::127/m.test(now)
  })
  for (let call = 0; call < 10; call++) assert.equal(await ask('/bug'), '500 from api')
  assert.equal(await ask(), '200 from api')

  await remoteGateway.program.stop()
  await eventually('the failover target responds', async () => assert.equal(await ask(), '200 from spare'))
  for (let call = 0; call < 10; call++) assert.equal(await ask(), '200 from spare')
})
