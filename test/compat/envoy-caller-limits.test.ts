/**
 * Rate limits for each caller and client address, and slow start, with real Envoys.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Agent, createServer, type IncomingMessage, type RequestOptions, request } from 'node:http'
import { createServer as createTlsServer, Agent as TlsAgent, request as tlsRequest } from 'node:https'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { ENVOY, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { identityOf, startService } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

const LOOPBACK = '127.0.0.1'
const bed = new TestBed()
let datacenter: Datacenter

const put = (path: string, body: object) => datacenter.client.expect('PUT', `/v1/${path}`, { body })
const write = (Kind: string, Name: string, body: object) => put('config', { Kind, Name, ...body })
const limit = (Name: string, InstanceLevel: object) =>
  write('service-defaults', Name, { Protocol: 'http', RateLimits: { InstanceLevel } })
/** Refills so slowly that a test sees little more than the burst. */
const burst = (RequestsMaxBurst: number) => ({ RequestsPerSecond: 1, RequestsMaxBurst })
const application = () => createServer((_, response) => response.end()).unref()

async function send(options: RequestOptions) {
  const sent = (options.agent instanceof TlsAgent ? tlsRequest : request)({ host: LOOPBACK, ...options }).end()
  const [response] = (await once(sent, 'response')) as [IncomingMessage]
  if (response.statusCode === 429) assert.equal(response.headers['retry-after'], '1')
  return { status: response.statusCode, body: await text(response), isReused: sent.reusedSocket }
}

/** Sends 20 requests more than `tokens`, and checks that the bucket had that size. */
async function assertAccepts(tokens: number, options: RequestOptions): Promise<void> {
  const startMs = performance.now()
  let accepted = 0
  for (let count = 0; count < tokens + 20; count++) {
    const { status } = await send(options)
    if (status === 200) accepted++
    else assert.equal(status, 429)
  }
  const refilled = Math.ceil((performance.now() - startMs) / 1_000)
  assert.ok(accepted >= tokens && accepted <= tokens + refilled, `accepted ${accepted} instead of ${tokens}`)
}

const prints = (line: string, pattern: RegExp) =>
  eventually(`${line} prints ${pattern}`, async () => {
    const env = { CONSUL_HTTP_ADDR: `${LOOPBACK}:${datacenter.ports.http}` }
    assert.match((await bed.programs.hanse(line.split(' '), env)).output, pattern)
  })

const start = (id: string, binary = ENVOY) =>
  startEnvoy(bed.programs, { folder: bed.root, datacenter, id, binary, reports: 'often' })

before(async () => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  datacenter = await bed.make({ name: 'dc1', ports: { http, dns, server, serf_lan, serf_wan, grpc } })
  datacenter.startServer()
  await datacenter.ready()
})
after(() => bed.stop())

test('rate limits and slow start', { concurrency: true }, async (context) => {
  const cases = Object.entries({ new: ENVOY, old: OLD_ENVOY }).flatMap(([age, binary]) => [
    context.test(`each caller has its own bucket, with the ${age} Envoy`, () => limitsCallers(`api-${age}`, binary)),
    context.test(`each address has its own bucket, with the ${age} Envoy`, () => limitsAddresses(age, binary)),
  ])
  await Promise.all([...cases, context.test('a new instance gets few calls', startsSlowly)])
})

