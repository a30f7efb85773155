/**
 * The called application of the benchmark `failures`. It serves every kind of call, and responds with its name. Before
 * it responds, it appends the call's ID to a file, which outlasts a crash.
 *
 * Arguments: its name, and the file. It reads a `Fault` from standard input, and prints `applied` once that is in effect.
 */
import { once } from 'node:events'
import { openSync, writeSync } from 'node:fs'
import { createServer as createHttpServer } from 'node:http'
import { createServer as createHttp2Server, type ServerHttp2Session, type ServerHttp2Stream } from 'node:http2'
import { createServer, Server, type Socket } from 'node:net'
import { createInterface } from 'node:readline'
import { grpcFrame, KINDS, type Protocol } from './kinds.ts'

/**
 * - `stop-listening`: refuses new connections, and closes each open one after its next response.
 * - `shut-down`: also closes idle connections at once, and sends GOAWAY.
 * - `answer-503`: fails every request, with UNAVAILABLE for gRPC.
 */
export type Fault = 'stop-listening' | 'shut-down' | 'answer-503'

const WORK_MS = 20
const [name = '', file = ''] = process.argv.slice(2)
const arrivals = openSync(file, 'a')
const sessions = new Set<ServerHttp2Session>()
const idleSockets = new Set<Socket>()
const ignore = () => undefined
let [isClosing, isFailing] = [false, false]

function receive(id: unknown, respond: () => void): void {
  writeSync(arrivals, `${id} ${name}\n`)
  setTimeout(respond, WORK_MS)
}

const serveHttp = () =>
  createHttpServer({ keepAliveTimeout: 0 }, (request, response) =>
    receive(request.resume().headers['x-call'], () => {
      response.writeHead(isFailing ? 503 : 200, isClosing ? { connection: 'close' } : {}).end(name)
    }),
  )

function respondOn(stream: ServerHttp2Stream, isGrpc: boolean): void {
  if (stream.destroyed || stream.closed) return
  const grpc = { 'content-type': 'application/grpc' }
  if (!isGrpc) {
    stream.respond({ ':status': isFailing ? 503 : 200 })
    stream.end(name)
  } else if (isFailing) stream.respond({ ...grpc, 'grpc-status': 14 }, { endStream: true })
  else {
    stream.respond(grpc, { waitForTrailers: true })
    stream.once('wantTrailers', () => stream.sendTrailers({ 'grpc-status': 0 })).end(grpcFrame(name))
  }
  if (isClosing) stream.session?.close()
}

const serveHttp2 = (isGrpc: boolean) =>
  createHttp2Server()
    .on('session', (session) => sessions.add(session.on('close', () => sessions.delete(session))))
    .on('stream', (stream: ServerHttp2Stream, headers) => {
      stream.on('error', ignore).resume()
      receive(headers['x-call'], () => respondOn(stream, isGrpc))
    })

const serveTcp = () =>
  createServer((socket) => {
    socket.on('error', ignore).on('close', () => idleSockets.delete(socket))
    socket.on('data', (id) => {
      idleSockets.delete(socket)
      receive(id, () => {
        if (isClosing) socket.end(name)
        else if (socket.write(name)) idleSockets.add(socket)
      })
    })
  })

const SERVERS: Readonly<Record<Protocol, () => Server>> = {
  get: serveHttp,
  post: serveHttp,
  http2: () => serveHttp2(false),
  grpc: () => serveHttp2(true),
  tcp: serveTcp,
}
const servers = KINDS.map(({ protocol, port }) => SERVERS[protocol]().listen(port, '0.0.0.0'))
await Promise.all(servers.map((server) => once(server, 'listening')))
process.stdout.write('listening\n')

for await (const fault of createInterface(process.stdin)) {
  isFailing = fault === 'answer-503'
  isClosing = !isFailing
  // The close() of an HTTP server would also close its idle connections.
  if (fault === 'stop-listening') for (const server of servers) Server.prototype.close.call(server)
  if (fault === 'shut-down') {
    for (const each of [...servers, ...sessions]) each.close()
    for (const socket of idleSockets) socket.end()
  }
  process.stdout.write('applied\n')
}
process.exit()
