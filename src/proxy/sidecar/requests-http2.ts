/**
 * L7 proxying of HTTP/2: each stream is authorized and then forwarded to its destination.
 *
 * Source: RFC 9113.
 */
import {
  constants,
  type Http2Stream,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
  performServerHandshake,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2'
import type { Socket } from 'node:net'
import type { Clock } from '#base'
import type { HeaderModifiers } from '#codec'
import { isRefusalMark, type MatchableRequest, REFUSED_HEADER } from '#mesh'
import type { RequestDestination } from './destination.ts'
import { applyHeaderModifiers, groupHeaders, headersForMatching } from './headers.ts'
import { Http2Sessions } from './http2-sessions.ts'
import { L7Connection, type L7ProxyContext, type LocalReply, TIMEOUT_REPLY } from './requests.ts'

/** Maximum concurrent streams per connection, the same as on most HTTP/2 servers. */
const MAX_STREAMS = 100
const SETTINGS = { maxConcurrentStreams: MAX_STREAMS, enableConnectProtocol: false }

/** Serves HTTP/2 with prior knowledge on one connection. */
export function serveHttp2(socket: Socket, context: L7ProxyContext): L7Connection {
  const connection = new L7Connection(socket, context)
  const session: ServerHttp2Session = performServerHandshake(socket, { settings: SETTINGS })
  const sessions = new Http2Sessions(context)
  connection.closeStale = () => sessions.closeStale()
  session.on('error', () => session.destroy())
  session.on('close', () => {
    sessions.destroy()
    socket.destroy()
  })
  session.on('stream', (stream, headers, _flags, raw) => {
    stream.on('error', () => {
      // Errors are handled by the 'close' event that follows.
    })
    const call = callOf(headers, raw)
    const rejection = context.rejects?.(call)
    if (rejection) return sendLocalReply(stream, rejection)
    const over = connection.begin(call)
    if (!over) return sendLocalReply(stream, context.denial)
    stream.once('close', over)
    const destination = context.destination(call)
    limitTime(stream, destination, context.clock)
    const onFailure = (error: unknown, isRefused = false) => {
      if (stream.destroyed) return
      if (!stream.closed) destination.timer?.failed()
      context.onError(error)
      sendLocalReply(stream, (isRefused && context.refusal) || context.failure)
    }
    void forwardStream(stream, headers, { destination, sessions, onFailure }).catch(onFailure)
  })
  return connection
}

interface StreamTarget {
  readonly destination: RequestDestination
  readonly sessions: Http2Sessions
  /** Sends an error response if the destination fails. `isRefused` means that the request was never sent. */
  readonly onFailure: (error: unknown, isRefused?: boolean) => void
}

async function forwardStream(
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
  { destination, sessions, onFailure }: StreamTarget,
): Promise<void> {
  let lastOfCaller: OutgoingHttpHeaders = {}
  stream.on('trailers', (last) => {
    lastOfCaller = outgoing(last)
  })
  const { timer } = destination
  if (timer) {
    if (!stream.endAfterHeaders) stream.once('end', timer.sent)
    stream.once('close', () => {
      if (stream.rstCode === constants.NGHTTP2_NO_ERROR) timer.completed()
    })
  }
  const session = await sessions.to(destination).catch((error) => onFailure(error, true))
  if (!session) return
  const socket = sessions.socketOf(session)
  timer?.attempted(socket)
  if (stream.destroyed) return
  const requestHeaders = { ...headers, ':path': destination.target }
  const forwarded = session.request(outgoing(requestHeaders, destination.requestHeaders), {
    endStream: stream.endAfterHeaders,
    waitForTrailers: true,
  })
  forwarded.on('error', () => {
    // Errors are handled by the 'close' event that follows.
  })
  let hasResponse = false
  forwarded.on('response', ({ [REFUSED_HEADER]: marker, ...response }, flags) => {
    hasResponse = true
    if (isRefusalMark(marker) && socket) destination.onRefused?.(socket)
    if (stream.destroyed || stream.headersSent) return
    try {
      // gRPC reads an error's status from the headers only if they end the stream.
      const endStream = (flags & constants.NGHTTP2_FLAG_END_STREAM) !== 0
      stream.respond(outgoing(response, destination.responseHeaders), { endStream, waitForTrailers: !endStream })
      timer?.responded(response[':status'])
      timer?.grpcStatus(response['grpc-status'])
      forwarded.pipe(stream)
    } catch {
      // Reset the stream if the response cannot be forwarded. Node parses some status codes that it refuses to send.
      if (!stream.closed) timer?.failed()
      stream.close(constants.NGHTTP2_PROTOCOL_ERROR)
    }
  })
  let trailers: OutgoingHttpHeaders = {}
  forwarded.on('trailers', (last) => {
    trailers = outgoing(last)
    timer?.grpcStatus(last['grpc-status'])
  })
  stream.on('wantTrailers', () => endWith(stream, trailers))
  forwarded.on('wantTrailers', () => endWith(forwarded, lastOfCaller))
  forwarded.on('close', () => {
    if (!hasResponse && !stream.closed && !stream.destroyed) timer?.failed()
    if (session.destroyed && !stream.headersSent) onFailure(new Error('the connection closed before the response'))
    else if (!stream.closed && forwarded.rstCode !== constants.NGHTTP2_NO_ERROR) stream.close(forwarded.rstCode)
  })
  stream.on('close', () => {
    forwarded.close(stream.rstCode)
    if (!hasResponse) sessions.ping(session)
  })
  if (!stream.endAfterHeaders) stream.pipe(forwarded)
}

/** Sends the trailers. If Node refuses to send them, resets the stream. */
function endWith(stream: Http2Stream, trailers: OutgoingHttpHeaders): void {
  try {
    stream.sendTrailers(trailers)
  } catch {
    stream.close(constants.NGHTTP2_PROTOCOL_ERROR)
  }
}

/** Sends a timeout response if the destination has not responded in time, counted from the end of the request. */
function limitTime(stream: ServerHttp2Stream, destination: RequestDestination, clock: Clock): void {
  if (destination.timeoutMs === 0) return
  const start = () => {
    const timer = clock.after(destination.timeoutMs, () => {
      destination.timer?.failed()
      if (stream.headersSent) stream.close(constants.NGHTTP2_CANCEL)
      sendLocalReply(stream, TIMEOUT_REPLY)
    })
    stream.once('close', () => timer.cancel())
  }
  if (stream.endAfterHeaders) start()
  else stream.once('end', start)
}

/** Sends the proxy's own response, unless a response has already started. */
function sendLocalReply(stream: ServerHttp2Stream, { status, text, headers }: LocalReply): void {
  if (stream.destroyed || stream.closed || stream.headersSent) return
  stream.respond({ ':status': status, 'content-type': 'text/plain', ...headers })
  stream.end(text)
}

/** Copies received headers for forwarding: drops Node's internal markers and applies the changes. */
function outgoing(headers: IncomingHttpHeaders, changes: readonly HeaderModifiers[] = []): OutgoingHttpHeaders {
  if (changes.length === 0) return { ...headers }
  const raw = Object.entries(headers).flatMap(([name, value]) =>
    [value ?? []].flat().flatMap((each) => [name, String(each)]),
  )
  return Object.fromEntries(
    [...groupHeaders(applyHeaderModifiers(raw, changes))].map(([name, all]) => [name, oneOrAll(all)]),
  )
}

/**
 * Unwraps a list with a single value. Node rejects an array as the value of some headers, even if the array has a
 * single element.
 */
const oneOrAll = (values: readonly string[]) => (values.length === 1 ? values[0] : [...values])

function callOf(headers: IncomingHttpHeaders, raw: readonly string[]): MatchableRequest {
  const values = headersForMatching(raw)
  // Join the cookies, because HTTP/2 may split the cookie header into one field for each cookie (RFC 9113 §8.2.3).
  const cookies = values.get('cookie')
  if (cookies) values.set('cookie', [cookies.join('; ')])
  return { method: headers[':method'] ?? '', target: headers[':path'] ?? '', headers: values }
}
