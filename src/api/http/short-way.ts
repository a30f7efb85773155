/**
 * The HTTP fast path, which bypasses node:http. A request found in the request cache is served immediately, and a
 * simple request that arrived in one piece (whole-request.ts) goes straight to its handler.
 *
 * Everything else, and anything doubtful, takes the slow path through node:http. So does each connection's first
 * request, because that sets up the idle timeout and checks the per-client connection limit.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Random } from '#base'
import { RepeatFilter } from '../repeat-filter.ts'
import { DirectExchange, type DirectOptions } from './direct.ts'
import { isCacheable, type KnownRequest, KnownRequests, knownText } from './known-requests.ts'
import { type Due, Gathering, Turns } from './turns.ts'
import { readWhole } from './whole-request.ts'

const HEAD_END = '\r\n\r\n'
const SPACE = 0x20
const FIRST_OF_PUT_AND_POST = 0x50

export interface ShortWayOptions extends DirectOptions {
  readonly random: Random
  /** Maximum size of a request head on the fast path. */
  readonly maxHeadBytes: number
  /** Writes the cached response if it is still valid. @returns false if the request must take the slow path */
  readonly answer: (request: KnownRequest, socket: Socket) => boolean
  /** Runs the handler, which may respond asynchronously. @returns false if the request must take the slow path */
  readonly handle: (exchange: DirectExchange, known: KnownRequest | undefined) => boolean
}

/** Called whenever all of a connection's requests have been served, with the last request if it was cached. */
export type OnAnswered = (last: KnownRequest | undefined) => void

export class ShortWay {
  readonly #options: ShortWayOptions
  readonly #requests = new KnownRequests()
  readonly #repeats = new RepeatFilter()
  readonly #connections = new WeakMap<Socket, Connection>()
  readonly #gathering = new Gathering()
  /** The connection whose bytes node:http is currently parsing. */
  #read: Connection | undefined
  /** The fraction of existing connections to close, so that they reconnect to other threads. */
  #spread = { share: 0, time: 0 }
  #answers = 0
  /** In-flight requests on the fast path. */
  readonly due: Due = { requests: 0, writes: 0 }

  /** The number of requests served from the request cache. */
  get answers(): number {
    return this.#answers
  }

  constructor(options: ShortWayOptions) {
    this.#options = options
  }

