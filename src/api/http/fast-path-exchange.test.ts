/**
 * Requests that bypass node:http get the same responses, in order, even when the client disconnects or the server shuts
 * down.
 */
import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { connect, createServer, Socket } from 'node:net'
import { text as allOf } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { Metrics, seededRandom, silentLogger, systemClock } from '#base'
import { CACHE_ADMISSION_THRESHOLD } from '#cache'
import { createCertificate, createCertificateAuthority } from '#codec'
import { apiError } from '../errors.ts'
import { KEEP_ALIVE_TIMEOUT_MS } from './raw-response.ts'
import type { ReadRequestClient } from './read-plan.ts'
import type { ApiRequest } from './request.ts'
import { type ApiResponse, jsonResponse, textResponse } from './response.ts'
import { type Route, uncachedHandler } from './route.ts'
import { HttpServer, type HttpServerOptions } from './server.ts'
import { get, open, put } from './testing/raw-client-fixture.ts'

const NODE_READS = 'http.server.request.start'

/** Counts the requests that node:http parses, and records the server-side socket of the last request. */
function watchReads(context: TestContext): { count: number; socket: Socket | undefined } {
  const reads: ReturnType<typeof watchReads> = { count: 0, socket: undefined }
  const onRead = (message: unknown) => {
    reads.count++
    if (typeof message !== 'object' || message === null || !('socket' in message)) return
    if (message.socket instanceof Socket) reads.socket = message.socket
  }
  subscribe(NODE_READS, onRead)
  context.after(() => unsubscribe(NODE_READS, onRead))
  return reads
}

/** A pending request for `/wait/…`, with the function that responds to it. */
interface Waiting {
  readonly request: ApiRequest
  readonly answer: (answer: ApiResponse) => void
}

async function serve(context: TestContext, options: Partial<HttpServerOptions> = {}) {
  const waiting: Waiting[] = []
  const arrivals: (() => void)[] = []
  const wait = uncachedHandler(
    (request) =>
      new Promise((answer) => {
        waiting.push({ request, answer })
        arrivals.shift()?.()
      }),
  )
  const echo = uncachedHandler(async (request) => textResponse(200, (await request.body(1_000)).toString()))
  const length = uncachedHandler(async (request) => textResponse(200, `${(await request.body(100_000)).length}`))
  const fail = uncachedHandler(() => {
    throw apiError('BAD_PARAMETER', { text: 'no' })
  })
  const header = uncachedHandler((request) =>
    textResponse(200, 'x', ['X-Said', request.header('X-Say') ?? '', 'X-Text', request.rest]),
  )
  const routes: readonly Route[] = [
    { pattern: '/wait/', methods: { GET: wait, PUT: wait } },
    { pattern: '/echo', methods: { PUT: echo, POST: echo } },
    { pattern: '/length', methods: { PUT: length } },
    { pattern: '/fail', methods: { PUT: fail } },
    { pattern: '/header/', methods: { GET: header } },
    { pattern: '/large', methods: { GET: uncachedHandler(() => jsonResponse('x'.repeat(100_000), false)) } },
  ]
  const base = { clock: systemClock, random: seededRandom(1), log: silentLogger, metrics: new Metrics() }
  const server = new HttpServer({ ...base, routes, ...options })
  context.after(() => server.close())
  const { port } = await server.listen({ host: '127.0.0.1', port: 0 })
  /** Waits for the next request for `/wait/`. */
  const next = async (): Promise<Waiting> => {
    if (waiting.length === 0) await new Promise<void>((resolve) => arrivals.push(resolve))
    const first = waiting.shift()
    assert.ok(first)
    return first
  }
  return { server, port, waiting, next }
}

/** Opens a connection that node:http knows, because only the slow path responds to an unknown path. */
async function opened(context: TestContext, port: number) {
  const client = await open(port)
  context.after(() => client.socket.destroy())
  client.socket.on('error', () => {})
  await client.ask(get('/none'))
  return client
}

