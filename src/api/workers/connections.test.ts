/**
 * Connections forwarded by worker threads are fully released however they close, and worker threads start, restart and
 * stop with the server.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text as textOf } from 'node:stream/consumers'
import { test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { Worker } from 'node:worker_threads'
import { createCertificate, createCertificateAuthority } from '#codec'
import { get, open, put } from '../http/testing/raw-client-fixture.ts'
import type { MessageToWorker } from './messages.ts'
import { openAtWorker, serversWithWorkers } from './testing/fixture.ts'

const serve = serversWithWorkers()

/** Counts the open file descriptors of this process. */
const openFiles = () => readdirSync('/proc/self/fd').length

test('a connection closed by the server holds no descriptor in any thread, even if the client never closes it', async () => {
  const { port, readers } = await serve(1, { limits: { headersTimeoutMs: 200 } })
  const { socket } = await openAtWorker(port, readers, get('/v1/catalog/nodes'))
  socket.destroy()
  const before = openFiles()
  for (const text of ['', 'no request\r\n\r\n']) {
    const silent = Array.from({ length: 16 }, () => connect({ port, host: '127.0.0.1', allowHalfOpen: true }))
    for (const each of silent) {
      each.on('error', () => {})
      if (text !== '') each.write(text)
    }
    await Promise.all(silent.map((each) => once(each.resume(), 'end')))
    while (openFiles() > before + silent.length + 2) await new Promise((resolve) => setTimeout(resolve, 50))
    for (const each of silent) each.destroy()
  }
  assert.ok(openFiles() <= before + 2)
})

test('a write in progress during shutdown gets its response, on any thread', async () => {
  const { port, close } = await serve(2)
  const connections = await Promise.all(Array.from({ length: 8 }, () => open(port)))
  const request = put('/v1/kv/late', 'x'.repeat(1_000))
  for (const { ask, socket } of connections) {
    await ask(get('/v1/catalog/nodes'))
    socket.write(request.slice(0, 500))
  }
  await new Promise((resolve) => setTimeout(resolve, 50))
  const closed = close()
  // Longer than the grace period for reads.
  await new Promise((resolve) => setTimeout(resolve, 1_000))
  const answers = await Promise.all(connections.map(({ ask }) => ask(request.slice(500))))
  assert.deepEqual(new Set(answers.map(({ body }) => body)), new Set(['true']))
  await closed
})

test('all threads share one copy of a response body, regardless of client count and request headers', async (context) => {
  const bodies = new Set<number>()
  const original = Worker.prototype.postMessage
  context.mock.method(Worker.prototype, 'postMessage', function (this: Worker, message: MessageToWorker) {
    if (message.kind === 'answered' && message.shared !== undefined) bodies.add(message.shared.offset)
    original.call(this, message)
  })
  const { port } = await serve(2)
  const connections = await Promise.all(Array.from({ length: 8 }, () => open(port)))
  for (let times = 0; times < 3; times++) {
    await Promise.all(connections.map(({ ask }, at) => ask(get('/v1/catalog/services', `X-Client: ${at % 4}\r\n`))))
  }
  for (const { socket } of connections) socket.destroy()
  assert.equal(bodies.size, 1)
})

function anyTls() {
  const { certPem: cert, keyPem: key } = createCertificate({ ca: createCertificateAuthority(), commonName: 'server' })
  return { cert, key, requestCert: false, rejectUnauthorized: false }
}

test('an HTTPS client that half-closes after its request gets the response from any thread', async () => {
  const { port } = await serve(2, { tls: anyTls() })
  for (let times = 0; times < 16; times++) {
    const socket = connectTls({ port, host: '127.0.0.1', rejectUnauthorized: false })
    await once(socket, 'secureConnect')
    assert.match(await textOf(socket.end(get('/v1/catalog/nodes'))), /200 OK/)
  }
})

