/**
 * RPC over real sockets: byte-exact recorded responses, the connection pool, cancellation and lost connections.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { after, test } from 'node:test'
import { errorCodeOf, HanseError, ManualClock } from '#base'
import { netError, UnknownMethodError } from './errors.ts'
import { encodeRequestHeader, RpcMessageReader } from './rpc-framing.ts'
import { RPC_MULTI_ALPN, RpcConnectionPool, type RpcPoolOptions } from './rpc-pool.ts'
import { type RpcHandler, serveRpcStream } from './rpc-server.ts'
import { YamuxSession } from './yamux-session.ts'

const open: (Server | Socket | RpcConnectionPool)[] = []
after(() => {
  for (const each of open) 'destroy' in each ? each.destroy() : each.close()
})

async function listen(onSocket: (socket: Socket) => void): Promise<number> {
  const server = createServer((socket) => {
    open.push(socket)
    socket.on('error', () => {})
    onSocket(socket)
  })
  open.push(server)
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  return (server.address() as AddressInfo).port
}

const remote = { address: '127.0.0.1', port: 1 }
const sessions: YamuxSession[] = []

/** Creates a pool whose only server uses `handler`, and records each dial. */
async function poolTo(handler: RpcHandler, more: Partial<RpcPoolOptions> = {}) {
  const port = await listen((socket) => {
    const onStream = (stream: Parameters<typeof serveRpcStream>[0]) => serveRpcStream(stream, handler, { remote })
    sessions.push(new YamuxSession(socket, { role: 'server', onStream }))
  })
  const dialled: string[] = []
  const dial = async (target: { node: string }, alpn: string) => {
    assert.equal(alpn, RPC_MULTI_ALPN)
    dialled.push(target.node)
    const socket = connect(port, '127.0.0.1')
    await once(socket, 'connect')
    return socket
  }
  const pool = new RpcConnectionPool({ dial, ...more })
  open.push(pool)
  return { pool, dialled }
}

const target = { datacenter: 'dc1', node: 's1' }
const body = Buffer.from([0x80])
const echo: RpcHandler = async (call) => call.body

interface Call {
  readonly method: string
  readonly request_hex: string
  readonly response_hex: string
  readonly response: readonly [{ readonly Error: string }?, ...unknown[]]
}
const vectors: { vectors: readonly { name: string; first_byte?: string; calls?: readonly Call[] }[] } = JSON.parse(
  readFileSync(new URL('../../test/vectors/rpc-direct-plaintext.json', import.meta.url), 'utf8'),
)

/** Responds like the recorded server: with its reply bytes, or with the same kind of error. */
function recorded(call: Call): Buffer {
  const text = call.response[0]?.Error ?? ''
  if (text.startsWith("rpc: can't find service")) throw new UnknownMethodError(call.method, 'service')
  if (text.startsWith("rpc: can't find method")) throw new UnknownMethodError(call.method, 'method')
  if (text.startsWith('codec.decoder')) throw new HanseError('MSGPACK_TYPE', { status: 400, message: () => text }, {})
  if (text !== '') throw new Error(text)
  const reader = new RpcMessageReader()
  reader.push(Buffer.from(call.response_hex, 'hex'))
  return reader.next()?.body ?? Buffer.alloc(0)
}

test('serveRpcStream() reproduces the recorded responses byte for byte, and closes where the recorded server did', async () => {
  for (const vector of vectors.vectors) {
    const calls = vector.calls ?? []
    const left = [...calls]
    const port = await listen((socket) =>
      serveRpcStream(socket, async (call) => recorded(left.find((each) => each.method === call.method) ?? left[0]!), {
        remote,
      }),
    )
    const socket = connect(port, '127.0.0.1').setMaxListeners(0)
    for (const call of calls) {
      left.splice(0, left.length, call)
      const expected = Buffer.from(call.response_hex, 'hex')
      socket.write(Buffer.from(call.request_hex, 'hex'))
      const got: Buffer[] = []
      for (let bytes = 0; bytes < Math.max(expected.length, 1);) {
        const [chunk] = await Promise.race([once(socket, 'data'), once(socket, 'end')])
        if (chunk === undefined) break
        got.push(chunk)
        bytes += chunk.length
      }
      assert.equal(Buffer.concat(got).toString('hex'), call.response_hex, `${vector.name}: ${call.method}`)
    }
    socket.destroy()
  }
})