const withoutDate = (head: string) => head.replace(/Date: .*/, 'Date')

test('every response has the same bytes that node:http writes', async (context) => {
  let degraded: string | undefined
  const reads = watchReads(context)
  const { port } = await serve(context, {
    responseHeaders: { 'X-Own': 'ä' },
    degraded: () => degraded,
    allowWriteHttpFrom: ['127.0.0.0/8'],
    blockEndpoints: ['/wait/blocked'],
  })
  const requests = [
    put('/echo', 'body'),
    put('/echo', ''),
    put('/echo', 'x'.repeat(1_001)),
    put('/fail', 'x'),
    put('/wait/blocked', 'x'),
    get('/large'),
    get('/header/a%20b', 'X-Say: this\r\n'),
    get('/header/a', 'X-Consul-Namespace: x\r\n'),
    get('/header/a?partition=x'),
  ]
  for (degraded of [undefined, 'alone']) {
    for (const request of requests) {
      const first = await open(port)
      // node:http skips an empty line, which the fast path does not accept.
      const long = await first.ask(`\r\n${request}`)
      first.socket.destroy()
      const client = await open(port)
      context.after(() => client.socket.destroy())
      const before = reads.count
      for (let times = 0; times < CACHE_ADMISSION_THRESHOLD; times++) {
        const short = await client.ask(request)
        assert.equal(withoutDate(short.head), withoutDate(long.head))
        assert.equal(short.body, long.body)
      }
      assert.equal(reads.count, before, request)
    }
  }
})

test('node:http writes all responses if the configuration sets a header that node:http generates itself', async (context) => {
  const { port } = await serve(context, { responseHeaders: { Date: 'today' } })
  const { ask } = await opened(context, port)
  for (let times = 0; times < 2; times++) {
    const { head } = await ask(put('/echo', 'x'))
    assert.deepEqual(head.match(/^Date: .*$/gm), ['Date: today'])
  }
})

test('an invalid header value closes its own connection only', async (context) => {
  const { port } = await serve(context)
  const client = await opened(context, port)
  const other = await opened(context, port)
  client.socket.write(get('/header/%E5%90%8D'))
  await once(client.socket, 'close')
  assert.equal((await other.ask(put('/echo', 'x'))).body, 'x')
})

test('pipelined data waits for the pending response, however large it is', async (context) => {
  const { port, next, waiting } = await serve(context)
  const client = await opened(context, port)
  client.socket.write(get('/wait/first'))
  const first = await next()
  const bodies = Array.from({ length: 40 }, (_, at) => `${at}`.padEnd(1_000, 'x'))
  client.socket.write(put('/wait/second', 'x'))
  for (const body of bodies) client.socket.write(put('/echo', body))
  const large = 'y'.repeat(300_000)
  client.socket.write(put('/wait/large', large))
  await new Promise((resolve) => setTimeout(resolve, 30))
  assert.equal(waiting.length, 0)
  first.answer(textResponse(200, 'first'))
  assert.equal((await client.next()).body, 'first')
  const second = await next()
  assert.equal(second.request.rest, 'second')
  second.answer(textResponse(200, 'second'))
  assert.equal((await client.next()).body, 'second')
  for (const body of bodies) assert.equal((await client.next()).body, body)
  const last = await next()
  assert.equal((await last.request.body(1_000_000)).toString(), large)
  last.answer(textResponse(200, 'last'))
  assert.equal((await client.next()).body, 'last')
})

