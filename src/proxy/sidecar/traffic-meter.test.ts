/**
 * Tests what real sidecars count: TCP, HTTP/1.1, HTTP/2, failover and denials.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Agent, createServer, request } from 'node:http'
import { connect as connectHttp2, createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2'
import { connect, createServer as createNetServer, type Server } from 'node:net'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { ManualClock } from '#base'
import { CompiledDiscoveryChain, type TrafficSample } from '#codec'
import { MAX_SAMPLES_PER_REPORT } from '#traffic'
import { eventually } from '../../../test/support/eventually.ts'
import type { Sidecar } from './sidecar.ts'
import {
  call,
  freePort,
  LOOPBACK,
  listening,
  pair,
  rule,
  sidecar,
  sidecarConfigOf,
  spiffe,
  type Wanted,
} from './testing/sidecar-fixture.ts'
import { TrafficMeter } from './traffic-meter.ts'

/** Starts web's sidecar. Its upstream is `down`, which has no listener, with a failover to `api`. */
async function withFailover(protocol: string, app: Server, rules: Wanted['rules'] = []) {
  const [port, to, nowhere] = [await freePort(), await freePort(), await freePort()]
  const clock = new ManualClock()
  const [api, web] = [sidecar().proxy, sidecar({ clock }).proxy]
  await api.apply(sidecarConfigOf({ service: 'api', port: to, app: await listening(app), protocol, rules }))
  const told = sidecarConfigOf({ service: 'web', port: 0, upstream: { port, to, identity: spiffe('api') } })
  const second = told.Clusters[0]!.Targets[0]!
  const Endpoints = [{ ...second.Endpoints[0]!, Port: nowhere }]
  const first = { ...second, SNI: 'down', SpiffeIDs: [spiffe('down')], Endpoints }
  const nodes = { StartNode: 'router', Nodes: { router: { Routes: [{ NextNode: 'api' }] } } }
  const Chain = CompiledDiscoveryChain.fromJson(nodes, '', { unknownKeys: 'refuse' })
  await web.apply({
    ...told,
    Upstreams: [{ ...told.Upstreams[0]!, Protocol: protocol, Chain, ClusterOfNode: { api: 'api' } }],
    Clusters: [{ ...told.Clusters[0]!, Targets: [first, second] }],
  })
  return { api, web, port, clock }
}

type Count = Exclude<keyof TrafficSample, 'Peer' | 'PeerDatacenter' | 'IsInbound' | 'Latency' | 'Statuses'>

/** Collects reports until a peer's totals reach the expected values. @returns all samples */
async function counted(proxy: Sidecar, peer: string, wanted: Partial<Record<Count, number>>): Promise<TrafficSample[]> {
  const all: TrafficSample[] = []
  const sum = (name: Count) => all.reduce((total, each) => total + (each.Peer === peer ? each[name] : 0), 0)
  await eventually(`the counts of ${peer}`, () => {
    all.push(...proxy.traffic.take())
    assert.deepEqual(Object.fromEntries(Object.keys(wanted).map((name) => [name, sum(name as Count)])), wanted)
  })
  return all
}

async function get(port: number, path: string, agent: Agent | false = false): Promise<number> {
  const [response] = await once(request({ host: LOOPBACK, port, path, agent }).end(), 'response')
  await text(response)
  return response.statusCode
}

/** Asserts that all of `count` requests took 200 ms. */
function assertLatency(samples: readonly TrafficSample[], count: number): void {
  const points = samples.flatMap(({ Latency }) => Latency ?? [])
  assert.equal(
    points.reduce((sum, { Count }) => sum + Count, 0),
    count,
  )
  for (const { Ms } of points) assert.ok(Math.abs(Ms - 200) <= 8, `${Ms} ms`)
}

test('an open TCP connection reports its payload bytes once, and is open until it closes', async () => {
  const { web, upstreamPort } = await pair({
    app: createNetServer((socket) => socket.on('data', () => socket.write('ok'))),
  })
  const socket = connect(upstreamPort, LOOPBACK)
  const exchange = () => {
    socket.write('hello')
    return once(socket, 'data')
  }
  await exchange()
  const open = { Peer: 'api', PeerDatacenter: 'dc1', Requests: 0, OpenConnections: 1 }
  assert.partialDeepStrictEqual(web.proxy.traffic.take(), [{ ...open, Connections: 1, BytesSent: 5, BytesReceived: 2 }])
  assert.partialDeepStrictEqual(web.proxy.traffic.take(), [{ ...open, Connections: 0, BytesSent: 0, BytesReceived: 0 }])
  await exchange()
  socket.destroy()
  await counted(web.proxy, 'api', { BytesSent: 5, BytesReceived: 2 })
  await eventually('the connection is closed', () => assert.deepEqual(web.proxy.traffic.take(), []))
})

