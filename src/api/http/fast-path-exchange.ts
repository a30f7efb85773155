/**
 * An HTTP request and response on the fast path: serves a request that arrived in a single socket read
 * (fast-path-parser.ts) without node:http.
 */
import type { Socket } from 'node:net'
import type { Clock, HanseError } from '#base'
import { HttpExchange } from './exchange.ts'
import type { FastPathRequest } from './fast-path-parser.ts'
import { deferHalfClose } from './half-close.ts'
import { KEEP_ALIVE_TIMEOUT_MS } from './raw-response.ts'
import type { CachedRequest } from './read-plan.ts'
import type { ApiResponse } from './response.ts'

export interface FastPathExchangeOptions {
  readonly clock: Clock
  /** Writes a response. @returns whether the connection stays open */
  readonly write: (response: ApiResponse, socket: Socket) => boolean
}

export class FastPathExchange extends HttpExchange {
  readonly request: FastPathRequest
  readonly #socket: Socket
  readonly #options: FastPathExchangeOptions
  /** The state of the exchange. The value `last` means that the response was sent and the connection is closing. */
  #state: 'due' | 'answered' | 'last' | 'left' = 'due'
  #onGone: (() => void)[] = []
  /** The request cache entry, if an identical request can be served the same way. */
  known: CachedRequest | undefined
  onResponded: (() => void) | undefined
  /** Called when the request is no longer pending, for whatever reason. */
  onEnded: (() => void) | undefined

  constructor(request: FastPathRequest, socket: Socket, options: FastPathExchangeOptions) {
    super(options.clock)
    this.request = request
    this.#socket = socket
    this.#options = options
  }

  get hasResponded(): boolean {
    return this.#state === 'answered'
  }

  get isPending(): boolean {
    return this.#state === 'due'
  }

  get isGone(): boolean {
    return this.#state === 'left'
  }

  get method(): string {
    return this.request.method
  }

  get target(): string {
    return this.request.target
  }

  get remoteAddress(): string {
    return this.#socket.remoteAddress ?? ''
  }

  header(name: string): string | undefined {
    return this.request.headers.get(name)
  }

  /** Returns the body. A fast-path body is always small enough to accept without an ACL check. */
  async body(limitBytes: number, tooLarge: (size: number) => HanseError): Promise<Buffer> {
    const { body } = this.request
    if (body.length > limitBytes) throw tooLarge(body.length)
    return body
  }

  async *stream(): AsyncIterable<Uint8Array> {
    yield this.request.body
  }

  onGone(callback: () => void): void {
    if (this.#state === 'due') this.#onGone.push(callback)
    else if (this.#state === 'left') callback()
  }

  deferHalfCloseFor(work: Promise<unknown>): void {
    deferHalfClose(this.#socket, work)
  }

  cacheAs(known: CachedRequest): void {
    this.known = known
  }

  /** Signals that the connection has closed. */
  leave(): void {
    if (this.#state !== 'due') return
    this.#state = 'left'
    this.onEnded?.()
    for (const callback of this.#onGone) callback()
  }

  protected write(response: ApiResponse): void {
    if (this.#state !== 'due') return
    this.onEnded?.()
    // A client that has closed the connection gets no response, as with node:http.
    this.#state = this.#socket.writable && this.#options.write(response, this.#socket) ? 'answered' : 'last'
    if (this.#state === 'answered') this.onResponded?.()
    // The connection closes once the client has read all pending output, or after the keep-alive timeout.
    else this.#socket.setTimeout(KEEP_ALIVE_TIMEOUT_MS)
  }
}
