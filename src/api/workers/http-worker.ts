/**
 * HTTP in a worker thread: serves the responses that the main thread has published, and forwards other requests to the
 * main thread.
 *
 * The worker does not parse HTTP. It recognizes cached requests by their bytes and forwards all other bytes to the main
 * thread, whose limits and timeouts apply to all connections. The main thread reports when it has served all of a
 * connection's requests, which tells the worker that the next bytes begin a new request. It never reports this for
 * HTTP/2, so the worker only terminates TLS for such a connection.
 */
import { createServer, type Server, type Socket } from 'node:net'
import { createServer as createTlsServer, type Server as TlsServer } from 'node:tls'
import { BoundedMap, type Clock, createMinorGcTrigger } from '#base'
import {
  CachedBodyRefCounts,
  type CacheGenerationCounters,
  type CacheHandle,
  MAX_WORKER_CACHE_STALENESS_MS,
  requestCacheKey,
} from '#cache'
import { PendingConnections } from '#net'
import { httpsAlpnCallback, isHttp2, reloadTlsContext } from '../http/port-tls.ts'
import type { WorkerListenAddress } from '../http/ports.ts'
import { KEEP_ALIVE_TIMEOUT_MS, MAX_SINGLE_WRITE_BYTES, RawResponseWriter } from '../http/raw-response.ts'
import type { MainThreadConnector } from './main-link.ts'
import {
  connectionPreamble,
  type MessageToWorker,
  type SocketEndpoint,
  WORKER_HTTP_CACHE_TOTAL_BYTES,
  type WorkerCachedResponse,
  type WorkerThreadOptions,
} from './messages.ts'

/** Approximate size of a cache entry without its strings. */
const ENTRY_BYTES = 384
/**
 * How long a worker may serve a cached response. A TTL is needed because an ACL token can expire without the main
 * thread invalidating the token's cached responses.
 */
const CACHE_TTL_MS = 60_000
/** A minor garbage collection is triggered after this many forwarded bytes, to free the request buffers. */
const COLLECT_AFTER_BYTES = 1024 * 1024
const HEAD_END = '\r\n\r\n'

interface CachedResponse extends Pick<WorkerCachedResponse, 'cacheHandle' | 'head'> {
  /**
   * The response body, as a view of shared memory. The view is valid only while the cache entry is current or pinned.
   */
  readonly body: Buffer
  readonly untilMs: number
}

const bytesOf = ({ head }: CachedResponse, request: string): number =>
  ENTRY_BYTES + request.length + head[0].length + (head[1]?.length ?? 0)

export class HttpWorker {
  readonly #options: WorkerThreadOptions
  readonly #clock: Clock
  readonly #generations: CacheGenerationCounters
  readonly #pins: CachedBodyRefCounts
  readonly #link: MainThreadConnector
  readonly #raw: RawResponseWriter
  readonly #responses = new BoundedMap({ maxWeight: WORKER_HTTP_CACHE_TOTAL_BYTES, weigh: bytesOf })
  readonly #connections = new Map<number, ClientConnection>()
  #lastConnection = 0
  readonly #secure: TlsServer[] = []
  readonly #onForwarded = createMinorGcTrigger(COLLECT_AFTER_BYTES)

  constructor(
    options: WorkerThreadOptions,
    generations: CacheGenerationCounters,
    link: MainThreadConnector,
    clock: Clock,
  ) {
    this.#options = options
    this.#generations = generations
    this.#pins = new CachedBodyRefCounts(options.pins)
    this.#link = link
    this.#clock = clock
    this.#raw = new RawResponseWriter(clock)
  }

