/**
 * Clients of the echo server for each protocol. They have no retry policy, so every failure is visible.
 */
import { randomBytes } from 'node:crypto'
import { Agent, request } from 'node:http'
import { type ClientHttp2Session, connect as connectHttp2, type IncomingHttpHeaders } from 'node:http2'
import { connect } from 'node:net'
import type { Duplex } from 'node:stream'
import { text } from 'node:stream/consumers'
import { type CallKind, type ConnectionKind, grpcMessage, HANG_MS, type Path, PORTS } from './protocol.ts'

const GRPC_HEADERS = {
  ':method': 'POST',
  ':path': '/echo.Echo/Name',
  'content-type': 'application/grpc',
  te: 'trailers',
}
const PINGS: Record<ConnectionKind, Buffer> = {
  'gRPC stream': grpcMessage('?'),
  WebSocket: Buffer.from([0x81, 0x80, 1, 2, 3, 4]),
  // Long enough for a sidecar to see at once that a denied caller's passthrough connection is not TLS.
  'idle TCP': Buffer.from('what is your name?'),
}

const agent = new Agent({ keepAlive: true, timeout: 60_000 })
const channels = new Map<string, ClientHttp2Session>()

const podIn = (response: string) => /<([\w-]+)>/.exec(response)?.[1]
const grpcError = (headers: IncomingHttpHeaders) =>
  new Error(`gRPC status ${headers['grpc-status']}: ${headers['grpc-message'] ?? headers[':status']}`)
/** A session's streams report its errors. */
const newSession = (host: string) => connectHttp2(`http://${host}:${PORTS.grpc}`).on('error', () => {})

/** Waits for `result`, and destroys the stream if it hangs. */
function unlessHung<T>(stream: { destroy(error: Error): unknown }, result: Promise<T>): Promise<T> {
  const timer = setTimeout(() => stream.destroy(new Error('no response')), HANG_MS + 100)
  return result.finally(() => clearTimeout(timer))
}

function callHttp({ host, port = PORTS.http }: Path, method: string): Promise<string> {
  const { promise, resolve, reject } = Promise.withResolvers<string>()
  const sent = request({ host, port, method, agent }, (response) => {
    text(response).then((body) => {
      const pod = podIn(body)
      if (response.statusCode === 200 && pod) resolve(pod)
      else reject(new Error(`${response.statusCode} ${body}`))
    }, reject)
  })
  sent.on('error', reject).end(method === 'POST' ? 'order' : undefined)
  return unlessHung(sent, promise)
}

/** Like a gRPC channel, uses one connection until it closes or receives GOAWAY. */
function attemptGrpc({ host }: Path): Promise<string> {
  let session = channels.get(host)
  if (!session || session.closed || session.destroyed) session = newSession(host)
  channels.set(host, session)
  const { promise, resolve, reject } = Promise.withResolvers<string>()
  const stream = session.request(GRPC_HEADERS)
  const headers: IncomingHttpHeaders = {}
  for (const event of ['response', 'trailers']) stream.on(event, (more) => Object.assign(headers, more))
  text(stream.end(PINGS['gRPC stream'])).then((body) => {
    const pod = podIn(body)
    if (headers['grpc-status'] === '0' && pod) resolve(pod)
    else reject(grpcError(headers))
  }, reject)
  return unlessHung(session, promise)
}

/** Every gRPC library repeats a stream once that crossed a GOAWAY, and so was never processed (gRFC A6). */
const callGrpc = (path: Path) =>
  attemptGrpc(path).catch((error) => (/REFUSED_STREAM/.test(error.message) ? attemptGrpc(path) : Promise.reject(error)))

/** Makes one call. @returns the pod that responded */
export async function call(path: Path, kind: CallKind): Promise<string> {
  if (kind === 'gRPC') return callGrpc(path)
  if (kind !== 'new TCP') return callHttp(path, kind)
  const stream = await open(path, 'idle TCP')
  return ping(stream, 'idle TCP').finally(() => stream.destroy())
}

function openWebSocket({ host, port = PORTS.http }: Path): Promise<Duplex> {
  const { promise, resolve, reject } = Promise.withResolvers<Duplex>()
  const key = randomBytes(16).toString('base64')
  const headers = {
    connection: 'Upgrade',
    upgrade: 'websocket',
    'sec-websocket-version': '13',
    'sec-websocket-key': key,
  }
  const sent = request({ host, port, headers, agent: false }, (response) => {
    text(response).then((body) => reject(new Error(`${response.statusCode} ${body}`)), reject)
  })
  sent.on('upgrade', (_, socket) => resolve(socket))
  sent.on('error', reject).end()
  return unlessHung(sent, promise)
}

function openGrpcStream({ host }: Path): Duplex {
  const session = newSession(host)
  const stream = session.request(GRPC_HEADERS).on('close', () => session.destroy())
  const endAtStatus = (headers: IncomingHttpHeaders) => headers['grpc-status'] && stream.destroy(grpcError(headers))
  return stream.on('response', endAtStatus).on('trailers', endAtStatus)
}

const OPENERS = {
  'gRPC stream': openGrpcStream,
  WebSocket: openWebSocket,
  'idle TCP': ({ host }: Path) => connect(PORTS.tcp, host),
}

/** Opens a connection. However it ends, it emits `close`, and `closeReason()` says why. */
export async function open(path: Path, kind: ConnectionKind): Promise<Duplex> {
  const stream: Duplex = await OPENERS[kind](path)
  return stream.on('error', () => {}).on('end', () => stream.destroy())
}

/** Describes why a connection closed. */
export const closeReason = (stream: Duplex): string => stream.errored?.message ?? 'closed by the peer'

/** Sends a message on a connection. @returns the pod that responded */
export function ping(stream: Duplex, kind: ConnectionKind): Promise<string> {
  const { promise, resolve, reject } = Promise.withResolvers<string>()
  let received = ''
  const onData = (chunk: Buffer) => {
    received += chunk
    const pod = podIn(received)
    if (pod) resolve(pod)
  }
  const onClose = () => reject(new Error(closeReason(stream)))
  if (stream.destroyed) onClose()
  else stream.on('data', onData).on('close', onClose).write(PINGS[kind])
  return unlessHung(stream, promise).finally(() => stream.off('data', onData).off('close', onClose))
}
