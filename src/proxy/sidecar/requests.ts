/**
 * L7 proxying in the built-in sidecar: each request is authorized before it is forwarded.
 *
 * Requests are parsed and re-serialized, so the destination receives exactly what was authorized, no matter how the
 * client frames or pipelines its requests. This prevents request smuggling. HTTP/1.1 is here; HTTP/2 is in
 * requests-http2.ts.
 */
import {
  type ClientRequest,
  createServer,
  type IncomingMessage,
  request as requestHttp,
  type Server,
  type ServerResponse,
} from 'node:http'
import type { Socket } from 'node:net'
import type { Clock } from '#base'
import { isRefusalMark, type MatchableRequest, REFUSED_HEADER } from '#mesh'
import type { Drainable } from '../relay.ts'
import { Http1ConnectionPool, MAX_PIPELINED_REQUESTS, type RequestDestination } from './destination.ts'
import { applyHeaderModifiers, headersForMatching, toHeaderPairs, withoutHopByHopHeaders } from './headers.ts'

const MAX_HEADER_BYTES = 64 * 1024
/** How often a refused request goes to another instance, apart from its route's retries. */
const MAX_REFUSAL_RETRIES = 3
/** Methods for which Node assumes that there is no body. */
const WITHOUT_BODY: ReadonlySet<string> = new Set(['GET', 'HEAD', 'DELETE', 'OPTIONS', 'TRACE', 'CONNECT'])

/** A response that the proxy generates itself for a request that is not forwarded. */
export interface LocalReply {
  readonly status: number
  readonly text: string
  readonly headers?: Readonly<Record<string, string>>
}

/** The response to a request that has timed out, which is the same as Envoy's response. */
export const TIMEOUT_REPLY: LocalReply = { status: 504, text: 'upstream request timeout' }

/** Authorization and routing callbacks for one connection's requests. */
export interface L7ProxyContext {
  readonly clock: Clock
  /** Called before `allows`. Returns a response to reject or redirect the request, or undefined to continue. */
  readonly rejects?: (request: MatchableRequest) => LocalReply | undefined
  /**
   * Returns whether a request is allowed. Called before each request, and again for requests in progress when the
   * intentions change.
   */
  readonly allows: (request: MatchableRequest) => boolean
  /** The response to requests that `allows` denies. */
  readonly denial: LocalReply
  /** Called once for each new request that `allows` denies. */
  readonly onDenied?: (request: MatchableRequest) => void
  readonly destination: (request: MatchableRequest) => RequestDestination
  /** The response to requests whose destination is unreachable. */
  readonly failure: LocalReply
  /** Replaces `failure` if the request never had a connection to its destination. */
  readonly refusal?: LocalReply
  /** Called with errors that occur while forwarding. */
  readonly onError: (error: unknown) => void
}

/** A downstream connection whose requests are parsed (L7). */
export class L7Connection implements Drainable {
  readonly context: L7ProxyContext
  readonly #socket: Socket
  readonly #active = new Set<MatchableRequest>()
  /** Closes pooled connections to stale endpoints. Set by the owner of the pool. */
  closeStale: () => void = () => {}

  constructor(socket: Socket, context: L7ProxyContext) {
    this.#socket = socket
    this.context = context
  }

  /** The number of requests whose response is not complete. */
  get activeRequests(): number {
    return this.#active.size
  }

  get quiet(): boolean {
    return this.activeRequests === 0
  }

  end(): void {
    this.#socket.destroySoon()
  }

  /** Whether all requests in progress are still allowed. */
  get allowed(): boolean {
    return [...this.#active].every(this.context.allows)
  }

  /**
   * Authorizes a request and starts tracking it.
   *
   * @returns a function to call when the request finishes; undefined if the request is denied
   */
  begin(request: MatchableRequest): (() => void) | undefined {
    if (!this.context.allows(request)) {
      this.context.onDenied?.(request)
      return undefined
    }
    this.#active.add(request)
    return () => this.#active.delete(request)
  }
}

interface ConnectionState {
  readonly connection: L7Connection
  /**
   * Upstream connection pools by destination. Each downstream connection has separate pools, because some applications
   * identify their clients by connection.
   */
  readonly agents: Map<string, Http1ConnectionPool>
  pending: number
}

/** Serves HTTP/1.1 on connections that were accepted elsewhere. */
export class Http1Proxy {
  readonly #served = new WeakMap<object, ConnectionState>()
  readonly #server: Server

