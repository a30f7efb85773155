/**
 * One tier of the shop: `shop.ts [NEXT http|grpc]`. It passes each request and WebSocket message on to the next tier,
 * without retries, and responds with the pods on the way, as in `<web-1_orders-1_stock-1>`.
 */
import { createServer, type RequestListener } from 'node:http'
import { createServer as createHttp2Server, type Http2Session, type ServerHttp2Stream } from 'node:http2'
import { hostname } from 'node:os'
import { call, open, ping } from './clients.ts'
import { grpcMessage, METRICS_PORT, type Path, PORTS, webSocketMessage, webSocketResponse } from './protocol.ts'

/** After SIGTERM, clients have this long to move their keep-alive connections. */
const SHUTDOWN_MS = 2_000
/** Longer than the clients' idle timeout, so that no request crosses a close. */
const KEEP_ALIVE = { keepAliveTimeout: 75_000 }

const [host = '', protocol] = process.argv.slice(2)
const next: Path = { name: host, host, port: 80, calls: [], connections: [] }
const [callKind, streamKind] =
  protocol === 'grpc' ? (['gRPC', 'gRPC stream'] as const) : (['POST', 'WebSocket'] as const)
const via = (...pods: string[]) => `<${[hostname(), ...pods].join('_')}>`
const sessions = new Set<Http2Session>()
let isStopping = false

const forward: RequestListener = (request, response) => {
  request.resume()
  if (isStopping) response.setHeader('connection', 'close')
  call(next, callKind).then(
    (pods) => response.end(via(pods)),
    (error) => response.writeHead(502).end(`${hostname()} calls ${host}: ${error.message}`),
  )
}

const http = createServer(KEEP_ALIVE, forward).on('upgrade', ({ headers }, socket) => {
  const close = () => socket.destroy()
  socket.on('error', close).on('end', close)
  open(next, streamKind).then((stream) => {
    stream.on('close', close)
    socket.on('close', () => stream.destroy())
    socket.on('data', () => ping(stream, streamKind).then((pods) => socket.write(webSocketMessage(via(pods))), close))
    socket.write(webSocketResponse(headers['sec-websocket-key']))
  }, close)
})

const grpc = createHttp2Server()
grpc.on('session', (session) => sessions.add(session.on('close', () => sessions.delete(session))))
grpc.on('stream', (stream: ServerHttp2Stream) => {
  stream.on('error', () => stream.destroy())
  if (stream.closed) return
  stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true })
  stream.on('data', () => stream.write(grpcMessage(via()))).on('end', () => stream.end())
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
})

if (host) http.listen(PORTS.http)
else grpc.listen(PORTS.grpc)
createServer(KEEP_ALIVE, (_, response) => response.end(via())).listen(METRICS_PORT)

process.on('SIGTERM', () => {
  isStopping = true
  for (const session of sessions) session.close()
  setTimeout(() => process.exit(), SHUTDOWN_MS)
})
