/**
 * Tests an application's keep-alive connection to an upstream while instances are added, removed and killed.
 */
import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { Agent, createServer, type IncomingMessage, type RequestListener, request } from 'node:http'
import {
  type ClientHttp2Session,
  connect as connectHttp2,
  constants,
  createServer as createHttp2Server,
  type ServerHttp2Session,
} from 'node:http2'
import { connect, createServer as createTcpServer, type Socket } from 'node:net'
import { after, test } from 'node:test'
import { ManualClock } from '#base'
import { CompiledDiscoveryChain } from '#codec'
import { PING_TIMEOUT_MS } from './http2-sessions.ts'
import { freePort, LOOPBACK, listening, pair, sidecar, sidecarConfigOf, spiffe } from './testing/sidecar-fixture.ts'
import { FAILED_ENDPOINT_PENALTY_MS } from './unreachable-endpoints.ts'

const closers: (() => void)[] = []
after(() => {
  for (const close of closers) close()
})

type Protocol = 'http' | 'http2'

/** Requests for /slow, which get their response when the test emits `answer`. */
const slow = new EventEmitter()
/** HTTP/2 pings that instances receive. */
const pings = new EventEmitter()

/**
 * Starts an instance of the service api that responds with its name.
 * @returns the port of its sidecar
 */
async function instance(name: string, protocol: Protocol, at?: number): Promise<number> {
  const answer: RequestListener = (asked, answered) => {
    if (asked.url === '/half') return void answered.write(name)
    if (asked.url !== '/slow') return void answered.end(name)
    slow.once('answer', () => answered.end(`${name} slowly`))
    slow.emit('asked', asked)
  }
  // Both kinds of server accept the same listener, although their types differ.
  const app = protocol === 'http' ? createServer(answer) : createHttp2Server(answer as never)
  app.on('session', (session: ServerHttp2Session) => session.on('ping', () => pings.emit('ping')))
  const port = at ?? (await freePort())
  await sidecar().proxy.apply(sidecarConfigOf({ service: 'api', port, app: await listening(app) }))
  return port
}

/** The sidecar of an application that calls api. */
async function caller(protocol: Protocol, clock?: ManualClock) {
  const [own, port] = [await freePort(), await freePort()]
  const { proxy } = sidecar(clock && { clock })
  const tell = (...ports: number[]) => tellTargets(ports)
  /** The healthy endpoints of each target, in the order of failover. */
  const tellTargets = (...ports: (readonly number[])[]) => {
    const told = sidecarConfigOf({ service: 'web', port: own, upstream: { port, to: 1, identity: spiffe('api') } })
    const Chain = CompiledDiscoveryChain.fromJson({ StartNode: 'api' }, '', { unknownKeys: 'refuse' })
    const endpointsAt = (healthy: readonly number[]) =>
      healthy.map((Port) => ({ Address: LOOPBACK, Port, Healthy: true, Weight: 1 }))
    const Upstreams = told.Upstreams.map((each) => ({
      ...each,
      Protocol: protocol,
      Chain,
      ClusterOfNode: { api: 'api' },
    }))
    const Clusters = told.Clusters.map((each) => ({
      ...each,
      Targets: each.Targets.flatMap((target) =>
        ports.map((healthy, n) => ({ ...target, Name: `${n}`, SNI: `api${n}`, Endpoints: endpointsAt(healthy) })),
      ),
    }))
    return proxy.apply({ ...told, Upstreams, Clusters })
  }
  return { port, tell, tellTargets }
}

/**
 * Opens one keep-alive connection.
 * @returns a function that requests a path on it
 */
function kept(protocol: Protocol, port: number): (path: string) => Promise<string> {
  if (protocol === 'http') {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 })
    closers.push(() => agent.destroy())
    return async (path) => {
      const [answer]: IncomingMessage[] = await once(request({ host: LOOPBACK, port, path, agent }).end(), 'response')
      return text(answer ?? [])
    }
  }
  const session: ClientHttp2Session = connectHttp2(`http://${LOOPBACK}:${port}`)
  closers.push(() => session.destroy())
  return async (path) => text(session.request({ ':path': path }))
}

async function text(parts: AsyncIterable<Buffer> | Iterable<Buffer>): Promise<string> {
  let all = ''
  for await (const part of parts) all += part
  return all
}

for (const protocol of ['http', 'http2'] as const) {
  test(`${protocol}: a keep-alive connection moves off a removed instance, where an in-flight request still completes`, async () => {
    const [a, b] = [await instance('a', protocol), await instance('b', protocol)]
    const { port, tell } = await caller(protocol)
    await tell(a)
    const ask = kept(protocol, port)
    assert.equal(await ask('/'), 'a')
    await tell(b)
    assert.equal(await ask('/'), 'b')
    const asked = once(slow, 'asked')
    const underWay = ask('/slow')
    await asked
    await tell(a)
    slow.emit('answer')
    assert.equal(await underWay, 'b slowly')
    assert.equal(await ask('/'), 'a')
  })
}

