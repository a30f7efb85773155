/**
 * The listeners of the HTTP API (plaintext, TLS and Unix sockets) and their graceful shutdown.
 */
import type { EventEmitter } from 'node:events'
import { createServer, type IncomingMessage, type RequestListener, type Server, type ServerResponse } from 'node:http'
import { createServer as createTlsServer, type Server as TlsServer } from 'node:https'
import { Server as NetServer, type Socket } from 'node:net'
import { errorMessageOf, type Logger, type Random, sleep, systemClock } from '#base'
import { listenOn, listenOnUnixSocket, type SocketFile } from '#net'
import type { ConnectionIdleCallback } from './fast-path.ts'
import type { Http2Connection } from './http2-connection.ts'
import { type HttpsOptions, httpsAlpnCallback, isHttp2, reloadTlsContext } from './port-tls.ts'
import { KEEP_ALIVE_TIMEOUT_MS } from './raw-response.ts'
import type { InFlightRequestCounts } from './request-queue.ts'

/** The listen backlog, sized for thousands of clients reconnecting at once. */
const BACKLOG = 1024
/** How often Node.js checks for requests that have exceeded the headers timeout. */
const HEADERS_CHECK_MS = 5_000
/** Grace period for in-flight requests at shutdown. */
const DRAIN_LIMIT_MS = 500
/**
 * Grace period at shutdown for in-flight writes, which clients cannot safely retry. It covers the longest time that the
 * store may take to commit.
 */
const WRITE_LIMIT_MS = 10_000
const DRAIN_POLL_MS = 10
const TICKET_KEY_BYTES = 48
const READ_METHODS: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS'])

/** A listen address of the HTTP API, with its TLS settings. */
export interface ListenAddress {
  readonly host: string
  readonly port: number
  /** A Unix socket to listen on instead of host and port. */
  readonly socket?: SocketFile
  /** Enables HTTPS. */
  readonly tls?: HttpsOptions
}

/** An open port. */
export interface HttpListener {
  readonly host: string
  readonly port: number
  close(): Promise<void>
}

export interface HttpListenersOptions {
  readonly log: Logger
  readonly headersTimeoutMs: number
  readonly random: Random
  /** Whether worker threads also listen on the same ports. */
  readonly isShared?: boolean | undefined
  /** Maximum size of a request's headers. */
  readonly maxHeaderBytes: number
  readonly handshakeTimeoutMs?: number | undefined
  readonly onConnection: (socket: Socket) => void
  /**
   * Called for each HTTP/1.1 connection once requests can be read from it, after any TLS handshake. node:http does not
   * know the connection until `startNodeHttp` is called.
   */
  readonly onReadable: (socket: Socket, startNodeHttp: () => void, onAnswered?: ConnectionIdleCallback) => void
  /** Whether a connection has sent requests, but none to node:http. */
  readonly bypassesNodeHttp: (socket: Socket) => boolean
  readonly onRequest: RequestListener
  readonly serveHttp2: (socket: Socket) => Http2Connection
  /** In-flight requests on the fast path. */
  readonly due: InFlightRequestCounts
}

/** An address that worker threads may listen on, with its TLS settings. */
export interface WorkerListenAddress {
  readonly host: string
  readonly port: number
  readonly tls: HttpsOptions | undefined
}

interface SharedPort {
  readonly server: Server
  readonly host: string
  readonly port: number
  tls: HttpsOptions | undefined
}

export class HttpListeners {
  readonly #options: HttpListenersOptions
  readonly #listeners = new Set<HttpListener>()
  readonly #secure = new Set<TlsServer>()
  /** The ports shared with worker threads. */
  readonly #shared = new Set<SharedPort>()
  /** Connections that worker threads accepted and forward to this thread. */
  readonly #forwarded = new Map<Socket, ConnectionIdleCallback>()
  /** Connections that are ready for requests, and their listeners. */
  readonly #open = new Map<Socket, Server>()
  readonly #http2 = new Map<Socket, Http2Connection>()
  /** In-flight node:http and HTTP/2 requests, counted until their response is fully sent. */
  readonly #inFlight: InFlightRequestCounts = { requests: 0, writes: 0 }
  #ending = false