async function limitsCallers(name: string, binary: string): Promise<void> {
  const Sources = ['a', 'b', 'c', 'vip', 'web'].map((Name) => ({ Name, Action: 'allow' }))
  const Callers = Array.from({ length: 63 }, (_, at) => ({ Name: `other-${at}`, ...burst(1) }))
  Callers.splice(40, 0, { Name: 'vip', ...burst(20) })
  const Routes = [
    { PathPrefix: '/report', PerCaller: burst(2) },
    { PathPrefix: '/wide', RequestsPerSecond: 1_000 },
    { PathPrefix: '/narrow', ...burst(1) },
  ]
  await limit(name, { ...burst(40), PerCaller: burst(5), Callers, Routes })
  await write('service-intentions', name, { Sources: [...Sources, { Name: '*', Action: 'deny' }] })
  const { sidecar: port } = await startService(bed, datacenter, { name, program: application(), binary })
  const as = async (caller: string) => ({
    port,
    agent: new TlsAgent({ ...(await identityOf(datacenter, caller)), keepAlive: true }),
  })
  const [a, b, c, vip, denied] = await Promise.all([as('a'), as('b'), as('c'), as('vip'), as('denied')])
  await eventually('the sidecar serves', async () => assert.equal((await send({ ...c, path: '/report' })).status, 200))
  // Neither these nor the rejected requests may use up the total of 40.
  for (let count = 0; count < 45; count++) assert.equal((await send(denied)).status, 403)
  await assertAccepts(5, a)
  await assertAccepts(5, b)
  await assertAccepts(20, vip)
  await assertAccepts(2, { ...vip, path: '/report' })
  await assertAccepts(2, { ...a, path: '//Report' })
  // A path that inherits the callers' rates has buckets of its own.
  await assertAccepts(5, { ...a, path: '/wide' })
  await assertAccepts(20, { ...vip, path: '/wide' })
  await assertAccepts(1, { ...vip, path: '/narrow' })

  await limit(name, {
    ...burst(12),
    PerCaller: burst(10),
    Callers: [{ Name: 'a', ...burst(1) }],
    Routes: [
      { PathExact: '/free', RequestsPerSecond: 1e6 },
      { PathExact: '/new', ...burst(1) },
    ],
  })
  await eventually('the edit applies to the open connection', async () => {
    const responses = [await send({ ...c, path: '/new' }), await send({ ...c, path: '/new' })]
    assert.deepEqual(
      responses.map(({ status }) => status),
      [200, 429],
    )
    assert.equal((await send({ ...c, path: '/free' })).status, 200)
  })
  assert.deepEqual(await send(b), { status: 200, body: '', isReused: true })
  await assertAccepts(10, vip)
  const statuses = []
  for (let count = 0; count < 9; count++) statuses.push((await send(b)).status)
  assert.ok(statuses.includes(429), 'callers in different lanes share the total')
  await prints(
    `traffic -service=${name}`,
    new RegExp(`${name} in dc1: a rate limit rejected requests from .*vip in dc1`),
  )
}