test('an HTTPS connection that the client closes without a request is closed immediately', {
  timeout: 120_000,
}, async () => {
  // The server's timeouts outlast the test, so only the client's close can end a connection.
  const { port } = await serve(2, { tls: anyTls(), handshakeTimeoutMs: 240_000, limits: { headersTimeoutMs: 240_000 } })
  for (let times = 0; times < 16; times++) {
    const socket = connectTls({ port, host: '127.0.0.1', rejectUnauthorized: false })
    await once(socket, 'secureConnect')
    assert.equal(await textOf(socket.end()), '')
  }
})

test('no thread times out a TLS handshake when the timeout is 0', async () => {
  const { port } = await serve(2, { tls: anyTls(), handshakeTimeoutMs: 0 })
  for (let times = 0; times < 16; times++) {
    const socket = connectTls({ port, host: '127.0.0.1', rejectUnauthorized: false })
    socket.write(get('/v1/catalog/nodes', 'Connection: close\r\n'))
    assert.match(await textOf(socket), /200 OK/)
  }
})

test('connections from one client port to two server addresses count as two in any thread', async () => {
  const { port } = await serve(2, { secondHost: '127.0.0.2', maxConnectionsPerClient: 1 })
  for (let client = 10; client < 26; client++) {
    const from = { port, localAddress: `127.0.0.${client}`, localPort: port }
    const sockets = ['127.0.0.1', '127.0.0.2'].map((host) => connect({ ...from, host }))
    await Promise.all(sockets.map((socket) => once(socket, 'connect')))
    // By the time later clients get responses, the main thread has usually been notified of both connections.
    for (let times = 0; times < 3; times++) {
      const later = connect({ port, host: '127.0.0.1' })
      await textOf(later.end(get('/v1/catalog/nodes')))
    }
    const statuses: string[] = []
    for (const socket of sockets) {
      socket.write(get('/v1/catalog/nodes'))
      statuses.push(String(await once(socket, 'data')).slice(9, 12))
    }
    for (const socket of sockets) socket.destroy()
    assert.deepEqual(statuses, ['200', '429'])
  }
})

test('a thread that dies is replaced', async () => {
  const threads: Worker[] = []
  const onThread = (thread: Worker) => threads.push(thread)
  process.on('worker', onThread)
  const { port, readers } = await serve(1)
  process.off('worker', onThread)
  const { socket } = await openAtWorker(port, readers, get('/v1/catalog/nodes'))
  await Promise.all([once(socket, 'close'), threads[0]?.terminate()])
  assert.equal(readers.count, 0)
  await openAtWorker(port, readers, get('/v1/catalog/nodes'))
})

test('worker threads reach the main thread through a private socket, and leave no file behind', async () => {
  const { directory, close } = await serve(1)
  assert.equal(statSync(join(directory, 'readers')).mode & 0o777, 0o700)
  // Behave like a worker thread whose client disconnected immediately.
  await once(
    connect({ path: join(directory, 'readers', 'socket'), allowHalfOpen: true })
      .end()
      .resume(),
    'end',
  )
  await close()
  assert.equal(existsSync(directory), false)
})

test('the socket falls back from the data directory to the temporary directory, and if both fail only the main thread serves', async (context) => {
  const temporary = mkdtempSync(join(tmpdir(), 'hanse-test-'))
  const tooLong = join(temporary, 'x'.repeat(100))
  mkdirSync(tooLong)
  const before = process.env.TMPDIR
  context.after(() => {
    if (before === undefined) delete process.env.TMPDIR
    else process.env.TMPDIR = before
    rmSync(temporary, { recursive: true })
  })
  for (const [parent, count] of [
    [temporary, 1],
    [tooLong, 0],
  ] as const) {
    process.env.TMPDIR = parent
    const { port, readers } = await serve(1, { directory: tooLong })
    assert.equal(readers.count, count)
    const { ask, socket } = await open(port)
    assert.match((await ask(get('/v1/catalog/nodes'))).head, /200 OK/)
    socket.destroy()
  }
})