for (const protocol of ['http', 'http2'] as const) {
  test(`${protocol}: a keep-alive connection fails back when the first target is healthy again`, async () => {
    const [a, b] = [await instance('a', protocol), await instance('b', protocol)]
    const { port, tellTargets } = await caller(protocol)
    await tellTargets([a], [b])
    const ask = kept(protocol, port)
    assert.equal(await ask('/'), 'a')
    await tellTargets([], [b])
    assert.equal(await ask('/'), 'b')
    await tellTargets([a], [b])
    assert.equal(await ask('/'), 'a')
  })

  test(`${protocol}: a keep-alive connection stays on the failover target while the first target is unreachable`, async () => {
    const [a, b] = [await freePort(), await instance('b', protocol)]
    const clock = new ManualClock()
    const { port, tellTargets } = await caller(protocol, clock)
    await tellTargets([a], [b])
    const ask = kept(protocol, port)
    for (let round = 0; round < 3; round++) {
      assert.equal(await ask('/'), 'b')
      clock.advance(FAILED_ENDPOINT_PENALTY_MS)
    }
    await instance('a', protocol, a)
    clock.advance(FAILED_ENDPOINT_PENALTY_MS)
    const answers = new Set<string>()
    for (let asked = 0; asked < 2_000 && !answers.has('a'); asked++) answers.add(await ask('/'))
    assert.deepEqual([...answers], ['b', 'a'])
  })
}

/** A TCP relay to a port that can stop forwarding without closing, like a dead host. */
async function wireTo(port: number) {
  const ends: Socket[] = []
  const wire = createTcpServer((socket) => {
    const behind = connect(port, LOOPBACK)
    ends.push(socket, behind)
    for (const each of [socket, behind]) each.on('error', () => {})
    socket.pipe(behind).pipe(socket)
  })
  closers.push(() => {
    for (const each of ends) each.destroy()
  })
  const die = () => {
    for (const each of ends) each.unpipe().pause()
  }
  const revive = () => {
    for (const [index, each] of ends.entries()) each.pipe(ends[index ^ 1]!)
  }
  return { at: await listening(wire), die, revive }
}

test('http2: a ping that waits behind an upload does not end the calls of its session', async () => {
  const { at, die, revive } = await wireTo(await instance('a', 'http2'))
  const clock = new ManualClock()
  const { port, tell } = await caller('http2', clock)
  await tell(at)
  const session = connectHttp2(`http://${LOOPBACK}:${port}`)
  closers.push(() => session.destroy())
  const asked = once(slow, 'asked')
  const upload = session.request({ ':method': 'POST', ':path': '/slow' })
  const [request]: IncomingMessage[] = await asked
  request!.resume()
  await new Promise((resolve) => upload.write(Buffer.alloc(1 << 20), resolve))
  die()
  await tell(1)
  clock.advance(3 * PING_TIMEOUT_MS)
  revive()
  slow.emit('answer')
  assert.equal(await text(upload.end()), 'a slowly')
})

test('http2: calls to a dead host get an error response, and the next call goes to another instance', async () => {
  const [a, b] = [await instance('a', 'http2'), await instance('b', 'http2')]
  const { at, die } = await wireTo(a)
  const clock = new ManualClock()
  const { port, tell } = await caller('http2', clock)
  await tell(at)
  const ask = kept('http2', port)
  assert.equal(await ask('/'), 'a')
  const asked = once(slow, 'asked')
  const lost = ask('/slow')
  await asked
  die()
  await tell(b)
  assert.equal(await ask('/'), 'b')
  clock.advance(PING_TIMEOUT_MS)
  assert.equal(await lost, 'no healthy upstream')
})

test('http2: a partial response from a dead host fails, even if the host has just acknowledged a ping', async () => {
  const { at, die } = await wireTo(await instance('a', 'http2'))
  const clock = new ManualClock()
  const { port, tell } = await caller('http2', clock)
  await tell(at)
  const session = connectHttp2(`http://${LOOPBACK}:${port}`)
  closers.push(() => session.destroy())
  const asked = once(slow, 'asked')
  const givenUp = session.request({ ':path': '/slow' })
  await asked
  const half = session.request({ ':path': '/half' })
  await once(half, 'data')
  const pinged = once(pings, 'ping')
  givenUp.close(constants.NGHTTP2_CANCEL)
  await pinged
  // The ping ACK arrives before the response to a later request.
  assert.equal(await text(session.request({ ':path': '/' })), 'a')
  die()
  const lost = assert.rejects(once(half, 'close'), { code: 'ERR_HTTP2_STREAM_ERROR' })
  await tell(1)
  clock.advance(PING_TIMEOUT_MS)
  await lost
})

test('http2: an instance that is removed while being dialled gets only the calls that were waiting for it', async () => {
  const [a, b] = [await instance('a', 'http2'), await instance('b', 'http2')]
  const dialled = Promise.withResolvers<Socket>()
  const at = await listening(createTcpServer((socket) => dialled.resolve(socket.on('error', () => {}))))
  const { port, tell } = await caller('http2')
  await tell(at)
  const ask = kept('http2', port)
  const first = ask('/')
  const socket = await dialled.promise
  await tell(b)
  const behind = connect(a, LOOPBACK).on('error', () => {})
  socket.pipe(behind).pipe(socket)
  assert.equal(await first, 'a')
  assert.equal(await ask('/'), 'b')
  socket.destroy()
  behind.destroy()
})

test("a caller's keep-alive connection reaches the application after it moves to another port", async () => {
  const first = createServer((_, answer) => void answer.end('first'))
  const { api, apiPort, upstreamPort } = await pair({ app: first, protocol: 'http', rules: PERMITTED })
  const ask = kept('http', upstreamPort)
  assert.equal(await ask('/'), 'first')
  const app = await listening(createServer((_, answer) => void answer.end('second')))
  await api.proxy.apply(sidecarConfigOf({ service: 'api', port: apiPort, app, protocol: 'http', rules: PERMITTED }))
  assert.equal(await ask('/'), 'second')
})

/** L7 permissions, so that each request is authorized separately. */
const PERMITTED = [
  {
    ...{ Source: 'web', Principal: `^${spiffe('web')}$`, Action: '' },
    Permissions: [{ Action: 'allow', HTTP: { PathPrefix: '/' } }],
  },
]
