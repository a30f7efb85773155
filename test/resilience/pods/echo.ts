/**
 * A server that responds to every HTTP request and every gRPC, WebSocket or TCP message with `<its pod's name>`.
 */
import { createServer as createHttpServer } from 'node:http'
import { createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2'
import { createServer as createTcpServer } from 'node:net'
import { hostname } from 'node:os'
import type { Duplex } from 'node:stream'
import { grpcMessage, PORTS, webSocketMessage, webSocketResponse } from './protocol.ts'

const NAME = `<${hostname()}>`
/** After SIGTERM, calls in progress have this long to finish. */
const SHUTDOWN_MS = 500

function respond(stream: Duplex, message: Buffer | string): void {
  stream.on('data', () => stream.write(message))
  stream.on('end', () => stream.end())
  stream.on('error', () => stream.destroy())
}

const http = createHttpServer((request, response) => request.resume().on('end', () => response.end(NAME)))
http.on('upgrade', ({ headers }, socket) => {
  socket.write(webSocketResponse(headers['sec-websocket-key']))
  respond(socket, webSocketMessage(NAME))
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
