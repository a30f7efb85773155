/**
 * Tests SNI passthrough with real TLS clients and servers, through one and two gateways, and every reason for refusing
 * a connection.
 */
import assert from 'node:assert/strict'
import dns from 'node:dns'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { after, test } from 'node:test'
import { connect as connectTls, createServer as createTlsServer, type TLSSocket } from 'node:tls'
import { type HostPort, LogSink, ManualClock, Metrics, systemRandom } from '#base'
import { createCertificate, createCertificateAuthority } from '#codec'
import { MeshGatewayProxyConfig } from '#mesh'
import { dialTls, RpcConnectionPool, ServerPort, serveRpcStream, type TlsIdentity } from '#net'
import { eventually } from '../../../test/support/eventually.ts'
import { EXPIRY_INTERVAL_MS, UNPROVEN_TIMEOUT_MS } from '../passthrough-clients.ts'
import { buildSniRoutes, type SniRoutes } from './routes.ts'
import { GATEWAY_LIMITS, reachesBindAddress, SniGateway, type SniGatewayOptions } from './sni-passthrough.ts'

const ca = createCertificateAuthority({})
const identityOf = (datacenter: string): TlsIdentity => {
  const dnsNames = [`server.${datacenter}.consul`, `*.server.${datacenter}.consul`]
  return { caPem: ca.certPem, ...createCertificate({ ca, commonName: `server.${datacenter}.consul`, dnsNames }) }
}
const identities = { dc1: identityOf('dc1'), dc2: identityOf('dc2') }

const open: (SniGateway | ServerPort | RpcConnectionPool | Server | Duplex)[] = []
after(async () => {
  for (const each of open) await ('destroy' in each ? each.destroy() : each.close())
})

async function gateway(more: Partial<SniGatewayOptions> = {}) {
  const metrics = new Metrics()
  const lines: string[] = []
  const log = new LogSink({ level: 'trace', write: (line) => lines.push(line) }).logger('gateway')
  const made = new SniGateway({ host: '127.0.0.1', port: 0, metrics, log, ...more })
  await made.listen()
  open.push(made)
  const refused = (reason: string) => metrics.counters.get(`hanse.gateway.refused;reason=${reason}`)?.sum ?? 0
  return { made, refused, lines }
}

const exact = (routes: Record<string, readonly HostPort[]>): SniRoutes => ({
  exact: new Map(Object.entries(routes)),
  wildcards: [],
})

async function serverPort(): Promise<ServerPort> {
  const made = new ServerPort({
    admits: () => true,
    refusal: () => undefined,
    host: '127.0.0.1',
    port: 0,
    identity: () => identities.dc1,
    verifyIncoming: () => true,
    handlers: {
      rpc: (stream, { remote }) => serveRpcStream(stream, async (call) => call.body, { remote }),
      snapshot: async (stream) => {
        let bytes = 0
        for await (const chunk of stream.iterator({ destroyOnReturn: false })) bytes += chunk.length
        stream.end(`${bytes} bytes taken`)
      },
    },
  })
  await made.listen()
  open.push(made)
  return made
}

const toServer = (at: HostPort, more: object = {}) =>
  dialTls({
    ...at,
    identity: identities.dc2,
    servername: 's1.server.dc1.consul',
    verifyName: 's1.server.dc1.consul',
    ...more,
  })

/** dc2's client → dc2's gateway → dc1's gateway → dc1's server. */
async function federation() {
  const server = await serverPort()
  const [near, far] = [await gateway(), await gateway()]
  const { host, port } = server.address
  const Servers = [{ Node: 's1', Address: host, Port: port }]
  far.made.setRoutes(buildSniRoutes(MeshGatewayProxyConfig.of({ Domain: 'consul', Datacenter: 'dc1', Servers })))
  const gateway1 = { Address: far.made.address.host, Port: far.made.address.port, Healthy: true, Weight: 1 }
  const OtherDatacenters = [{ Name: 'dc1', Gateways: [], ServerGateways: [gateway1] }]
  near.made.setRoutes(
    buildSniRoutes(MeshGatewayProxyConfig.of({ Domain: 'consul', Datacenter: 'dc2', OtherDatacenters })),
  )
  return { server, near, far }
}