  /** Intercepts the data of a connection that node:http has just set up. */
  attach(socket: Socket, onAnswered?: OnAnswered): void {
    const [toParser, ...others] = socket.listeners('data')
    if (toParser === undefined || others.length > 0) return
    const connection = new Connection(this.#spread.time, onAnswered)
    this.#connections.set(socket, connection)
    socket.removeListener('data', toParser as (chunk: Buffer) => void)
    const read = (chunk: Buffer) => {
      // node:http frees the parser of a connection that it closes, unaware of the bytes still queued here.
      if (socket.destroyed) return
      const bytes = connection.isAtStart ? knownText(chunk) : ''
      const known = bytes === '' ? undefined : this.#requests.get(bytes)
      const leaves = connection.mustClose || (connection.spreadAt < this.#spread.time && this.#leaves(connection))
      // Backpressure: a client that does not read takes the slow path, where node:http stops reading from it.
      if (!leaves && connection.isFree && !socket.writableNeedDrain) {
        if (known !== undefined && this.#options.answer(known, socket)) {
          this.#answers++
          onAnswered?.(known)
          return
        }
        const exchange = this.#handled(chunk, socket, known)
        if (exchange !== undefined) {
          if (bytes !== '' && exchange.known !== undefined) this.#cache(bytes, exchange.known)
          turns.take(exchange, () => onAnswered?.(known))
          return
        }
      }
      connection.begin(known, leaves)
      this.#read = connection
      toParser.call(socket, chunk)
      this.#read = undefined
      connection.passed(chunk)
      if (bytes !== '' && connection.answered !== undefined && connection.tookOne)
        this.#cache(bytes, connection.answered)
    }
    const beginsWrite = (chunk: Buffer) => chunk[0] === FIRST_OF_PUT_AND_POST && connection.isFree
    const turns: Turns = new Turns(socket, { due: this.due, gathering: this.#gathering, read, beginsWrite })
    timeIdleOnly(socket, () => turns.isDue || (onAnswered !== undefined && connection.isFree))
  }

  #cache(bytes: string, request: KnownRequest): void {
    const isAdmitted = this.#requests.get(bytes) !== undefined || (isCacheable(bytes) && this.#repeats.admits(bytes))
    if (isAdmitted) this.#requests.keep(bytes, request)
  }

  #handled(chunk: Buffer, socket: Socket, known: KnownRequest | undefined): DirectExchange | undefined {
    const request = readWhole(chunk, this.#options.maxHeadBytes)
    if (request === undefined) return undefined
    const exchange = new DirectExchange(request, socket, this.#options)
    return this.#options.handle(exchange, known) ? exchange : undefined
  }

  /** Closes a fraction of the open connections after their next response. */
  spread(share: number): void {
    this.#spread = { share, time: this.#spread.time + 1 }
  }

  closeAfterResponse(socket: Socket): void {
    const connection = this.#connections.get(socket)
    if (connection !== undefined) connection.mustClose = true
  }

  #leaves(connection: Connection): boolean {
    connection.spreadAt = this.#spread.time
    return this.#options.random.float() < this.#spread.share
  }

  /** Signals that node:http has parsed a request's head. @returns the request's cache entry, if any */
  arrived(request: IncomingMessage, response: ServerResponse): KnownRequest | undefined {
    return this.#read?.arrived(request, response)
  }

  /** Records how the current request was served, so that an identical request can take the fast path. */
  answered(response: ServerResponse, by: KnownRequest): void {
    this.#read?.answers(response, by)
  }
}

/**
 * Tracks request boundaries on a connection. node:http's parser decides whether a request is complete. It does not
 * report whether the chunk also held the start of another request, so bytes are counted as well. If the two ever
 * disagree, the connection stays on the slow path permanently.
 */
class Connection {
  /** Bytes still expected of the current request; NaN once request boundaries are lost. */
  #missing = 0
  #arrived = 0
  #request: IncomingMessage | undefined
  #response: ServerResponse | undefined
  #known: KnownRequest | undefined
  #leaves = false
  readonly #onAnswered: OnAnswered | undefined
  answered: KnownRequest | undefined
  /** The last rebalancing round that this connection has been considered for. */
  spreadAt: number
  mustClose = false

  constructor(spreadAt: number, onAnswered: OnAnswered | undefined) {
    this.spreadAt = spreadAt
    this.#onAnswered = onAnswered
  }

  /** Whether the next bytes begin a request. */
  get isAtStart(): boolean {
    return this.#missing === 0
  }

  /** Whether, in addition, all earlier requests have been served. */
  get isFree(): boolean {
    return this.isAtStart && this.#response?.writableFinished === true
  }

  /** Whether the last chunk was exactly one complete request. */
  get tookOne(): boolean {
    return this.#arrived === 1 && this.#missing === 0
  }

  begin(known: KnownRequest | undefined, leaves: boolean): void {
    this.#known = known
    this.#leaves = leaves
    this.#arrived = 0
    this.answered = undefined
  }

  arrived(request: IncomingMessage, response: ServerResponse): KnownRequest | undefined {
    this.#arrived++
    this.#request = request
    this.#response = response
    if (this.#leaves) response.shouldKeepAlive = false
    const onAnswered = this.#onAnswered
    const known = this.#known
    if (onAnswered !== undefined) {
      response.once('finish', () => {
        if (response === this.#response && this.isFree) onAnswered(known)
      })
    }
    return known
  }

  answers(response: ServerResponse, by: KnownRequest): void {
    if (response === this.#response && response.shouldKeepAlive) this.answered = by
  }

  /** Call after node:http has parsed `chunk`. */
  passed(chunk: Buffer): void {
    const isBody = this.#missing > 0
    if (isBody) this.#missing = this.#arrived === 0 ? this.#missing - chunk.length : Number.NaN
    else if (this.#missing === 0) this.#missing = this.#left(chunk)
    // `headers` can omit a header that the parser obeys: some versions of Node drop all after the 1,000th.
    if (this.#missing < 0 || (this.#missing === 0) !== this.#request?.complete) this.#missing = Number.NaN
    // A response may be sent before the request's body has arrived.
    if (isBody && this.isFree) this.#onAnswered?.(undefined)
  }

  /** Returns the bytes still expected of the request that starts with `chunk`. */
  #left(chunk: Buffer): number {
    const { headers } = this.#request ?? {}
    if (this.#arrived !== 1 || headers === undefined || headers['transfer-encoding'] !== undefined) return Number.NaN
    // node:http skips empty lines before a request, and they could be mistaken for the end of its head.
    if ((chunk[0] ?? 0) <= SPACE) return Number.NaN
    return chunk.indexOf(HEAD_END) + HEAD_END.length + Number(headers['content-length'] ?? 0) - chunk.length
  }
}

/**
 * Suppresses node:http's idle timeout while `isOthers` returns true. node:http is unaware of fast-path requests, and a
 * worker thread that forwards a connection also serves requests on it and enforces the idle timeout itself.
 */
function timeIdleOnly(socket: Socket, isOthers: () => boolean): void {
  const [onTimeout] = socket.listeners('timeout')
  if (onTimeout === undefined) return
  socket.removeListener('timeout', onTimeout as () => void)
  socket.on('timeout', () => {
    if (!isOthers()) onTimeout.call(socket)
  })
}
