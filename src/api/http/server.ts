/**
 * The HTTP API server: connections, routing, limits and response writing.
 *
 * A repeated GET is recognized by its bytes and served from its cached plan (read-plan.ts). Every other request goes
 * through path parsing, routing, method and access checks, parameter parsing and its handler. These steps are the same
 * for requests parsed by node:http, for simple requests parsed by the fast path (fast-path.ts), and for HTTP/2.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import {
  type CidrMatcher,
  type Clock,
  createCidrMatcher,
  HanseError,
  type Logger,
  type Metrics,
  type Random,
} from '#base'
import { endpointError } from '#endpoints'
import { rateLimitedLogger } from '#net'
import { apiError } from '../errors.ts'
import {
  ConnectionLimiter,
  DEFAULT_MAX_CONNECTIONS_PER_CLIENT,
  DEFAULT_MAX_HEADER_BYTES,
  HTTP_LIMITS,
  type HttpLimits,
} from './connections.ts'
import type { HttpExchange } from './exchange.ts'
import { HttpFastPath } from './fast-path.ts'
import type { FastPathExchange } from './fast-path-exchange.ts'
import { MAX_FAST_PATH_HEAD_BYTES } from './fast-path-parser.ts'
import { sanitizeConfiguredHeaders } from './header-text.ts'
import { Http2Connection, type Http2ConnectionOptions } from './http2-connection.ts'
import { Http2Exchange } from './http2-exchange.ts'
import { Http2Memory } from './http2-memory.ts'
import { NodeHttpExchange, type NodeHttpExchangeOptions } from './incoming.ts'
import { ParsedRequest, rejectEnterpriseParams } from './parsed-request.ts'
import { type PathParseResult, parseRequestTarget } from './path.ts'
import type { HttpsOptions } from './port-tls.ts'
import { type HttpListener, HttpListeners, type ListenAddress } from './ports.ts'
import type { CachedRequest } from './read-plan.ts'
import { extractRequestToken, hasQueryFlag, parseDatacenterParam } from './request.ts'
import { RequestLatencyMetric } from './request-latency.ts'
import { HttpRequestLog } from './request-log.ts'
import {
  type ApiResponse,
  COMMON_RESPONSE_HEADERS,
  errorResponse,
  NO_BODY,
  TEXT_CONTENT_TYPE_HEADER,
} from './response.ts'
import { ResponseWriter } from './response-writer.ts'
import {
  formatAllowHeader,
  type Route,
  type RouteMatch,
  RouteTable,
  type StreamHandler,
  type StreamingResponse,
  type UncachedHandler,
} from './route.ts'

const NOT_FOUND_TEXT = 'Invalid URL path: not a recognized HTTP API endpoint\n'
type Target = Extract<PathParseResult, { readonly kind: 'path' }>

/** Empty query parameters. Do not modify this object: all requests without parameters share it. */
const NO_QUERY = new URLSearchParams()
const READ_METHODS: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS'])

export interface HttpServerOptions {
  readonly routes: readonly Route[]
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly metrics: Metrics
  /** Whether worker threads also listen on the server's ports. */
  readonly isShared?: boolean
  /**
   * Whether the fast path is enabled. If false, node:http parses every request, and ports are not shared with worker
   * threads, because workers depend on the fast path.
   */
  readonly hasFastPath?: boolean
  /** `limits.http_max_conns_per_client`; 0 for no limit. */
  readonly maxConnectionsPerClient?: number
  readonly limits?: Partial<HttpLimits>
  /** `http_config.max_header_bytes`; 0 for the default. */
  readonly maxHeaderBytes?: number
  /** `limits.https_handshake_timeout`. */
  readonly handshakeTimeoutMs?: number
  /** `http_config.response_headers`. */
  readonly responseHeaders?: Readonly<Record<string, string>>
  /** `http_config.block_endpoints`: path prefixes. */
  readonly blockEndpoints?: readonly string[]
  /** `http_config.allow_write_http_from`: CIDRs such as "127.0.0.0/8". Empty allows all addresses. */
  readonly allowWriteHttpFrom?: readonly string[]
  /** Returns a description of the server's degraded state, which is sent as a header on every response. */
  readonly degraded?: () => string | undefined
  /** Whether clients should use another server, because this one has lost its store. */
  readonly isOutdated?: () => boolean
  /** ACL settings. If unset, tokens are ignored. */
  readonly acl?: HttpAclOptions
  /** While this returns false, requests fail with "No cluster leader", which clients retry. */
  readonly isServing?: () => boolean
}

