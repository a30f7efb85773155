/** Bytes between two real connections: whole, both ways at once, however slowly they are read, and how it ends. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { after, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { systemClock } from '#base'
import { Relay } from './relay.ts'

const server = createServer({ allowHalfOpen: true })
server.listen(0, '127.0.0.1')
await once(server, 'listening')
after(() => server.close())

/** Both ends of a connection. */
async function pair(): Promise<readonly [Socket, Socket]> {
  const accepted = once(server, 'connection')
  const near = connect({ port: (server.address() as AddressInfo).port, host: '127.0.0.1', allowHalfOpen: true })
  const [far]: Socket[] = await accepted
  assert.ok(far)
  for (const socket of [near, far]) socket.on('error', () => {})
  return [near, far]
}

async function relayed() {
  const [caller, client] = await pair()
  const [upstream, called] = await pair()
  return { caller, called, relay: new Relay(client, upstream, systemClock) }
}

/** Reads to the end, with a pause now and then. */
async function readSlowly(socket: Socket): Promise<Buffer> {
  const chunks: Buffer[] = []
  const iterator = socket.iterator({ destroyOnReturn: false })
  for await (const chunk of iterator) if (chunks.push(chunk) % 50 === 0) await delay(1)
  return Buffer.concat(chunks)
}

test('Relay passes on all bytes in order, both ways at once, to receivers that are slower than senders', async () => {
  const { caller, called, relay } = await relayed()
  const [asked, answered] = [randomBytes(20_000_000), randomBytes(30_000_000)]
  caller.end(asked)
  called.end(answered)
  const [atCalled, atCaller] = await Promise.all([readSlowly(called), readSlowly(caller)])
  assert.ok(atCalled.equals(asked) && atCaller.equals(answered))
  await relay.closed
})

test('Relay lets one side send on after the other has ended, and closes both once both have', async () => {
  const { caller, called, relay } = await relayed()
  caller.end('question')
  assert.equal(String(await readSlowly(called)), 'question')
  called.write('an ')
  await once(caller, 'data')
  called.end('answer')
  assert.equal(String(await readSlowly(caller)), 'answer')
  await relay.closed
})

test('Relay closes one side when the other breaks', async () => {
  const { caller, called, relay } = await relayed()
  caller.write('half a question')
  await once(called, 'data')
  const ended = once(called, 'end')
  caller.resetAndDestroy()
  await Promise.all([ended, relay.closed])
  called.destroy()
})

test('Relay passes on the end of a side that has ended while the other was still being connected', {
  timeout: 10_000,
}, async () => {
  const [caller, client] = await pair()
  caller.end()
  await once(client, 'end')
  const [upstream, called] = await pair()
  const relay = new Relay(client, upstream, systemClock, Buffer.from('question'))
  after(() => {
    for (const socket of [caller, client, upstream, called]) socket.destroy()
  })
  assert.equal(String(await readSlowly(called)), 'question')
  called.end('answer')
  assert.equal(String(await readSlowly(caller)), 'answer')
  await relay.closed
})

test('Relay passes on the first bytes and closes both sides where both have ended before', {
  timeout: 10_000,
}, async () => {
  const [caller, client] = await pair()
  const [upstream, called] = await pair()
  after(() => {
    for (const socket of [caller, client, upstream, called]) socket.destroy()
  })
  caller.end()
  called.end()
  await Promise.all([once(client, 'end'), once(upstream, 'end')])
  const { closed } = new Relay(client, upstream, systemClock, Buffer.from('question'))
  assert.equal(String(await readSlowly(called)), 'question')
  await closed
})