/** Offset of the ClientHello's random bytes: after the record header, the handshake header and the version. */
const HELLO_RANDOM_AT = 5 + 4 + 2

/** Captures the ClientHello of a real TLS client. */
async function recordedHello(servername: string): Promise<Buffer> {
  const server = createServer()
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const client = connectTls({ port: (server.address() as AddressInfo).port, host: '127.0.0.1', servername })
  client.on('error', () => {})
  const [socket]: Socket[] = await once(server, 'connection')
  assert.ok(socket)
  const [hello]: Buffer[] = await once(socket, 'data')
  assert.ok(hello)
  client.destroy()
  server.close()
  return hello
}

async function closed(socket: Socket): Promise<void> {
  socket.on('error', () => {})
  socket.resume()
  if (!socket.closed) await once(socket, 'close').catch(() => {})
}

test('SniGateway: RPCs cross two gateways with end-to-end mTLS', async () => {
  const { near, far } = await federation()
  const pool = new RpcConnectionPool({ dial: (_target, alpn) => toServer(near.made.address, { alpn }) })
  open.push(pool)
  const body = Buffer.concat([Buffer.from('db000f4240', 'hex'), Buffer.alloc(1_000_000, 'b')])
  const call = { target: { datacenter: 'dc1', node: 's1' }, method: 'Test.Echo', body }
  const replies = await Promise.all(Array.from({ length: 8 }, () => pool.call(call)))
  assert.ok(replies.every((reply) => reply.equals(body)))
  assert.equal(near.made.counters.get('*.server.dc1.consul')?.active, 1)
  const { dc1 } = near.made.traffic.totals
  assert.equal(dc1?.Connections, 1)
  assert.ok(dc1.BytesSent > 8_000_000 && dc1.BytesReceived > 8_000_000, 'traffic on an open connection is counted')
  assert.deepEqual(far.made.traffic.totals, {}, 'traffic within the datacenter is not counted')
  assert.equal(far.made.counters.get('s1.server.dc1.consul')?.connections, 1)
  pool.close()
  await eventually('every connection is closed', () => near.made.connectionCount + far.made.connectionCount === 0)
  assert.ok((far.made.counters.get('s1.server.dc1.consul')?.bytesToUpstream ?? 0) > 8_000_000)
  assert.equal(near.made.traffic.totals.dc1?.Connections, 0)
  assert.ok((near.made.traffic.totals.dc1?.BytesSent ?? 0) >= dc1.BytesSent)
})

test('SniGateway propagates a half-close through two gateways and returns the response', async () => {
  const { near } = await federation()
  const socket = await toServer(near.made.address, { alpn: 'consul/rpc-snapshot', allowHalfOpen: true })
  socket.end(Buffer.alloc(300_000))
  const answer: Buffer[] = []
  for await (const chunk of socket) answer.push(chunk)
  assert.equal(Buffer.concat(answer).toString(), '300000 bytes taken')
})

test('SniGateway closes both sides when a server dies, and uses another server for the next connection', async () => {
  const servers = [await serverPort(), await serverPort()]
  const { made } = await gateway()
  made.setRoutes(exact({ 's1.server.dc1.consul': servers.map((server) => server.address) }))
  const dial = () => toServer(made.address, { alpn: 'consul/rpc-multi' })
  const first = await dial()
  const used = servers.find((server) => server.connectionCount > 0)
  await used?.close()
  await closed(first)
  await eventually('every connection is closed', () => made.connectionCount === 0)
  for (let n = 0; n < 6; n++) (await dial()).destroy()
  const counters = made.counters.get('s1.server.dc1.consul')
  assert.equal(counters?.connections, 7)
  assert.equal(counters?.failures, 0)
})

