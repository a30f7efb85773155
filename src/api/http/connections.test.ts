/**
 * HTTP connection limits over real sockets, against clients that stay silent, open too many connections, pipeline too
 * much or never read.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { after, before, type TestContext, test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { ManualClock, Metrics, seededRandom, silentLogger, systemClock } from '#base'
import { CACHE_ADMISSION_THRESHOLD } from '#cache'
import { createCertificate, createCertificateAuthority, DirEntry, KVSRequest } from '#codec'
import { kvs } from '#endpoints'
import { eventually } from '../../../test/support/eventually.ts'
import { createHttpApi } from '../http-api.ts'
import { emptyAgent, httpRequest, type TwoDatacenters, twoDatacenters } from '../testing/fixture.ts'
import { MAX_BODY_CHUNKS, MAX_UNAUTHORIZED_BODY_BYTES } from './incoming.ts'
import type { HttpServer, HttpServerOptions } from './server.ts'

let open: TwoDatacenters
let denying: TwoDatacenters

before(async () => {
  open = await twoDatacenters()
  denying = await twoDatacenters({ acl: { enabled: true, defaultPolicy: 'deny' } })
})

after(async () => {
  await open.close()
  await denying.close()
})

async function serve(
  context: TestContext,
  options: Partial<HttpServerOptions> = {},
  federation = open,
  use: (server: HttpServer) => Promise<void> = async () => {},
) {
  const metrics = new Metrics()
  const base = { clock: systemClock, random: seededRandom(1), log: silentLogger, metrics }
  const server = createHttpApi({ ...base, endpoints: federation.dc1.endpoints, agent: emptyAgent(), ...options })
  context.after(() => server.close())
  const { port } = await server.listen({ host: '127.0.0.1', port: 0 })
  await use(server)
  const refused = (reason: string) => metrics.counters.get(`hanse.http.connections_refused;reason=${reason}`)?.sum ?? 0
  const dial = () => {
    const socket = connect(port, '127.0.0.1')
    socket.on('error', () => {})
    context.after(() => socket.destroy())
    return socket
  }
  return { port, refused, dial }
}

const get = (path: string) => `GET ${path} HTTP/1.1\r\nHost: x\r\n\r\n`

/** Resolves with the received text once it matches `wanted`. */
async function until(socket: Socket, wanted: RegExp): Promise<string> {
  let text = ''
  for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
    text += chunk
    if (wanted.test(text)) return text
  }
  throw new Error(`closed after ${JSON.stringify(text.slice(-200))}`)
}

test('connections without a request are closed after the timeout, and do not lock out other clients meanwhile', async (context) => {
  const clock = new ManualClock()
  const { port, refused, dial } = await serve(context, {
    clock,
    maxConnectionsPerClient: 5,
    limits: { pendingConnections: 10 },
  })
  const silent = Array.from({ length: 300 }, dial)
  silent.at(-1)?.write('GET /v1/status/leader HTTP/1.1\r\n')
  // The limit is ten, but sixteen times higher while the connections are new.
  await eventually(
    'connections without a request are refused',
    () => refused('too many connections without a handshake') >= 140,
  )
  assert.equal((await httpRequest(port, 'GET', '/v1/status/leader')).status, 200)
  const left = silent.filter((socket) => !socket.destroyed)
  clock.advance(15_000)
  await Promise.all(left.map((socket) => socket.destroyed || once(socket, 'close')))
})

test('a connection that stays silent after its TLS handshake is closed too', async (context) => {
  const clock = new ManualClock()
  const ca = createCertificateAuthority()
  const { certPem: cert, keyPem: key } = createCertificate({ ca, commonName: 'server.dc1.consul' })
  const { refused } = await serve(context, { clock }, open, async (server) => {
    const tls = { cert, key, requestCert: false, rejectUnauthorized: false }
    const { port } = await server.listen({ host: '127.0.0.1', port: 0, tls })
    const quiet = connectTls({ port, host: '127.0.0.1', rejectUnauthorized: false })
    quiet.on('error', () => {})
    await once(quiet, 'secureConnect')
    const closed = once(quiet.resume(), 'close')
    clock.advance(15_000)
    await closed
  })
  assert.equal(refused('no handshake in time'), 1)
})