test('serveRpcStream() aborts the running call when the client disconnects', async () => {
  const arrived = Promise.withResolvers<void>()
  const aborted = Promise.withResolvers<unknown>()
  const handler: RpcHandler = ({ signal }) =>
    new Promise((_, reject) => {
      arrived.resolve()
      signal.addEventListener('abort', () => {
        aborted.resolve(signal.reason)
        reject(signal.reason)
      })
    })
  const { pool } = await poolTo(handler)
  const controller = new AbortController()
  const call = pool.call({ target, method: 'Test.Wait', body, signal: controller.signal })
  const refused = assert.rejects(call, { code: 'RPC_ABORTED' })
  await arrived.promise
  controller.abort()
  await refused
  assert.equal(errorCodeOf(await aborted.promise), 'RPC_CLIENT_GONE')
})

test('serveRpcStream() responds to an oversized body with an error and closes', async () => {
  const port = await listen((socket) => serveRpcStream(socket, echo, { remote, maxBodyBytes: 100 }))
  const socket = connect(port, '127.0.0.1')
  socket.write(
    Buffer.concat([encodeRequestHeader({ seq: 7, method: 'A.B' }), Buffer.from('da0400', 'hex'), Buffer.alloc(500)]),
  )
  const chunks: Buffer[] = []
  for await (const chunk of socket) chunks.push(chunk)
  assert.match(Buffer.concat(chunks).toString('latin1'), /rpc: message is above the limit of 100 bytes/)
})

test('RpcConnectionPool multiplexes concurrent calls on one connection, and reuses idle streams', async () => {
  let most = 0
  let now = 0
  const { pool, dialled } = await poolTo(async (call) => {
    most = Math.max(most, ++now)
    await new Promise((resolve) => setImmediate(resolve))
    now--
    return call.body
  })
  for (let round = 0; round < 3; round++) {
    const replies = await Promise.all(
      Array.from({ length: 100 }, (_, n) => pool.call({ target, method: 'A.B', body: Buffer.from([n]) })),
    )
    assert.deepEqual(
      replies.map((reply) => reply[0]),
      Array.from({ length: 100 }, (_, n) => n),
    )
  }
  assert.deepEqual(dialled, ['s1'])
  assert.ok(most > 1)
})

test('RpcConnectionPool carries big bodies both ways', async () => {
  const { pool } = await poolTo(echo)
  const bytes = Buffer.alloc(3_000_005, 'z')
  bytes[0] = 0xdb
  bytes.writeUInt32BE(3_000_000, 1)
  assert.ok((await pool.call({ target, method: 'A.B', body: bytes })).equals(bytes))
})

test('RpcConnectionPool throws the remote error text as it is, and the next call works', async () => {
  const { pool, dialled } = await poolTo(async (call) => {
    if (call.method === 'Bad.Call') throw new Error('Permission denied: token lacks "ünicode"')
    return call.body
  })
  for (const method of ['Bad.Call', 'Bad.Call']) {
    const error: unknown = await pool.call({ target, method, body }).catch((thrown: unknown) => thrown)
    assert.ok(netError.is(error, 'RPC_REMOTE'))
    assert.equal(error.message, 'Permission denied: token lacks "ünicode"')
  }
  assert.ok((await pool.call({ target, method: 'Good.Call', body })).equals(body))
  assert.equal(dialled.length, 1)
})

test('RpcConnectionPool redials after the connection dies, and the error names the interrupted call', async () => {
  const arrived = Promise.withResolvers<void>()
  let hang = true
  const { pool, dialled } = await poolTo((call) => {
    arrived.resolve()
    return hang ? new Promise(() => {}) : Promise.resolve(call.body)
  })
  const call = pool.call({ target, method: 'A.B', body })
  const rejected = assert.rejects(call, { code: 'RPC_CLOSED', message: /"A\.B" on "s1\.dc1".*EOF$/ })
  await arrived.promise
  sessions.at(-1)?.destroy(new Error('killed'))
  await rejected
  hang = false
  assert.ok((await pool.call({ target, method: 'A.B', body })).equals(body))
  assert.equal(dialled.length, 2)
})

test('RpcConnectionPool times out and cancels a call, and aborts a dial that has no waiters', async () => {
  const clock = new ManualClock()
  const { pool } = await poolTo(() => new Promise(() => {}), { clock })
  const call = pool.call({ target, method: 'A.B', body, timeoutMs: 500 })
  clock.advance(500)
  await assert.rejects(call, { code: 'RPC_TIMEOUT', message: 'cannot call "A.B" on "s1.dc1": no reply in 500 ms' })
  const given = Promise.withResolvers<void>()
  const dialless = new RpcConnectionPool({
    dial: (_target, _alpn, signal) => new Promise(() => signal.addEventListener('abort', () => given.resolve())),
  })
  open.push(dialless)
  const controller = new AbortController()
  const waiting = dialless.call({ target, method: 'A.B', body, signal: controller.signal })
  controller.abort()
  await assert.rejects(waiting, { code: 'RPC_ABORTED' })
  await given.promise
  assert.equal(dialless.connectionCount, 0)
})