test('SniGateway refuses and counts connections with an unknown SNI, no SNI, no TLS, or no reachable endpoint', async () => {
  const { made, refused, lines } = await gateway()
  const gone = createServer()
  gone.listen(0, '127.0.0.1')
  await once(gone, 'listening')
  const { port } = gone.address() as AddressInfo
  gone.close()
  await once(gone, 'close')
  made.setRoutes(exact({ 'gone.consul': [{ host: '127.0.0.1', port }], 'empty.consul': [] }))
  for (let n = 0; n < 3; n++) {
    await assert.rejects(toServer(made.address, { servername: 'nobody.consul' }), { code: 'DIAL_CLOSED' })
  }
  assert.equal(refused('no route'), 3)
  assert.equal(lines.filter((line) => line.includes('nobody.consul')).length, 1)
  await assert.rejects(toServer(made.address, { servername: 'gone.consul' }), { code: 'DIAL_CLOSED' })
  await assert.rejects(toServer(made.address, { servername: 'empty.consul' }), { code: 'DIAL_CLOSED' })
  assert.equal(refused('no endpoint answers'), 2)
  assert.ok(lines.some((line) => line.includes(`tried 127.0.0.1:${port}`) && line.includes('connection refused')))
  await assert.rejects(toServer(made.address, { servername: '' }), { code: 'DIAL_CLOSED' })
  assert.equal(refused('no server name'), 1)
  const garbage = connect(made.address)
  garbage.write('GET / HTTP/1.1\r\n\r\n')
  await closed(garbage)
  assert.equal(refused('no client hello'), 1)
})

test('SniGateway warns about an SNI without a route only after ten seconds, so that a normal startup logs no warning', async () => {
  const clock = new ManualClock()
  const { made, refused, lines } = await gateway({ clock })
  const warnings = () => lines.filter((line) => line.includes('[WARN]')).length
  const ask = () =>
    assert.rejects(toServer(made.address, { servername: 's2.server.dc2.consul' }), { code: 'DIAL_CLOSED' })
  for (let n = 0; n < 3; n++) await ask()
  assert.deepEqual([refused('no route'), warnings()], [3, 0])
  clock.advance(10_000)
  await ask()
  assert.equal(warnings(), 1)
  assert.match(lines.at(-1) ?? '', /reason="no route" detail=s2\.server\.dc2\.consul suppressed=2/)
})

test('SniGateway listens on additional addresses, and on none if one of them is in use', async () => {
  const server = await serverPort()
  const further = (await gateway()).made
  const at = further.address
  const refused = new SniGateway({ host: '127.0.0.1', port: 0, alsoAt: [at] })
  await assert.rejects(refused.listen(), { code: 'LISTEN_IN_USE' })
  assert.equal(refused.address.port, 0)
  await further.close()

  const { made } = await gateway({ alsoAt: [at] })
  made.setRoutes(exact({ 's1.server.dc1.consul': [server.address] }))
  for (const each of [made.address, at]) open.push(await toServer(each))
})

test('SniGateway never connects to itself', async () => {
  const { made, lines } = await gateway({ ownAddresses: [{ host: '192.0.2.9', port: 443 }] })
  made.setRoutes(exact({ 'loop.consul': [made.address, { host: '192.0.2.9', port: 443 }] }))
  await assert.rejects(toServer(made.address, { servername: 'loop.consul' }), { code: 'DIAL_CLOSED' })
  assert.ok(lines.some((line) => line.includes('this gateway itself')))
  assert.equal(made.counters.get('loop.consul')?.connections, 0)
})

test('a gateway on a wildcard address recognizes itself in short loopback addresses too', () => {
  for (const host of ['127.0.0.1', '127.1', 'localhost']) assert.ok(reachesBindAddress(host, '0.0.0.0'), host)
  assert.ok(!reachesBindAddress('192.0.2.9', '0.0.0.0'))
  assert.ok(!reachesBindAddress('127.1', '192.0.2.9'))
})

