/**
 * A server that responds to every HTTP request and every gRPC, WebSocket or TCP message with `<its pod's name>`.
 */
import { createHash } from 'node:crypto'
import { createServer as createHttpServer } from 'node:http'
import { createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2'
import { createServer as createTcpServer } from 'node:net'
import { hostname } from 'node:os'
import type { Duplex } from 'node:stream'
import { grpcMessage, PORTS } from './protocol.ts'

const NAME = `<${hostname()}>`
/** RFC 6455 §1.3. */
const WEBSOCKET_GUID = '258EAFA5-E914-47DA-95CA-C5AB0DC85B11'
/** After SIGTERM, calls in progress have this long to finish. */
const SHUTDOWN_MS = 500

function respond(stream: Duplex, message: Buffer | string): void {
  stream.on('data', () => stream.write(message))
  stream.on('end', () => stream.end())
  stream.on('error', () => stream.destroy())
}

const http = createHttpServer((request, response) => request.resume().on('end', () => response.end(NAME)))
http.on('upgrade', ({ headers }, socket) => {
  const accept = createHash('sha1').update(`${headers['sec-websocket-key']}${WEBSOCKET_GUID}`).digest('base64')
  socket.write(
    `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: ${accept}\r\n\r\n`,
  )
  respond(socket, Buffer.from([0x81, NAME.length, ...Buffer.from(NAME)]))
})

const grpc = createHttp2Server().on('stream', (stream: ServerHttp2Stream) => {
  respond(stream, grpcMessage(NAME))
  if (stream.closed) return
  stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true })
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
})

const tcp = createTcpServer((socket) => respond(socket, NAME))
const servers = [tcp.listen(PORTS.tcp), grpc.listen(PORTS.grpc), http.listen(PORTS.http)]

process.on('SIGTERM', () => {
  for (const server of servers) server.close()
  setTimeout(() => process.exit(), SHUTDOWN_MS)
})
