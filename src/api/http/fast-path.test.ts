/**
 * The HTTP fast path: the same bytes as node:http, in the right order however requests are fragmented and pipelined,
 * and never an invalidated response.
 */
import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { createServer, type Socket } from 'node:net'
import { after, before, test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { seededRandom } from '#base'
import { CACHE_ADMISSION_THRESHOLD } from '#cache'
import { HttpClient } from '#client'
import { createCertificate, createCertificateAuthority } from '#codec'
import { eventually } from '../../../test/support/eventually.ts'
import { type ServedApi, serveApi, type TwoDatacenters, twoDatacenters } from '../testing/fixture.ts'
import type { HttpServerOptions } from './server.ts'
import { get, open, put, sendFragmentedRequests } from './testing/raw-client-fixture.ts'

let federation: TwoDatacenters
const servers: ServedApi[] = []

before(async () => {
  federation = await twoDatacenters()
})

after(async () => {
  for (const server of servers) await server.close()
  await federation.close()
})

async function serve(options?: Partial<HttpServerOptions>): Promise<ServedApi> {
  const served = await serveApi(federation.dc1.endpoints, options)
  servers.push(served)
  return served
}

test('a response has the same bytes on the fast and the slow path, small or large, gzipped or not', async () => {
  const { port } = await serve({ responseHeaders: { 'X-Own': 'ä' } })
  const client = new HttpClient({ address: `127.0.0.1:${port}` })
  await client.request('PUT', '/v1/kv/large', { body: 'abc'.repeat(20_000) })
  await client.request('PUT', '/v1/kv/small', { body: 'x' })
  client.close()
  const { socket, ask } = await open(port)
  for (const request of [get('/v1/kv/small'), get('/v1/kv/large'), get('/v1/kv/large', 'Accept-Encoding: gzip\r\n')]) {
    const slow = await open(port)
    // node:http skips an empty line, which the fast path does not accept.
    const long = await slow.ask(`\r\n${request}`)
    slow.socket.destroy()
    for (let times = 0; times < CACHE_ADMISSION_THRESHOLD + 2; times++) {
      const short = await ask(request)
      assert.equal(short.head.replace(/Date: .*/, ''), long.head.replace(/Date: .*/, ''))
      assert.equal(short.body, long.body)
    }
  }
  socket.destroy()
})

test('requests without a token still use the fast path after the default token changes', async () => {
  let token = 'one'
  const acl = {
    defaultPolicy: () => 'allow' as const,
    defaultToken: () => token,
    allowLargeBody: async () => {},
  } as const
  const { port, server } = await serve({ acl })
  const { socket, ask } = await open(port)
  for (token of ['one', 'two']) {
    const before = server.cachedResponseCount
    for (let times = 0; times < 4; times++) await ask(get('/v1/catalog/nodes'))
    assert.ok(server.cachedResponseCount > before, token)
  }
  socket.destroy()
})

test('the first response after a write reflects the write, on every connection', async () => {
  const { port } = await serve()
  const connections = await Promise.all([open(port), open(port)])
  for (let version = 0; version < 50; version++) {
    const [writer, reader] = version % 2 === 0 ? connections : connections.toReversed()
    assert.equal((await writer?.ask(put('/v1/kv/version', `${version}`)))?.body, 'true')
    for (const connection of [reader, writer, reader, writer]) {
      assert.equal((await connection?.ask(get('/v1/kv/version?raw')))?.body, `${version}`)
    }
  }
  for (const { socket } of connections) socket.destroy()
})

test('fragmented, pipelined and body-carrying requests are served in order', async () => {
  const { port } = await serve()
  await sendFragmentedRequests(port, seededRandom(22), 40)
})

test('Connection: close is honored every time', async () => {
  const { port } = await serve()
  for (let times = 0; times < 3; times++) {
    const { socket, next } = await open(port)
    socket.write(get('/v1/catalog/datacenters'))
    await next()
    socket.write(get('/v1/catalog/datacenters', 'Connection: close\r\n'))
    assert.match((await next()).head, /Connection: close/)
    await once(socket, 'close')
  }
})

test('a bare line feed does not terminate a request, so both paths agree on request boundaries', async () => {
  const { port } = await serve()
  const { socket, next, ask } = await open(port)
  await ask(get('/v1/catalog/datacenters'))
  socket.write(`GET /v1/kv/none HTTP/1.1\nHost: x\n\n${get('/v1/catalog/datacenters')}`)
  assert.match((await next()).head, /400 Bad Request/)
  socket.destroy()
})

test('the tail of a request head is not mistaken for a cached request', async () => {
  const { port } = await serve()
  const { socket, ask, next } = await open(port)
  const known = get('/v1/catalog/nodes')
  for (let times = 0; times < 3; times++) await ask(known)
  socket.write('PUT /v1/kv/cut HTTP/1.1\r\nX-Note: ')
  await new Promise((resolve) => setTimeout(resolve, 20))
  socket.write(known)
  assert.equal((await next()).body, 'true')
  socket.destroy()
})

test('the tail of a body is not mistaken for a cached request, even after leading empty lines', async () => {
  const { port } = await serve()
  const { socket, ask, next } = await open(port)
  const known = get('/v1/catalog/nodes', `X-Long: ${'x'.repeat(200)}\r\n`)
  for (let times = 0; times < 3; times++) await ask(known)
  const head = `POST /v1/catalog/nodes HTTP/1.1\r\nHost: x\r\nContent-Length: ${2 * known.length}\r\n\r\n`
  // Pad the bytes before the end of the head to the length of the cached request.
  const lines = '\r\n'.repeat((known.length - head.length + 4) / 2)
  assert.equal(lines.length + head.length - 4, known.length)
  assert.match((await ask(lines + head)).head, /405/)
  for (const piece of ['x'.repeat(known.length), known]) {
    socket.write(piece)
    await new Promise((resolve) => setTimeout(resolve, 20))
  }
  socket.write(get('/v1/kv/none'))
  assert.match((await next()).head, /404/)
  socket.destroy()
})

test('an idle HTTPS connection whose responses were read is not closed by the unread timeout', async () => {
  const { server } = await serve({ limits: { unreadTimeoutMs: 50 } })
  const { certPem: cert, keyPem: key } = createCertificate({ ca: createCertificateAuthority(), commonName: 'x' })
  const tls = { cert, key, requestCert: false, rejectUnauthorized: false }
  const { port } = await server.listen({ host: '127.0.0.1', port: 0, tls })
  const socket = connectTls({ port, host: '127.0.0.1', rejectUnauthorized: false })
  for (let times = 0; times < 4; times++) {
    socket.write(get('/v1/catalog/nodes'))
    await once(socket, 'data')
    await new Promise(setImmediate)
  }
  assert.ok(server.cachedResponseCount > 0)
  await new Promise((resolve) => setTimeout(resolve, 200))
  assert.equal(socket.destroyed, false)
  socket.destroy()
})

/** Hands connections over to a server, as a worker thread does after accepting them. */
async function passOn(use: (passed: { port: number; taken: Socket[]; told: Told[] }) => Promise<void>): Promise<void> {
  const { port, server } = await serve({ isShared: true })
  const taken: Socket[] = []
  const told: Told[] = []
  const passing = createServer((socket) => {
    taken.push(socket)
    server.take(socket, port, (answer) => told.push({ read: socket.bytesRead, isLent: answer !== undefined }))
  }).listen(0, '127.0.0.1')
  await once(passing, 'listening')
  const address = passing.address()
  await use({ port: typeof address === 'object' ? (address?.port ?? 0) : 0, taken, told })
  passing.close()
}

interface Told {
  readonly read: number
  readonly isLent: boolean
}

test('the worker thread closes an idle handed-over connection, and the main thread does when the worker cannot know that it is idle', () =>
  passOn(async ({ port, taken, told }) => {
    const { socket, ask, next } = await open(port)
    const first = get('/v1/catalog/nodes')
    await ask(first)
    const early = 'POST /v1/catalog/nodes HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\n\r\n'
    assert.match((await ask(early)).head, /405/)
    socket.write('body')
    while (told.length < 2) await new Promise(setImmediate)
    assert.deepEqual(
      told.map(({ read }) => read),
      [first.length, first.length + early.length + 4],
    )
    taken[0]?.emit('timeout')
    assert.equal(taken[0]?.destroyed, false)
    socket.write('PUT /v1/kv/x HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n')
    assert.equal((await next()).body, 'true')
    taken[0]?.emit('timeout')
    await once(socket, 'close')
  }))

test('a response to a max_stale request is not published to worker threads', () =>
  passOn(async ({ port, told }) => {
    const { socket, ask } = await open(port)
    for (const [path, isLent] of [
      ['/v1/catalog/nodes?stale', true],
      ['/v1/catalog/nodes?stale&max_stale=1s', false],
    ] as const) {
      told.length = 0
      for (let times = 1; times <= CACHE_ADMISSION_THRESHOLD + 1; times++) {
        await ask(get(path))
        while (told.length < times) await new Promise(setImmediate)
      }
      assert.equal(told[CACHE_ADMISSION_THRESHOLD]?.isLent, isLent, path)
    }
    socket.destroy()
  }))

test('worker threads may listen on each address of a port', async () => {
  const { port, server } = await serve({ isShared: true })
  await server.listen({ host: '127.0.0.2', port })
  assert.deepEqual(
    server.sharedPorts.map(({ host }) => host),
    ['127.0.0.1', '127.0.0.2'],
  )
})

test('a body is not parsed as a request after an unsupported Expect header', async () => {
  const { port } = await serve()
  const inner = put('/v1/kv/inner', 'x')
  const head = (length: number) => get('/v1/status/leader', `Content-Length: ${length}\r\n`)
  const { socket } = await open(port)
  socket.on('error', () => {}).write(get('/', 'Expect: other\r\n') + head(head(10).length))
  const [answer] = await once(socket, 'data')
  assert.match(String(answer), /^HTTP\/1.1 417 /)
  socket.write(inner)
  await new Promise((resolve) => socket.once('close', resolve))
  assert.equal(federation.dc1.state.read((tx) => tx.kv.get('inner')).value, undefined)
})

test('a body is not parsed as a request when node:http omits its framing header from `headers`', async (context) => {
  // Node 24.11 omits every header after the 1,000th from `headers`, although its parser obeys them.
  const omit = (message: unknown) => {
    const { headers } = (message as { request: IncomingMessage }).request
    if (headers['x-omit'] !== undefined) delete headers[String(headers['x-omit'])]
  }
  subscribe('http.server.request.start', omit)
  context.after(() => unsubscribe('http.server.request.start', omit))
  const { port } = await serve()
  const inner = put('/v1/kv/smuggled', 'x')
  const sized = await open(port)
  await sized.ask(get('/v1/catalog/nodes', `X-Omit: content-length\r\nContent-Length: ${inner.length}\r\n`))
  sized.socket.end(inner)
  await assert.rejects(sized.next(), /the connection ended/)
  const chunked = await open(port)
  await chunked.ask(get('/v1/catalog/nodes', 'X-Omit: transfer-encoding\r\nTransfer-Encoding: chunked\r\n'))
  await chunked.ask(inner).then(
    ({ head }) => assert.match(head, /400 Bad Request/),
    () => {},
  )
  chunked.socket.destroy()
  assert.equal(federation.dc1.state.read((tx) => tx.kv.get('smuggled')).value, undefined)
})

test('a request is cached only after it has repeated', async () => {
  const { port, server } = await serve()
  const { socket, ask } = await open(port)
  for (let times = 0; times < CACHE_ADMISSION_THRESHOLD; times++) await ask(get('/v1/catalog/nodes'))
  assert.equal(server.cachedResponseCount, 0)
  await ask(get('/v1/catalog/nodes'))
  assert.equal(server.cachedResponseCount, 1)
  socket.destroy()
})

test('without the fast path node:http parses every request, and no port is shared with worker threads', async (context) => {
  let parsed = 0
  const count = () => parsed++
  subscribe('http.server.request.start', count)
  context.after(() => unsubscribe('http.server.request.start', count))
  const { port, server } = await serve({ hasFastPath: false, isShared: true })
  const { socket, ask } = await open(port)
  for (let times = 0; times < 5; times++) {
    assert.equal((await ask(put('/v1/kv/slow', `${times}`))).body, 'true')
    assert.equal((await ask(get('/v1/kv/slow?raw'))).body, `${times}`)
  }
  socket.destroy()
  assert.equal(parsed, 10)
  assert.deepEqual(server.sharedPorts, [])
  await sendFragmentedRequests(port, seededRandom(3), 4)
})

test("one client's query parameters cannot poison the cached response of other clients", async () => {
  const { port } = await serve()
  const { socket, ask } = await open(port)
  await ask(put('/v1/catalog/register', JSON.stringify({ Node: 'placed', Address: '10.0.0.1' })))
  const Coord = { Vec: Array(8).fill(0), Error: 1, Adjustment: 0, Height: 0.001 }
  await ask(put('/v1/coordinate/update', JSON.stringify({ Node: 'placed', Coord })))
  await eventually('the coordinate is stored', async () =>
    assert.match((await ask(get('/v1/coordinate/nodes'))).body, /placed/),
  )
  await ask(get('/v1/coordinate/nodes?segment=%20pretty'))
  assert.match((await ask(get('/v1/coordinate/nodes?pretty'))).body, /placed/)
  socket.destroy()
})