test('SniGateway.setRoutes() affects new connections only', async () => {
  const { server, near, far } = await federation()
  const kept = await toServer(near.made.address, { alpn: 'consul/rpc-multi' })
  near.made.setRoutes(exact({}))
  await assert.rejects(toServer(near.made.address, { alpn: 'consul/rpc-multi' }), { code: 'DIAL_CLOSED' })
  assert.ok(!kept.destroyed && server.connectionCount === 1 && far.made.connectionCount === 1)
  near.made.setRoutes(exact({ 's1.server.dc1.consul': [server.address] }))
  const direct = await toServer(near.made.address, { alpn: 'consul/rpc-multi' })
  assert.equal(far.made.connectionCount, 1)
  kept.destroy()
  direct.destroy()
})

test('SniGateway closes stalled handshakes and still accepts other clients', async () => {
  const clock = new ManualClock()
  const { certPem, keyPem } = identities.dc1
  const server = createTlsServer({ cert: certPem, key: keyPem }, (socket) =>
    socket.on('error', () => {}).write('hello'),
  )
  open.push(server)
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { made, refused } = await gateway({ clock, limits: { pendingConnections: 3 } })
  const { port } = server.address() as AddressInfo
  made.setRoutes(exact({ 's1.server.dc1.consul': [{ host: '127.0.0.1', port }] }))
  const hello = await recordedHello('s1.server.dc1.consul')
  const waiting: Socket[] = []
  for (let n = 0; n < 5; n++) {
    const socket = connect(made.address)
    // Clients send nothing, a partial ClientHello, or a complete and unique one.
    const own = Buffer.from(hello)
    own.writeUInt32BE(n, HELLO_RANDOM_AT)
    socket.write([Buffer.alloc(0), Buffer.from('160301', 'hex'), own][n % 3] ?? own)
    waiting.push(socket)
    await once(socket, 'connect')
    clock.advance(500)
  }
  await eventually('the oldest are refused', () => refused('too many connections without a handshake') >= 2)
  const caller = await toServer(made.address)
  await once(caller, 'data')
  clock.advance(30_000)
  for (const socket of waiting) await closed(socket)
  assert.equal(caller.destroyed, false)
  assert.equal(made.connectionCount, 1)
  caller.destroy()
})

/** Starts an echo server. */
async function echo(): Promise<HostPort> {
  const server = createServer((socket) => socket.on('error', () => {}).pipe(socket))
  open.push(server)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { host: '127.0.0.1', port: (server.address() as AddressInfo).port }
}

test('SniGateway closes and counts a client whose ClientHello times out', async () => {
  const clock = new ManualClock()
  const { made, refused, lines } = await gateway({ clock })
  const client = connect(made.address)
  client.write(Buffer.from('160301', 'hex'))
  await eventually('the gateway has the connection', () => made.connectionCount === 1)
  clock.advance(GATEWAY_LIMITS.peekTimeoutMs - 1)
  assert.equal(refused('no client hello'), 0)
  clock.advance(1)
  await closed(client)
  assert.equal(refused('no client hello'), 1)
  assert.match(lines.join(), /the ClientHello was not complete within 5000 ms/)
  await eventually('every connection is closed', () => made.connectionCount === 0)
})

test('SniGateway tries the next endpoint after a connect timeout, until the total timeout expires', async () => {
  const endpoints = [await echo(), await echo()]
  const hello = await recordedHello('slow.consul')
  const { connectTimeoutMs } = GATEWAY_LIMITS
  const asked = async (totalConnectTimeoutMs: number) => {
    const clock = new ManualClock()
    // Endpoints are shuffled just before the first connect, which completes in a later event-loop tick.
    const int = (below: number) => {
      queueMicrotask(() => clock.advance(connectTimeoutMs))
      return below - 1
    }
    const started = await gateway({ clock, random: { ...systemRandom, int }, limits: { totalConnectTimeoutMs } })
    started.made.setRoutes(exact({ 'slow.consul': endpoints }))
    const answer = Buffer.concat(await connect(started.made.address).end(hello).toArray())
    await eventually('every connection is closed', () => started.made.connectionCount === 0)
    return { ...started, answer }
  }
  const second = await asked(2 * connectTimeoutMs)
  assert.deepEqual(second.answer, hello)
  const passed = { connections: 1, active: 0, failures: 0, bytesToUpstream: hello.length, bytesToClient: hello.length }
  assert.deepEqual(second.made.counters.get('slow.consul'), passed)

  const none = await asked(connectTimeoutMs)
  assert.deepEqual([none.answer.length, none.refused('no endpoint answers')], [0, 1])
  assert.match(none.lines.join(), /no response to the connection request in 5000 ms/)
})

