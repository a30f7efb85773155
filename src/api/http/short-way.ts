/**
 * The short way from a connection to an answer: a request whose bytes are known is answered at once, and one that came whole
 * (whole-request.ts) goes to its handler, both without node:http.
 *
 * All else, and all that is in doubt, goes to node:http, which sees each connection's first request too: it times idle
 * connections, and the limits on a client's connections are asked then.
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
  /** The longest head that is read without node:http. */
  readonly maxHeadBytes: number
  /** Writes the answer where it is there at once. @returns false where the request has to go the long way */
  readonly answer: (request: KnownRequest, socket: Socket) => boolean
  /** Has a handler answer, now or later. @returns false where the request has to go the long way */
  readonly handle: (exchange: DirectExchange, known: KnownRequest | undefined) => boolean
}

/** Told each time that all is answered that a connection has asked; with the last request, where it was known before. */
export type OnAnswered = (last: KnownRequest | undefined) => void

export class ShortWay {
  readonly #options: ShortWayOptions
  readonly #requests = new KnownRequests()
  readonly #repeats = new RepeatFilter()
  readonly #connections = new WeakMap<Socket, Connection>()
  readonly #gathering = new Gathering()
  /** The connection whose bytes node:http reads at this moment. */
  #read: Connection | undefined
  /** The share of the connections from before that are to come back, so that others get them. */
  #spread = { share: 0, time: 0 }
  #answers = 0
  /** Requests that were read without node:http and are not answered yet. */
  readonly due: Due = { requests: 0, writes: 0 }

  /** Requests that were answered without node:http. */
  get answers(): number {
    return this.#answers
  }

  constructor(options: ShortWayOptions) {
    this.#options = options
  }

  /** Takes the data of a connection that node:http has just taken over. */
  attach(socket: Socket, onAnswered?: OnAnswered): void {
    const [toParser, ...others] = socket.listeners('data')
    if (toParser === undefined || others.length > 0) return
    const connection = new Connection(this.#spread.time, onAnswered)
    this.#connections.set(socket, connection)
    socket.removeListener('data', toParser as (chunk: Buffer) => void)
    const read = (chunk: Buffer) => {
      // node:http frees its parser with a connection that it ends, and knows nothing of bytes that wait here.
      if (socket.destroyed) return
      const bytes = connection.isAtStart ? knownText(chunk) : ''
      const known = bytes === '' ? undefined : this.#requests.get(bytes)
      const leaves = connection.mustClose || (connection.spreadAt < this.#spread.time && this.#leaves(connection))
      // Who does not read gets no further answers into memory: node:http stops to read from there.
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

  /** Has a share of the connections that are open end with their next answer. */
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

  /** Tells that node:http has read a request's head. @returns how it was answered before, if it is known */
  arrived(request: IncomingMessage, response: ServerResponse): KnownRequest | undefined {
    return this.#read?.arrived(request, response)
  }

  /** Tells how the request that has just arrived is answered, so that the next one like it takes the short way. */
  answered(response: ServerResponse, by: KnownRequest): void {
    this.#read?.answers(response, by)
  }
}

/**
 * Tracks request boundaries on a connection. node:http's parser decides whether a request is complete. It does not report whether the
 * chunk also held the start of another request, so bytes are counted as well. If the two ever disagree, the connection stays on the
 * slow path for good.
 */
class Connection {
  /** Bytes of the last request that are still to come; NaN once it is not known any more where one ends. */
  #missing = 0
  #arrived = 0
  #request: IncomingMessage | undefined
  #response: ServerResponse | undefined
  #known: KnownRequest | undefined
  #leaves = false
  readonly #onAnswered: OnAnswered | undefined
  answered: KnownRequest | undefined
  /** The last time of spreading that it has heard of. */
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

  /** Whether all that came before is answered, too. */
  get isFree(): boolean {
    return this.isAtStart && this.#response?.writableFinished === true
  }

  /** Whether the last bytes were one whole request. */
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
    // A request may be answered before its body has come.
    if (isBody && this.isFree) this.#onAnswered?.(undefined)
  }

  /** What is still to come of the request that begins with `chunk`. */
  #left(chunk: Buffer): number {
    const { headers } = this.#request ?? {}
    if (this.#arrived !== 1 || headers === undefined || headers['transfer-encoding'] !== undefined) return Number.NaN
    // Empty lines before a request, which node:http skips, may look like the end of its head.
    if ((chunk[0] ?? 0) <= SPACE) return Number.NaN
    return chunk.indexOf(HEAD_END) + HEAD_END.length + Number(headers['content-length'] ?? 0) - chunk.length
  }
}

/**
 * Has node:http end a connection only while `isOthers` is not true: it knows of no request that it has not read, and who has
 * passed a connection on answers on it, too, and times it while nothing is asked.
 */
function timeIdleOnly(socket: Socket, isOthers: () => boolean): void {
  const [onTimeout] = socket.listeners('timeout')
  if (onTimeout === undefined) return
  socket.removeListener('timeout', onTimeout as () => void)
  socket.on('timeout', () => {
    if (!isOthers()) onTimeout.call(socket)
  })
}
