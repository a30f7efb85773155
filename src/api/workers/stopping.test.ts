/**
 * Worker threads stop without failing a request, and recover or back off when they cannot reach the main thread.
 */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text as textOf } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { ManualClock, silentLogger } from '#base'
import { CACHE_ADMISSION_THRESHOLD } from '#cache'
import { eventually } from '../../../test/support/eventually.ts'
import { get, open, put } from '../http/testing/raw-client-fixture.ts'
import { MAIN_THREAD_CONNECT_TIMEOUT_MS, MainThreadConnector } from './main-link.ts'
import type { MessageFromWorker } from './messages.ts'
import { openAtWorker, serversWithWorkers } from './testing/fixture.ts'

const dnsPacket: { encode(packet: object): Buffer } = createRequire(import.meta.url)('dns-packet')
const serve = serversWithWorkers()
const NODES = get('/v1/catalog/nodes')

function recordingLog() {
  const warnings: string[] = []
  return { warnings, log: { ...silentLogger, warn: (message: string) => void warnings.push(message) } }
}

async function expectServed(port: number, connections: number): Promise<void> {
  for (let times = 0; times < connections; times++) {
    const { socket, ask } = await open(port)
    assert.match((await ask(NODES)).head, /200 OK/)
    socket.destroy()
  }
}

test('a stopped worker thread finishes blocking queries, sends Connection: close on keep-alive connections, and can restart', async () => {
  const { port, directory, readers, endpoints } = await serve(1)
  const idle = await openAtWorker(port, readers, NODES)
  const blocked = await openAtWorker(port, readers, NODES)
  await idle.ask(put('/v1/kv/drained', 'old'))
  const index = /X-Consul-Index: (\d+)/.exec((await idle.ask(get('/v1/kv/drained'))).head)?.[1]
  const waiting = endpoints.waiterSlots.taken
  const woken = blocked.ask(get(`/v1/kv/drained?raw&index=${index}`))
  await eventually('the query blocks', () => endpoints.waiterSlots.taken > waiting)
  readers.stop()
  assert.deepEqual([readers.count, readers.threads], [0, 1])
  assert.match((await idle.ask(put('/v1/kv/drained', 'new'))).head, /200 OK.*Connection: close/s)
  assert.equal((await woken).body, 'new')
  assert.match((await blocked.ask(get('/v1/catalog/services'))).head, /200 OK.*Connection: close/s)
  await eventually('the thread has exited', () => readers.threads === 0)
  assert.deepEqual([readers.sharedBytes, existsSync(join(directory, 'readers'))], [0, false])
  await expectServed(port, 8)
  await readers.start(1)
  ;(await openAtWorker(port, readers, NODES)).socket.destroy()
})

test('DNS queries that a worker thread has forwarded are answered although it stops', async () => {
  const { dnsPort, readers } = await serve(1)
  const clients = Array.from({ length: 16 }, () => createSocket('udp4'))
  await Promise.all(clients.map((client) => once(client.bind(0, '127.0.0.1'), 'listening')))
  const query = dnsPacket.encode({ id: 1, questions: [{ type: 'A', name: 'consul.service.consul' }] })
  const answers = clients.map((client) => once(client, 'message'))
  for (const client of clients) client.send(query, dnsPort, '127.0.0.1')
  // Let the queries go out before this thread can answer any.
  await new Promise(process.nextTick)
  readers.stop()
  await Promise.all(answers)
  for (const client of clients) client.close()
  await eventually('the thread has exited', () => readers.threads === 0)
})

test('a slow client gets the body that it requested, although the response changes while it is sent', async () => {
  const { port, readers } = await serve(1)
  const list = get('/v1/kv/slow/?recurse')
  const writer = await openAtWorker(port, readers, NODES)
  const fill = async (letter: string) => {
    for (let at = 0; at < 8; at++) await writer.ask(put(`/v1/kv/slow/${at}`, letter.repeat(510_000)))
    for (let times = 0; times < CACHE_ADMISSION_THRESHOLD; times++) await writer.ask(list)
    return (await writer.ask(list)).body
  }
  const slow = await openAtWorker(port, readers, NODES)
  const first = await fill('a')
  const before = readers.servedCount
  slow.socket.write(list)
  await eventually('the worker thread serves the request', () => readers.servedCount > before)
  await fill('b')
  assert.ok((await slow.next()).body === first, 'the body was overwritten')
  for (const { socket } of [writer, slow]) socket.destroy()
})

