/**
 * Tests per-request routing to an HTTP upstream, through real sidecars.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Agent, createServer, type IncomingMessage, type RequestListener, request } from 'node:http'
import { connect as connectHttp2, createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2'
import { connect, createServer as createNetServer } from 'node:net'
import { test } from 'node:test'
import { ManualClock } from '#base'
import { CompiledDiscoveryChain } from '#codec'
import type { BuiltInSidecarConfig } from '#mesh'
import { eventually } from '../../../test/support/eventually.ts'
import { freePort, LOOPBACK, listening, sidecar, sidecarConfigOf, spiffe } from './testing/sidecar-fixture.ts'

/** A handshake can take more than the fixture's second on a busy machine, and the request would then get a 503. */
const ConnectTimeoutMs = 30_000

interface Change {
  readonly protocol?: string
  readonly routes?: readonly object[]
  readonly limits?: Partial<BuiltInSidecarConfig['Upstreams'][0]['Limits']>
  /** The local request timeout of the destination sidecars. */
  readonly answerTimeoutMs?: number
  /** The clock of the caller's sidecar. */
  readonly clock?: ManualClock
}

/**
 * Starts a sidecar whose upstream "api" routes to the services api and other, by the routes in `change`.
 * @returns the upstream's local port
 */
async function caller(apps: { api: number; other: number }, change: Change = {}): Promise<number> {
  const { protocol = 'http', routes = [], limits = {}, answerTimeoutMs = 0, clock } = change
  const [webPort, port] = [await freePort(), await freePort()]
  const told = sidecarConfigOf({ service: 'web', port: webPort, upstream: { port, to: 1, identity: spiffe('api') } })
  const clusters = []
  for (const [service, app] of Object.entries(apps)) {
    const to = await freePort()
    const { proxy } = sidecar()
    const own = sidecarConfigOf({ service, port: to, app, protocol })
    const LocalApp = { ...own.Public.LocalApp, ConnectTimeoutMs, RequestTimeoutMs: answerTimeoutMs }
    await proxy.apply({ ...own, Public: { ...own.Public, LocalApp } })
    const target = { ...told.Clusters[0]!.Targets[0]!, SNI: service, SpiffeIDs: [spiffe(service)] }
    const Endpoints = [{ Address: LOOPBACK, Port: to, Healthy: true, Weight: 1 }]
    clusters.push({ Name: service, ConnectTimeoutMs, Targets: [{ ...target, ConnectTimeoutMs, Endpoints }] })
  }
  const Routes = [...routes, { NextNode: 'api' }]
  const Chain = CompiledDiscoveryChain.fromJson({ StartNode: 'router', Nodes: { router: { Routes } } }, '', {
    unknownKeys: 'refuse',
  })
  const Upstreams = told.Upstreams.map((upstream) => ({
    ...{ ...upstream, Protocol: protocol, Chain, ClusterOfNode: { api: 'api', other: 'other' } },
    Limits: { ...upstream.Limits, ...limits },
  }))
  await sidecar(clock ? { clock } : {}).proxy.apply({ ...told, Upstreams, Clusters: clusters })
  return port
}

const otherFor = (PathPrefix: string, Destination: object = {}) => ({
  Definition: { Match: { HTTP: { PathPrefix } }, Destination },
  NextNode: 'other',
})

async function ask(port: number, path: string, agent: Agent | false = false) {
  const asked = request({ host: LOOPBACK, port, path, agent, headers: { 'x-old': 'yes' } }).end()
  const [answer]: IncomingMessage[] = await once(asked, 'response')
  assert.ok(answer)
  let text = ''
  for await (const part of answer) text += part
  return { status: answer.statusCode, text, headers: answer.headers }
}

const app = (answer: RequestListener) => listening(createServer(answer))
const names =
  (name: string): RequestListener =>
  (asked, answer) =>
    void answer.end(`${name} ${asked.url} ${asked.headers['x-old']} ${asked.headers['x-new']}`)