async function limitsAddresses(age: string, binary: string): Promise<void> {
  const [name, backend] = [`edge-${age}`, `shop-${age}`]
  const [port = 0, Port] = await findFreePorts(2)
  await limit(backend, { Routes: [{ PathExact: '/scarce', PerCaller: burst(3) }] })
  await write('ingress-gateway', name, {
    Meta: { 'hanse/trusted-proxies': '127.0.0.9/32' },
    Listeners: [{ Port: port, Protocol: 'http', Services: [{ Name: backend, Hosts: ['*'] }] }],
  })
  await put('agent/service/register', { Kind: 'ingress-gateway', Name: name, Address: LOOPBACK, Port })
  await Promise.all([startService(bed, datacenter, { name: backend, program: application() }), start(name, binary)])
  const from = (host: number, more = {}) => ({
    port,
    localAddress: `127.0.0.${host}`,
    agent: new Agent({ keepAlive: true }),
    ...more,
  })
  await eventually('the gateway serves', async () => assert.equal((await send(from(1))).status, 200))
  // A gateway is one caller, and does not retry a 429.
  await assertAccepts(3, from(1, { path: '/scarce' }))
  await prints(
    `troubleshoot call -path=/scarce ${name} ${backend}`,
    new RegExp(`burst 3\\) from ${name} for /scarce; a rate limit rejected requests from ${name}`),
  )

  const Routes = [
    { PathExact: '/login', PerAddress: burst(2) },
    { PathPrefix: '/"odd\\', ...burst(1) },
    { PathPrefix: '/total', ...burst(4) },
    { PathPrefix: '/wide', RequestsPerSecond: 1_000 },
  ]
  await limit(name, { PerAddress: burst(5), Routes })
  await eventually('the limit applies', async () => assert.equal((await send(from(1))).status, 429), { pollMs: 10 })
  await assertAccepts(5, from(2))
  await assertAccepts(2, from(2, { path: '/login?again' }))
  await assertAccepts(4, from(2, { path: '/total/x' }))
  await assertAccepts(5, from(2, { path: '/wide' }))
  // Another spelling of a path takes from the same bucket.
  await assertAccepts(2, from(6, { path: '/a/../%6cogin' }))
  await assertAccepts(2, from(7, { path: '//Login;x/?again' }))
  const forwarded = (address: string) => ({ headers: { 'x-forwarded-for': address } })
  await assertAccepts(5, from(9, forwarded('192.0.2.1')))
  await assertAccepts(5, from(9, forwarded('192.0.2.2')))
  // An untrusted peer cannot claim that exhausted address, nor any other.
  await assertAccepts(5, from(3, forwarded('192.0.2.2')))

  const open = from(4)
  await send(open)
  await limit(name, { PerAddress: burst(1_000) })
  await eventually('the edit applies', async () => {
    for (let count = 0; count < 20; count++) assert.equal((await send(from(5))).status, 200)
  })
  assert.deepEqual(await send(open), { status: 200, body: '', isReused: true })
  await prints(
    `traffic -service=${name}`,
    new RegExp(`${name} in dc1: a rate limit rejected requests from its clients`),
  )
}

async function startsSlowly(): Promise<void> {
  const [port = 0, Port] = await findFreePorts(2)
  const identity = await identityOf(datacenter, 'jvm')
  const addInstance = async (ID: string, Status: string) => {
    const server = createTlsServer(identity, (_, response) => response.end(ID)).unref()
    await once(server.listen(0, LOOPBACK), 'listening')
    const { port: Port } = server.address() as AddressInfo
    const Check = { CheckID: ID, TTL: '10m', Status }
    await put('agent/service/register', { ID, Name: 'jvm', Address: LOOPBACK, Port, Check, Connect: { Native: true } })
  }
  await write('service-defaults', 'jvm', { Protocol: 'http' })
  await write('service-resolver', 'jvm', { LoadBalancer: { SlowStart: { Window: '3s', MinWeightPercent: 1 } } })
  const Upstreams = [{ DestinationName: 'jvm', LocalBindPort: port }]
  await put('agent/service/register', {
    Name: 'web',
    Port: 1,
    Connect: { SidecarService: { Port, Proxy: { Upstreams } } },
  })
  await addInstance('warm', 'passing')
  await start('web-sidecar-proxy')
  const agent = new Agent({ keepAlive: true })
  await eventually('the first instance serves', async () => assert.equal((await send({ port, agent })).body, 'warm'))
  await prints('config explain jvm', /slow start: .* from 1% over 3s/)
  await prints('troubleshoot call web jvm', /jvm: slow start: .* from 1% over 3s/)
  await addInstance('cold', 'critical')
  const countOf = async (id: string) => {
    const responses = await Promise.all(Array.from({ length: 30 }, () => send({ port, agent })))
    return responses.filter(({ body }) => body === id).length
  }
  // Envoy has no event for the end of the first instance's window.
  await delay(3_000)
  assert.equal(await countOf('cold'), 0)
  await put('agent/check/update/cold', { Status: 'passing' })
  let first = 0
  await eventually(
    'the new instance gets a call',
    async () => {
      first = await countOf('cold')
      assert.ok(first > 0)
    },
    { pollMs: 10 },
  )
  let later = 0
  await eventually('its share grows', async () => {
    later = await countOf('cold')
    assert.ok(later >= 14)
  })
  assert.ok(first < 10, `the new instance got ${first} of 30 calls at once`)
}