  constructor(options: HttpListenersOptions) {
    this.#options = options
  }

  /** Whether the server is shutting down, so keep-alive clients should send their next request elsewhere. */
  get ending(): boolean {
    return this.#ending
  }

  /** Opens a port. @throws HanseError LISTEN_IN_USE, LISTEN_FAILED, SOCKET_FAILED */
  async listen(address: ListenAddress): Promise<HttpListener> {
    const { log, headersTimeoutMs, onConnection } = this.#options
    const isShared = this.#options.isShared === true && !address.socket
    const onRequest = (request: IncomingMessage, response: ServerResponse) => this.#receive(request, response)
    const { maxHeaderBytes, handshakeTimeoutMs: handshakeTimeout } = this.#options
    const limits = {
      // Override any `--insecure-http-parser` in NODE_OPTIONS, because the fast path relies on strict HTTP parsing.
      insecureHTTPParser: false,
      headersTimeout: headersTimeoutMs,
      connectionsCheckingInterval: HEADERS_CHECK_MS,
      maxHeaderSize: maxHeaderBytes,
    }
    const tls = address.tls && this.#withTickets(address.tls)
    const shown = tls && { ...tls, ...limits, ...(handshakeTimeout && { handshakeTimeout }) }
    const secure = shown ? createTlsServer({ ...shown, ALPNCallback: httpsAlpnCallback(shown) }, onRequest) : undefined
    const server = secure ?? createServer(limits, onRequest)
    server.keepAliveTimeout = KEEP_ALIVE_TIMEOUT_MS
    // Reject an unknown `Expect` header and close the connection. By default node:http would respond without emitting a
    // request, and the fast path would lose track of request boundaries.
    server.on('checkExpectation', (_, response) => void response.writeHead(417, { Connection: 'close' }).end())
    this.#divert(server, secure ? 'secureConnection' : 'connection')
    server.prependListener('connection', onConnection)
    await (address.socket
      ? listenOnUnixSocket(server, address.socket)
      : listenOn(server, {
          ...address,
          setting: address.tls ? 'ports.https' : 'ports.http',
          backlog: BACKLOG,
          isShared,
        }))
    server.on('error', (error) => log.error('HTTP server failed', { error: errorMessageOf(error) }))
    const bound = server.address()
    const port = typeof bound === 'object' && bound !== null ? bound.port : address.port
    const shared =
      isShared && typeof bound === 'object' && bound !== null ? { server, host: bound.address, port, tls } : undefined
    const listener: HttpListener = {
      host: address.host,
      port,
      close: () => {
        this.#listeners.delete(listener)
        if (secure) this.#secure.delete(secure)
        if (shared) this.#shared.delete(shared)
        return this.#drain(server)
      },
    }
    this.#listeners.add(listener)
    if (secure) this.#secure.add(secure)
    if (shared) this.#shared.add(shared)
    return listener
  }