test('requests on one connection are routed by path to different services, with rewritten paths and headers', async () => {
  const Destination = {
    PrefixRewrite: '/',
    RequestHeaders: { Set: { 'x-new': '1' }, Remove: ['X-Old'] },
    ResponseHeaders: { Add: { 'x-by': 'route 100%%' } },
  }
  const apps = { api: await app(names('api')), other: await app(names('other')) }
  const port = await caller(apps, { routes: [otherFor('/other/', Destination)] })
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  const answers = []
  for (const path of ['/a', '/other/b?c', '/d']) answers.push(await ask(port, path, agent))
  assert.deepEqual(
    answers.map(({ text, headers }) => [text, headers['x-by']]),
    [
      ['api /a yes undefined', undefined],
      ['other /b?c undefined 1', 'route 100%'],
      ['api /d yes undefined', undefined],
    ],
  )
  assert.equal(Object.values(agent.freeSockets).flat().length, 1)
  agent.destroy()
})

test('a malformed response fails only its request, and header modifiers that HTTP forbids are ignored', async () => {
  const rawApp = (text: string) =>
    listening(createNetServer((socket) => void socket.on('error', () => {}).once('data', () => socket.end(text))))
  const apps = {
    api: await rawApp('HTTP/1.1 000 \x01\r\nContent-Length: 0\r\n\r\n'),
    other: await app(names('other')),
  }
  const RequestHeaders = { Set: { 'x-new': '1', 'x y': '1', 'x-line': 'a\r\nb: c', 'Transfer-Encoding': 'chunked' } }
  const port = await caller(apps, { routes: [otherFor('/other', { RequestHeaders })] })
  assert.equal((await ask(port, '/')).status, 503)
  assert.equal((await ask(port, '/other')).text, 'other /other yes 1')
})

test("a request is retried on its route's retry conditions, up to NumRetries times", async () => {
  let asked = 0
  const failing = await app((_, answer) => void answer.writeHead(++asked % 4 === 0 ? 200 : 503).end())
  const apps = { api: failing, other: failing }
  const port = await caller(apps, { routes: [otherFor('/r', { NumRetries: 3, RetryOn: ['5xx'] })] })
  assert.deepEqual([(await ask(port, '/r')).status, asked], [200, 4])
  assert.deepEqual([(await ask(port, '/')).status, asked], [503, 5])
})

test("a slow response becomes a 504 after the route's timeout or the service's timeout", async () => {
  const silent = await app(() => {})
  const apps = { api: silent, other: silent }
  const byRoute = await caller(apps, { routes: [otherFor('/', { RequestTimeout: '50ms' })] })
  assert.deepEqual(await ask(byRoute, '/').then(({ status, text }) => [status, text]), [
    504,
    'upstream request timeout',
  ])
  const byService = await caller(apps, { answerTimeoutMs: 50 })
  assert.equal((await ask(byService, '/')).status, 504)
})

test('a request with a negative timeout outlasts one that times out', async () => {
  const arrived = Promise.withResolvers<() => void>()
  const slow = await app(({ url }, response) => url === '/off' && arrived.resolve(() => response.end('done')))
  const routes = [otherFor('/off', { RequestTimeout: '-1s' }), otherFor('/', { RequestTimeout: '50ms' })]
  const port = await caller({ api: slow, other: slow }, { routes })
  const unlimited = ask(port, '/off')
  const respond = await arrived.promise
  assert.equal((await ask(port, '/')).status, 504)
  respond()
  assert.equal((await unlimited).text, 'done')
})

test('an upload that is answered early can finish, and its timeout does not close the connection', async (context) => {
  const clock = new ManualClock()
  const early = await app(({ url }, response) => void response.end(`to ${url}`))
  const routes = [otherFor('/', { RequestTimeout: '1s' })]
  const socket = connect({ host: LOOPBACK, port: await caller({ api: early, other: early }, { routes, clock }) })
  context.after(() => socket.destroy())
  let received = ''
  socket.on('error', () => {}).on('data', (part) => (received += part))
  const answered = (path: string) => eventually(`the response to ${path}`, () => received.endsWith(`to ${path}`))
  const rest = 'x'.repeat(1 << 20)
  socket.write(`POST /upload HTTP/1.1\r\nHost: api\r\nContent-Length: ${1 + rest.length}\r\n\r\nx`)
  await answered('/upload')
  socket.write(rest)
  for (const path of ['/second', '/third']) {
    socket.write(`GET ${path} HTTP/1.1\r\nHost: api\r\n\r\n`)
    await answered(path)
    clock.advance(2_000)
  }
})

