/**
 * The open ports of the HTTP API: plain, with TLS, and Unix sockets.
 */
import { createServer, type IncomingMessage, type RequestListener, type Server, type ServerResponse } from 'node:http'
import { createServer as createTlsServer, type Server as TlsServer } from 'node:https'
import { Server as NetServer, type Socket } from 'node:net'
import { type Logger, messageOf, type Random, sleep, systemClock } from '#base'
import { listenOn, listenOnSocket, type SocketFile } from '#net'
import { type HttpsOptions, renewTls } from './port-tls.ts'
import { KEEP_ALIVE_TIMEOUT_MS } from './raw-answer.ts'
import type { OnAnswered } from './short-way.ts'
import type { Due } from './turns.ts'

/** Most connections that wait to be taken, as when thousands of clients come back at once. */
const BACKLOG = 1024
/** How often the runtime looks for requests whose headers take too long. */
const HEADERS_CHECK_MS = 5_000
/** How long requests that were taken may go on when the server ends. */
const DRAIN_LIMIT_MS = 500
/** The same for requests that change something, which cannot be sent a second time: as long as the store may take. */
const WRITE_LIMIT_MS = 10_000
const DRAIN_LOOK_MS = 10
const TICKET_KEY_BYTES = 48
const READ_METHODS: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS'])

/** Where the HTTP API listens, and whether it speaks TLS there. */
export interface ListenAddress {
  readonly host: string
  readonly port: number
  /** A Unix socket in the place of host and port, by its path. */
  readonly socket?: SocketFile
  /** Makes it HTTPS. */
  readonly tls?: HttpsOptions
}

/** An open port. */
export interface Listener {
  readonly host: string
  readonly port: number
  close(): Promise<void>
}

export interface HttpPortsOptions {
  readonly log: Logger
  readonly headersTimeoutMs: number
  readonly random: Random
  /** Whether other threads are to listen at the same ports. */
  readonly isShared?: boolean | undefined
  /** 0: the runtime's limit, 16 KiB. */
  readonly maxHeaderBytes?: number | undefined
  readonly handshakeTimeoutMs?: number | undefined
  readonly onConnection: (socket: Socket) => void
  /** Called with each connection once requests can be read from it: after its TLS handshake. */
  readonly onReadable: (socket: Socket, onAnswered?: OnAnswered) => void
  readonly onRequest: RequestListener
  /** Requests that node:http has not read. */
  readonly due: Due
}

/** A port that other threads may listen at, and the TLS that is spoken there. */
export interface SharedAddress {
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

export class HttpPorts {
  readonly #options: HttpPortsOptions
  readonly #listeners = new Set<Listener>()
  readonly #secure = new Set<TlsServer>()
  /** The ports that other threads listen at, too. */
  readonly #shared = new Set<SharedPort>()
  /** Connections that other threads have accepted and pass on. */
  readonly #passedOn = new Map<Socket, OnAnswered>()
  /** Connections that requests are read from. */
  readonly #open = new Set<Socket>()
  /** Requests that node:http has read and whose answers are not taken whole yet. */
  readonly #due: Due = { requests: 0, writes: 0 }
  #ending = false

  constructor(options: HttpPortsOptions) {
    this.#options = options
  }

  /** Whether the server ends: whoever keeps a connection is to ask the next question elsewhere. */
  get ending(): boolean {
    return this.#ending
  }

