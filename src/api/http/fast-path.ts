/**
 * The HTTP fast path, which bypasses node:http. A request found in the request cache is served immediately, and a
 * simple request that arrived in a single socket read (fast-path-parser.ts) goes straight to its handler.
 *
 * Every other request, including any doubtful case, takes the slow path through node:http. Setting node:http up costs
 * as much as a request, so it gets a connection only when a request needs it.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Clock, Random } from '#base'
import { CacheAdmissionFilter, isCacheableRequest, RequestCache, requestCacheKey } from '#cache'
import type { ConnectionLimiter } from './connections.ts'
import { FastPathExchange, type FastPathExchangeOptions } from './fast-path-exchange.ts'
import { parseFastPathRequest } from './fast-path-parser.ts'
import { type NodeHttpListeners, takeNodeHttpListeners } from './node-http-listeners.ts'
import { KEEP_ALIVE_TIMEOUT_MS } from './raw-response.ts'
import type { CachedRequest } from './read-plan.ts'
import { type InFlightRequestCounts, RequestQueue, WriteBatcher } from './request-queue.ts'

const HEAD_END = '\r\n\r\n'
const SPACE = 0x20
const PUT_OR_POST_FIRST_BYTE = 0x50
/** Like node:http, wait a second longer than announced, so that the client closes an idle connection first. */
const IDLE_TIMEOUT_MS = KEEP_ALIVE_TIMEOUT_MS + 1_000

export interface HttpFastPathOptions extends FastPathExchangeOptions {
  readonly clock: Clock
  readonly random: Random
  readonly limiter: Pick<ConnectionLimiter, 'hasRoomFor' | 'onRequest'>
  /** Maximum size of a request head on the fast path. */
  readonly maxHeadBytes: number
  /** Writes the cached response if it is still valid. @returns false if the request must take the slow path */
  readonly answer: (request: CachedRequest, socket: Socket) => boolean
  /** Runs the handler, which may respond asynchronously. @returns false if the request must take the slow path */
  readonly handle: (exchange: FastPathExchange, cached: CachedRequest | undefined) => boolean
}

/**
 * Called whenever all of a connection's requests have been served. `last` is the request cache entry of the most recent
 * request, if that request has an entry.
 */
export type ConnectionIdleCallback = (last: CachedRequest | undefined) => void

export class HttpFastPath {
  readonly #options: HttpFastPathOptions
  readonly #requests: RequestCache<CachedRequest>
  readonly #repeats = new CacheAdmissionFilter()
  /**
   * Pending reads by their bytes. The request cache takes no blocking queries, but many watchers send the same one, and
   * share its parsed request and its plan while the first of them waits.
   */
  readonly #pendingReads = new Map<string, FastPathExchange>()
  readonly #connections = new WeakMap<Socket, Connection>()
  readonly #writeBatcher = new WriteBatcher()
  /** The connection whose bytes node:http is currently parsing. */
  #read: Connection | undefined
  /**
   * The latest rebalancing round: its number (`time`), and the fraction of existing connections to close (`share`) so
   * that their clients reconnect to other threads.
   */
  #rebalance = { share: 0, time: 0 }
  #cacheHits = 0
  /** In-flight requests on the fast path. */
  readonly due: InFlightRequestCounts = { requests: 0, writes: 0 }

  /** The number of requests served from the request cache. */
  get answers(): number {
    return this.#cacheHits
  }

  constructor(options: HttpFastPathOptions) {
    this.#options = options
    this.#requests = new RequestCache(options.clock)
  }