test('a connection beyond http_max_conns_per_client gets a 429 for its request and is closed', async (context) => {
  const { port, dial, refused } = await serve(context, { maxConnectionsPerClient: 2 })
  const kept = [dial(), dial()]
  for (const socket of kept) {
    socket.write(get('/v1/status/leader'))
    await until(socket, /127.10.1.1:8300/)
  }
  const { status, headers } = await httpRequest(port, 'GET', '/v1/status/leader')
  assert.deepEqual([status, headers['connection'], headers['retry-after']], [429, 'close', '1'])
  assert.equal(refused('too many connections of this client'), 1)
  kept[0]?.write(get('/v1/status/leader'))
  await until(kept[0] ?? dial(), /200 OK/)
  kept[1]?.destroy()
  await eventually(
    'a slot is free again',
    async () => (await httpRequest(port, 'GET', '/v1/status/leader')).status === 200,
  )
})

test('a first request from the request cache counts against the limit, and ends the timeout for headers', async (context) => {
  const clock = new ManualClock()
  let asked: HttpServer | undefined
  const { dial, refused } = await serve(context, { clock, maxConnectionsPerClient: 2 }, open, async (server) => {
    asked = server
  })
  const ask = (socket: Socket) => {
    socket.write(get('/v1/catalog/nodes'))
    return until(socket, /\]|429/)
  }
  const [first, second] = [dial(), dial()]
  for (let times = 0; times < CACHE_ADMISSION_THRESHOLD; times++) await ask(first)
  assert.match(await ask(second), /200 OK/)
  assert.equal(asked?.cachedResponseCount, 1)
  assert.match(await ask(dial()), /^HTTP\/1.1 429 .*Connection: close/s)
  clock.advance(15_000)
  for (const socket of [first, second]) assert.match(await ask(socket), /200 OK/)
  assert.equal(refused('no handshake in time'), 0)
})

test('pipelined requests are served in order, up to the limit', async (context) => {
  const { dial, refused } = await serve(context, { limits: { pipelined: 10 } })
  const patient = dial()
  patient.write(Array.from({ length: 11 }, (_, at) => get(`/v1/kv/none-${at}`)).join('') + get('/v1/status/leader'))
  const closed = once(patient, 'close')
  patient.resume()
  await closed
  assert.equal(refused('too many requests before an answer'), 1)
  const polite = dial()
  polite.write(get('/v1/status/leader') + get('/v1/kv/none') + get('/v1/catalog/datacenters'))
  const text = await until(polite, /"dc2"/)
  assert.match(text, /200 OK.*8300.*404 Not Found.*200 OK/s)
})

test('a connection runs one blocking query at a time, and cancels it on close', async (context) => {
  const clock = new ManualClock()
  const { dial } = await serve(context, { clock })
  const asleep = () => open.dc1.endpoints.waiterSlots.taken
  const before = asleep()
  const socket = dial()
  socket.write(Array.from({ length: 50 }, (_, at) => get(`/v1/kv/sleeper-${at}?index=99999&wait=5m`)).join(''))
  await eventually('the first request waits', () => asleep() !== before)
  await new Promise((resolve) => setImmediate(resolve))
  assert.equal(asleep(), before + 1)
  socket.destroy()
  await eventually('the abandoned request is cancelled', () => asleep() <= before)
})

test('a client that does not read its response is closed, but a client in a blocking query is not', async (context) => {
  const Value = Buffer.alloc(500_000, 'x')
  for (let at = 0; at < 20; at++) {
    const DirEnt = DirEntry.of({ Key: `large/${at}`, Value })
    await open.dc1.endpoints.call(kvs.apply, KVSRequest.of({ Op: 'set', DirEnt }))
  }
  const { dial, refused } = await serve(context, { limits: { unreadTimeoutMs: 50 } })
  const waiting = dial()
  waiting.write(get('/v1/kv/nothing?index=99999&wait=5m'))
  const deaf = dial()
  deaf.write(get('/v1/kv/large/?recurse'))
  await eventually('the client that does not read is closed', () => refused('an answer is not read') > 0)
  assert.equal(waiting.destroyed, false)
})