  constructor() {
    this.#server = createServer({
      maxHeaderSize: MAX_HEADER_BYTES,
      // Request timeouts are left to the application.
      requestTimeout: 0,
      keepAliveTimeout: 0,
      // Only WebSocket upgrades are allowed. Any other upgrade could tunnel requests past the authorization checks.
      // A handshake has no body. For a request with one, Node would hand over a wrapper instead of the socket.
      shouldUpgradeCallback: (request) => isWebSocket(request) && !hasBody(request),
    })
    this.#server.maxRequestsPerSocket = 0
    // The destination decides whether it wants a body, so Node must not answer `Expect` itself.
    for (const event of ['request', 'checkContinue'] as const)
      this.#server.on(event, (request, response) => this.#orClose(request, () => this.#onRequest(request, response)))
    this.#server.on('upgrade', (request, socket: Socket, head) =>
      this.#orClose(request, () => this.#onUpgrade(request, socket, head)),
    )
  }

  /** Serves requests on a connection until it closes. */
  serve(socket: Socket, context: L7ProxyContext): L7Connection {
    const connection = new L7Connection(socket, context)
    const agents = new Map<string, Http1ConnectionPool>()
    this.#served.set(socket, { connection, agents, pending: 0 })
    connection.closeStale = () => {
      for (const agent of agents.values()) agent.closeStale()
    }
    socket.once('close', () => {
      for (const agent of agents.values()) agent.destroy()
    })
    this.#server.emit('connection', socket)
    return connection
  }

  /**
   * Node can parse some requests that it then refuses to forward. If `pass` throws for this reason, this method closes
   * the request's connection instead of letting the error crash the process.
   */
  #orClose(request: IncomingMessage, pass: () => void): void {
    try {
      pass()
    } catch (error) {
      this.#served.get(request.socket)?.connection.context.onError(error)
      request.socket.destroy()
    }
  }

  #onRequest(request: IncomingMessage, response: ServerResponse): void {
    const served = this.#served.get(request.socket)
    if (!served || ++served.pending > MAX_PIPELINED_REQUESTS) return void request.socket.destroy()
    response.once('close', () => served.pending--)
    // Data that follows an upgrade request may be in the upgraded protocol rather than HTTP, so the connection is not
    // reused.
    if (request.headers.upgrade !== undefined) response.shouldKeepAlive = false
    const { connection } = served
    const call = callOf(request)
    const rejection = connection.context.rejects?.(call)
    const over = rejection ? undefined : connection.begin(call)
    if (!over) {
      sendLocalReply(response, rejection ?? connection.context.denial)
      request.resume()
      return
    }
    response.once('close', over)
    const destination = connection.context.destination(call)
    limitTime(request, response, destination, connection.context.clock)
    const { timer } = destination
    if (timer) {
      if (hasBody(request)) request.once('end', timer.sent)
      response.once('finish', timer.completed)
    }
    const [retries, refusalRetries] = hasBody(request) ? [0, 0] : [destination.retries, MAX_REFUSAL_RETRIES]
    proxyRequest(request, response, { served, destination, retries, refusalRetries })
  }

  /** Handles a WebSocket upgrade. Bytes are relayed once the application accepts the upgrade. */
  #onUpgrade(request: IncomingMessage, socket: Socket, head: Buffer): void {
    const served = this.#served.get(socket)
    const call = callOf(request)
    const isAdmitted = isWebSocket(request) && !served?.connection.context.rejects?.(call)
    const over = isAdmitted ? served?.connection.begin(call) : undefined
    if (!served || !over) {
      socket.write('HTTP/1.1 403 Forbidden\r\nConnection: close\r\nContent-Length: 0\r\n\r\n')
      socket.destroySoon()
      return
    }
    socket.once('close', over)
    const destination = served.connection.context.destination(call)
    const upgrade = ['Connection', 'Upgrade', 'Upgrade', 'websocket']
    const forwarded = forward(request, served, destination, upgrade)
    // In the traffic metrics, a WebSocket is one request, counted when the upgrade completes. No latency is recorded,
    // because the connection's lifetime is not a response time.
    const { timer } = destination
    let hasResponse = false
    socket.once('close', () => forwarded.destroy())
    forwarded.on('upgrade', (upstreamResponse, local, first) => {
      timer?.responded(upstreamResponse.statusCode)
      socket.write(`${headText(upstreamResponse, destination)}Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n`)
      socket.write(first)
      local.write(head)
      local.on('error', () => socket.destroy())
      socket.on('close', () => local.destroy())
      local.on('close', () => socket.destroySoon())
      socket.pipe(local)
      local.pipe(socket)
    })
    forwarded.on('response', (upstreamResponse) => {
      hasResponse = true
      timer?.responded(upstreamResponse.statusCode)
      socket.write(`${headText(upstreamResponse, destination)}Connection: close\r\n\r\n`)
      upstreamResponse.pipe(socket, { end: false })
      upstreamResponse.on('close', () => socket.destroySoon())
    })
    forwarded.on('error', () => {
      if (!socket.destroyed && !hasResponse) timer?.failed()
      socket.destroy()
    })
    forwarded.end()
  }
}

