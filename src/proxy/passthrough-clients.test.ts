/**
 * Tests which clients of a TLS passthrough are evicted, and when they expire.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import { ManualClock } from '#base'
import {
  EVICTION_CANDIDATES,
  HALF_CLOSED_TIMEOUT_MS,
  PassthroughClient,
  PassthroughClients,
  UNPROVEN_TIMEOUT_MS,
} from './passthrough-clients.ts'

test('only what the destination does proves a client', async (t) => {
  const [clock, clients, closed] = [new ManualClock(), new PassthroughClients(), [] as string[]]
  const server = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1')
  t.after(() => void server.close())
  await once(server, 'listening')
  /** @param flights - the sizes of what the destination sends. The client replies to all but the last */
  async function open(name: string, flights: readonly number[], isClosed = false) {
    const far = connect({ host: '127.0.0.1', port: (server.address() as AddressInfo).port, allowHalfOpen: true })
    const socket: Socket = (await once(server, 'connection'))[0]
    for (const each of [far, socket]) {
      each.on('error', () => {})
      t.after(() => each.destroy())
    }
    const client = new PassthroughClient(socket, clock)
    client.onCut = () => closed.push(name)
    clients.add(client)
    for (const [at, bytes] of flights.entries()) {
      if (at > 0) await Promise.all([once(socket, 'data'), far.write('reply')])
      socket.write(Buffer.alloc(bytes))
    }
    if (isClosed) await once(socket.end(), 'finish')
    return { far, socket }
  }
  const expiredAfter = (ms: number) => {
    clients.expire(() => {})
    clock.advance(ms)
    clients.expire(() => {})
    return [...new Set(closed.splice(0))]
  }
  await open('established', [1_000, 200])
  await open('retried hello', [100, 1_000])
  await open('silent destination', [1_000, 0])
  for (let count = 2; count < EVICTION_CANDIDATES; count++) await open('hello', [1_000])
  assert.deepEqual([clients.evict(), clients.evict(), closed.splice(0)], [true, false, ['retried hello']])
  await open('rejected', [1_000, 24], true)
  await open('answered, then closed', [1_000, 200], true)
  const { far, socket } = await open('half-closed', [1_000, 200])
  assert.deepEqual(expiredAfter(UNPROVEN_TIMEOUT_MS), ['hello', 'rejected'])
  assert.deepEqual(expiredAfter(2 * UNPROVEN_TIMEOUT_MS), [])
  assert.deepEqual([clients.evict(), closed.splice(0)], [true, ['answered, then closed']])
  await once(socket.end(), 'finish')
  assert.deepEqual(expiredAfter(UNPROVEN_TIMEOUT_MS), [])
  await Promise.all([once(socket, 'data'), far.write('upload')])
  assert.equal(clients.evict(), false)
  assert.deepEqual(expiredAfter(HALF_CLOSED_TIMEOUT_MS), ['half-closed'])
  assert.deepEqual([clients.evict(), clients.size], [false, 2])
  for (let count = 0; count < EVICTION_CANDIDATES; count++) await open(`answered ${count}`, [500, 500])
  assert.deepEqual([clients.evict(), clients.evictAnswered(), clients.evictAnswered()], [false, true, false])
  assert.deepEqual(closed, ['answered 0'])
})
