/**
 * Tests tunnel agents with idle clients, full limits, and failures of what they depend on.
 */
import assert from 'node:assert/strict'
import dns from 'node:dns'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { type TestContext, test } from 'node:test'
import { connect as connectTls, createServer as createTlsServer } from 'node:tls'
import { sleep, systemClock } from '#base'
import { eventually } from '../../test/support/eventually.ts'
import { LASTING_MS } from './failure-streak.ts'
import { REFRESH_MS } from './name-cache.ts'
import { STREAM_ALPN } from './protocol.ts'
import { EARLY_BYTES, MOVE_TIMEOUT_MS } from './stream.ts'
import { ca, echo, hasTunnels, LOOPBACK, serviceSni, type TestAgent, TunnelLab } from './testing/agents-fixture.ts'
import { TestMeshCa } from './testing/certificates-fixture.ts'

const LARGE = Buffer.alloc(2 * EARLY_BYTES, 'x')
const errorsOf = ({ agent }: TestAgent) => agent.status.Tunnels.map((each) => each.Error).join('')
const streamsOf = ({ agent }: TestAgent) => agent.status.Tunnels[0]?.Streams

function pass(lab: TunnelLab, ms: number): Promise<void> {
  const untilMs = lab.clock.nowMs() + ms
  const ticks = systemClock.every(2, () => lab.clock.nowMs() < untilMs && lab.clock.advance(200))
  return sleep(lab.clock, ms).finally(() => ticks.cancel())
}

/** Sends a ClientHello, waits for the response, and never closes. */
async function idleClient(t: TestContext, { port }: TestAgent, servername = serviceSni('shop')): Promise<Socket> {
  const socket = connect({ host: LOOPBACK, port, allowHalfOpen: true }).on('error', () => {})
  t.after(() => socket.destroy())
  connectTls({
    socket: new Duplex({ read() {}, write: (hello) => socket.write(hello) }),
    servername,
  })
  await once(socket, 'data')
  return socket
}

test('idle clients make room for a call and expire, and a quiet connection stays', async (t) => {
  const lab = await TunnelLab.start(t, 1, { maxStreams: 4 })
  const [shop, hub] = [await lab.member('shop'), lab.backends[0]!]
  const quiet = await lab.open(hub, 'shop')
  const idle = await Promise.all(Array.from({ length: 3 }, () => idleClient(t, hub)))
  await pass(lab, 3_000)
  assert.equal(String(await echo((await lab.open(hub, 'shop')).socket, 'new')), 'new')
  assert.equal(idle.filter(({ destroyed }) => destroyed).length, 1)
  idle.push(await idleClient(t, hub, 'any.tunnel.hub.consul'))
  await lab.hurry('all are reset', () => idle.every(({ destroyed }) => destroyed) && streamsOf(shop) === 1)
  assert.equal(String(await echo(quiet.socket, 'kept')), 'kept')
})

test("a member hears from its hub while the member's own pings are held up", async (t) => {
  const lab = await TunnelLab.start(t)
  await lab.member('shop')
  const [fromMember, fromHub] = lab.flows
  fromMember!.unpipe().pause()
  // The first may be the pong for an earlier ping.
  for (let heard = 0; heard < 2; heard++) {
    const before = fromHub!.bytesRead
    await lab.hurry('the hub sends something', () => fromHub!.bytesRead > before)
  }
})

test("a destination's handshake timeout resets the client, so that Envoy closes it too", async (t) => {
  const lab = await TunnelLab.start(t)
  const gateway = createServer((socket) =>
    socket
      .on('error', () => {})
      .resume()
      .write('\x16'),
  )
  const Gateway = { Lan: await lab.listen(gateway), Wan: lab.wan, Healthy: true }
  await hasTunnels(await lab.agent('shop', { Gateway }), 1)
  for (const from of [lab.backends[0]!, await lab.member('farm')]) {
    const [[accepted], client] = await Promise.all([once(gateway, 'connection'), idleClient(t, from)])
    accepted.end()
    await assert.rejects(once(client, 'end'), { code: 'ECONNRESET' })
  }
})

test('a hub resets a client whose TLS handshake fails', async (t) => {
  const lab = await TunnelLab.start(t)
  const { CertPEM: cert, PrivateKeyPEM: key } = new TestMeshCa(['shop']).leaf('shop')
  for (const options of [{}, { cert, key }, { maxVersion: 'TLSv1.2' as const }]) {
    const tcp = connect({ host: LOOPBACK, port: lab.backends[0]!.port, allowHalfOpen: true })
    t.after(() => tcp.destroy())
    const socket = new Duplex({ read() {}, write: (bytes, _, done) => tcp.write(bytes, () => done()) })
    connectTls({ socket, servername: 'any.tunnel.hub.consul', rejectUnauthorized: false, ...options }).on(
      'error',
      () => {},
    )
    // Node may report a reset that follows data as an end. After a FIN, the first write would succeed.
    tcp.on('data', (bytes) => socket.push(bytes)).on('end', () => tcp.write('x', (error) => error || tcp.destroy()))
    await assert.rejects(once(tcp, 'close'), { code: /ECONNRESET|EPIPE/ })
  }
})

