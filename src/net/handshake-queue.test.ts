/**
 * Tests the order in which waiting connections get their TLS handshake.
 */
import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { ManualClock } from '#base'
import { HandshakeQueue, MAX_HANDSHAKE_WAIT_MS } from './handshake-queue.ts'

function setUp() {
  const clock = new ManualClock()
  const queue = new HandshakeQueue(clock)
  const hellos: string[] = []
  const connect = (hello: string) => {
    const socket = new PassThrough()
    socket.write(hello)
    queue.add(socket, () => hellos.push(String(socket.read())))
    return socket
  }
  const started = async () => {
    for (let tick = 0; tick < 10; tick++) await setImmediate()
    return hellos.splice(0)
  }
  return { clock, queue, connect, started }
}

test('a paused queue starts only the allowed handshakes, newest first, and none for a client that has left', async () => {
  const { queue, connect, started } = setUp()
  queue.pause()
  const [first, , , last] = ['a', 'b', 'c', 'd'].map(connect)
  assert.deepEqual(await started(), [])
  first?.write(' and more')
  last?.destroy()
  queue.allowOne()
  assert.deepEqual(await started(), ['c'])
  queue.resume()
  assert.deepEqual(await started(), ['b', 'a and more'])
})

test('a patient client gets its handshake despite the pause', async () => {
  const { clock, queue, connect, started } = setUp()
  queue.pause()
  connect('a')
  await started()
  clock.advance(MAX_HANDSHAKE_WAIT_MS)
  assert.deepEqual(await started(), ['a'])
  queue.resume()
  assert.deepEqual(await started(), [])
})