test("SniGateway dials another datacenter's next address after a second, and still waits for a slow one", async (context) => {
  const [live, hello, clock] = [await echo(), await recordedHello('far.consul'), new ManualClock()]
  const { made } = await gateway({ clock, random: { ...systemRandom, int: (below) => below - 1 } })
  // An attempt stays silent until the test resolves its name.
  const dialed = new Map<string, (error: Error | null, addresses?: object[]) => void>()
  context.mock.method(dns, 'lookup', (host: string, _: object, done: () => void) => dialed.set(host, done))
  const endpoints = [...'aaaaab'].map((name) => ({ host: `${name}.invalid`, port: live.port }))
  made.setRoutes({ ...exact({ 'far.consul': endpoints }), elsewhere: new Map([['far.consul', 'dc2']]) })
  for (const [winner, delayMs] of [
    ['b.invalid', 0],
    ['a.invalid', 3_500],
  ] as const) {
    dialed.clear()
    const answer = connect(made.address).end(hello).toArray()
    await eventually('the first address is dialed', () => dialed.size === 1)
    clock.advance(1_000)
    const attempts = new Map(dialed)
    assert.deepEqual([...attempts.keys()], ['a.invalid', 'b.invalid'])
    clock.advance(delayMs)
    assert.deepEqual(dialed, attempts)
    attempts.get(winner)?.(null, [{ address: live.host, family: 4 }])
    assert.deepEqual(Buffer.concat(await answer), hello)
    await eventually('every connection is closed', () => made.connectionCount === 0)
  }
})

test('SniGateway enables TCP keepalive on both sides of a long-lived connection', {
  skip: process.platform !== 'linux',
}, async () => {
  const clock = new ManualClock()
  const { made } = await gateway({ clock })
  const endpoint = await echo()
  made.setRoutes(exact({ 'lasting.consul': [endpoint] }))
  const client = connect(made.address)
  open.push(client)
  for (const bytes of [await recordedHello('lasting.consul'), 'going on']) {
    client.write(bytes)
    await once(client, 'data')
  }
  clock.advance(1_000)
  const hex = (port: number) => `0100007F:${port.toString(16).toUpperCase().padStart(4, '0')}`
  // Columns: local and remote address, state (01 is established), queue sizes, active timer (02 is keepalive).
  const sides = [`${hex(made.address.port)} \\S+`, `\\S+ ${hex(endpoint.port)}`]
  await eventually('keep-alive runs', () =>
    sides.every((ends) => new RegExp(`: ${ends} 01 \\S+ 02:`).test(readFileSync('/proc/net/tcp', 'latin1'))),
  )
})

test('at its connection limit, SniGateway evicts a connection of the client that has the most', async () => {
  const server = await serverPort()
  const { made, refused } = await gateway({ limits: { connections: 2 } })
  made.setRoutes(exact({ 's1.server.dc1.consul': [server.address] }))
  const dial = () => toServer(made.address, { alpn: 'consul/rpc-multi' })
  const [first, second, third] = [await dial(), await dial(), await dial()]
  await closed(first)
  assert.equal(refused('too many connections'), 1)
  assert.ok(!second.destroyed && !third.destroyed)
  for (const each of [second, third]) each.destroy()
})

