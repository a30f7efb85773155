/**
 * Connections without a completed handshake are tracked and timed out individually.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import { ManualClock } from '#base'
import { PendingConnections } from './pending-connections.ts'

test('an established connection stays open, even if a pending connection has the same client address and port', async () => {
  const clock = new ManualClock()
  const refused: Socket[] = []
  const pending = new PendingConnections({ timeoutMs: 1_000, clock, onRefused: (socket) => refused.push(socket) })
  const closers: (() => void)[] = []
  const listening = async () => {
    const server = createServer().listen(0, '127.0.0.1')
    await once(server, 'listening')
    return { server, port: (server.address() as AddressInfo).port }
  }
  const free = await listening()
  free.server.close()
  const localPort = free.port
  const accepted = async (): Promise<Socket> => {
    const { server, port } = await listening()
    const client = connect({ host: '127.0.0.1', port, localPort })
    const [[socket]] = await Promise.all([once(server, 'connection') as Promise<[Socket]>, once(client, 'connect')])
    closers.push(() => [client.destroy(), socket.destroy(), server.close()])
    pending.add(socket)
    return socket
  }
  try {
    const first = await accepted()
    const second = await accepted()
    assert.equal(second.remotePort, first.remotePort)
    const { remoteAddress, remotePort, localAddress } = first
    const wrapper = { remoteAddress, remotePort, localAddress, localPort: first.localPort } as Socket
    assert.equal(pending.markEstablished(wrapper), true)
    assert.equal(pending.markEstablished(first), false)
    const third = await accepted()
    assert.deepEqual([pending.markEstablished(third), pending.markEstablished(third)], [true, false])
    clock.advance(1_000)
    assert.deepEqual(refused, [second])
  } finally {
    for (const close of closers) close()
  }
})