/** Forwards a request to its destination and returns the response, with retries. */
function proxyRequest(
  request: IncomingMessage,
  response: ServerResponse,
  way: {
    readonly served: ConnectionState
    readonly destination: RequestDestination
    readonly retries: number
    readonly refusalRetries: number
  },
): void {
  const { served, destination, retries, refusalRetries } = way
  const { timer } = destination
  const { context } = served.connection
  const { expect } = request.headers
  const forwarded = forward(request, served, destination, [
    ...framingOf(request),
    ...(expect ? ['Expect', expect] : []),
  ])
  if (expect) forwarded.once('continue', () => response.headersSent || response.writeContinue())
  response.once('close', () => forwarded.destroy())
  let [hasConnected, isRetried] = [false, false]
  forwarded.once('socket', () => {
    hasConnected = true
  })
  const retry = (status: number | undefined, hasOtherInstance = false): boolean => {
    const isRefusalRetry = hasOtherInstance && refusalRetries > 0
    isRetried = isRefusalRetry || (retries > 0 && destination.isRetried(status))
    const left = isRefusalRetry ? { refusalRetries: refusalRetries - 1 } : { retries: retries - 1 }
    if (isRetried) proxyRequest(request, response, { ...way, ...left })
    return isRetried
  }
  forwarded.on('response', (upstreamResponse) => {
    const hasOtherInstance =
      isRefusalMark(upstreamResponse.headers[REFUSED_HEADER]) && destination.onRefused?.(upstreamResponse.socket)
    if (retry(upstreamResponse.statusCode, hasOtherInstance)) return void upstreamResponse.resume()
    const own = withoutHopByHopHeaders(upstreamResponse.rawHeaders, mayHaveTrailers(request, upstreamResponse))
    const headers = applyHeaderModifiers(own, destination.responseHeaders)
    try {
      response.writeHead(upstreamResponse.statusCode ?? 502, upstreamResponse.statusMessage, headers)
    } catch (error) {
      // The response cannot be forwarded: Node parses some status codes and reason phrases that it refuses to send.
      timer?.failed()
      context.onError(error)
      request.socket.destroy()
      return
    }
    // The first event of a stream may come much later.
    if (upstreamResponse.headers['content-length'] === undefined) response.flushHeaders()
    timer?.responded(upstreamResponse.statusCode)
    upstreamResponse.on('end', () => {
      if (upstreamResponse.rawTrailers.length > 0) response.addTrailers(toHeaderPairs(upstreamResponse.rawTrailers))
    })
    upstreamResponse.on('error', () => request.socket.destroy())
    upstreamResponse.pipe(response)
  })
  forwarded.on('error', (error) => {
    if (isRetried || response.destroyed || response.writableEnded) return
    if (!response.headersSent && retry(undefined)) return
    if (!response.headersSent) timer?.failed()
    context.onError(error)
    // The request may have failed because a reused keep-alive connection to the destination had just closed. Close the
    // downstream connection too, so that the client may retry as it would without a proxy.
    if (response.headersSent || forwarded.reusedSocket) request.socket.destroy()
    else sendLocalReply(response, (!hasConnected && context.refusal) || context.failure)
  })
  if (hasBody(request)) {
    request.pipe(forwarded)
    // If the response finishes before the request body, discard the rest of the body. Unread data would block the
    // client's connection.
    response.once('close', () => request.unpipe(forwarded).resume())
  } else {
    request.resume()
    forwarded.end()
  }
}

