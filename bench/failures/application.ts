/**
 * The called application of the benchmark `failures`. It serves every kind of call, and responds with its name. Before
 * it responds, it appends the call's ID to a file, which outlasts a crash.
 *
 * Arguments: its name, and the file. It reads a `Fault` from standard input, and prints `applied` once that is in effect.
 */
import { once } from 'node:events'
import { openSync, writeSync } from 'node:fs'
import { createServer as createHttpServer, type IncomingHttpHeaders } from 'node:http'
import { createServer as createHttp2Server, type ServerHttp2Session, type ServerHttp2Stream } from 'node:http2'
import { flushCompileCache } from 'node:module'
import { createServer, Server, type Socket } from 'node:net'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { grpcFrame, KINDS, type Protocol } from './kinds.ts'

/**
 * - `stop-listening`: refuses new connections, and closes each open one after its next response.
 * - `shut-down`: also closes idle connections at once, sends GOAWAY, and exits after its last response.
 * - `answer-503`: fails every request, with UNAVAILABLE for gRPC.
 */
export type Fault = 'stop-listening' | 'shut-down' | 'answer-503'

const WORK_MS = 20
/** The headers with which proxies report that a request has not reached an application. */
const MARKS = { 'x-hanse-refused': 'connection', 'x-hanse-unsent': 'connection' }
const [name = '', file = ''] = process.argv.slice(2)
const arrivals = openSync(file, 'a')
const sessions = new Set<ServerHttp2Session>()
const idleSockets = new Set<Socket>()
const ignore = () => undefined
let [isClosing, isFailing] = [false, false]

function receive(id: unknown, respond: () => void, body?: Readable): void {
  writeSync(arrivals, `${id} ${name}\n`)
  const work = () => setTimeout(respond, WORK_MS)
  if (body) body.on('error', ignore).once('end', work).resume()
  else work()
}

const bodyFor = (headers: IncomingHttpHeaders) => name.padEnd(Number(headers['x-download'] ?? 0))
const marksFor = (headers: IncomingHttpHeaders) => (headers['x-marks'] ? MARKS : {})

const serveHttp = () =>
  createHttpServer({ keepAliveTimeout: 0 }, (request, response) => {
    const { headers } = request
    const respond = () =>
      response
        .writeHead(isFailing ? 503 : 200, { ...marksFor(headers), ...(isClosing && { connection: 'close' }) })
        .end(bodyFor(headers))
    receive(headers['x-call'], respond, request)
  })

function respondOn(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, isGrpc: boolean): void {
  if (stream.destroyed || stream.closed) return
  const grpc = { ...marksFor(headers), 'content-type': 'application/grpc' }
  if (!isGrpc) {
    stream.respond({ ...marksFor(headers), ':status': isFailing ? 503 : 200 })
    stream.end(bodyFor(headers))
  } else if (isFailing) stream.respond({ ...grpc, 'grpc-status': 14 }, { endStream: true })
  else {
    stream.respond(grpc, { waitForTrailers: true })
    stream.once('wantTrailers', () => stream.sendTrailers({ 'grpc-status': 0 })).end(grpcFrame(bodyFor(headers)))
  }
  if (isClosing) stream.session?.close()
}

const serveHttp2 = (isGrpc: boolean) =>
  createHttp2Server({ maxSessionMemory: 100 })
    .on('session', (session) => sessions.add(session.on('close', () => sessions.delete(session))))
    .on('stream', (stream: ServerHttp2Stream, headers) => {
      receive(headers['x-call'], () => respondOn(stream, headers, isGrpc), stream)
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
// A killed process does not save the cache, without which every start would strip the types again.
flushCompileCache()

function apply(fault: string): void {
  isFailing = fault === 'answer-503'
  isClosing = !isFailing
  // The close() of an HTTP server would also close its idle connections.
  if (fault === 'stop-listening') for (const server of servers) Server.prototype.close.call(server)
  if (fault === 'shut-down') {
    for (const each of [...servers, ...sessions]) each.close()
    for (const socket of idleSockets) socket.end()
    process.stdin.unref()
  }
  process.stdout.write('applied\n')
}
createInterface(process.stdin)
  .on('line', apply)
  .on('close', () => process.exit())
