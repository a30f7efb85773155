/**
 * Real Envoys behind a load balancer that has several addresses, and closes connections after 60 s without payload.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { connect as connectHttp2, createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2'
import { connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { after, before, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { findFreePorts } from '#local'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { startEnvoy } from '../support/envoy.ts'
import { startService } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

const LOOPBACK = '127.0.0.1'
const IDLE_TIMEOUT_MS = 60_000
const bed = new TestBed()
const balancers = [new AbortController(), new AbortController()] as const
const datacenters: Datacenter[] = []
/** The caller's upstream ports, by mesh gateway mode and protocol. */
const ports = new Map<string, number>()
let pings = 0

const applications = {
  grpc: createHttp2Server()
    .on('session', (session) => session.on('ping', () => pings++))
    .on('stream', (stream: ServerHttp2Stream) => {
      stream.respond()
      pipeline(stream, stream, () => {})
    }),
  http: createHttpServer((_, response) => response.end()),
  tcp: createServer((socket) => pipeline(socket, socket, () => {})),
}

/** Starts one address of the load balancer. */
async function startBalancer(Address: string, target: string, Port: number, { signal }: AbortController) {
  const server = createServer((client) => {
    client.setTimeout(IDLE_TIMEOUT_MS, () => client.destroy())
    pipeline(client, connect({ host: target, port: Port, signal }), client, () => {})
  })
  await once(server.listen({ host: Address, port: Port, signal }), 'listening')
  return { Address, Port }
}

async function startProxy(datacenter: Datacenter, id: string, body: object): Promise<void> {
  await datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
  await startEnvoy(bed.programs, { folder: bed.root, datacenter, id })
}

async function startDatacenter(name: string, Port: number, primaryGateways?: readonly string[]): Promise<Datacenter> {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  const own = { http, dns, server, serf_lan, serf_wan, grpc }
  const datacenter = await bed.make({ name, ports: own, ...(primaryGateways && { primaryGateways }) })
  datacenter.startServer()
  await datacenter.ready()
  const TaggedAddresses = {
    lan_2: { Address: '::1', Port },
    wan: await startBalancer('127.0.0.2', LOOPBACK, Port, balancers[0]),
    wan_2: await startBalancer('127.0.0.3', '::1', Port, balancers[1]),
  }
  const Meta = { 'consul-wan-federation': '1', 'hanse-instance-routing': '1' }
  await startProxy(datacenter, 'mesh-gateway', {
    Kind: 'mesh-gateway',
    Name: 'mesh-gateway',
    Address: LOOPBACK,
    Port,
    Meta,
    TaggedAddresses,
  })
  datacenters.push(datacenter)
  return datacenter
}

const MODES = ['local', 'remote']
const urlOf = (upstream: string) => `http://${LOOPBACK}:${ports.get(upstream)}`

async function post(mode: string): Promise<void> {
  const response = await fetch(urlOf(`${mode} http`), { method: 'POST', signal: AbortSignal.timeout(10_000) })
  assert.equal(response.status, 200, await response.text())
}

async function echo(stream: NodeJS.ReadWriteStream): Promise<void> {
  stream.write('hello')
  assert.equal(String(await once(stream, 'data', { signal: AbortSignal.timeout(5_000) })), 'hello')
}

before(async () => {
  const [first = 0, second = 0] = await findFreePorts(2)
  const dc1 = await startDatacenter('dc1', first)
  const dc2 = await startDatacenter('dc2', second, [`127.0.0.2:${first}`])
  await readEachOther(datacenters)
  for (const [name, program] of Object.entries(applications)) {
    await dc1.client.expect('PUT', '/v1/config', { body: { Kind: 'service-defaults', Name: name, Protocol: name } })
    await startService(bed, dc2, { name, program })
  }
  for (const Mode of MODES) {
    const [Port, ...free] = await findFreePorts(4)
    const Upstreams = Object.keys(applications).map((DestinationName, at) => {
      ports.set(`${Mode} ${DestinationName}`, free[at]!)
      return { DestinationName, Datacenter: 'dc2', LocalBindPort: free[at], MeshGateway: { Mode } }
    })
    const Connect = { SidecarService: { Port, Proxy: { Upstreams } } }
    await startProxy(dc1, `${Mode}-sidecar-proxy`, { Name: Mode, Port: 1, Connect })
    await eventually('a call succeeds', () => post(Mode))
  }
})

after(async () => {
  for (const balancer of balancers) balancer.abort()
  for (const application of Object.values(applications)) application.close()
  await bed.stop()
})

test('a quiet stream outlasts the idle timeout, and no application gets a PING', async (context) => {
  const streams = MODES.map((mode) => {
    const session = connectHttp2(urlOf(`${mode} grpc`)).on('ping', () => pings++)
    context.after(() => session.destroy())
    return session.request({ ':method': 'POST' })
  })
  const tcp = connect(ports.get('local tcp')!, LOOPBACK)
  await Promise.all([...streams, tcp].map(echo))
  // Long enough to need a second PING, on a connection that has reached its maximum age.
  await delay(IDLE_TIMEOUT_MS + 40_000)
  assert.ok(tcp.closed, 'the load balancer has closed the TCP connection')
  await Promise.all([...streams.map(echo), ...MODES.map(post)])
  assert.equal(pings, 0)
  for (const { client } of datacenters)
    for (const dc of ['dc1', 'dc2']) await client.expect('PUT', '/v1/kv/quiet', { query: { dc } })
})

test('sidecars, gateways and servers survive the loss of the first address', async () => {
  balancers[0].abort()
  await readEachOther(datacenters)
  for (let round = 0; round < 50; round++) {
    for (const mode of MODES) {
      const tcp = connect(ports.get(`${mode} tcp`)!, LOOPBACK)
      await Promise.all([echo(tcp), post(mode)]).finally(() => tcp.destroy())
    }
  }
})