  /**
   * Keeps new connections from node:http, for HTTP/2 and the fast path. Node's HTTP/2 server could serve both protocols,
   * but it lacks parts of node:http that HTTP/1.1 relies on here, such as closing idle connections.
   */
  #divert(server: Server, event: 'connection' | 'secureConnection'): void {
    const nodeHttp = server.listeners(event)
    server.removeAllListeners(event).on(event, (socket: Socket) => {
      this.#open.set(socket, server)
      socket.on('close', () => {
        this.#open.delete(socket)
        this.#http2.delete(socket)
      })
      const startNodeHttp = () => {
        for (const listener of nodeHttp) listener.call(server, socket)
      }
      if (isHttp2(socket)) this.#http2.set(socket, this.#options.serveHttp2(socket))
      else this.#options.onReadable(socket, startNodeHttp, this.#forwarded.get(socket))
    })
  }

  /** Returns the HTTP/2 connection on a socket, if it has one. */
  http2Of(socket: Socket): Http2Connection | undefined {
    return this.#http2.get(socket)
  }

  get shared(): readonly WorkerListenAddress[] {
    return [...this.#shared].map(({ host, port, tls }) => ({ host, port, tls }))
  }

  /** Shares the session ticket keys, so that a TLS session can be resumed in any thread. */
  #withTickets(tls: HttpsOptions): HttpsOptions {
    return this.#options.isShared ? { ...tls, ticketKeys: this.#options.random.bytes(TICKET_KEY_BYTES) } : tls
  }

  /**
   * Starts serving requests from a connection that a worker thread accepted on a shared port. The worker thread keeps
   * the client's socket and forwards its bytes.
   */
  take(socket: Socket, port: number, onAnswered: ConnectionIdleCallback): void {
    const { server, tls } = [...this.#shared].find((each) => each.port === port) ?? {}
    if (server === undefined) {
      socket.destroy()
      return
    }
    this.#forwarded.set(socket, onAnswered)
    socket.once('close', () => this.#forwarded.delete(socket))
    // Skip the TLS handshake, because the worker thread has already terminated TLS.
    if (tls !== undefined) this.#options.onConnection(socket)
    server.emit(tls === undefined ? 'connection' : 'secureConnection', socket)
  }

  /**
   * Applies a new certificate and client verification settings to new HTTPS connections. Existing session tickets
   * become invalid.
   */
  renewTls(options: HttpsOptions): void {
    const tls = this.#withTickets(options)
    for (const shared of this.#shared) if (shared.tls) shared.tls = tls
    for (const server of this.#secure) reloadTlsContext(server, tls)
  }

  /** Shuts down gracefully: stops accepting, finishes in-flight requests, and closes all ports and connections. */
  async close(): Promise<void> {
    this.#ending = true
    await Promise.all([...this.#listeners].map((listener) => listener.close()))
  }

  #receive(request: IncomingMessage, response: ServerResponse): void {
    this.track(request.method ?? '', response)
    this.#options.onRequest(request, response)
  }

  /** Makes a shutdown wait for a request, until its response emits 'close'. */
  track(method: string, response: EventEmitter): void {
    const writes = READ_METHODS.has(method) ? 0 : 1
    this.#inFlight.requests++
    this.#inFlight.writes += writes
    response.once('close', () => {
      this.#inFlight.requests--
      this.#inFlight.writes -= writes
    })
  }

  /** Returns whether any connection has unsent response data, from either the fast or the slow path. */
  #isSending(): boolean {
    for (const { writableLength } of this.#open.keys()) if (writableLength > 0) return true
    return false
  }

  async #drain(server: Server): Promise<void> {
    // Use the system clock instead of the injected clock, because connections drain in real time.
    const startedMs = systemClock.nowMs()
    let isClosed = false
    const due = (what: keyof InFlightRequestCounts) => this.#inFlight[what] + this.#options.due[what]
    const mayContinue = (ms: number) => ms < DRAIN_LIMIT_MS || (due('writes') > 0 && ms < WRITE_LIMIT_MS)
    const waitWhile = async (condition: () => boolean) => {
      while (condition() && mayContinue(systemClock.nowMs() - startedMs)) await sleep(systemClock, DRAIN_POLL_MS)
    }
    // Only stop accepting connections. The close() of node:http would also close connections that have an unparsed
    // request or a partly sent response.
    const closed = new Promise<void>((resolve) => NetServer.prototype.close.call(server, () => resolve())).then(() => {
      isClosed = true
    })
    const sockets = () => this.#open.keys().filter((socket) => this.#open.get(socket) === server)
    for (const socket of sockets()) this.#http2.get(socket)?.drain()
    await waitWhile(() => due('requests') > 0 || this.#isSending())
    // This closes idle keep-alive connections.
    server.close()
    for (const socket of sockets()) if (this.#options.bypassesNodeHttp(socket)) socket.destroy()
    await waitWhile(() => !isClosed || this.#forwarded.size > 0)
    for (const socket of sockets()) socket.destroy()
    await closed
  }
}
