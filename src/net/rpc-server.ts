/**
 * The server side of one RPC stream: reads a call, runs it, writes the response, and repeats.
 *
 * A stream handles one call at a time; clients open more streams for concurrency. Bodies are passed on as raw msgpack.
 * When the client closes its side or disconnects, the call's signal is aborted, so that a blocking query does not
 * outlive its client.
 *
 * Source: docs/protocol/rpc.md §5.
 */

import type { Duplex } from 'node:stream'
import { errorMessageOf, type HanseError, silentLogger } from '#base'
import { codecError } from '#codec'
import { netError, UnknownMethodError } from './errors.ts'
import { RateLimitedLog } from './limited-log.ts'
import type { RequestMemoryBudget, RequestMemoryOwner } from './request-memory.ts'
import {
  decodeRpcHeader,
  encodeResponseHeader,
  MAX_RPC_BODY_BYTES,
  type RpcMessage,
  RpcMessageReader,
  type RpcRequestHeader,
} from './rpc-framing.ts'

/**
 * Maximum pipelined bytes buffered while a call runs. Above this limit, the stream is paused until the call finishes
 * (backpressure).
 */
export const MAX_PIPELINED_BYTES = 256 * 1024
/** Requests smaller than this size are not counted against the memory budget. */
const MIN_BUDGETED_REQUEST_BYTES = 4096
/** The body of an error response, which the client reads and discards. */
const EMPTY_MAP = Buffer.from([0x80])

export interface RpcRemoteAddress {
  readonly address: string
  readonly port: number
}

/** A call as passed to its handler. */
export interface RpcCall {
  readonly method: string
  /** The argument as raw msgpack. */
  readonly body: Buffer
  /** Aborted when the client closes its side or disconnects. */
  readonly signal: AbortSignal
  readonly remote: RpcRemoteAddress
}

/**
 * Runs one call and returns the reply as raw msgpack. A thrown error becomes the response's Error text. After an
 * UnknownMethodError or an undecodable body (MSGPACK_…), the stream is also closed.
 */
export type RpcHandler = (call: RpcCall) => Promise<Buffer>

/** The client's address, and the log and request memory budget that all of a server's streams share. */
export interface RpcServerOptions {
  readonly remote: RpcRemoteAddress
  /**
   * The rate-limited log. All streams of a server share it, because unauthenticated clients can trigger log messages.
   */
  readonly log?: RateLimitedLog
  readonly maxBodyBytes?: number
  /** The memory budget for requests, shared by all streams of a server. */
  readonly memory?: RequestMemoryBudget
}

/** Serves calls until the stream closes. Never throws or rejects. */
export function serveRpcStream(stream: Duplex, handler: RpcHandler, options: RpcServerOptions): void {
  new RpcStreamServer(stream, handler, options)
}

class RpcStreamServer implements RequestMemoryOwner {
  readonly #stream: Duplex
  readonly #handler: RpcHandler
  readonly #remote: RpcRemoteAddress
  readonly #log: RateLimitedLog
  #reader: RpcMessageReader
  readonly #memory: RequestMemoryBudget | undefined
  #heldBytes = 0
  /** The size of the request being handled. */
  #bodyBytes = 0
  #running: AbortController | undefined
  #ended = false
  #closing = false