test('both ends report that a member keeps refusing streams, until it accepts one', async (t) => {
  const lab = await TunnelLab.start(t)
  const [shop, hub] = [await lab.member('shop'), lab.backends[0]!]
  const [{ Gateway }, stopped] = [shop.agent.config!, createServer()]
  await pass(lab, LASTING_MS)
  shop.change({ Gateway: { ...Gateway, Lan: await lab.listen(stopped) } })
  stopped.close()
  await assert.rejects(lab.open(hub, 'shop'))
  assert.deepEqual([shop, hub].map(errorsOf), ['', ''])
  await pass(lab, LASTING_MS)
  await assert.rejects(lab.open(hub, 'shop'))
  assert.match(errorsOf(shop), /cannot reach its Envoy/)
  assert.match(errorsOf(hub), /refuses streams/)
  shop.change({ Gateway })
  await lab.open(hub, 'shop')
  assert.deepEqual([shop, hub].map(errorsOf), ['', ''])
})

test('when established calls fill the limit, the hub reports it, and servers have a reserve', async (t) => {
  const lab = await TunnelLab.start(t, 1, { maxStreams: 1 })
  const [, hub] = [await lab.member('shop'), lab.backends[0]!]
  const { socket } = await lab.open(hub, 'shop')
  await assert.rejects(lab.open(hub, 'shop'))
  assert.match(errorsOf(hub), /has reached its limit/)
  await lab.open(hub, 'shop', 's1.server.shop.consul')
  assert.equal(String(await echo(socket, 'kept')), 'kept')
})

test("both ends report an idle tunnel's failing dials, and the hub prefers another gateway", async (t) => {
  const lab = await TunnelLab.start(t)
  const [, hub] = [await lab.member('shop', 'working'), lab.backends[0]!]
  const denying = await lab.listen(
    createServer((socket) => socket.on('error', () => {}).end('HTTP/1.1 407 No\r\n\r\n')),
  )
  let proxy: URL | undefined
  lab.dependencies = { wanDialOptions: () => ({ proxy }) }
  const ends = [await lab.member('shop', 'blocked'), hub]
  proxy = new URL(`http://${LOOPBACK}:${denying.Port}`)
  await lab.hurry('both name the cause', () => ends.every((each) => errorsOf(each).includes('status 407')))
  for (let call = 0; call < 6; call++) assert.equal((await lab.open(hub, 'shop')).name, 'working')
  proxy = undefined
  await lab.hurry('both have recovered', () => ends.every((each) => errorsOf(each) === ''))
})

test("a stream's connection that dies after its handshake is redialed, and the hub reports repeated stalls", async (t) => {
  const lab = await TunnelLab.start(t)
  // A large federation postpones the probe, which would report its own failure.
  const others = Array.from({ length: 200 }, (_, at) => ({ Name: `dc${at}`, GatewayServices: [], Addresses: [] }))
  await hasTunnels(await lab.agent('shop', { Datacenters: [...lab.datacenters('shop'), ...others] }), 1)
  const hub = lab.backends[0]!
  const { CertPEM: cert, PrivateKeyPEM: key } = ca.leaf('hub')
  const dying = createTlsServer({ cert, key, ALPNProtocols: [STREAM_ALPN] }, (socket) =>
    socket.on('error', () => {}).once('data', () => socket.destroy()),
  )
  lab.intercept = (client) => !errorsOf(hub).includes('streams stall') && dying.emit('connection', client)
  await lab.open(hub, 'shop')
  await pass(lab, MOVE_TIMEOUT_MS / 2)
  assert.equal(errorsOf(hub), '')
  let isDone = false
  const response = echo((await lab.open(hub, 'shop')).socket, LARGE).finally(() => {
    isDone = true
  })
  await lab.hurry('the stream has ended', () => isDone)
  assert.ok((await response).equals(LARGE))
  assert.equal(errorsOf(hub), '')
})

test("probes do not take a stream's turns at a load balancer with one dead backend", async (t) => {
  const lab = await TunnelLab.start(t)
  await lab.member('shop')
  await pass(lab, 1_000)
  let dials = 0
  lab.intercept = (client) => ++dials % 2 === 1 && client.destroy().destroyed
  assert.ok((await echo((await lab.open(lab.backends[0]!, 'shop')).socket, LARGE)).equals(LARGE))
  assert.ok(dials <= 4, `${dials} dials`)
})

test("a member keeps its hub's addresses while DNS fails or hangs, and reports that", async (t) => {
  const lab = await TunnelLab.start(t)
  type Done = (error: Error | null, addresses?: object[]) => void
  const works = (done: Done) => done(null, [{ address: LOOPBACK, family: 4 }])
  const shop = await lab.agent('shop', { Hubs: [] })
  let resolve = works
  t.mock.method(dns, 'lookup', (_host: string, _options: object, done: Done) => resolve(done))
  shop.change({ Hubs: ['hub'], Datacenters: lab.datacenters('shop', { hub: { ...lab.wan, Address: 'hub.invalid' } }) })
  await hasTunnels(shop, 1)
  const hanging: Done[] = []
  const hangs = (done: Done) => void hanging.push(done)
  for (resolve of [(done: Done) => done(new Error('EAI_AGAIN')), hangs, hangs]) {
    lab.clock.advance(REFRESH_MS)
    assert.ok((await echo((await lab.open(lab.backends[0]!, 'shop')).socket, LARGE)).equals(LARGE))
    assert.equal(shop.agent.status.Error, 'cannot resolve "hub.invalid": EAI_AGAIN')
  }
  assert.equal(hanging.length, 1)
  works(hanging[0]!)
  await eventually('the error has cleared', () => shop.agent.status.Error === '')
  resolve = (done) => done(new Error('EAI_AGAIN'))
  lab.clock.advance(REFRESH_MS)
  await echo((await lab.open(lab.backends[0]!, 'shop')).socket, LARGE)
  assert.match(shop.agent.status.Error, /EAI_AGAIN/)
  resolve = works
  await pass(lab, 2 * REFRESH_MS)
  assert.equal(shop.agent.status.Error, '', 'the query is repeated without a dial')
})