test('a removed socket is created again, and no connection fails', async () => {
  const { warnings, log } = recordingLog()
  const { port, directory, readers } = await serve(1, { log })
  const kept = await openAtWorker(port, readers, NODES)
  rmSync(join(directory, 'readers'), { recursive: true })
  await expectServed(port, 24)
  assert.deepEqual(warnings, ['the socket for worker threads is gone; creating it again'])
  assert.match((await kept.ask(get('/v1/catalog/services'))).head, /200 OK/)
  kept.socket.destroy()
  ;(await openAtWorker(port, readers, NODES)).socket.destroy()
})

test('another process that replaces the socket receives no request data', async () => {
  const { port, directory } = await serve(1)
  rmSync(join(directory, 'readers'), { recursive: true })
  mkdirSync(join(directory, 'readers'))
  let received = ''
  const impostor = createServer((socket) => {
    socket.on('error', () => {}).write('x'.repeat(32))
    socket.on('data', (chunk) => {
      received += chunk
    })
  }).listen(join(directory, 'readers', 'socket'))
  await once(impostor, 'listening')
  await expectServed(port, 24)
  impostor.close()
  rmSync(join(directory, 'readers'), { recursive: true, force: true })
  assert.ok(received !== '' && !received.includes('GET'), received)
})

test('worker threads stop before their connections exhaust the file descriptors, and do not restart immediately', async () => {
  const { warnings, log } = recordingLog()
  const { port, readers } = await serve(1, { log, fileLimit: 24 })
  const kept: Socket[] = []
  while (readers.count > 0) {
    const { socket, ask } = await open(port)
    assert.match((await ask(NODES)).head, /200 OK/)
    kept.push(socket)
  }
  assert.match(warnings.join(), /too many file descriptors/)
  for (const socket of kept) socket.destroy()
  await eventually('the thread has exited', () => readers.threads === 0)
  await readers.start(1)
  assert.equal(readers.count, 0)
  await expectServed(port, 8)
})

/**
 * Connects to a fake main thread that closes connections without reading them while `isFull()` is true, as libuv does
 * when it runs out of file descriptors.
 */
async function linkToFullServer(context: TestContext, isFull: () => boolean) {
  const directory = mkdtempSync(join(tmpdir(), 'hanse-test-'))
  const socket = { path: join(directory, 'socket'), secret: 'secret' }
  const main = createServer((each) => (isFull() ? each.destroy() : each.end(socket.secret).resume())).listen(
    socket.path,
  )
  const front = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1')
  await once(front, 'listening')
  const client = connect((front.address() as AddressInfo).port, '127.0.0.1')
  const accepted: Socket = (await once(front, 'connection'))[0]
  context.after(() => {
    for (const each of [client, accepted]) each.destroy()
    for (const server of [main, front]) server.close()
    rmSync(directory, { recursive: true, force: true })
  })
  const clock = new ManualClock()
  const posted: MessageFromWorker['kind'][] = []
  new MainThreadConnector(socket, clock, ({ kind }) => posted.push(kind)).open(accepted, 'line\n', () => {
    accepted.end('linked')
    return () => {}
  })
  await eventually('the failure is reported', () => posted.includes('unreachable'))
  return { client, clock, posted }
}

test('a connection waits while the process is out of file descriptors', async (context) => {
  let isFull = true
  const { client, clock } = await linkToFullServer(context, () => isFull)
  isFull = false
  await clock.advance(100)
  assert.equal(await textOf(client), 'linked')
})

test('a connection that cannot be forwarded in time gets status 503, and is reported', async (context) => {
  const { client, clock, posted } = await linkToFullServer(context, () => true)
  await clock.advance(MAIN_THREAD_CONNECT_TIMEOUT_MS)
  assert.match(await textOf(client), /^HTTP\/1.1 503 /)
  assert.ok(posted.includes('rejected'))
})