  constructor(stream: Duplex, handler: RpcHandler, options: RpcServerOptions) {
    this.#stream = stream
    this.#handler = handler
    this.#remote = options.remote
    this.#log = options.log ?? new RateLimitedLog(silentLogger)
    this.#memory = options.memory
    this.#reader = new RpcMessageReader(options.maxBodyBytes ?? MAX_RPC_BODY_BYTES)
    stream.on('data', (chunk: Buffer) => this.#receive(chunk))
    stream.on('end', () => this.#onEnd())
    stream.on('close', () => this.#onDisconnect())
    stream.on('error', () => this.#onDisconnect())
  }

  #receive(chunk: Buffer): void {
    if (this.#closing) return
    this.#reader.push(chunk)
    if (!this.#running) this.#advance()
    else if (this.#reader.bufferedBytes > MAX_PIPELINED_BYTES) this.#stream.pause()
    this.#hold(this.#reader.bufferedBytes + this.#bodyBytes)
  }

  #hold(bytes: number): void {
    const counted = bytes < MIN_BUDGETED_REQUEST_BYTES || this.#closing ? 0 : bytes
    if (counted === this.#heldBytes) return
    this.#heldBytes = counted
    this.#memory?.hold(this, counted)
  }

  evict(error: HanseError): void {
    this.#heldBytes = 0
    this.#closing = true
    this.#abort()
    void this.#reject(error)
    this.#reader = new RpcMessageReader()
  }

  #onEnd(): void {
    this.#ended = true
    if (this.#running) this.#abort()
    else this.#stream.end()
  }

  #onDisconnect(): void {
    this.#closing = true
    this.#hold(0)
    this.#abort()
  }

  #abort(): void {
    // Creating an error is slow, and thousands of streams can close at once.
    if (this.#running?.signal.aborted) return
    this.#running?.abort(netError('RPC_CLIENT_GONE', { client: this.#remote.address }))
  }

  #advance(): void {
    let message: RpcMessage | undefined
    try {
      message = this.#reader.next()
    } catch (error) {
      void this.#reject(error)
      return
    }
    if (message) void this.#run(message)
    else if (this.#ended) this.#stream.end()
    else this.#stream.resume()
  }

  /**
   * Rejects an unreadable message and closes the stream. If the message's header was received, an error response is
   * sent first.
   */
  async #reject(error: unknown): Promise<void> {
    this.#log.warn('message', 'rpc message rejected', { from: this.#remote.address, error: errorMessageOf(error) })
    const header = this.#reader.pendingHeader
    if (header) {
      try {
        await this.#write(encodeResponseHeader({ ...decodeRpcHeader(header), error: errorMessageOf(error) }), EMPTY_MAP)
      } catch {
        // The header is invalid too, or the client has disconnected, so no response can be sent.
      }
    }
    this.#closeStream()
  }

  #closeStream(): void {
    this.#closing = true
    this.#stream.resume()
    this.#stream.end()
  }

  async #run(message: RpcMessage): Promise<void> {
    const controller = new AbortController()
    this.#running = controller
    let header: RpcRequestHeader
    try {
      header = decodeRpcHeader(message.header)
    } catch (error) {
      this.#running = undefined
      this.#log.warn('header', 'rpc header rejected', { from: this.#remote.address, error: errorMessageOf(error) })
      this.#closeStream()
      return
    }
    this.#bodyBytes = message.body.length
    const last = await this.#respond(header, message.body, controller.signal)
    this.#running = undefined
    this.#bodyBytes = 0
    this.#hold(this.#reader.bufferedBytes)
    if (this.#closing) return
    if (last) this.#closeStream()
    else this.#advance()
  }

  /** Runs the handler and writes its response. @returns whether the stream must be closed after this response */
  async #respond(header: RpcRequestHeader, body: Buffer, signal: AbortSignal): Promise<boolean> {
    let error = ''
    let last = false
    let reply: Buffer = EMPTY_MAP
    try {
      if (!header.method.includes('.')) throw new IllFormedMethodError(header.method)
      reply = await this.#handler({ method: header.method, body, signal, remote: this.#remote })
    } catch (thrown) {
      error = errorMessageOf(thrown) || 'unknown error'
      last =
        thrown instanceof UnknownMethodError ||
        thrown instanceof IllFormedMethodError ||
        codecError.is(thrown, 'MSGPACK_TRUNCATED', 'MSGPACK_TYPE', 'MSGPACK_LIMIT')
    }
    try {
      if (!this.#closing)
        await this.#write(encodeResponseHeader({ error, seq: header.seq, method: header.method }), reply)
    } catch {
      return true
    }
    return last
  }

  /**
   * Resolves when the stream has accepted the data, so that a client that does not read blocks only its own next call.
   */
  #write(header: Buffer, body: Buffer): Promise<void> {
    return new Promise((resolve, reject) => {
      const done = (error?: Error | null) => (error ? reject(error) : resolve())
      if (this.#stream.destroyed || this.#stream.writableEnded)
        return reject(netError('RPC_CLIENT_GONE', { client: '' }))
      if (body.length <= 4096) return void this.#stream.write(Buffer.concat([header, body]), done)
      this.#stream.write(header)
      this.#stream.write(body, done)
    })
  }
}

class IllFormedMethodError extends Error {
  constructor(method: string) {
    super(`rpc: service/method request ill-formed: ${method}`)
  }
}
