/**
 * A request that came whole (whole-request.ts), answered without node:http.
 */
import type { Socket } from 'node:net'
import type { Clock, HanseError } from '#base'
import type { Answer } from './answer.ts'
import { Exchange } from './exchange.ts'
import { holdEnd } from './held-end.ts'
import type { KnownRequest } from './known-requests.ts'
import { KEEP_ALIVE_TIMEOUT_MS } from './raw-answer.ts'
import type { WholeRequest } from './whole-request.ts'

export interface DirectOptions {
  readonly clock: Clock
  /** @returns whether the connection is kept */
  readonly write: (answer: Answer, socket: Socket) => boolean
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
