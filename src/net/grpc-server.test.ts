/**
 * gRPC calls on loopback: responses, rejected requests, cancellation and connection lifetime.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { after, test } from 'node:test'
import { LogSink, ManualClock, waitForAbort } from '#base'
import { eventually } from '../../test/support/eventually.ts'
import { FailureLog } from './failure-log.ts'
import {
  GRPC_STATUS,
  type GrpcCall,
  GrpcError,
  type GrpcHandler,
  type GrpcServerOptions,
  serveGrpc,
} from './grpc-server.ts'
import { GRPC_WRITE_TIMEOUT_MS } from './grpc-writer.ts'
import { framed, GrpcTestCall, grpcSession } from './testing/grpc-fixture.ts'

const toClose: (() => void)[] = []
after(() => {
  for (const close of toClose) close()
})

async function serving(handler: GrpcHandler, options: Partial<GrpcServerOptions> = {}) {
  const sockets: Socket[] = []
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    sockets.push(socket)
    serveGrpc(socket, handler, { remote: { address: 'client', port: 1 }, ...options })
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const address = server.address()
  assert.ok(typeof address === 'object' && address)
  const socket = connect(address.port, '127.0.0.1')
  const session = grpcSession(socket)
  toClose.push(() => {
    session.destroy()
    for (const each of sockets) each.destroy()
    server.close()
  })
  const call = (body: Uint8Array, path = '/a.B/C', headers = {}) => new GrpcTestCall(session, path, body, headers)
  return { call, session, socket, port: address.port }
}

async function* echo({ path, message }: GrpcCall) {
  yield Buffer.from(path)
  yield message
}

test('serveGrpc() passes the request to the handler, and sends its messages followed by a status', async () => {
  const { call } = await serving(echo)
  const one = call(framed(Buffer.from('hello')))
  const two = call(framed(Buffer.alloc(0)), '/x.Y/Z')
  assert.equal(String(await one.next()), '/a.B/C')
  assert.equal(String(await one.next()), 'hello')
  assert.deepEqual(await one.end(), { status: '0', text: '' })
  assert.equal(String(await two.next()), '/x.Y/Z')
  assert.equal((await two.next()).length, 0)
  assert.deepEqual(await two.end(), { status: '0', text: '' })
})

test('serveGrpc() finishes a call with the status that its handler throws, before and after messages', async () => {
  const { call } = await serving(async function* ({ message }) {
    if (message.length > 0) yield message
    if (message.length > 3) throw new Error('über 100%\n')
    throw new GrpcError(GRPC_STATUS.permissionDenied, 'ACL not found')
  })
  assert.deepEqual(await call(framed(Buffer.alloc(0))).end(), { status: '7', text: 'ACL not found' })
  const after = call(framed(Buffer.from('abc')))
  assert.equal(String(await after.next()), 'abc')
  assert.deepEqual(await after.end(), { status: '7', text: 'ACL not found' })
  assert.deepEqual(await call(framed(Buffer.from('abcd'))).end(), { status: '13', text: 'über 100%\n' })
})

test('serveGrpc() logs a denied call without its token, and not a call that it sends elsewhere', async () => {
  const lines: string[] = []
  const log = new LogSink({ level: 'info', write: (line) => lines.push(line) }).logger('grpc')
  const refuse: GrpcHandler = ({ path, metadata }) => {
    const status = path === '/a.B/Denied' ? GRPC_STATUS.permissionDenied : GRPC_STATUS.unavailable
    throw new GrpcError(status, `refused ${metadata('x-consul-token')}`)
  }
  const { call } = await serving(refuse, { log, failures: new FailureLog(log, new ManualClock()) })
  for (const path of ['/a.B/Draining', '/a.B/Denied', '/a.B/Denied']) {
    await call(framed(Buffer.alloc(0)), path, { 'x-consul-token': 's3cret' }).end()
  }
  assert.equal(lines.length, 1)
  assert.match(
    lines.join(),
    /denied: protocol=grpc method=\/a.B\/Denied from=client status=7 error="refused <hidden>"$/,
  )
})

test('serveGrpc() rejects malformed gRPC requests and keeps serving the connection', async () => {
  const { call } = await serving(echo, { limits: { requestBytes: 100 } })
  const status = async (made: GrpcTestCall) => (await made.end()).status
  assert.equal(await status(call(Buffer.alloc(0))), '3')
  assert.equal(await status(call(Buffer.from([0, 0, 0, 0, 9, 1]))), '3')
  assert.equal(await status(call(Buffer.concat([framed(Buffer.from('a')), framed(Buffer.from('b'))]))), '3')
  assert.equal(await status(call(framed(Buffer.from('a'), 1))), '12')
  assert.equal(await status(call(framed(Buffer.from('a')), '/a.B/C', { 'content-type': 'text/html' })), '3')
  assert.equal(await status(call(framed(Buffer.alloc(101)))), '8')
  assert.equal(await status(call(framed(Buffer.alloc(1_000_000)))), '8')
  assert.equal(String(await call(framed(Buffer.alloc(100))).next()), '/a.B/C')
})

test('a request that does not arrive in time is reset, and the connection stays open', async () => {
  const clock = new ManualClock()
  const { session, call } = await serving(echo, { clock })
  const slow = session.request({ ':method': 'POST', ':path': '/a.B/C', 'content-type': 'application/grpc' })
  slow.on('error', () => {})
  slow.write(framed(Buffer.from('abc')).subarray(0, 6))
  assert.equal(String(await call(framed(Buffer.from('x'))).next()), '/a.B/C')
  clock.advance(10_000)
  await once(slow, 'close')
  assert.equal(String(await call(framed(Buffer.from('x'))).next()), '/a.B/C')
})

test('a call is aborted when its client cancels it, and all calls are when the connection is reset or closed', async () => {
  const gone: string[] = []
  const handler: GrpcHandler = async function* ({ message, signal }) {
    yield message
    await waitForAbort(signal)
    gone.push(String(message))
  }
  const { call, socket } = await serving(handler)
  const calls = ['a', 'b', 'c'].map((text) => call(framed(Buffer.from(text))))
  for (const each of calls) await each.next()
  calls[1]?.stream.close(8)
  await eventually('the cancelled call is aborted', () => gone.length >= 1)
  assert.deepEqual(gone, ['b'])
  socket.destroy()
  await eventually('all calls of the connection are gone', () => gone.length >= 3)
  assert.deepEqual(gone.sort(), ['a', 'b', 'c'])
  const other = await serving(handler)
  await other.call(framed(Buffer.from('d'))).next()
  other.socket.end()
  await eventually('the last call is gone', () => gone.length >= 4)
})

test('a client that does not read gets backpressure, and blocks no other call', async () => {
  let made = 0
  const { call } = await serving(async function* ({ message }) {
    for (; message.length > 0 && made < 10_000; made++) yield Buffer.alloc(10_000)
    yield Buffer.from('done')
  })
  const stuck = call(framed(Buffer.from('x')))
  stuck.stream.pause()
  await once(stuck.stream, 'response')
  assert.equal(String(await call(framed(Buffer.alloc(0))).next()), 'done')
  assert.ok(made < 100, `${made} messages`)
  stuck.stream.close(8)
})

test('the limit of concurrent calls is advertised to the client', async () => {
  const { session } = await serving(echo, { limits: { calls: 64 } })
  await once(session, 'remoteSettings')
  assert.equal(session.remoteSettings.maxConcurrentStreams, 64)
})

test('a connection that acknowledges pings stays open, and a silent one is closed', async () => {
  const clock = new ManualClock()
  const { session, call, port } = await serving(echo, { clock })
  const dumb = connect(port, '127.0.0.1')
  dumb.on('error', () => {})
  const closed = once(dumb, 'close')
  dumb.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
  dumb.write(Buffer.from('000000040000000000', 'hex'))
  await once(dumb, 'data')
  await call(framed(Buffer.from('x'))).next()
  for (let i = 0; i < 3; i++) {
    const pinged = once(session, 'ping')
    clock.advance(30_000)
    await pinged
    await call(framed(Buffer.from('x'))).next()
  }
  dumb.resume()
  await closed
  assert.equal(String(await call(framed(Buffer.from('x'))).next()), '/a.B/C')
})

test('a connection stays open while frames arrive, although its ping is not acknowledged', async () => {
  const clock = new ManualClock()
  const { port } = await serving(echo, { clock })
  const busy = connect(port, '127.0.0.1')
  toClose.push(() => busy.destroy())
  let received = ''
  busy.setEncoding('latin1').on('data', (chunk) => (received += chunk))
  busy.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
  busy.write(Buffer.from('000000040000000000', 'hex'))
  for (const payload of ['ping one', 'ping two', 'ping 333', 'ping 444']) {
    busy.write(Buffer.concat([Buffer.from('000008060000000000', 'hex'), Buffer.from(payload)]))
    await eventually('the server acknowledges the ping', () => assert.ok(received.includes(payload)))
    clock.advance(30_000)
  }
})

test('garbage instead of HTTP/2 closes the connection', async () => {
  const { port } = await serving(echo)
  const socket = connect(port, '127.0.0.1')
  socket.on('error', () => {})
  socket.resume()
  socket.write('GET / HTTP/1.1\r\nHost: x\r\n\r\n')
  await once(socket, 'close')
})

test('serveGrpc() delivers streamed request messages as they arrive, however they are split, with the metadata', async () => {
  const { session } = await serving(
    async function* ({ messages, metadata }) {
      yield Buffer.from(metadata('x-consul-token'))
      for await (const message of messages) yield message
    },
    { streamed: new Set(['/a.B/Stream']), limits: { streamedBytes: 100 } },
  )
  const call = new GrpcTestCall(session, '/a.B/Stream', undefined, { 'x-consul-token': 'secret' })
  assert.equal(String(await call.next()), 'secret')
  call.send(Buffer.from('one'))
  assert.equal(String(await call.next()), 'one')
  const rest = Buffer.concat(['two', '', 'three'].map((text) => framed(Buffer.from(text))))
  for (const byte of rest) call.stream.write(Buffer.from([byte]))
  assert.deepEqual(
    [String(await call.next()), String(await call.next()), String(await call.next())],
    ['two', '', 'three'],
  )
  call.stream.end()
  assert.deepEqual(await call.end(), { status: '0', text: '' })

  const large = new GrpcTestCall(session, '/a.B/Stream', undefined)
  await large.next()
  large.send(Buffer.alloc(101))
  assert.equal((await large.end()).status, '8')
  const cut = new GrpcTestCall(session, '/a.B/Stream', undefined)
  await cut.next()
  cut.stream.end(framed(Buffer.from('abc')).subarray(0, 6))
  assert.equal((await cut.end()).status, '3')
})

test('forEachMessage() frees a message that it has assembled, and leaves the following ones whole', async () => {
  const sent = [200_000, 3, 70_000, 0, 5, 100_000].map((length, at) => Buffer.alloc(length, at))
  const copies: Buffer[] = []
  let last: Buffer | undefined
  const { call } = await serving(
    async function* ({ forEachMessage }) {
      await forEachMessage?.((message) => {
        last = message
        return copies.push(Buffer.from(message)) > 0
      })
      yield Buffer.alloc(0)
    },
    { streamed: new Set(['/a.B/C']) },
  )
  assert.equal((await call(Buffer.concat(sent.map((each) => framed(each)))).end()).status, '0')
  assert.deepEqual(copies, sent)
  assert.equal(last?.length, 0)
})

test("only a connection's first call widens the window, and the connection then allows fewer calls", async () => {
  async function* widening(call: GrpcCall) {
    if (call.path === '/a.B/Wide') call.widenWindow?.()
    yield call.message
  }
  const settingsAfter = async (...paths: readonly string[]) => {
    const { call, session } = await serving(widening, { limits: { calls: 80 } })
    for (const path of paths) await call(framed(Buffer.from('x')), path).next()
    return [session.remoteSettings.initialWindowSize, session.remoteSettings.maxConcurrentStreams]
  }
  assert.deepEqual(await settingsAfter('/a.B/Wide', '/a.B/C'), [512 * 1024, 10])
  assert.deepEqual(await settingsAfter('/a.B/C', '/a.B/Wide', '/a.B/C'), [65_535, 80])
})

test('the window stays narrow if another call began while the first one was being authorized', async () => {
  const second = Promise.withResolvers<void>()
  const { call, session } = await serving(async function* (each) {
    if (each.path === '/a.B/Wide') await second.promise.then(() => each.widenWindow?.())
    else second.resolve()
    yield each.message
  })
  const body = framed(Buffer.from('x'))
  await Promise.all([call(body, '/a.B/Wide').next(), call(body).next()])
  await call(body).next()
  assert.equal(session.remoteSettings.initialWindowSize, 65_535)
})

test('a call that is aborted while its client is not reading still ends with the status', async () => {
  const { call } = await serving(async function* ({ abort }) {
    abort?.(new GrpcError(GRPC_STATUS.resourceExhausted, 'evicted'))
    for (;;) yield Buffer.alloc(200_000)
  })
  assert.deepEqual(await call(framed(Buffer.from('x'))).end(), { status: '8', text: 'evicted' })
})

test('sendParts() writes one message, and resets a call whose client stops reading', async () => {
  const parts = [0, 15_995, 1, 600_000, 7].map((length, at) => Buffer.alloc(length, at))
  const clock = new ManualClock()
  const results: unknown[] = []
  async function* handler({ sendParts, metadata, signal }: GrpcCall) {
    results.push(await sendParts?.(parts, { signal, isUrgent: () => metadata('urgent') === 'true' }))
    yield Buffer.from('last')
  }
  const { call } = await serving(handler, { clock, streamed: new Set(['/a.B/C']), limits: { pingMs: 1e9 } })
  for (const urgent of ['false', 'true']) {
    const reading = call(Buffer.alloc(0), '/a.B/C', { urgent })
    assert.ok((await reading.next()).equals(Buffer.concat(parts)))
    assert.equal(String(await reading.next()), 'last')
  }
  await once(call(Buffer.alloc(0)).stream.pause(), 'response')
  await eventually('the stalled call is reset', () => {
    clock.advance(GRPC_WRITE_TIMEOUT_MS)
    assert.deepEqual(results, [true, true, false])
  })
})
