/**
 * What node:http hands over, as the API needs it: headers in one pass, bodies with a limit, the end of the caller.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Clock, HanseError } from '#base'
import { CollectedBytes } from '#net'
import { apiError } from '../errors.ts'
import type { Answer } from './answer.ts'
import { Exchange } from './exchange.ts'
import { holdEnd } from './held-end.ts'
import type { KnownRequest } from './known-requests.ts'

/** A larger body is taken only from those who have a use for it: who may write something. */
export const MAX_UNASKED_BODY_BYTES = 32 * 1024

/** Chunks that a body may come in: each costs as much as some hundred bytes, be it a single one. */
export const MAX_BODY_CHUNKS = 8_192
/** Most bytes that are read and dropped of a body that is not needed any more. */
export const MAX_DROPPED_BYTES = 4 * 1024 * 1024
const MAX_DROPPED_CHUNKS = 1_024

export interface IncomingOptions {
  readonly clock: Clock
  readonly write: (answer: Answer, response: ServerResponse) => void
  readonly answeredBy: (response: ServerResponse, known: KnownRequest) => void
}

/** A request that node:http has read, and writes the answer of. */
export class Incoming extends Exchange {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly #options: IncomingOptions

  constructor(request: IncomingMessage, response: ServerResponse, options: IncomingOptions) {
    super(options.clock)
    this.request = request
    this.response = response
    this.#options = options
  }

  get method(): string {
    return this.request.method ?? ''
  }

  get target(): string {
    return this.request.url ?? ''
  }

  get remoteAddress(): string {
    return this.request.socket.remoteAddress ?? ''
  }

  header(name: string): string | undefined {
    const value = this.request.headers[name]
    return Array.isArray(value) ? value.join(', ') : value
  }

  stream(): AsyncIterable<Uint8Array> {
    return this.request.iterator({ destroyOnReturn: false })
  }

  async body(limitBytes: number, tooLarge: (size: number) => HanseError, allowLarge: () => Promise<void>) {
    const announced = Number(this.request.headers['content-length'] ?? 0)
    if (announced > limitBytes) throw tooLarge(announced)
    if (announced <= MAX_UNASKED_BODY_BYTES) return readBody(this.request, limitBytes, tooLarge, allowLarge)
    await allowLarge()
    return readBody(this.request, limitBytes, tooLarge)
  }

  onGone(callback: () => void): void {
    const { response } = this
    const tell = () => {
      if (!response.writableFinished) callback()
    }
    // Destroyed by its end, or because whoever asked has left already.
    if (response.destroyed) tell()
    else response.on('close', tell)
  }

  stayFor(work: Promise<unknown>): void {
    holdEnd(this.request.socket, work)
  }

  answeredBy(known: KnownRequest): void {
    this.#options.answeredBy(this.response, known)
  }

  protected write(answer: Answer): void {
    const { request, response } = this
    // The rest of a body that has a length node:http drops by itself, so that the connection can go on.
    if (!request.complete && request.headers['transfer-encoding'] !== undefined) dropRest(request)
    if (!response.destroyed && !response.headersSent) this.#options.write(answer, response)
  }
}

/**
 * Reads and drops what is left of a body when its answer is known, so that whoever still sends gets to read it. Who does not
 * come to an end is closed.
 */
function dropRest(request: IncomingMessage): void {
  let [bytes, chunks] = [0, 0]
  request.on('data', (chunk: Buffer) => {
    bytes += chunk.length
    if (bytes > MAX_DROPPED_BYTES || ++chunks > MAX_DROPPED_CHUNKS) request.destroy()
  })
}

/**
 * Reads to the end or to the limit; what comes beyond it is dropped, so that the answer still reaches the caller.
 *
 * @param whenLarge - asked once before more than MAX_UNASKED_BODY_BYTES are taken; the body is refused with what it throws
 */
function readBody(
  request: IncomingMessage,
  limitBytes: number,
  tooLarge: (size: number) => Error,
  whenLarge?: () => Promise<void>,
): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const body = new CollectedBytes()
    let size = 0
    let chunks = 0
    let ask = whenLarge
    const drop = (error: unknown) => {
      size = Number.POSITIVE_INFINITY
      body.clear()
      reject(error)
    }
    request.on('data', (chunk: Buffer) => {
      size += chunk.length
      if (size > limitBytes) {
        if (size !== Number.POSITIVE_INFINITY) drop(tooLarge(size))
        return
      }
      if (++chunks > MAX_BODY_CHUNKS) {
        drop(apiError('TOO_MANY_CHUNKS', { limit: MAX_BODY_CHUNKS }))
        return
      }
      body.add(chunk)
      if (ask === undefined || size <= MAX_UNASKED_BODY_BYTES) return
      request.pause()
      ask()
        .catch(drop)
        .finally(() => request.resume())
      ask = undefined
    })
    request.on('end', () => resolve(body.bytes()))
    // node:http emits an error when the client disconnects, which is no failure of the server.
    request.on('error', (error) => reject(apiError('BAD_BODY', { problem: 'unexpected EOF' }, error)))
    const onClose = () => {
      // Comes after each body; to make an error costs more than all else here.
      if (!request.readableEnded) reject(apiError('BAD_BODY', { problem: 'unexpected EOF' }))
    }
    if (request.closed) onClose()
    else request.on('close', onClose)
  })
}