  /** Opens a port. @throws HanseError LISTEN_IN_USE, LISTEN_FAILED, SOCKET_FAILED */
  async listen(address: ListenAddress): Promise<Listener> {
    const { log, headersTimeoutMs, onConnection, onReadable } = this.#options
    const isShared = this.#options.isShared === true && !address.socket
    const onRequest = (request: IncomingMessage, response: ServerResponse) => this.#receive(request, response)
    const { maxHeaderBytes = 0, handshakeTimeoutMs: handshakeTimeout } = this.#options
    const limits = {
      // Overrides NODE_OPTIONS: the fast path relies on the strict grammar.
      insecureHTTPParser: false,
      headersTimeout: headersTimeoutMs,
      connectionsCheckingInterval: HEADERS_CHECK_MS,
      ...(maxHeaderBytes > 0 && { maxHeaderSize: maxHeaderBytes }),
    }
    const tls = address.tls && this.#withTickets(address.tls)
    const shown = tls && { ...tls, ...limits, ...(handshakeTimeout && { handshakeTimeout }) }
    const secure = shown ? createTlsServer(shown, onRequest) : undefined
    const server = secure ?? createServer(limits, onRequest)
    server.keepAliveTimeout = KEEP_ALIVE_TIMEOUT_MS
    // Left to node:http, it would be answered unseen, and the short way would be wrong about where the next request ends.
    server.on('checkExpectation', (_, response) => void response.writeHead(417, { Connection: 'close' }).end())
    server.on('connection', onConnection)
    server.on(secure ? 'secureConnection' : 'connection', (socket: Socket) => {
      this.#open.add(socket)
      socket.once('close', () => this.#open.delete(socket))
      onReadable(socket, this.#passedOn.get(socket))
    })
    await (address.socket
      ? listenOnSocket(server, address.socket)
      : listenOn(server, {
          ...address,
          setting: address.tls ? 'ports.https' : 'ports.http',
          backlog: BACKLOG,
          isShared,
        }))
    server.on('error', (error) => log.error('HTTP server failed', { error: messageOf(error) }))
    const bound = server.address()
    const port = typeof bound === 'object' && bound !== null ? bound.port : address.port
    const shared =
      isShared && typeof bound === 'object' && bound !== null ? { server, host: bound.address, port, tls } : undefined
    const listener: Listener = {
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

  get shared(): readonly SharedAddress[] {
    return [...this.#shared].map(({ host, port, tls }) => ({ host, port, tls }))
  }

  /** A session that began in one thread goes on in another. */
  #withTickets(tls: HttpsOptions): HttpsOptions {
    return this.#options.isShared ? { ...tls, ticketKeys: this.#options.random.bytes(TICKET_KEY_BYTES) } : tls
  }

  /** Takes a connection that another thread has accepted at a shared port, and keeps for as long as it wants to. */
  take(socket: Socket, port: number, onAnswered: OnAnswered): void {
    const { server, tls } = [...this.#shared].find((each) => each.port === port) ?? {}
    if (server === undefined) {
      socket.destroy()
      return
    }
    this.#passedOn.set(socket, onAnswered)
    socket.once('close', () => this.#passedOn.delete(socket))
    // TLS ends where the connection was accepted.
    if (tls !== undefined) this.#options.onConnection(socket)
    server.emit(tls === undefined ? 'connection' : 'secureConnection', socket)
  }

  /** Gives new HTTPS connections another certificate and other demands on clients. Session tickets of older ones are void. */
  renewTls(options: HttpsOptions): void {
    const tls = this.#withTickets(options)
    for (const shared of this.#shared) if (shared.tls) shared.tls = tls
    for (const server of this.#secure) renewTls(server, tls)
  }

  /** Takes no connection any more, answers what was asked, and closes all ports and connections. */
  async close(): Promise<void> {
    this.#ending = true
    await Promise.all([...this.#listeners].map((listener) => listener.close()))
  }

  #receive(request: IncomingMessage, response: ServerResponse): void {
    const writes = READ_METHODS.has(request.method ?? '') ? 0 : 1
    this.#due.requests++
    this.#due.writes += writes
    response.once('close', () => {
      this.#due.requests--
      this.#due.writes -= writes
    })
    this.#options.onRequest(request, response)
  }

  /** Whether a client still has to take a part of an answer, whoever wrote that. */
  #isSending(): boolean {
    for (const { writableLength } of this.#open) if (writableLength > 0) return true
    return false
  }

  async #drain(server: Server): Promise<void> {
    // Connections end in real time, whatever clock the server has.
    const startedMs = systemClock.nowMs()
    let isClosed = false
    const due = (what: keyof Due) => this.#due[what] + this.#options.due[what]
    const mayGoOn = (ms: number) => ms < DRAIN_LIMIT_MS || (due('writes') > 0 && ms < WRITE_LIMIT_MS)
    const passed = async (goesOn: () => boolean) => {
      while (goesOn() && mayGoOn(systemClock.nowMs() - startedMs)) await sleep(systemClock, DRAIN_LOOK_MS)
    }
    // Takes no connection any more. Those that are open go on: node:http would also close those whose request it has not read, or
    // whose answer is not taken whole yet.
    const closed = new Promise<void>((resolve) => NetServer.prototype.close.call(server, () => resolve())).then(() => {
      isClosed = true
    })
    await passed(() => due('requests') > 0 || this.#isSending())
    // This closes kept-alive connections that have nothing to answer.
    server.close()
    await passed(() => !isClosed || this.#passedOn.size > 0)
    server.closeAllConnections()
    await closed
  }
}