export interface HttpAclOptions {
  /** Returns the default ACL policy; undefined while ACLs are disabled. */
  readonly defaultPolicy: () => 'allow' | 'deny' | undefined
  /** Returns the default ACL token, used when a request has no token. */
  readonly defaultToken: () => string
  /** Called before a large body is read. @throws HanseError if the token is unknown or has no write permissions */
  readonly allowLargeBody: (token: string) => Promise<void>
  /** Returns a token's accessor ID for the log, if it is known. */
  readonly accessorOf?: (token: string) => string | undefined
}

/** A response that worker threads may serve for the same request until it is invalidated. */
export interface WorkerCacheableResponse {
  /** An opaque key that identifies the response. Compare it by reference. */
  readonly answer: object
  /** The status line and headers, except those that node:http adds. */
  readonly head: string
  readonly body: Buffer
  readonly onInvalidated: (callback: () => void) => () => void
  /** Records how many times worker threads served the response. */
  readonly used: (times: number) => void
}

/** Serves routes over HTTP. */
export class HttpServer {
  readonly limits: HttpLimits
  readonly #options: HttpServerOptions
  readonly #table: RouteTable
  readonly #requestLog: HttpRequestLog
  readonly #times = new Map<Route, Map<string, RequestLatencyMetric>>()
  readonly #fastPath: HttpFastPath
  readonly #connections: ConnectionLimiter
  readonly #ports: HttpListeners
  readonly #writer: ResponseWriter
  readonly #writers: CidrMatcher | undefined
  readonly #incoming: NodeHttpExchangeOptions
  readonly #http2: Http2ConnectionOptions
  #onTlsRenewed: (() => Promise<void>) | undefined

