/**
 * Peeking at the ClientHello of a real connection.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { test } from 'node:test'
import { connect } from 'node:tls'
import { peekOfferedProtocols } from './offered-protocols.ts'

test('a ClientHello is found after its first byte was read and pushed back', async (context) => {
  const server = createServer().listen(0, '127.0.0.1')
  context.after(() => server.close())
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const client = connect({ host: '127.0.0.1', port, servername: 'web', ALPNProtocols: ['h2'] }).on('error', () => {})
  context.after(() => client.destroy())
  const [socket] = await once(server, 'connection')
  context.after(() => socket.destroy())
  await once(socket, 'readable')
  socket.unshift(socket.read(1))
  const length = socket.readableLength
  let offered: unknown
  peekOfferedProtocols(socket, (alpn, sni) => {
    offered = [alpn, sni]
  })
  assert.deepEqual([offered, socket.readableLength], [[['h2'], 'web'], length])
})