test('a pipelined request is parsed after the previous response is delivered, not inside deliver()', async (context) => {
  const callers: ReadRequestClient[] = []
  const plan = {
    cachedResponse: () => undefined,
    share: () => undefined,
    serve: (_: boolean, caller: ReadRequestClient) => void callers.push(caller),
    heldBytes: 0,
  }
  const { port } = await serve(context, {
    routes: [{ pattern: '/read', methods: { GET: { kind: 'read', plan: () => plan } } }],
  })
  const client = await opened(context, port)
  for (const text of [get('/read'), get('/read')]) {
    client.socket.write(text)
    await new Promise((resolve) => setTimeout(resolve, 50))
  }
  assert.equal(callers.length, 1)
  callers[0]?.deliver(textResponse(200, 'first'))
  assert.equal(callers.length, 1)
  assert.equal((await client.next()).body, 'first')
  assert.equal(callers.length, 2)
  callers[1]?.deliver(textResponse(200, 'second'))
  assert.equal((await client.next()).body, 'second')
})

/** Sets up a server with a write in flight and two more warmed-up connections, with their client and server sockets. */
async function besideWrite(context: TestContext) {
  const reads = watchReads(context)
  const served = await serve(context)
  const connection = async () => {
    const client = await opened(context, served.port)
    assert.ok(reads.socket)
    return { ...client, theirs: reads.socket }
  }
  const [busy, one, other] = [await connection(), await connection(), await connection()]
  busy.socket.write(put('/wait/busy', 'x'))
  return { ...served, one, other, busy: await served.next() }
}

/** Delivers bytes in the current event-loop tick. */
const arrive = (socket: Socket, text: string) => socket.emit('data', Buffer.from(text))

test('while a write is in flight, further writes start after all sockets are read; reads and a lone write start immediately', async (context) => {
  const { one, other, busy, waiting, next } = await besideWrite(context)
  arrive(one.theirs, put('/wait/write', 'x'))
  arrive(other.theirs, get('/wait/read'))
  assert.deepEqual(
    waiting.map(({ request }) => request.rest),
    ['read'],
  )
  for (const { request, answer } of [await next(), await next(), busy]) answer(textResponse(200, request.rest))
  assert.deepEqual([(await one.next()).body, (await other.next()).body], ['write', 'read'])
  arrive(one.theirs, put('/wait/alone', 'x'))
  assert.equal(waiting.length, 1)
  waiting[0]?.answer(textResponse(200, ''))
})

test('requests after a deferred write are served after it, however the bytes are split', async (context) => {
  const { one, busy } = await besideWrite(context)
  const text = put('/echo', 'first') + put('/echo', 'second')
  for (const piece of [text.slice(0, 20), text.slice(20, -3), text.slice(-3)]) arrive(one.theirs, piece)
  assert.deepEqual([(await one.next()).body, (await one.next()).body], ['first', 'second'])
  busy.answer(textResponse(200, ''))
})

test('a deferred write gets its response even if the TLS close arrives with it', async (context) => {
  const { server, busy } = await besideWrite(context)
  const ca = createCertificateAuthority()
  const issued = createCertificate({ ca, commonName: 'localhost', dnsNames: ['localhost'], ipAddresses: [] })
  const tls = { cert: issued.certPem, key: issued.keyPem, requestCert: false, rejectUnauthorized: false }
  const { port } = await server.listen({ host: '127.0.0.1', port: 0, tls })
  // The second body exceeds the amount that is buffered for a waiting connection.
  for (const body of ['last', 'x'.repeat(70_000)]) {
    const socket = connectTls({ host: '127.0.0.1', port, servername: 'localhost', ca: ca.certPem })
    socket.write(put('/echo', 'first'))
    await once(socket, 'data')
    socket.end(put('/length', body))
    assert.equal((await allOf(socket)).split('\r\n\r\n')[1], `${body.length}`)
  }
  busy.answer(textResponse(200, ''))
})

test('a connection with a deferred write is not idle', async (context) => {
  const { one, busy } = await besideWrite(context)
  arrive(one.theirs, put('/echo', 'in time'))
  one.theirs.emit('timeout')
  assert.equal((await one.next()).body, 'in time')
  busy.answer(textResponse(200, ''))
})

