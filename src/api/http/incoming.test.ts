/**
 * The signal of a request is aborted when the client disconnects, no matter when the signal is first accessed.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type Server, type ServerResponse } from 'node:http'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { type TestContext, test } from 'node:test'
import { systemClock } from '#base'
import { NodeHttpExchange } from './incoming.ts'

/** Opens a request that has no response yet. */
async function asked(
  context: TestContext,
): Promise<{ socket: Socket; response: ServerResponse; exchange: NodeHttpExchange }> {
  const server: Server = createServer()
  context.after(() => {
    server.closeAllConnections()
    server.close()
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1')
  socket.on('error', () => {})
  socket.write('GET / HTTP/1.1\r\nHost: h\r\n\r\n')
  const [request, response] = await once(server, 'request')
  const exchange = new NodeHttpExchange(request, response, {
    clock: systemClock,
    write: () => {},
    answeredBy: () => {},
  })
  return { socket, response, exchange }
}

test('the signal is aborted when the client disconnects before the response', async (context) => {
  const { socket, exchange } = await asked(context)
  const { signal } = exchange
  assert.equal(signal.aborted, false)
  socket.destroy()
  await once(signal, 'abort')
})

test('a signal first accessed after the client disconnected is already aborted', async (context) => {
  const { socket, response, exchange } = await asked(context)
  const gone = once(response, 'close')
  socket.destroy()
  await gone
  assert.equal(exchange.signal.aborted, true)
})

test('a signal first accessed after the response is not aborted', async (context) => {
  const { response, exchange } = await asked(context)
  const over = once(response, 'close')
  response.end('done')
  await over
  assert.equal(exchange.signal.aborted, false)
})