  /** Lists the served routes as method and pattern, such as `GET /v1/agent/self`. */
  get routes(): readonly string[] {
    return this.#options.routes.flatMap(({ pattern, methods }) =>
      Object.keys(methods).map((method) => `${method} ${pattern}`),
    )
  }

  constructor(given: HttpServerOptions) {
    const options = { ...given, log: rateLimitedLogger(given.log, given.clock) }
    const { hasFastPath = true, isShared = false } = options
    const maxHeaderBytes = options.maxHeaderBytes || DEFAULT_MAX_HEADER_BYTES
    this.#options = options
    this.#table = new RouteTable(options.routes)
    this.#requestLog = new HttpRequestLog({
      log: given.log,
      clock: given.clock,
      routes: this.#table,
      defaultToken: () => given.acl?.defaultToken() ?? '',
      accessorOf: (token) => given.acl?.accessorOf?.(token),
    })
    const limits = { ...HTTP_LIMITS, ...options.limits }
    this.limits = limits
    const perClient = options.maxConnectionsPerClient ?? DEFAULT_MAX_CONNECTIONS_PER_CLIENT
    this.#connections = new ConnectionLimiter({ ...given, perClient, limits })
    this.#fastPath = new HttpFastPath({
      ...options,
      limiter: this.#connections,
      maxHeadBytes: Math.min(maxHeaderBytes, MAX_FAST_PATH_HEAD_BYTES),
      answer: (request, socket) => this.#serveCached(request, socket),
      handle: (exchange, cached) => this.#handleDirect(exchange, cached),
      write: (response, socket) => this.#writeDirect(response, socket),
    })
    this.#ports = new HttpListeners({
      ...options,
      isShared: isShared && hasFastPath,
      headersTimeoutMs: limits.headersTimeoutMs,
      onConnection: (socket) => this.#connections.onAccept(socket),
      onReadable: (socket, startNodeHttp, onAnswered) => {
        if (hasFastPath) this.#fastPath.attach(socket, startNodeHttp, onAnswered)
        else startNodeHttp()
      },
      bypassesNodeHttp: (socket) => this.#fastPath.servesAlone(socket),
      onRequest: (request, response) => this.#receive(request, response),
      serveHttp2: (socket) => new Http2Connection(socket, this.#http2),
      maxHeaderBytes,
      due: this.#fastPath.due,
    })
    this.#writer = new ResponseWriter({
      clock: options.clock,
      log: options.log,
      extraHeaders: sanitizeConfiguredHeaders(options.responseHeaders ?? {}),
      defaultPolicy: options.acl?.defaultPolicy,
      degraded: options.degraded,
      isOutdated: options.isOutdated,
      ending: () => this.#ports.ending,
      onPending: (response) => this.#connections.closeIfUnread(response),
    })
    this.#incoming = {
      clock: options.clock,
      write: (answer, response) => this.#writer.write(answer, response),
      answeredBy: (response, cached) => this.#fastPath.answered(response, cached),
    }
    this.#http2 = {
      clock: options.clock,
      log: options.log,
      limits,
      maxHeaderBytes,
      limiter: this.#connections,
      memory: new Http2Memory(limits.http2MemoryBytes),
      writer: this.#writer,
      track: (method, stream) => this.#ports.track(method, stream),
      handle: (exchange) => this.#handle(exchange),
    }
    this.#writers = createCidrMatcher(options.allowWriteHttpFrom ?? [])
  }

  /** Opens a port. @throws HanseError LISTEN_IN_USE, LISTEN_FAILED, SOCKET_FAILED */
  listen(address: ListenAddress): Promise<HttpListener> {
    return this.#ports.listen(address)
  }

  /**
   * Applies a new certificate and client verification settings to new HTTPS connections. Existing session tickets
   * become invalid.
   */
  async renewTls(options: HttpsOptions): Promise<void> {
    this.#ports.renewTls(options)
    await this.#onTlsRenewed?.()
  }

  /** Shuts down gracefully: stops accepting, finishes in-flight requests, and closes all ports and connections. */
  close(): Promise<void> {
    return this.#ports.close()
  }

  /** The ports that worker threads may listen on. */
  get sharedPorts(): HttpListeners['shared'] {
    return this.#ports.shared
  }

  /** Calls back when the certificate of `sharedPorts` changes. */
  onTlsRenewed(callback: () => Promise<void>): void {
    this.#onTlsRenewed = callback
  }

  /** Whether cached responses can be served as they are: the server is serving, not degraded and not shutting down. */
  get isPlain(): boolean {
    return this.#options.isServing?.() !== false && this.#writer.isPlain
  }

  /** The number of requests served from the request cache. */
  get cachedResponseCount(): number {
    return this.#fastPath.answers
  }

  /** Closes a fraction of the open connections after their next response, to rebalance them onto worker threads. */
  rebalance(share: number): void {
    this.#fastPath.rebalance(share)
  }

  /** Closes a connection after its next request has been served, with `Connection: close` or GOAWAY. */
  closeAfterResponse(socket: Socket): void {
    const http2 = this.#ports.http2Of(socket)
    if (http2 === undefined) this.#fastPath.closeAfterResponse(socket)
    else http2.mustClose = true
  }

  /**
   * Takes over a connection that a worker thread accepted on a shared port.
   *
   * @param onAnswered - called whenever all of the connection's requests have been served, with the last response if
   *   worker threads may cache that response
   */
  take(socket: Socket, port: number, onAnswered: (response: WorkerCacheableResponse | undefined) => void): void {
    this.#ports.take(socket, port, (last) => onAnswered(last && this.#share(last)))
  }

  #share(cached: CachedRequest): WorkerCacheableResponse | undefined {
    const shared = this.isPlain && this.#isForCaller(cached) ? cached.plan.share(cached.gzip) : undefined
    if (shared === undefined) return undefined
    const { answer: response, onInvalidated } = shared
    // The shared cache entry must not reference the plan. Such a reference would keep the plan's response bodies in
    // memory without any cache counting their size.
    const { times } = cached
    const used = (count: number) => times.add(0, count)
    return { answer: response, head: this.#writer.headOf(response), body: response.body, onInvalidated, used }
  }

  #serveCached(cached: CachedRequest, socket: Socket): boolean {
    const { clock, isServing } = this.#options
    if (isServing?.() === false || !this.#isForCaller(cached)) return false
    const startedMs = clock.nowMs()
    const response = cached.plan.cachedResponse(cached.gzip)
    if (response === undefined || !this.#writer.writeCached(response, socket)) return false
    this.#connections.closeIfUndrained(socket)
    const latencyMs = clock.nowMs() - startedMs
    cached.times.add(latencyMs)
    if (this.#requestLog.logsEveryRequest) {
      this.#requestLog.finished(cached.logged, socket.remoteAddress ?? '', response.status, latencyMs)
    }
    return true
  }

  /**
   * Returns whether a cached request may still be reused. A request that relied on the agent's default token cannot be
   * reused once that token has changed.
   */
  #isForCaller({ defaultToken }: CachedRequest): boolean {
    return defaultToken === undefined || defaultToken === this.#options.acl?.defaultToken()
  }

  #writeDirect(response: ApiResponse, socket: Socket): boolean {
    const keepAlive = this.#writer.writeDirect(response, socket)
    this.#connections.closeIfUndrained(socket)
    return keepAlive
  }

  #receive(request: IncomingMessage, response: ServerResponse): void {
    const cached = this.#fastPath.arrived(request, response)
    const rejection = this.#connections.onRequest(request.socket)
    // Detect a pipelined request: its response has no socket until the previous response has finished.
    if (response.socket === null) {
      this.#connections.queuePipelined(request.socket, response, () => this.#handle(this.#exchange(request, response)))
    } else if (rejection !== undefined) this.#writer.write(rejection, response)
    else this.#handle(this.#exchange(request, response), cached)
  }

  #exchange(request: IncomingMessage, response: ServerResponse): NodeHttpExchange {
    return new NodeHttpExchange(request, response, this.#incoming)
  }

  #handle(exchange: HttpExchange, cached?: CachedRequest): void {
    exchange.log = this.#requestLog
    if (this.#options.isServing?.() === false) {
      exchange.deliver(errorResponse(endpointError('NO_CLUSTER_LEADER', {})))
    } else if (cached !== undefined && this.#isForCaller(cached)) this.#serve(cached, exchange)
    else this.#route(exchange)
  }

  /** Runs the handler for a fast-path request. @returns false if the request must take the slow path */
  #handleDirect(exchange: FastPathExchange, cached: CachedRequest | undefined): boolean {
    if (this.#options.isServing?.() === false || !this.#writer.canWriteDirect) return false
    exchange.log = this.#requestLog
    if (cached !== undefined && this.#isForCaller(cached)) {
      this.#serve(cached, exchange)
      return true
    }
    const reading = parseRequestTarget(exchange.target)
    const match = reading.kind === 'path' ? this.#table.match(reading.path) : undefined
    if (reading.kind !== 'path' || match === undefined) return false
    const { methods } = match.route
    if (!Object.hasOwn(methods, exchange.method) || methods[exchange.method]?.kind === 'stream') return false
    this.#respond(match, reading, exchange)
    return true
  }

  #serve(request: CachedRequest, exchange: HttpExchange): void {
    exchange.times = request.times
    exchange.cacheAs(request)
    const response = request.plan.serve(request.gzip, exchange)
    if (response !== undefined) exchange.deliver(response)
  }

  #route(exchange: HttpExchange): void {
    const reading = parseRequestTarget(exchange.target)
    const match = reading.kind === 'path' ? this.#table.match(reading.path) : undefined
    if (reading.kind === 'bad') exchange.deliver({ status: 400, headers: [], body: NO_BODY })
    else if (reading.kind === 'redirect') exchange.deliver(redirect(reading.location))
    else if (match === undefined) exchange.deliver(notFound())
    else this.#respond(match, reading, exchange)
  }

  #respond(match: RouteMatch, target: Target, exchange: HttpExchange): void {
    exchange.times = this.#timesOf(match.route, exchange.method)
    try {
      this.#dispatch(match, target, exchange)
    } catch (thrown) {
      this.#fail(thrown, exchange)
    }
  }

  #dispatch({ route, rest }: RouteMatch, target: Target, exchange: HttpExchange): void {
    const rejection = this.#precheck(route, target.path, exchange)
    if (rejection !== undefined) {
      exchange.deliver(rejection)
      return
    }
    const query = target.search === '' ? NO_QUERY : new URLSearchParams(target.search)
    rejectEnterpriseParams(route, query, exchange)
    const handler = route.methods[exchange.method]
    if (handler === undefined) return
    const pretty = hasQueryFlag(query, 'pretty')
    const { acl } = this.#options
    const own = acl === undefined ? '' : extractRequestToken(query, exchange)
    const token = own || (acl?.defaultToken() ?? '')
    const bringsToken = own !== ''
    if (handler.kind === 'read') {
      const plan = handler.plan({ rest, query, datacenter: parseDatacenterParam(query), pretty, token, bringsToken })
      const times = exchange.times ?? this.#timesOf(route, exchange.method)
      const defaultToken = acl === undefined || bringsToken ? undefined : token
      const logged = { method: exchange.method, target: exchange.target, token }
      this.#serve({ plan, times, gzip: exchange.gzip, defaultToken, logged }, exchange)
      return
    }
    const request = new ParsedRequest(exchange, { rest, query, pretty, token, bringsToken }, this.#allowLargeBody)
    if (handler.kind === 'call') this.#deliverLater(runHandler(handler, request), exchange)
    else if (exchange instanceof Http2Exchange) this.#stream(handler, request, exchange, exchange.startStreaming())
    else if (exchange instanceof NodeHttpExchange) {
      this.#connections.closeIfUnread(exchange.response)
      this.#stream(handler, request, exchange, exchange.response)
    }
  }

  readonly #allowLargeBody = async (token: string): Promise<void> => this.#options.acl?.allowLargeBody(token)

  /**
   * Runs a stream handler. If the handler rejects, the error is sent as the response. This is safe because stream
   * handlers reject only before they have written anything.
   */
  #stream(handler: StreamHandler, request: ParsedRequest, exchange: HttpExchange, response: StreamingResponse): void {
    if (this.#requestLog.logsEveryRequest) this.#requestLog.streams(exchange)
    const begun = handler.run(request, response)
    if (begun instanceof Promise) begun.catch((thrown) => this.#fail(thrown, exchange))
  }

  /**
   * Enforces `block_endpoints` and `allow_write_http_from`. If the route has no handler for the method, returns the
   * response to send: 200 for OPTIONS, otherwise 405.
   * @throws HanseError ENDPOINT_BLOCKED, WRITE_REFUSED
   */
  #precheck(route: Route, path: string, exchange: HttpExchange): ApiResponse | undefined {
    const { method } = exchange
    if (this.#options.blockEndpoints?.some((prefix) => path.startsWith(prefix))) {
      throw apiError('ENDPOINT_BLOCKED', {})
    }
    if (
      !READ_METHODS.has(method) &&
      this.#writers !== undefined &&
      // This also rejects Unix socket clients, which have no IP address for `allow_write_http_from` to match.
      !this.#writers(exchange.remoteAddress)
    ) {
      throw apiError('WRITE_REFUSED', {})
    }
    if (Object.hasOwn(route.methods, method)) return undefined
    const allow = ['Allow', formatAllowHeader(route)]
    if (method === 'OPTIONS') {
      return {
        status: 200,
        headers: [...allow, 'Content-Type', 'application/json', ...COMMON_RESPONSE_HEADERS],
        body: NO_BODY,
      }
    }
    const body = Buffer.from(`method ${method} not allowed`)
    return { status: 405, headers: [...allow, ...TEXT_CONTENT_TYPE_HEADER, ...COMMON_RESPONSE_HEADERS], body }
  }

  #fail(thrown: unknown, exchange: HttpExchange): void {
    exchange.hasCrashed = !(thrown instanceof HanseError)
    // After TOO_MANY_CHUNKS, close the connection, because discarding the remaining chunks would be as expensive as
    // reading the earlier ones.
    exchange.deliver(errorResponse(thrown, apiError.is(thrown, 'TOO_MANY_CHUNKS') ? ['Connection', 'close'] : []))
  }

  #deliverLater(response: Promise<ApiResponse>, exchange: HttpExchange): void {
    response.then(
      (made) => exchange.deliver(made),
      (thrown) => this.#fail(thrown, exchange),
    )
  }

  #timesOf(route: Route, method = ''): RequestLatencyMetric {
    let byMethod = this.#times.get(route)
    if (byMethod === undefined) {
      byMethod = new Map()
      this.#times.set(route, byMethod)
    }
    let times = byMethod.get(method)
    if (times === undefined) {
      const path = route.pattern.slice(1).replaceAll('/', '_')
      times = new RequestLatencyMetric(this.#options.metrics, { method, path })
      byMethod.set(method, times)
    }
    return times
  }
}

/**
 * Runs a handler, always asynchronously: responding while node:http is still parsing the request would close the
 * connection.
 */
function runHandler(handler: UncachedHandler, request: ParsedRequest): Promise<ApiResponse> {
  try {
    return Promise.resolve(handler.run(request))
  } catch (thrown) {
    return Promise.reject(thrown)
  }
}

function redirect(location: string): ApiResponse {
  const href = location.replaceAll('&', '&amp;').replaceAll('"', '&#34;').replaceAll('<', '&lt;')
  const body = Buffer.from(`<a href="${href}">Temporary Redirect</a>.\n\n`)
  return { status: 307, headers: ['Content-Type', 'text/html; charset=utf-8', 'Location', location], body }
}

function notFound(): ApiResponse {
  return { status: 404, headers: TEXT_CONTENT_TYPE_HEADER, body: Buffer.from(NOT_FOUND_TEXT) }
}
