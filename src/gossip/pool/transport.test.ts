/**
 * Tests a pool's sockets, using several loopback addresses.
 */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect } from 'node:net'
import { test } from 'node:test'
import { createCidrMatcher } from '#base'
import { GossipTransport } from './transport.ts'

test('traffic from outside the allowed networks is dropped before it is read', async () => {
  const taken: string[] = []
  const { promise: both, resolve } = Promise.withResolvers<void>()
  const take = (what: string) => {
    taken.push(what)
    if (taken.length === 2) resolve()
  }
  const transport = await GossipTransport.open(
    { pool: 'LAN', bindAddress: '127.0.0.1', bindPort: 0, allowed: createCidrMatcher(['127.0.0.1/32']) },
    {
      datagram: (_, address) => take(`datagram ${address}`),
      stream: (_, address) => take(`stream ${address.replace(/:\d+$/, '')}`),
    },
  )
  const udp = ['127.0.0.2', '127.0.0.1'].map((address) => ({ address, socket: createSocket('udp4') }))
  for (const { address, socket } of udp) {
    socket.bind(0, address)
    await once(socket, 'listening')
    socket.send('x', transport.port, '127.0.0.1')
  }
  const streams = ['127.0.0.2', '127.0.0.1'].map((localAddress) =>
    connect({ host: '127.0.0.1', port: transport.port, localAddress }),
  )
  await once(streams[0]!.resume(), 'close')
  await both
  assert.deepEqual(taken.sort(), ['datagram 127.0.0.1', 'stream 127.0.0.1'])
  for (const { socket } of udp) socket.close()
  for (const stream of streams) stream.destroy()
  transport.close()
})