test('an idle stream stays open', async (context) => {
  const { dial } = await serve(context, { limits: { unreadTimeoutMs: 20 } })
  const socket = dial()
  socket.write(get('/v1/agent/monitor'))
  await until(socket, /200 OK/)
  await new Promise((resolve) => setTimeout(resolve, 100))
  assert.equal(socket.destroyed, false)
})

test('a client that keeps sending requests without reading gets a bounded number of responses and is closed', async (context) => {
  const DirEnt = DirEntry.of({ Key: 'repeated', Value: Buffer.alloc(500_000, 'x') })
  await open.dc1.endpoints.call(kvs.apply, KVSRequest.of({ Op: 'set', DirEnt }))
  let asked: HttpServer | undefined
  const { dial, refused } = await serve(context, { limits: { unreadTimeoutMs: 200 } }, open, async (server) => {
    asked = server
  })
  for (let times = 0; times < CACHE_ADMISSION_THRESHOLD; times++) {
    const reading = dial()
    reading.write(get('/v1/kv/repeated?raw'))
    await until(reading, /x{1000}/)
    reading.destroy()
  }
  const deaf = dial()
  deaf.write(get('/v1/catalog/datacenters'))
  await until(deaf, /\]/)
  deaf.pause()
  const before = asked?.cachedResponseCount ?? 0
  for (let times = 0; times < 50; times++) {
    deaf.write(get('/v1/kv/repeated?raw'))
    await new Promise(setImmediate)
  }
  await eventually('the client that does not read is closed', () => refused('an answer is not read') > 0)
  const answers = (asked?.cachedResponseCount ?? 0) - before
  assert.ok(answers > 0 && answers < 30, `${answers} answers were written`)
})

test('a body arrives intact when each byte is a separate chunk', async (context) => {
  const { port, dial } = await serve(context)
  const value = Buffer.from(Array.from({ length: 8_000 }, (_, at) => 97 + (at % 26)))
  const socket = dial()
  socket.write('PUT /v1/kv/piecemeal HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n')
  socket.write(Array.from(value, (byte) => `1\r\n${String.fromCharCode(byte)}\r\n`).join(''))
  socket.write('0\r\n\r\n')
  assert.match(await until(socket, /true/), /200 OK/)
  assert.deepEqual((await httpRequest(port, 'GET', '/v1/kv/piecemeal?raw')).body, value)
})

test('a body with too many chunks is rejected, and the connection is closed if it continues, on any route', async (context) => {
  const { dial } = await serve(context)
  for (const [method, path, answer] of [
    ['PUT', '/v1/kv/crumbs', /400 Bad Request.*the limit is 8192/s],
    ['GET', '/v1/status/leader', /200 OK/],
    ['GET', '/nowhere', /404 Not Found/],
  ] as const) {
    const socket = dial()
    socket.write(`${method} ${path} HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n`)
    let received = ''
    socket.setNoDelay().on('data', (data) => {
      received += data
    })
    for (let chunks = 0; !socket.destroyed; chunks++) {
      assert.ok(chunks < 4 * MAX_BODY_CHUNKS, 'the connection is still open')
      socket.write('1\r\nx\r\n')
      await new Promise(setImmediate)
    }
    assert.match(received, answer)
  }
})

test('a large body is rejected from a token without write permissions, with or without Content-Length', async (context) => {
  const { port, dial } = await serve(context, {}, denying)
  const path = '/v1/catalog/register'
  const small = await httpRequest(port, 'PUT', path, { body: ' '.repeat(MAX_UNAUTHORIZED_BODY_BYTES) })
  assert.equal(small.status, 400)
  const large = await httpRequest(port, 'PUT', path, { body: ' '.repeat(MAX_UNAUTHORIZED_BODY_BYTES + 1) })
  assert.equal(large.status, 403)
  assert.match(large.body.toString(), /^Permission denied: a large request body/)
  const unannounced = dial()
  unannounced.write(`PUT ${path} HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n`)
  unannounced.write(`10000\r\n${' '.repeat(0x10000)}\r\n`)
  await until(unannounced, /403 Forbidden/)
  const headers = { 'X-Consul-Token': 'there-is-none-such' }
  assert.equal((await httpRequest(port, 'PUT', path, { body: ' '.repeat(100_000), headers })).status, 403)
})