test('upstream limits are enforced, and an unreachable service yields 503', async () => {
  const arrived = Promise.withResolvers<() => void>()
  const slow = await app((_, answer) => arrived.resolve(() => answer.end('done')))
  const apps = { api: slow, other: slow }
  const limited = await caller(apps, { limits: { MaxConcurrentRequests: 1 } })
  const first = ask(limited, '/')
  const release = await arrived.promise
  assert.equal((await ask(limited, '/')).status, 503)
  release()
  assert.equal((await first).text, 'done')
  const narrow = await caller(apps, { limits: { MaxConnections: 2 } })
  const connections = [1, 2, 3].map(() =>
    connect({ host: LOOPBACK, port: narrow })
      .on('error', () => {})
      .resume(),
  )
  await Promise.race(connections.map((socket) => once(socket, 'close')))
  for (const socket of connections) socket.destroy()
  const nowhere = await caller(apps, { routes: [{ ...otherFor('/'), NextNode: 'none' }] })
  assert.deepEqual(await ask(nowhere, '/').then(({ status, text }) => [status, text]), [503, 'no healthy upstream'])
})

test('HTTP/2: calls on one connection are routed by path to different services', async () => {
  const grpc = (name: string) => {
    const server = createHttp2Server()
    server.on('stream', (stream: ServerHttp2Stream, headers) => {
      stream.respond({ ':status': 200, 'x-by': name }, { waitForTrailers: true })
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
      stream.end(`${name} ${headers[':path']} ${headers['x-new']}`)
    })
    return listening(server)
  }
  const apps = { api: await grpc('api'), other: await grpc('other') }
  const Destination = { RequestHeaders: { Set: { 'x-new': '1' } } }
  const port = await caller(apps, { protocol: 'grpc', routes: [otherFor('/Other/', Destination)] })
  const session = connectHttp2(`http://${LOOPBACK}:${port}`)
  const call = async (path: string) => {
    const stream = session.request({ ':path': path, ':method': 'POST' })
    const trailers = once(stream, 'trailers')
    stream.end('asked')
    const text = String(Buffer.concat(await stream.toArray()))
    return [text, (await trailers)[0]['grpc-status']]
  }
  assert.deepEqual(await Promise.all(['/Api/Get', '/Other/Get', '/Api/Put'].map(call)), [
    ['api /Api/Get undefined', '0'],
    ['other /Other/Get 1', '0'],
    ['api /Api/Put undefined', '0'],
  ])
  session.destroy()
})

test('HTTP/2: a timeout or an unreachable service fails only the affected call', async () => {
  const server = createHttp2Server()
  server.on('stream', (stream: ServerHttp2Stream, headers) => {
    if (headers[':path'] === '/quick') stream.respond({ ':status': 200 }, { endStream: true })
  })
  const silent = await listening(server)
  const routes = [otherFor('/slow', { RequestTimeout: '50ms' }), { ...otherFor('/nowhere'), NextNode: 'none' }]
  const port = await caller({ api: silent, other: silent }, { protocol: 'http2', routes })
  const session = connectHttp2(`http://${LOOPBACK}:${port}`)
  const statusOf = async (path: string) => {
    const [headers] = await once(session.request({ ':path': path }).resume(), 'response')
    return headers[':status']
  }
  assert.deepEqual(await Promise.all(['/slow', '/nowhere', '/quick'].map(statusOf)), [504, 503, 200])
  session.destroy()
})

test('TCP connections of an upstream that changes to HTTP are closed once they are idle', async () => {
  const clock = new ManualClock()
  const [port, to, webPort] = [await freePort(), await freePort(), await freePort()]
  await sidecar().proxy.apply(sidecarConfigOf({ service: 'api', port: to, app: await app(names('api')) }))
  const web = sidecar({ clock }).proxy
  const told = sidecarConfigOf({ service: 'web', port: webPort, upstream: { port, to, identity: spiffe('api') } })
  await web.apply(told)
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  assert.equal((await ask(port, '/', agent)).text, 'api / yes undefined')
  const [kept] = Object.values(agent.freeSockets).flat()
  assert.ok(kept)
  const closed = once(kept, 'close')
  await web.apply({ ...told, Upstreams: told.Upstreams.map((upstream) => ({ ...upstream, Protocol: 'http' })) })
  await eventually('the connection is closed', () => {
    clock.advance(100)
    return kept.destroyed
  })
  await closed
  agent.destroy()
})