test('a closing server responds to a deferred write, and does not wait for a disconnected client', async (context) => {
  const { server, one, other, busy } = await besideWrite(context)
  arrive(one.theirs, put('/echo', 'late'))
  arrive(other.theirs, put('/wait/gone', 'x'))
  other.theirs.destroy()
  busy.answer(textResponse(200, ''))
  // Let the response above be written, so that nothing else is pending.
  await Promise.resolve()
  const startedMs = systemClock.nowMs()
  await server.close()
  assert.equal((await one.next()).body, 'late')
  assert.ok(systemClock.nowMs() - startedMs < 5_000)
})

test('a client that closes or resets the connection before the response aborts its request', async (context) => {
  const { port, next } = await serve(context)
  for (const leave of [(socket: Socket) => socket.end(), (socket: Socket) => socket.resetAndDestroy()]) {
    for (const [asksMore, isFirst] of [
      [false, false],
      [true, false],
      [false, true],
      [true, true],
    ]) {
      const client = await (isFirst ? open(port) : opened(context, port))
      client.socket.write(get('/wait/a'))
      const { request, answer } = await next()
      const { signal } = request
      assert.equal(signal.aborted, false)
      if (asksMore) client.socket.write(get('/wait/b'))
      leave(client.socket)
      await once(signal, 'abort')
      answer(textResponse(200, 'too late'))
      const other = await opened(context, port)
      assert.equal((await other.ask(put('/echo', 'x'))).body, 'x')
    }
  }
})

test('the signal of a completed request is not aborted when its connection closes', async (context) => {
  const { port, next } = await serve(context)
  const client = await opened(context, port)
  client.socket.write(get('/wait/a'))
  const { request, answer } = await next()
  const { signal } = request
  answer(textResponse(200, 'x'))
  await client.next()
  client.socket.write(get('/wait/b'))
  const second = await next()
  client.socket.destroy()
  await once(second.request.signal, 'abort')
  assert.equal(signal.aborted, false)
})

test('the keep-alive timeout spares a connection that awaits a response, and closes it once it is idle', async (context) => {
  const reads = watchReads(context)
  const { port, next } = await serve(context)
  const client = await opened(context, port)
  client.socket.write(get('/wait/a'))
  const { answer } = await next()
  reads.socket?.emit('timeout')
  answer(textResponse(200, 'late'))
  assert.equal((await client.next()).body, 'late')
  reads.socket?.emit('timeout')
  await once(client.socket, 'close')
})

/** Opens a connection that has sent nothing, and returns the server's socket with it. */
async function accepted(context: TestContext, port: number) {
  const theirs = Promise.withResolvers<Socket>()
  const onAccept = (message: unknown) => theirs.resolve((message as { socket: Socket }).socket)
  subscribe('net.server.socket', onAccept)
  const client = await open(port)
  context.after(() => client.socket.destroy())
  const socket = await theirs.promise
  unsubscribe('net.server.socket', onAccept)
  return { ...client, theirs: socket }
}

test('a connection that node:http never gets has the same keep-alive timeout', async (context) => {
  const reads = watchReads(context)
  const { port, next } = await serve(context)
  const client = await accepted(context, port)
  client.socket.write(get('/wait/a'))
  const { answer } = await next()
  client.theirs.emit('timeout')
  answer(textResponse(200, 'late'))
  assert.equal((await client.next()).body, 'late')
  assert.equal(reads.count, 0)
  await opened(context, port)
  assert.equal(client.theirs.timeout, reads.socket?.timeout)
  client.theirs.emit('timeout')
  await once(client.socket, 'close')
})

test("the fast path's keep-alive timeout does not cut off a later request on the slow path", async (context) => {
  const reads = watchReads(context)
  const { port, next } = await serve(context)
  const client = await accepted(context, port)
  await client.ask(put('/echo', 'x'))
  client.socket.write(get('/wait/a', 'TE: trailers\r\n'))
  const { answer } = await next()
  assert.deepEqual([reads.count, client.theirs.timeout], [1, 0])
  answer(textResponse(200, 'slow'))
  assert.equal((await client.next()).body, 'slow')
  assert.equal((await client.ask(put('/echo', 'fast'))).body, 'fast')
  assert.equal(reads.count, 1)
  assert.ok(client.theirs.timeout)
})