  /**
   * Serves a new connection.
   * @param startNodeHttp - sets node:http up for the connection
   */
  attach(socket: Socket, startNodeHttp: () => void, onIdle?: ConnectionIdleCallback): void {
    const { limiter } = this.#options
    const connection = new Connection(this.#rebalance.time, onIdle)
    this.#connections.set(socket, connection)
    const served = (cached: CachedRequest | undefined) => {
      if (!socket.timeout) socket.setTimeout(IDLE_TIMEOUT_MS)
      onIdle?.(cached)
    }
    const read = (chunk: Buffer) => {
      // Drop the bytes that are still queued for a closed connection, because node:http has already freed the
      // connection's parser.
      if (socket.destroyed) return
      const bytes = connection.isAtStart ? requestCacheKey(chunk) : ''
      const cached = bytes === '' ? undefined : this.#requests.get(bytes)
      const shouldClose =
        connection.mustClose || (connection.rebalanceRound < this.#rebalance.time && this.#shouldClose(connection))
      const { isNew } = connection
      connection.isNew = false
      // The slow path rejects a client's excess connection. It also applies backpressure: node:http stops reading the
      // requests of a client that does not read its responses.
      if (!shouldClose && connection.isFree && !socket.writableNeedDrain && (!isNew || limiter.hasRoomFor(socket))) {
        if (cached !== undefined && this.#options.answer(cached, socket)) {
          if (isNew) limiter.onRequest(socket)
          this.#cacheHits++
          served(cached)
          return
        }
        const exchange = this.#handled(chunk, bytes, socket, cached)
        if (exchange !== undefined) {
          if (isNew) limiter.onRequest(socket)
          if (bytes !== '' && exchange.known !== undefined) this.#cache(bytes, exchange.known)
          queue.take(exchange, () => served(cached))
          return
        }
      }
      connection.nodeHttp ??= takeNodeHttpListeners(socket, startNodeHttp)
      connection.begin(cached, shouldClose)
      this.#read = connection
      connection.nodeHttp.data.call(socket, chunk)
      this.#read = undefined
      connection.passed(chunk)
      if (bytes !== '' && connection.answered !== undefined && connection.tookOne)
        this.#cache(bytes, connection.answered)
    }
    const beginsWrite = (chunk: Buffer) => chunk[0] === PUT_OR_POST_FIRST_BYTE && connection.isFree
    const queue: RequestQueue = new RequestQueue(socket, {
      due: this.due,
      gathering: this.#writeBatcher,
      read,
      beginsWrite,
    })
    socket.on('error', destroySocket)
    socket.on('end', () => {
      if (socket.destroyed) return
      if (connection.nodeHttp) connection.nodeHttp.end.call(socket)
      else socket.end()
    })
    socket.on('timeout', () => {
      // node:http is unaware of a fast-path request. A worker thread that forwards a connection serves some of the
      // requests, and so enforces the idle timeout itself.
      if (queue.isPending || (onIdle !== undefined && connection.isFree)) return
      if (connection.nodeHttp) connection.nodeHttp.timeout.call(socket)
      else socket.destroy()
    })
    // The limiter exempts Unix sockets, so only node:http's headers timeout closes one that stays silent.
    if (socket.remoteAddress === undefined) connection.nodeHttp = takeNodeHttpListeners(socket, startNodeHttp)
  }

  /** Whether the fast path has served all of a connection's requests so far, so that node:http cannot close it. */
  servesAlone(socket: Socket): boolean {
    const connection = this.#connections.get(socket)
    return connection !== undefined && !connection.isNew && connection.nodeHttp === undefined
  }

  #cache(bytes: string, request: CachedRequest): void {
    const isAdmitted =
      this.#requests.get(bytes) !== undefined || (isCacheableRequest(bytes) && this.#repeats.admits(bytes))
    if (isAdmitted) this.#requests.store(bytes, request)
  }

  #handled(
    chunk: Buffer,
    bytes: string,
    socket: Socket,
    cached: CachedRequest | undefined,
  ): FastPathExchange | undefined {
    const same = this.#pendingReads.get(bytes)
    const request = same?.request ?? parseFastPathRequest(chunk, this.#options.maxHeadBytes)
    if (request === undefined) return undefined
    const exchange = new FastPathExchange(request, socket, this.#options)
    if (!this.#options.handle(exchange, cached ?? same?.known)) return undefined
    if (same === undefined && bytes !== '' && exchange.isPending && exchange.known !== undefined) {
      this.#pendingReads.set(bytes, exchange)
      exchange.onEnded = () => this.#pendingReads.delete(bytes)
    }
    return exchange
  }

  /** Closes a fraction of the open connections after their next response. */
  rebalance(share: number): void {
    this.#rebalance = { share, time: this.#rebalance.time + 1 }
  }

  closeAfterResponse(socket: Socket): void {
    const connection = this.#connections.get(socket)
    if (connection !== undefined) connection.mustClose = true
  }

  #shouldClose(connection: Connection): boolean {
    connection.rebalanceRound = this.#rebalance.time
    return this.#options.random.float() < this.#rebalance.share
  }

  /** Signals that node:http has parsed a request's head. @returns the request's cache entry, if any */
  arrived(request: IncomingMessage, response: ServerResponse): CachedRequest | undefined {
    return this.#read?.arrived(request, response)
  }

  /** Records the request cache entry for the current request, so that an identical request can take the fast path. */
  answered(response: ServerResponse, by: CachedRequest): void {
    this.#read?.answers(response, by)
  }
}

/**
 * Tracks request boundaries on a connection. node:http's parser decides whether a request is complete, but does not
 * report whether the chunk also held the start of another request. This class therefore counts the bytes as well. If
 * the byte count and the parser ever disagree, the connection stays on the slow path permanently.
 */
class Connection {
  /** Bytes still expected of the current request; NaN once request boundaries are lost. */
  #missing = 0
  #arrived = 0
  #request: IncomingMessage | undefined
  #response: ServerResponse | undefined
  #cached: CachedRequest | undefined
  #shouldClose = false
  readonly #onIdle: ConnectionIdleCallback | undefined
  answered: CachedRequest | undefined
  /** The last rebalancing round in which this connection was a candidate for closing. */
  rebalanceRound: number
  mustClose = false
  /** Undefined until a request takes the slow path. */
  nodeHttp: NodeHttpListeners | undefined
  /** Whether the connection has sent nothing yet. */
  isNew = true

  constructor(rebalanceRound: number, onIdle: ConnectionIdleCallback | undefined) {
    this.rebalanceRound = rebalanceRound
    this.#onIdle = onIdle
  }

  /** Whether the next bytes begin a request. */
  get isAtStart(): boolean {
    return this.#missing === 0
  }

  /** Whether the next bytes begin a request and all earlier requests have been served. */
  get isFree(): boolean {
    return this.nodeHttp === undefined || (this.isAtStart && this.#response?.writableFinished === true)
  }

  /** Whether the last chunk was exactly one complete request. */
  get tookOne(): boolean {
    return this.#arrived === 1 && this.#missing === 0
  }

  begin(cached: CachedRequest | undefined, shouldClose: boolean): void {
    this.#cached = cached
    this.#shouldClose = shouldClose
    this.#arrived = 0
    this.answered = undefined
  }

  arrived(request: IncomingMessage, response: ServerResponse): CachedRequest | undefined {
    this.#arrived++
    this.#request = request
    this.#response = response
    if (this.#shouldClose) response.shouldKeepAlive = false
    const onIdle = this.#onIdle
    const cached = this.#cached
    if (onIdle !== undefined) {
      response.once('finish', () => {
        if (response === this.#response && this.isFree) onIdle(cached)
      })
    }
    return cached
  }

  answers(response: ServerResponse, by: CachedRequest): void {
    if (response === this.#response && response.shouldKeepAlive) this.answered = by
  }

  /** Updates the number of bytes still expected. Must be called after node:http has parsed `chunk`. */
  passed(chunk: Buffer): void {
    const isBody = this.#missing > 0
    if (isBody) this.#missing = this.#arrived === 0 ? this.#missing - chunk.length : Number.NaN
    else if (this.#missing === 0) this.#missing = this.#left(chunk)
    // Check the byte count against the parser, because `headers` can omit a header that the parser obeys: some Node.js
    // versions drop every header after the 1,000th.
    if (this.#missing < 0 || (this.#missing === 0) !== this.#request?.complete) this.#missing = Number.NaN
    // If the response was sent before the request body had fully arrived, the connection becomes idle only now.
    if (isBody && this.isFree) this.#onIdle?.(undefined)
  }

  /** Given the first chunk of a request, returns how many bytes of that request have yet to arrive. */
  #left(chunk: Buffer): number {
    const { headers } = this.#request ?? {}
    if (this.#arrived !== 1 || headers === undefined || headers['transfer-encoding'] !== undefined) return Number.NaN
    // Stop tracking boundaries if empty lines precede the request. node:http skips such lines, but the search below
    // could mistake them for the end of the request head.
    if ((chunk[0] ?? 0) <= SPACE) return Number.NaN
    return chunk.indexOf(HEAD_END) + HEAD_END.length + Number(headers['content-length'] ?? 0) - chunk.length
  }
}

/** An error in an established TLS session does not close the socket by itself. */
function destroySocket(this: Socket): void {
  this.destroy()
}
