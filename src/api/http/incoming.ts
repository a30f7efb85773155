/**
 * An HTTP request and response on the slow path: adapts a node:http request to the API, with header access, body size
 * limits and disconnect detection.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Readable } from 'node:stream'
import type { Clock, HanseError } from '#base'
import { ByteAccumulator } from '#net'
import { apiError } from '../errors.ts'
import { HttpExchange } from './exchange.ts'
import { deferHalfClose } from './half-close.ts'
import type { CachedRequest } from './read-plan.ts'
import type { ApiResponse } from './response.ts'

/**
 * Maximum request body size without an ACL check. A larger body is accepted only from a token with some write
 * permission.
 */
export const MAX_UNAUTHORIZED_BODY_BYTES = 32 * 1024

/**
 * Maximum chunks per request body. A size limit alone is not enough, because processing even a one-byte chunk costs as
 * much as processing several hundred bytes. node:http merges the chunks of one read, so they count as one.
 */
export const MAX_BODY_CHUNKS = 8_192
/** Maximum bytes to read and discard from a body that is no longer needed. */
export const MAX_DISCARDED_BODY_BYTES = 4 * 1024 * 1024
const MAX_DROPPED_CHUNKS = 1_024

export interface NodeHttpExchangeOptions {
  readonly clock: Clock
  readonly write: (answer: ApiResponse, response: ServerResponse) => void
  readonly answeredBy: (response: ServerResponse, known: CachedRequest) => void
}

/** An HTTP exchange in which node:http parses the request and writes the response. */
export class NodeHttpExchange extends HttpExchange {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly #options: NodeHttpExchangeOptions

  constructor(request: IncomingMessage, response: ServerResponse, options: NodeHttpExchangeOptions) {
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

  get isGone(): boolean {
    return this.response.destroyed || this.request.socket.destroyed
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
    if (announced <= MAX_UNAUTHORIZED_BODY_BYTES) return readBody(this.request, limitBytes, tooLarge, allowLarge)
    await allowLarge()
    return readBody(this.request, limitBytes, tooLarge)
  }

  onGone(callback: () => void): void {
    const { response } = this
    const notify = () => {
      if (!response.writableFinished) callback()
    }
    // Notify immediately if the response is already destroyed, which means that it has finished or the client has
    // disconnected.
    if (response.destroyed) notify()
    else response.on('close', notify)
  }

  deferHalfCloseFor(work: Promise<unknown>): void {
    deferHalfClose(this.request.socket, work)
  }

  cacheAs(known: CachedRequest): void {
    this.#options.answeredBy(this.response, known)
  }

  protected write(answer: ApiResponse): void {
    const { request, response } = this
    // Only an unread chunked body must be discarded here. If the body has a Content-Length, node:http discards the rest
    // itself, so that the connection can be reused.
    if (!request.complete && request.headers['transfer-encoding'] !== undefined) dropRest(request)
    if (!response.destroyed && !response.headersSent) this.#options.write(answer, response)
  }
}

/**
 * Discards the rest of a body once the response is known, so that a client that is still sending can read the response.
 * @param onExcess - called for each chunk over the limit; closes the connection by default
 */
export function dropRest(request: Readable, onExcess: () => void = () => request.destroy()): void {
  let [bytes, chunks] = [0, 0]
  request.on('data', (chunk: Buffer) => {
    bytes += chunk.length
    if (bytes > MAX_DISCARDED_BODY_BYTES || ++chunks > MAX_DROPPED_CHUNKS) onExcess()
  })
}

/**
 * Reads a body up to a limit. Excess data are discarded, so that the response still reaches the client.
 *
 * @param whenLarge - called once before more than MAX_UNAUTHORIZED_BODY_BYTES are read; throws to reject the body
 */
export function readBody(
  request: Readable,
  limitBytes: number,
  tooLarge: (size: number) => Error,
  whenLarge?: () => Promise<void>,
): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const body = new ByteAccumulator()
    let size = 0
    let chunks = 0
    let authorize = whenLarge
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
      if (authorize === undefined || size <= MAX_UNAUTHORIZED_BODY_BYTES) return
      request.pause()
      authorize()
        .catch(drop)
        .finally(() => request.resume())
      authorize = undefined
    })
    request.on('end', () => resolve(body.bytes()))
    // node:http emits an error when the client disconnects. Report it as a bad request body, not as a server failure.
    request.on('error', (error) => reject(apiError('BAD_BODY', { problem: 'unexpected EOF' }, error)))
    const onClose = () => {
      // 'close' is also emitted after a complete body. Create the error only for an incomplete body, because creating
      // an Error object costs more than the rest of this function.
      if (!request.readableEnded) reject(apiError('BAD_BODY', { problem: 'unexpected EOF' }))
    }
    if (request.closed) onClose()
    else request.on('close', onClose)
  })
}