test('a first request is served if the client half-closes with it, on either path, with and without TLS', async (context) => {
  const { server, port } = await serve(context)
  const ca = createCertificateAuthority()
  const issued = createCertificate({ ca, commonName: 'localhost', dnsNames: ['localhost'], ipAddresses: [] })
  const tls = { cert: issued.certPem, key: issued.keyPem, requestCert: false, rejectUnauthorized: false }
  const secure = await server.listen({ host: '127.0.0.1', port: 0, tls })
  for (const dial of [
    () => connect(port, '127.0.0.1'),
    () => connectTls({ host: '127.0.0.1', port: secure.port, servername: 'localhost', ca: ca.certPem }),
  ]) {
    for (const before of ['', '\r\n']) assert.match(await allOf(dial().end(before + put('/echo', 'only'))), /only$/)
    assert.equal(await allOf(dial().end()), '')
    assert.match(await allOf(dial().end('GET /large HT')), /^HTTP\/1.1 400 /)
  }
})

test('a closing server closes the connections that node:http never got', async (context) => {
  const { port, server, next } = await serve(context)
  const [idle, silent, blocked] = [
    await accepted(context, port),
    await accepted(context, port),
    await accepted(context, port),
  ]
  await idle.ask(put('/echo', 'x'))
  blocked.socket.write(get('/wait/a'))
  await next()
  await server.close()
  assert.deepEqual(
    [idle, silent, blocked].map(({ theirs }) => theirs.destroyed),
    [true, true, true],
  )
})

test('a client that half-closes with unread responses is closed after the timeout', async (context) => {
  const reads = watchReads(context)
  const { port, next } = await serve(context)
  const client = connect(port, '127.0.0.1')
  context.after(() => client.destroy())
  client.write(get('/none'))
  await once(client, 'data')
  client.pause()
  const { socket } = reads
  assert.ok(socket)
  while (socket.writableLength === 0) {
    client.write(get('/wait/a'))
    const { answer } = await next()
    answer(textResponse(200, 'x'.repeat(50_000)))
    await new Promise(setImmediate)
  }
  client.write(get('/wait/b'))
  const { answer } = await next()
  client.end()
  await once(socket, 'end')
  answer(textResponse(200, 'late'))
  await new Promise(setImmediate)
  assert.deepEqual([reads.count, socket.destroyed, socket.timeout], [1, false, KEEP_ALIVE_TIMEOUT_MS])
  socket.emit('timeout')
  assert.ok(socket.destroyed)
})

test('the owner of a handed-over connection is notified when the connection is idle', async (context) => {
  const { port, server, next } = await serve(context, { isShared: true })
  let answered = 0
  const passing = createServer((socket) => server.take(socket, port, () => answered++)).listen(0, '127.0.0.1')
  context.after(() => passing.close())
  await once(passing, 'listening')
  const address = passing.address()
  const client = await opened(context, typeof address === 'object' ? (address?.port ?? 0) : 0)
  client.socket.write(get('/wait/a'))
  const first = await next()
  client.socket.write(get('/wait/b'))
  await new Promise((resolve) => setTimeout(resolve, 20))
  first.answer(textResponse(200, 'a'))
  const second = await next()
  assert.equal(answered, 1)
  second.answer(textResponse(200, 'b'))
  for (const text of ['a', 'b']) assert.equal((await client.next()).body, text)
  assert.equal(answered, 2)
})

