/**
 * Requests that came whole (whole-request.ts), answered without node:http: one at a time on each connection, so that answers
 * come in the order of the questions. What a client sends before its answer waits here, unread.
 */
import type { Socket } from 'node:net'
import type { Clock, HanseError } from '#base'
import type { Answer } from './answer.ts'
import { Exchange } from './exchange.ts'
import { holdEnd } from './held-end.ts'
import type { KnownRequest } from './known-requests.ts'
import { KEEP_ALIVE_TIMEOUT_MS } from './raw-answer.ts'
import type { WholeRequest } from './whole-request.ts'

/** No more is taken from a connection that has sent so much before its answer. */
const MAX_HELD_BYTES = 64 * 1024

export interface DirectOptions {
  readonly clock: Clock
  /** @returns whether the connection is kept */
  readonly write: (answer: Answer, socket: Socket) => boolean
}

/** Requests whose answers are due, over all connections. */
export interface Due {
  requests: number
  /** Those that change something. */
  writes: number
}

export class DirectExchange extends Exchange {
  readonly #request: WholeRequest
  readonly #socket: Socket
  readonly #options: DirectOptions
  /** `last`: answered, and the connection ends with it. */
  #state: 'due' | 'answered' | 'last' | 'left' = 'due'
  #onGone: (() => void)[] = []
  /** How it is answered, where the next request with the same bytes can be answered so, too. */
  known: KnownRequest | undefined
  onAnswered: (() => void) | undefined

  constructor(request: WholeRequest, socket: Socket, options: DirectOptions) {
    super(options.clock)
    this.#request = request
    this.#socket = socket
    this.#options = options
  }

  get isAnswered(): boolean {
    return this.#state === 'answered'
  }

  get isDue(): boolean {
    return this.#state === 'due'
  }

  get method(): string {
    return this.#request.method
  }

  get target(): string {
    return this.#request.target
  }

  get remoteAddress(): string {
    return this.#socket.remoteAddress ?? ''
  }

  header(name: string): string | undefined {
    return this.#request.headers.get(name)
  }

  /** Small enough to be taken from everybody. */
  async body(limitBytes: number, tooLarge: (size: number) => HanseError): Promise<Buffer> {
    const { body } = this.#request
    if (body.length > limitBytes) throw tooLarge(body.length)
    return body
  }

  async *stream(): AsyncIterable<Uint8Array> {
    yield this.#request.body
  }

  onGone(callback: () => void): void {
    if (this.#state === 'due') this.#onGone.push(callback)
    else if (this.#state === 'left') callback()
  }

  stayFor(work: Promise<unknown>): void {
    holdEnd(this.#socket, work)
  }

  answeredBy(known: KnownRequest): void {
    this.known = known
  }

  /** The connection has closed. */
  leave(): void {
    if (this.#state !== 'due') return
    this.#state = 'left'
    for (const callback of this.#onGone) callback()
  }

  protected write(answer: Answer): void {
    if (this.#state !== 'due') return
    // Who has ended the connection gets no answer, by node:http neither.
    this.#state = this.#socket.writable && this.#options.write(answer, this.#socket) ? 'answered' : 'last'
    if (this.#state === 'answered') this.onAnswered?.()
    // It ends once all is taken that was written before, for which it has as long as an idle one.
    else this.#socket.setTimeout(KEEP_ALIVE_TIMEOUT_MS)
  }
}

/** Whose turn it is on a connection: that of the request whose answer is due, or that of what comes next. */
export class Turns {
  readonly #socket: Socket
  readonly #due: Due
  readonly #read: (chunk: Buffer) => void
  #current: DirectExchange | undefined
  #held: Buffer[] = []
  #heldBytes = 0

  /** @param read - takes what comes while no answer is due */
  constructor(socket: Socket, due: Due, read: (chunk: Buffer) => void) {
    this.#socket = socket
    this.#due = due
    this.#read = read
    socket.on('data', (chunk: Buffer) => {
      if (this.#current === undefined) read(chunk)
      else this.#hold(chunk)
    })
    socket.once('close', () => this.#close())
  }

  get isDue(): boolean {
    return this.#current?.isDue === true
  }

  /** Gives a request its turn until it is answered. @param onFree - called then, unless more has come meanwhile */
  take(exchange: DirectExchange, onFree: () => void): void {
    if (exchange.isAnswered) {
      onFree()
      return
    }
    this.#current = exchange
    this.#count(exchange, 1)
    exchange.onAnswered = () => {
      // Who brings the answer may be in the middle of something that the next request is not to see, or to repeat.
      if (this.#held.length > 0) process.nextTick(() => this.#readHeld())
      else {
        this.#end()
        onFree()
      }
    }
  }

  /** @returns whose turn it was, unless the connection has closed */
  #end(): DirectExchange | undefined {
    const current = this.#current
    this.#current = undefined
    if (current !== undefined) this.#count(current, -1)
    return current
  }

  #count({ method }: DirectExchange, by: 1 | -1): void {
    this.#due.requests += by
    if (method !== 'GET') this.#due.writes += by
  }

  #hold(chunk: Buffer): void {
    this.#held.push(chunk)
    this.#heldBytes += chunk.length
    if (this.#heldBytes >= MAX_HELD_BYTES) this.#socket.pause()
  }

  #readHeld(): void {
    if (this.#end() === undefined) return
    const held = Buffer.concat(this.#held)
    this.#held = []
    this.#heldBytes = 0
    // Before it is read, because whoever reads it may pause again.
    if (this.#socket.isPaused()) this.#socket.resume()
    this.#read(held)
  }

  #close(): void {
    this.#held = []
    this.#end()?.leave()
  }
}
