/**
 * Tests relaying between two real connections: integrity, full duplex, slow readers, and closing.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { after, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { connect as connectTls, createServer as createTlsServer } from 'node:tls'
import { systemClock } from '#base'
import { ConnectionRelay } from './relay.ts'

const FULL_READ_BYTES = 65_536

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

/** Both ends of a TLS connection with a pre-shared key. */
async function tlsPair(): Promise<readonly [Socket, Socket]> {
  const [near, far] = await pair()
  const psk = randomBytes(32)
  const tlsServer = createTlsServer({ allowHalfOpen: true, pskCallback: () => psk })
  const accepted = once(tlsServer, 'secureConnection')
  tlsServer.emit('connection', far)
  const checkServerIdentity = () => undefined
  const secureNear = connectTls({ socket: near, pskCallback: () => ({ psk, identity: 'test' }), checkServerIdentity })
  const [secureFar]: Socket[] = await accepted
  assert.ok(secureFar)
  for (const socket of [secureNear, secureFar]) socket.on('error', () => {})
  return [secureNear, secureFar]
}

async function relayed(upstreamPair = pair) {
  const [caller, client] = await pair()
  const [upstream, called] = await upstreamPair()
  return { caller, client, called, relay: new ConnectionRelay(client, upstream, systemClock) }
}

/** Reads to the end, with a pause now and then. */
async function readSlowly(socket: Socket): Promise<Buffer> {
  const chunks: Buffer[] = []
  const iterator = socket.iterator({ destroyOnReturn: false })
  for await (const chunk of iterator) if (chunks.push(chunk) % 50 === 0) await delay(1)
  return Buffer.concat(chunks)
}

for (const [way, upstreamPair] of [
  ['plain', pair],
  ['TLS', tlsPair],
] as const) {
  test(`Relay forwards all bytes in order, in both directions at once, to slow receivers (${way})`, async () => {
    const { caller, called, relay } = await relayed(upstreamPair)
    const [asked, answered] = [randomBytes(20_000_000), randomBytes(30_000_000)]
    caller.end(asked)
    called.end(answered)
    const [atCalled, atCaller] = await Promise.all([readSlowly(called), readSlowly(caller)])
    assert.ok(atCalled.equals(asked) && atCaller.equals(answered))
    await relay.closed
  })

  test(`Relay frees full read buffers after forwarding them, without waiting for garbage collection (${way})`, async () => {
    const { caller, client, called, relay } = await relayed(upstreamPair)
    const full: Buffer[] = []
    client.on('data', (chunk: Buffer) => chunk.length === FULL_READ_BYTES && full.push(chunk))
    caller.end(Buffer.alloc(10_000_000))
    called.end()
    await Promise.all([readSlowly(called), readSlowly(caller), relay.closed])
    assert.deepEqual(new Set(full.map(({ buffer }) => buffer.byteLength)), new Set([0]))
  })
}

test('Relay keeps forwarding after a half-close, and closes once both sides have finished', async () => {
  const { caller, called, relay } = await relayed()
  caller.end('question')
  assert.equal(String(await readSlowly(called)), 'question')
  called.write('an ')
  await once(caller, 'data')
  called.end('answer')
  assert.equal(String(await readSlowly(caller)), 'answer')
  await relay.closed
})

test('Relay closes one side when the other is reset', async () => {
  const { caller, called, relay } = await relayed()
  caller.write('half a question')
  await once(called, 'data')
  const ended = once(called, 'end')
  caller.resetAndDestroy()
  await Promise.all([ended, relay.closed])
  called.destroy()
})

test('Relay forwards a half-close that arrived while the upstream was still connecting', {
  timeout: 10_000,
}, async () => {
  const [caller, client] = await pair()
  caller.end()
  await once(client, 'end')
  const [upstream, called] = await pair()
  const relay = new ConnectionRelay(client, upstream, systemClock, Buffer.from('question'))
  after(() => {
    for (const socket of [caller, client, upstream, called]) socket.destroy()
  })
  assert.equal(String(await readSlowly(called)), 'question')
  called.end('answer')
  assert.equal(String(await readSlowly(caller)), 'answer')
  await relay.closed
})

test('Relay forwards the initial bytes and closes if both sides have already half-closed', {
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
  const { closed } = new ConnectionRelay(client, upstream, systemClock, Buffer.from('question'))
  assert.equal(String(await readSlowly(called)), 'question')
  await closed
})