test('a client that the destination has rejected is evicted before an older one, and expires', async () => {
  const [server, clock] = [await serverPort(), new ManualClock()]
  const { made, refused } = await gateway({ clock, limits: { connections: 2 } })
  const rejecting = createServer((socket) =>
    socket.on('error', () => {}).once('data', () => socket.once('data', () => socket.end()).write('hello')),
  )
  open.push(rejecting)
  await once(rejecting.listen(0, '127.0.0.1'), 'listening')
  const { port } = rejecting.address() as AddressInfo
  made.setRoutes(exact({ 's1.server.dc1.consul': [server.address], 'no.consul': [{ host: '127.0.0.1', port }] }))
  open.push(await toServer(made.address, { alpn: 'consul/rpc-multi' }))
  for (let count = 0; count < 2; count++) {
    const client = connect({ ...made.address, allowHalfOpen: true })
    open.push(client)
    client.once('data', () => client.write('no certificate')).write(await recordedHello('no.consul'))
    await once(client, 'end')
  }
  assert.equal(refused('too many connections'), 1)
  await eventually('the second has expired', () => {
    clock.advance(UNPROVEN_TIMEOUT_MS + EXPIRY_INTERVAL_MS)
    return made.connectionCount === 1
  })
  assert.deepEqual([refused('half-closed for too long'), server.connectionCount], [1, 1])
})

test('SniGateway closes a connection that loops back through another gateway', async () => {
  const [one, other] = [await gateway(), await gateway()]
  one.made.setRoutes(exact({ 'x.server.dc3.consul': [other.made.address] }))
  other.made.setRoutes(exact({ 'x.server.dc3.consul': [one.made.address] }))
  await assert.rejects(toServer(one.made.address, { servername: 'x.server.dc3.consul' }), { code: 'DIAL_CLOSED' })
  assert.equal(one.refused('it runs in a circle'), 1)
  await eventually('every connection is closed', () => one.made.connectionCount + other.made.connectionCount === 0)
})

test('SniGateway.drain() refuses new connections and lets an in-flight call finish', async () => {
  const server = await serverPort()
  const { made } = await gateway()
  made.setRoutes(exact({ 's1.server.dc1.consul': [server.address] }))
  const calling = await toServer(made.address, { alpn: 'consul/rpc-snapshot', allowHalfOpen: true })
  calling.write('half ')
  const drained = made.drain(60_000)
  await assert.rejects(toServer(made.address), { code: 'DIAL_REFUSED' })
  calling.end('a call')
  let answer = ''
  for await (const chunk of calling) answer += chunk
  assert.equal(answer, '11 bytes taken')
  await drained
  assert.equal(made.connectionCount, 0)
})

test('SniGateway.drain() waits for a connection that is not forwarded yet', async () => {
  const server = createServer((socket) => socket.on('error', () => {}).once('data', () => socket.end('answer')))
  open.push(server)
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { made } = await gateway()
  const { port } = server.address() as AddressInfo
  made.setRoutes(exact({ 's1.server.dc1.consul': [{ host: '127.0.0.1', port }] }))
  const hello = await recordedHello('s1.server.dc1.consul')
  const caller = connect(made.address)
  await eventually('the gateway has the connection', () => made.connectionCount === 1)
  const stopped = made.drain(60_000).then(() => made.close())
  // Longer than one poll of the open connections.
  await new Promise((resolve) => setTimeout(resolve, 100))
  caller.end(hello)
  assert.equal(String(Buffer.concat(await caller.toArray())), 'answer')
  await stopped
})

test('SniGateway applies backpressure to a sender whose receiver does not read', async () => {
  const { certPem, keyPem } = identities.dc1
  const server = createTlsServer({ cert: certPem, key: keyPem })
  open.push(server)
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { made } = await gateway()
  made.setRoutes(
    exact({ 's1.server.dc1.consul': [{ host: '127.0.0.1', port: (server.address() as AddressInfo).port }] }),
  )
  const accepted = once(server, 'secureConnection')
  const client = await toServer(made.address)
  const [sender]: TLSSocket[] = await accepted
  assert.ok(sender)
  client.pause()
  const totalBytes = 64 * 1024 * 1024
  sender.end(Buffer.alloc(totalBytes))
  await new Promise((resolve) => setTimeout(resolve, 100))
  assert.ok(sender.bytesWritten >= 0 && !sender.writableFinished)
  let bytes = 0
  for await (const chunk of client) bytes += chunk.length
  assert.equal(bytes, totalBytes)
})