test('HTTP/1.1 requests count for the failover target that got them, and only 5xx is an error', async () => {
  const app = createServer((incoming, response) => {
    clock.advance(200)
    response.writeHead(Number(incoming.url?.slice(1))).end('body')
  })
  const { api, web, port, clock } = await withFailover('http', app)
  const agent = new Agent({ keepAlive: true })
  for (const status of [200, 404, 500, 200]) assert.equal(await get(port, `/${status}`, agent), status)
  const samples = await counted(web, 'api', { Requests: 4, Errors: 1, Connections: 1 })
  agent.destroy()
  assertLatency(samples, 4)
  assert.partialDeepStrictEqual(
    samples.find(({ Peer }) => Peer === 'down'),
    { Requests: 0, FailedConnections: 1 },
  )
  assert.deepEqual(api.traffic.take(), [])
  // If no connection succeeds, the error is attributed to the service that the application requested.
  api.close()
  assert.equal(await get(port, '/200'), 503)
  assertLatency(await counted(web, 'down', { Requests: 1, Errors: 1 }), 0)
})

test('HTTP/2 streams count with their latency and bytes, and a reset stream is an error', async () => {
  const app = createHttp2Server().on('stream', (stream: ServerHttp2Stream, headers) => {
    clock.advance(200)
    stream.on('error', () => undefined)
    if (headers[':path'] === '/reset') return stream.close(2)
    stream.respond({ ':status': Number(headers[':path']?.slice(1)) })
    stream.end(Buffer.alloc(10_000))
  })
  const { web, port, clock } = await withFailover('grpc', app)
  const session = connectHttp2(`http://${LOOPBACK}:${port}`)
  for (const path of ['/200', '/503', '/reset']) await text(session.request({ ':path': path }).end()).catch(() => '')
  const samples = await counted(web, 'api', { Requests: 3, Errors: 2, Connections: 1 })
  session.destroy()
  assertLatency(samples, 2)
  const received = samples.reduce((sum, { BytesReceived }) => sum + BytesReceived, 0)
  assert.ok(received > 20_000 && received < 21_000, `${received} bytes`)
  assert.ok(samples.some(({ BytesSent }) => BytesSent > 0))
})

test('a WebSocket counts as one request when its handshake ends', async () => {
  const app = createServer().on('upgrade', (_, socket) => {
    socket.write('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n')
  })
  const { web, port } = await withFailover('http', app)
  const headers = { connection: 'Upgrade', upgrade: 'websocket' }
  const [, socket] = await once(request({ host: LOOPBACK, port, headers, agent: false }).end(), 'upgrade')
  assertLatency(await counted(web, 'api', { Requests: 1, Errors: 0 }), 0)
  socket.destroy()
})

test('the callee counts denied connections and denied requests by caller', async () => {
  const tcp = await pair({ rules: [rule('web', 'deny')] })
  await call(tcp.upstreamPort, Buffer.from('hello')).catch(() => undefined)
  const [sample] = await counted(tcp.api.proxy, 'web', { Denied: 1, Requests: 0 })
  assert.partialDeepStrictEqual(sample, { IsInbound: true, PeerDatacenter: 'dc1' })

  const Permissions = [{ Action: 'deny', HTTP: { PathPrefix: '/admin' } }]
  const app = createServer((_, response) => response.end())
  const { api, web, port } = await withFailover('http', app, [{ ...rule('web', ''), Permissions }])
  assert.deepEqual([await get(port, '/'), await get(port, '/admin')], [200, 403])
  await counted(api, 'web', { Denied: 1, Requests: 1 })
  await counted(web, 'api', { Requests: 2, Errors: 0 })
})

test('many denied callers do not displace an upstream from the report', () => {
  const meter = new TrafficMeter(new ManualClock())
  for (let caller = 0; caller < 2 * MAX_SAMPLES_PER_REPORT; caller++)
    meter.denied(spiffe(`caller-${caller}`), 'connection')
  meter.connectFailed(spiffe('api'))
  const samples = meter.take()
  assert.ok(samples.length <= MAX_SAMPLES_PER_REPORT)
  assert.ok(samples.some(({ Peer }) => Peer === 'api'))
})