test('a closing server finishes pending requests, sends Connection: close, and accepts no more requests', async (context) => {
  const { port, server, next, waiting } = await serve(context)
  const client = await opened(context, port)
  const idle = await opened(context, port)
  client.socket.write(put('/wait/write', 'x'))
  const write = await next()
  const closed = server.close()
  client.socket.write(put('/wait/more', 'x'))
  // Longer than the grace period for reads: writes must not be cut off.
  await new Promise((resolve) => setTimeout(resolve, 700))
  write.answer(jsonResponse('x'.repeat(3_000_000), false))
  const { head, body } = await client.next()
  assert.match(head, /\r\nConnection: close$/)
  assert.equal(body.length, 3_000_002)
  await closed
  assert.equal(waiting.length, 0)
  if (!idle.socket.closed) await once(idle.socket, 'close')
})

/** Closes a server with the clock stopped, so that its grace period lasts as long as a busy machine needs to read. */
function closeWithoutDeadline(context: TestContext, server: HttpServer): Promise<void> {
  const nowMs = systemClock.nowMs()
  context.mock.method(systemClock, 'nowMs', () => nowMs)
  return server.close()
}

test('a closing server does not truncate a response that is still being read, on either parsing path', async (context) => {
  const { port, server, next } = await serve(context)
  const first = await open(port)
  context.after(() => first.socket.destroy())
  first.socket.write('\r\n')
  const later = await opened(context, port)
  const large = jsonResponse('x'.repeat(6_000_000), false)
  for (const { socket } of [first, later]) socket.write(put('/wait/a', 'x'))
  const waiting = [await next(), await next()]
  const closed = closeWithoutDeadline(context, server)
  for (const { answer } of waiting) answer(large)
  for (const client of [later, first]) {
    assert.equal((await client.next()).body.length, large.body.length)
    await new Promise((resolve) => setTimeout(resolve, 100))
  }
  await closed
})

test('a closing server does not truncate an earlier response that is still being read', async (context) => {
  const { port, server, next } = await serve(context)
  const large = jsonResponse('x'.repeat(12_000_000), false)
  const socket = connect(port, '127.0.0.1')
  context.after(() => socket.destroy())
  socket.write(get('/none'))
  await once(socket, 'data')
  socket.pause()
  socket.write(put('/wait/a', 'x'))
  const { answer } = await next()
  answer(large)
  await new Promise(setImmediate)
  const closed = closeWithoutDeadline(context, server)
  let received = 0
  socket.on('data', (chunk) => {
    received += chunk.length
  })
  socket.resume()
  await once(socket, 'close')
  assert.ok(received > large.body.length, `only ${received} bytes came`)
  await closed
})

test('equal blocking queries share a plan while the first of them waits, and only with the same token', async (context) => {
  const planned: string[] = []
  let arrived = Promise.withResolvers<ReadRequestClient>()
  const plan = ({ token }: { token: string }) => {
    planned.push(token)
    const serve = (_gzip: boolean, caller: ReadRequestClient) => void arrived.resolve(caller)
    return { heldBytes: 0, cachedResponse: () => undefined, share: () => undefined, serve }
  }
  let defaultToken = 'old'
  const { port } = await serve(context, {
    routes: [{ pattern: '/watch', methods: { GET: { kind: 'read', plan } } }],
    acl: { defaultPolicy: () => 'deny', defaultToken: () => defaultToken, allowLargeBody: async () => {} },
  })
  const watch = async (headers = '') => {
    arrived = Promise.withResolvers()
    const client = await open(port)
    context.after(() => client.socket.destroy())
    client.socket.write(get('/watch?index=7', headers))
    return { ...client, caller: await arrived.promise }
  }
  const [first, second] = [await watch(), await watch()]
  await watch('X-Consul-Token: own\r\n')
  assert.deepEqual(planned, ['old', 'own'])
  first.caller.deliver(textResponse(200, 'first'))
  second.caller.deliver(textResponse(200, 'second'))
  assert.deepEqual([(await first.next()).body, (await second.next()).body], ['first', 'second'])
  const leaving = await watch()
  leaving.socket.destroy()
  await once(leaving.caller.signal, 'abort')
  await watch()
  defaultToken = 'new'
  await watch()
  assert.deepEqual(planned, ['old', 'own', 'old', 'old', 'new'])
})