/** Sends a timeout response if the destination has not responded in time, counted from the end of the request. */
function limitTime(
  request: IncomingMessage,
  response: ServerResponse,
  destination: RequestDestination,
  clock: Clock,
): void {
  if (destination.timeoutMs === 0) return
  request.once('end', () => {
    // Start no timer if the response finished before the request body was fully received.
    if (response.destroyed) return
    const timer = clock.after(destination.timeoutMs, () => {
      destination.timer?.failed()
      if (response.headersSent) request.socket.destroy()
      else sendLocalReply(response, TIMEOUT_REPLY)
    })
    response.once('close', () => timer.cancel())
  })
}

function sendLocalReply(response: ServerResponse, { status, text, headers }: LocalReply): void {
  response.writeHead(status, { 'content-type': 'text/plain', ...headers }).end(text)
}

function isWebSocket({ headers }: IncomingMessage): boolean {
  return headers.upgrade?.toLowerCase() === 'websocket'
}

/** Sends the request head to the destination. The calling code writes the body. */
function forward(
  request: IncomingMessage,
  { agents }: ConnectionState,
  destination: RequestDestination,
  more: readonly string[],
): ClientRequest {
  const { name, target, requestHeaders, timer } = destination
  const agent = agents.get(name) ?? new Http1ConnectionPool(destination)
  agents.set(name, agent)
  const headers = [...applyHeaderModifiers(withoutHopByHopHeaders(request.rawHeaders), requestHeaders), ...more]
  const { method = 'GET' } = request
  const forwarded = requestHttp({
    agent,
    method,
    path: target,
    headers,
    setHost: false,
    maxHeaderSize: MAX_HEADER_BYTES,
  })
  return timer ? forwarded.once('socket', timer.attempted) : forwarded
}

function hasBody({ headers }: IncomingMessage): boolean {
  return headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0
}

/** Whether the response uses chunked encoding, which allows trailers. */
function mayHaveTrailers({ method, httpVersion }: IncomingMessage, { headers, statusCode }: IncomingMessage): boolean {
  const hasBody = method !== 'HEAD' && statusCode !== 204 && statusCode !== 304
  return hasBody && httpVersion !== '1.0' && headers['transfer-encoding'] !== undefined
}

/** Returns the framing headers to add to the forwarded headers. */
function framingOf({ headers, method = 'GET' }: IncomingMessage): string[] {
  if (headers['transfer-encoding'] !== undefined) return ['Transfer-Encoding', 'chunked']
  return headers['content-length'] !== undefined || WITHOUT_BODY.has(method) ? [] : ['Content-Length', '0']
}

function callOf({ method = '', url = '', rawHeaders }: IncomingMessage): MatchableRequest {
  return { method, target: url, headers: headersForMatching(rawHeaders) }
}

function headText(upstreamResponse: IncomingMessage, { responseHeaders }: RequestDestination): string {
  const headers = applyHeaderModifiers(withoutHopByHopHeaders(upstreamResponse.rawHeaders), responseHeaders)
  const lines = toHeaderPairs(headers).map(([name, value]) => `${name}: ${value}\r\n`)
  return `HTTP/1.1 ${upstreamResponse.statusCode} ${upstreamResponse.statusMessage}\r\n${lines.join('')}`
}
