/**
 * Applications that echo a TCP connection, a WebSocket or a gRPC stream, and the clients that hold one open.
 */
import assert from 'node:assert/strict'
import { createServer as createHttpServer } from 'node:http'
import { connect as connectHttp2, createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2'
import type { Server, Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { echoApplication, GREETING } from './held-connection.ts'

export const STREAM_PROTOCOLS = ['tcp', 'http', 'grpc'] as const
export type StreamProtocol = (typeof STREAM_PROTOCOLS)[number]
export const MESSAGE = Buffer.from([0, 0, 0, 0, 1, 65])

const ignore = () => undefined
const echo = (stream: Duplex) => stream.on('error', ignore).pipe(stream)

/** The HTTP application responds to an ordinary request with its headers and its own port. */
export const STREAM_APPLICATIONS: Readonly<Record<StreamProtocol, () => Server>> = {
  tcp: echoApplication,
  http: () =>
    createHttpServer(({ headers, socket }, response) =>
      response.end(JSON.stringify({ ...headers, port: socket.localPort })),
    ).on('upgrade', (_, socket) => {
      socket.write('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n')
      echo(socket)
    }),
  grpc: () =>
    createHttp2Server().on('stream', (stream: ServerHttp2Stream) => {
      stream.respond({ ':status': 200, 'content-type': 'application/grpc' })
      echo(stream)
    }),
}

/** Returns a function that starts another gRPC stream on the connection. */
export function grpcChannel(socket: Socket): () => Duplex {
  const session = connectHttp2('https://test', { createConnection: () => socket }).on('error', ignore)
  return () =>
    session.request({ ':method': 'POST', ':path': '/chat/Say', 'content-type': 'application/grpc' }).on('error', ignore)
}

/** Starts a stream on a new connection. */
export async function startStream(protocol: StreamProtocol, socket: Socket): Promise<Duplex> {
  socket.on('error', ignore)
  if (protocol === 'grpc') return grpcChannel(socket)()
  if (protocol === 'http')
    socket.write('GET /chat HTTP/1.1\r\nHost: test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n')
  assert.match(String(await nextData(socket)), protocol === 'tcp' ? new RegExp(GREETING) : /^HTTP\/1.1 101/)
  return socket
}

export const hasEnded = (stream: Duplex) => stream.readableEnded || stream.destroyed

/** Resolves to undefined if the stream ends first. */
export const nextData = (stream: Duplex) =>
  new Promise<unknown>((resolve) => {
    const settle = (data: unknown) => {
      stream.off('end', settle).off('close', settle)
      resolve(data)
    }
    if (hasEnded(stream)) resolve(undefined)
    else stream.once('data', settle).on('end', settle).on('close', settle)
  })

export async function assertEchoes(stream: Duplex): Promise<void> {
  stream.write(MESSAGE)
  assert.deepEqual(await nextData(stream), MESSAGE)
}