test('RpcConnectionPool opens another connection when one is full, and reserves the last for internal calls', async () => {
  const waiting: (() => void)[] = []
  const { pool, dialled } = await poolTo(
    (call) =>
      call.method === 'A.Wait' ? new Promise((resolve) => waiting.push(() => resolve(call.body))) : echo(call),
    { limits: { connectionsPerTarget: 2, callsPerConnection: 3 } },
  )
  const waits = Array.from({ length: 6 }, () => pool.call({ target, method: 'A.Wait', body }))
  await assert.rejects(pool.call({ target, method: 'A.B', body }), {
    code: 'RPC_CALLS_FULL',
    message: 'cannot call "s1.dc1": limit of 6 concurrent calls is reached',
  })
  assert.ok((await pool.call({ target, method: 'Status.Ping', body, own: true })).equals(body))
  assert.equal(dialled.length, 3)
  while (waiting.length < 6) await new Promise(setImmediate)
  for (const answer of waiting) answer()
  await Promise.all(waits)
  assert.ok((await pool.call({ target, method: 'A.B', body })).equals(body))
  assert.equal(dialled.length, 3)
  pool.drop(target)
  assert.equal(pool.connectionCount, 0)
})

test('RpcConnectionPool evicts the least recently used idle connection for a new one', async () => {
  const clock = new ManualClock()
  const { pool, dialled } = await poolTo((call) => (call.method === 'A.Wait' ? new Promise(() => {}) : echo(call)), {
    clock,
    limits: { connections: 2 },
  })
  const call = async (node: string) => {
    clock.advance(1)
    await pool.call({ target: { ...target, node }, method: 'A.B', body })
  }
  for (const node of ['s1', 's2', 's1', 's3', 's1', 's2']) await call(node)
  assert.deepEqual(dialled, ['s1', 's2', 's3', 's2'])
  const busy = ['s1', 's2'].map((node) =>
    assert.rejects(pool.call({ target: { ...target, node }, method: 'A.Wait', body }), { code: 'RPC_CLOSED' }),
  )
  await assert.rejects(call('s3'), { code: 'RPC_POOL_FULL' })
  await new Promise(setImmediate)
  pool.close()
  await Promise.all(busy)
})

test('RpcConnectionPool closes idle connections, and propagates dial errors', async () => {
  const clock = new ManualClock()
  const { pool } = await poolTo(echo, { clock })
  await pool.call({ target, method: 'A.B', body })
  clock.advance(200_000)
  assert.equal(pool.connectionCount, 0)
  const failing = new RpcConnectionPool({ dial: () => Promise.reject(new Error('no gateway')) })
  open.push(failing)
  await assert.rejects(failing.call({ target, method: 'A.B', body }), /no gateway/)
  assert.equal(failing.connectionCount, 0)
  failing.close()
  await assert.rejects(failing.call({ target, method: 'A.B', body }), { code: 'RPC_POOL_CLOSED' })
})

for (const { name, waitsWhileBusy, busyMs, failsAtMs } of [
  { name: 'a timeout ignores the replies to other calls', waitsWhileBusy: false, busyMs: 5_000, failsAtMs: 3_000 },
  { name: 'a call can wait until its connection is silent', waitsWhileBusy: true, busyMs: 5_000, failsAtMs: 13_000 },
  { name: 'a call does not wait for a silent connection', waitsWhileBusy: true, busyMs: 0, failsAtMs: 3_000 },
  { name: 'a busy peer cannot make a call wait forever', waitsWhileBusy: true, busyMs: 99_000, failsAtMs: 63_000 },
]) {
  test(`RpcConnectionPool: ${name}`, async () => {
    const clock = new ManualClock(0)
    const { pool } = await poolTo(async (call) => (call.method === 'A.Echo' ? call.body : new Promise(() => {})), {
      clock,
    })
    let failure: unknown
    pool.call({ target, method: 'A.Wait', body, timeoutMs: 3_000, waitsWhileBusy }).catch((error) => {
      failure = error
    })
    while (!failure && clock.nowMs() <= failsAtMs) {
      if (clock.nowMs() <= busyMs) await pool.call({ target, method: 'A.Echo', body })
      clock.advance(1_000)
      await new Promise(setImmediate)
    }
    assert.deepEqual([errorCodeOf(failure), clock.nowMs()], ['RPC_TIMEOUT', failsAtMs])
  })
}