  server({ port, tls }: WorkerListenAddress): Server {
    if (tls === undefined) {
      return createServer({ allowHalfOpen: true, noDelay: true }, (socket) => this.#accept(socket, port))
    }
    // The worker enforces the handshake timeout, because the main thread learns of a connection only after its TLS
    // handshake.
    const timeoutMs = this.#options.handshakeTimeoutMs
    const handshakes = new PendingConnections({ clock: this.#clock, timeoutMs, onRefused: () => {} })
    const options = { ...tls, ALPNCallback: httpsAlpnCallback(tls), noDelay: true, handshakeTimeout: timeoutMs }
    const server = createTlsServer(options, (socket) => {
      handshakes.markEstablished(socket)
      // Keep the socket writable, because a client may half-close before the main thread has responded.
      socket.allowHalfOpen = true
      this.#accept(socket, port)
    })
    server.on('connection', (socket: Socket) => handshakes.add(socket))
    server.on('tlsClientError', () => {})
    this.#secure.push(server)
    return server
  }

  renewTls(addresses: readonly WorkerListenAddress[]): void {
    const tls = addresses.find((address) => address.tls !== undefined)?.tls
    if (tls !== undefined) for (const server of this.#secure) reloadTlsContext(server, tls)
  }

  /** Sets the cache's size limit. With a limit of 0, every request goes to the main thread. */
  limit(maxBytes: number): void {
    this.#responses.setMaxWeight(maxBytes)
  }

  /** Resolves once all connections are closed. The main thread closes them at shutdown. */
  async finish(): Promise<void> {
    await Promise.all([...this.#connections.values()].map(({ closed }) => closed))
  }

  onResponded(message: MessageToWorker & { readonly kind: 'answered' }): void {
    const connection = this.#connections.get(message.connection)
    const request = connection?.onResponded(message)
    if (request !== undefined && message.shared !== undefined) this.#store(request, message.shared)
  }

  /** Writes the cached response to a request. Returns false on a miss. */
  serveCached(request: string, socket: Socket): boolean {
    const known = this.#responses.get(request)
    if (known === undefined) return false
    const ageMs = this.#generations.ageMs(this.#clock)
    if (ageMs > MAX_WORKER_CACHE_STALENESS_MS) return false
    const { cacheHandle: handle } = known
    this.#pins.pin(handle)
    if (!this.#generations.isValid(handle) || this.#clock.nowMs() > known.untilMs) {
      this.#pins.unpin(handle)
      this.#responses.delete(request)
      return false
    }
    const [before, after] = known.head
    // Counted first, so that the count includes every response that a client has received.
    this.#generations.used(handle)
    this.#raw.write(socket, after === undefined ? before : `${before}${Math.round(ageMs)}${after}`, known.body)
    // A small body was copied and can be unpinned now. A large body stays pinned until it has been handed to the
    // kernel.
    if (known.body.length <= MAX_SINGLE_WRITE_BYTES || socket.writableLength === 0) this.#pins.unpin(handle)
    else this.#unpinWhenSent(handle, socket)
    return true
  }

  /**
   * Unpins a cached body once it has been sent, using the callback of an empty write. Node.js runs write callbacks in
   * order, even when the socket fails, so by then the socket no longer references the body.
   */
  #unpinWhenSent(handle: CacheHandle, socket: Socket): void {
    socket.write('', () => this.#pins.unpin(handle))
  }

  #accept(socket: Socket, port: number): void {
    socket.on('error', () => {})
    const id = ++this.#lastConnection
    const server = { host: socket.localAddress ?? '', port }
    const line = connectionPreamble(this.#options.id, id, server, clientOf(socket), isHttp2(socket) ? 'h2' : 'http/1.1')
    this.#link.open(socket, line, (main) => {
      const connection = new ClientConnection(this, socket, main, {
        sent: Buffer.byteLength(line),
        unreadTimeoutMs: this.#options.unreadTimeoutMs,
        onForwarded: this.#onForwarded,
      })
      this.#connections.set(id, connection)
      socket.once('close', () => this.#connections.delete(id))
      return (text) => connection.receive(text)
    })
  }

  #store(request: string, { cacheHandle: handle, head, offset, length }: WorkerCachedResponse): void {
    const body = Buffer.from(this.#options.bodies, offset, length)
    this.#responses.set(request, { cacheHandle: handle, head, body, untilMs: this.#clock.nowMs() + CACHE_TTL_MS })
  }
}

interface ConnectionOptions {
  /** Bytes that were already written to the main thread. */
  readonly sent: number
  readonly onForwarded: (bytes: number) => void
  /** How long the client may leave a response unread. */
  readonly unreadTimeoutMs: number
}

/**
 * A client connection, paired with a connection to the main thread. Requests that miss the cache are forwarded over the
 * second connection.
 */
class ClientConnection {
  readonly #socket: Socket
  readonly #main: Socket
  readonly #unreadTimeoutMs: number
  readonly #onForwarded: (bytes: number) => void
  /** Bytes forwarded to the main thread (`#sent`) and received from it (`#received`). */
  #sent: number
  #received = 0
  /**
   * The bytes that the main thread had read and written when it last reported that all requests were served. `written`
   * starts at -1, so that the first request always goes to the main thread, which checks the connection limits.
   */
  #settled: { readonly read: number; readonly written: number }
  /**
   * The bytes of the client's latest request, used as the cache key for its response. Empty unless everything since the
   * connection was last idle arrived in one chunk.
   */
  #lastRequest = ''

  constructor(
    worker: HttpWorker,
    socket: Socket,
    main: Socket,
    { sent, unreadTimeoutMs, onForwarded }: ConnectionOptions,
  ) {
    this.#socket = socket
    this.#main = main
    this.#unreadTimeoutMs = unreadTimeoutMs
    this.#onForwarded = onForwarded
    this.#sent = sent
    this.#settled = { read: this.#sent, written: -1 }
    socket.on('data', (chunk: Buffer) => {
      const request = this.#isAtStart ? requestCacheKey(chunk) : ''
      if (request !== '' && this.#isFree && worker.serveCached(request, socket)) {
        this.#setTimeout()
        return
      }
      this.#lastRequest = request
      this.#forward(chunk)
      this.#setTimeout()
    })
    socket.on('drain', () => {
      this.#main.resume()
      this.#setTimeout()
    })
    this.#main.on('drain', () => socket.resume())
    if (socket.readableEnded) this.#main.end()
    else socket.on('end', () => this.#main.end())
    socket.on('close', () => this.#main.destroy())
    // Listening for 'close' is enough, because the main thread never half-closes a connection.
    this.#main.on('close', () => {
      socket.setTimeout(unreadTimeoutMs)
      socket.destroySoon()
    })
    socket.on('timeout', () => socket.destroy())
  }

  /** Forwards the main thread's output to the client. */
  receive(text: string): void {
    this.#received += text.length
    if (this.#socket.write(text, 'latin1')) return
    this.#main.pause()
    this.#setTimeout()
  }

  get closed(): Promise<void> {
    return new Promise((resolve) => this.#socket.once('close', () => resolve()))
  }

  /** Whether the next bytes begin a request. */
  get #isAtStart(): boolean {
    return this.#sent === this.#settled.read
  }

  /** Whether the next bytes begin a request, all earlier requests have been served, and the client is reading. */
  get #isFree(): boolean {
    return this.#isAtStart && this.#received === this.#settled.written && !this.#socket.writableNeedDrain
  }

  /**
   * Handles the main thread's notice that it has served all of this connection's requests.
   * @returns the bytes of the last request, if it arrived in one chunk and no other request has arrived since
   */
  onResponded({ read, written }: { readonly read: number; readonly written: number }): string | undefined {
    if (read !== this.#sent) return undefined
    this.#settled = { read, written }
    this.#setTimeout()
    const end = this.#lastRequest.indexOf(HEAD_END)
    return end !== -1 && end + HEAD_END.length === this.#lastRequest.length ? this.#lastRequest : undefined
  }

  /**
   * Sets the socket's timeout, either for a client that is not reading its response or for an idle connection. Timeouts
   * for pending requests are enforced by the main thread.
   */
  #setTimeout(): void {
    const idleMs = this.#isAtStart ? KEEP_ALIVE_TIMEOUT_MS : 0
    const timeoutMs = this.#socket.writableNeedDrain ? this.#unreadTimeoutMs : idleMs
    if (this.#socket.timeout !== timeoutMs) this.#socket.setTimeout(timeoutMs)
  }

  #forward(chunk: Buffer): void {
    this.#sent += chunk.length
    this.#onForwarded(chunk.length)
    if (!this.#main.write(chunk)) this.#socket.pause()
  }
}

function clientOf({ remoteAddress = '', remotePort = 0 }: Socket): SocketEndpoint {
  return { host: remoteAddress, port: remotePort }
}
