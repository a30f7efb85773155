/**
 * A minimal gRPC server for one connection: HTTP/2 with prior knowledge, unary or streamed requests, and streamed
 * responses.
 *
 * The handler decodes the messages. It yields responses one at a time and is resumed only when the client has read the
 * previous response (backpressure), so a slow client stalls only its own call. A call's signal is aborted when the
 * client cancels, disconnects, or stops responding to pings.
 *
 * Source: the gRPC specification "gRPC over HTTP2"; docs/protocol/rpc.md §12.
 */
import { once } from 'node:events'
import {
  constants,
  type IncomingHttpHeaders,
  performServerHandshake,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2'
import type { Duplex } from 'node:stream'
import {
  type Clock,
  clientNetworkKey,
  errorMessageOf,
  type Logger,
  type Metrics,
  redactSecrets,
  silentLogger,
  systemClock,
} from '#base'
import type { RelayOrigin } from '#codec'
import { ByteAccumulator } from './chunks.ts'
import { netError } from './errors.ts'
import type { FailureLog } from './failure-log.ts'
import {
  forEachGrpcMessage,
  frameGrpcMessage,
  GRPC_PREFIX_BYTES,
  type GrpcMessageHandler,
  readGrpcMessages,
  unframeGrpcMessage,
} from './grpc-messages.ts'
import { GRPC_STATUS, GrpcError, type GrpcStatus } from './grpc-status.ts'
import { type GrpcWriteOptions, writeGrpcParts } from './grpc-writer.ts'
import type { RpcRemoteAddress } from './rpc-server.ts'

export { GRPC_STATUS, GrpcError, type GrpcStatus }

/** A call as passed to its handler. */
export interface GrpcCall {
  /** The method's path, such as "/package.Service/Method". */
  readonly path: string
  /** The request, still encoded; empty for a method that streams its requests. */
  readonly message: Buffer
  /** The encoded messages of a streamed request, as they arrive. */
  readonly messages: AsyncIterable<Buffer>
  /**
   * Calls `handle` for each message of a streamed request. Uses less memory than iterating over `messages`, and
   * continues where a finished iteration has stopped.
   * @throws GrpcError, or the handler's error
   */
  forEachMessage?(handle: GrpcMessageHandler): Promise<void>
  /**
   * Registers `check`, which is called with each message's length before the message is received. If `check` throws,
   * the request stream ends.
   */
  onMessageLength?(check: (bytes: number) => void): void
  /**
   * Enlarges the HTTP/2 flow-control window, so that the client can send large messages without waiting for window
   * updates. The window of the call itself grows only if this is the connection's first and only call. The limit on
   * concurrent calls is then lowered in proportion, so the total that the server may have to buffer stays about the same.
   */
  widenWindow?(): void
  /**
   * Sends one response, as an alternative to yielding it. The parts are not joined, and must not
   * change. Wait for the result before sending another response.
   * @returns false if the call has ended
   */
  sendParts?(parts: readonly Uint8Array[], options: GrpcWriteOptions): Promise<boolean>
  /** Aborts this call's signal with `reason`. */
  abort?(reason: GrpcError): void
  /** Sends GOAWAY, and aborts the connection's calls with `reason`, so that the client opens a new connection. */
  drainConnection?(reason: GrpcError): void
  /** Changes the number of connections that the client's address may have. */
  adjustConnectionLimit?(amount: number): void
  /** The bytes of a streamed call, for a handler that relays them instead of using its messages. */
  readonly stream?: Duplex | undefined
  /** Whether the connection comes from this machine, so that no firewall or load balancer can have closed it. */
  readonly isLocal?: boolean
  /** Set if a client agent relays this call. */
  readonly relay?: {
    readonly origin: RelayOrigin
    /** Notifies the agent that the caller is authorized. It must precede the first response, and may be repeated. */
    readonly accept: () => void
  }
  /** Returns a request metadata value, such as the token, or an empty string if absent. */
  metadata(name: string): string
  /** Aborted when the client cancels or disconnects. */
  readonly signal: AbortSignal
  readonly remote: RpcRemoteAddress
}

/**
 * Serves a call by yielding encoded response messages. An error ends the call: a GrpcError with its own status, and any
 * other error with `internal`.
 */
export type GrpcHandler = (call: GrpcCall) => AsyncIterable<Buffer>

/** Per-connection resource limits and timeouts. */
export interface GrpcLimits {
  /**
   * Maximum concurrent calls per connection. The limit is high because a server in another datacenter sends the
   * subscriptions of all its proxies over one connection.
   */
  readonly calls: number
  readonly requestBytes: number
  /** Maximum total size of a connection's partly received requests, including metadata. */
  readonly incompleteBytes: number
  /** Maximum size of one message of a streamed request. */
  readonly streamedBytes: number
  /** Timeout for receiving a complete request. */
  readonly requestTimeoutMs: number
  /** The ping interval. The connection is closed if nothing has arrived since a ping when the next ping is due. */
  readonly pingMs: number
}

export const GRPC_LIMITS: GrpcLimits = {
  calls: 4_096,
  requestBytes: 64 * 1024,
  incompleteBytes: 16 * 1024 * 1024,
  streamedBytes: 4 * 1024 * 1024,
  requestTimeoutMs: 10_000,
  pingMs: 30_000,
}

/** HTTP/2 memory per connection, in MB, above which new calls are rejected. */
const SESSION_MEMORY_MB = 64
/** Maximum size of a call's metadata, which stays in memory for the whole call. */
const MAX_HEADER_BYTES = 16 * 1024
/** HTTP/2 flow-control window sizes: `initial` is the protocol's default, and `wide` applies after `widenWindow()`. */
const WINDOW_BYTES = { initial: 65_535, wide: 512 * 1024 }
/** The statuses with which servers move clients elsewhere, or report that they lack an object or a newer method. */
const ROUTINE_STATUSES: ReadonlySet<GrpcStatus> = new Set([
  GRPC_STATUS.cancelled,
  GRPC_STATUS.notFound,
  GRPC_STATUS.failedPrecondition,
  GRPC_STATUS.aborted,
  GRPC_STATUS.unimplemented,
  GRPC_STATUS.unavailable,
])
const MAX_LOGGED_PATH_CHARACTERS = 128
const NO_MESSAGE = Buffer.alloc(0)
const OK = { [constants.HTTP2_HEADER_STATUS]: 200, 'content-type': 'application/grpc' }

/** The client's address, and the server's logging, metrics and limits. */
export interface GrpcServerOptions {
  readonly remote: RpcRemoteAddress
  readonly clock?: Clock
  readonly log?: Logger
  /** The log of denied and failed calls, which all connections of a port share. */
  readonly failures?: FailureLog
  readonly metrics?: Metrics
  readonly limits?: Partial<GrpcLimits>
  /** The methods that stream their requests. */
  readonly streamed?: ReadonlySet<string>
  /**
   * Aborting this signal drains the connection: the client receives GOAWAY, and every call's signal is aborted with the
   * same reason. Calls that complete despite the abort still get their responses.
   */
  readonly ending?: AbortSignal
}

/** Serves calls until the connection closes. Never throws. */
export function serveGrpc(stream: Duplex, handler: GrpcHandler, options: GrpcServerOptions): void {
  new GrpcConnection(stream, handler, options)
}

class GrpcConnection {
  readonly #handler: GrpcHandler
  readonly #options: GrpcServerOptions
  readonly #limits: GrpcLimits
  readonly #clock: Clock
  readonly #log: Logger
  readonly #session: ServerHttp2Session
  /** The controllers of the open calls' signals. */
  readonly #calls = new Set<AbortController>()
  #incompleteBytes = 0

  constructor(stream: Duplex, handler: GrpcHandler, options: GrpcServerOptions) {
    this.#handler = handler
    this.#options = options
    this.#limits = { ...GRPC_LIMITS, ...options.limits }
    this.#clock = options.clock ?? systemClock
    this.#log = options.log ?? silentLogger
    const session = performServerHandshake(stream, {
      maxSessionMemory: SESSION_MEMORY_MB,
      settings: { maxConcurrentStreams: this.#limits.calls, maxHeaderListSize: MAX_HEADER_BYTES },
    })
    this.#session = session
    const from = options.remote.address
    session.on('error', (error) => this.#log.debug('gRPC connection failed', { from, error: errorMessageOf(error) }))
    session.on('stream', (call, headers) => void this.#serve(call, headers))
    // Destroy the session when the client half-closes, because such a client reads no more responses. The port allows
    // half-open connections, so the socket would otherwise stay open.
    stream.on('end', () => session.destroy())
    this.#keepAlive(stream)
    const { ending } = options
    if (!ending) return
    const onEnd = () => {
      session.close()
      for (const call of this.#calls) call.abort(ending.reason)
    }
    if (ending.aborted) onEnd()
    ending.addEventListener('abort', onEnd, { once: true })
    session.on('close', () => ending.removeEventListener('abort', onEnd))
  }

  #keepAlive(stream: Duplex): void {
    let waiting = false
    let bytesRead = 0
    const timer = this.#clock.every(this.#limits.pingMs, () => {
      // A ping waits behind the responses, during which the client's window updates show that it reads.
      const before = bytesRead
      if (!this.#session.destroyed) bytesRead = this.#session.socket.bytesRead
      if (waiting && bytesRead > before) return
      if (waiting || this.#session.destroyed) {
        // Unlike a client that has closed its connection, this one may still run.
        const reason = new GrpcError(GRPC_STATUS.unavailable, 'the client does not respond to pings')
        for (const call of this.#calls) call.abort(reason)
        return this.#session.destroy()
      }
      waiting = true
      this.#session.ping((error) => {
        waiting = error !== null
      })
    })
    const stop = () => timer.cancel()
    this.#session.on('close', stop)
    stream.on('close', stop)
  }

  #widenWindow(): void {
    if (this.#session.destroyed) return
    const { initial, wide } = WINDOW_BYTES
    // Node credits the connection's window even for data that no call has read, so that window never limits memory.
    this.#session.setLocalWindowSize(wide)
    // Other open streams would also get the larger window, and the lowered stream limit would not apply to them.
    if (this.#session.state.lastProcStreamID !== 1) return
    const maxConcurrentStreams = Math.ceil((this.#limits.calls * initial) / wide)
    this.#session.settings({ initialWindowSize: wide, maxConcurrentStreams })
  }

  async #serve(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): Promise<void> {
    const path = headers[constants.HTTP2_HEADER_PATH]?.toString() ?? ''
    const controller = new AbortController()
    // Ignore errors here: every error is followed by a 'close' event, whose listener cleans up.
    stream.on('error', () => {})
    this.#calls.add(controller)
    stream.on('close', () => {
      this.#calls.delete(controller)
      controller.abort(netError('RPC_CLIENT_GONE', { client: this.#options.remote.address }))
    })
    const { ending } = this.#options
    if (ending?.aborted) controller.abort(ending.reason)
    this.#options.metrics?.count('hanse.grpc.calls')
    const received = new ByteAccumulator()
    try {
      checkHeaders(headers)
      const isStreamed = this.#options.streamed?.has(path) ?? false
      const message = isStreamed ? NO_MESSAGE : await this.#request(stream, headers)
      let check: ((bytes: number) => void) | undefined
      const call: GrpcCall = {
        path,
        message,
        messages: isStreamed
          ? readGrpcMessages(stream, received, this.#limits.streamedBytes, (bytes) => check?.(bytes))
          : only(message),
        forEachMessage: (handle) =>
          forEachGrpcMessage(stream, received, this.#limits.streamedBytes, (bytes) => check?.(bytes), handle),
        sendParts: (parts, options) => {
          if (!stream.headersSent && !stream.destroyed && !stream.closed) stream.respond(OK, { waitForTrailers: true })
          return writeGrpcParts(stream, parts, this.#clock, options)
        },
        stream: isStreamed ? stream : undefined,
        onMessageLength: (given) => {
          check = given
        },
        widenWindow: () => this.#widenWindow(),
        abort: (reason) => controller.abort(reason),
        metadata: (name) => headers[name]?.toString() ?? '',
        signal: controller.signal,
        remote: this.#options.remote,
      }
      // Send the headers now, because a streaming client may wait for the response headers before it sends anything.
      if (isStreamed) stream.respond(OK, { waitForTrailers: true })
      const responses = this.#handler(call)[Symbol.asyncIterator]()
      try {
        while (await sendNext(responses, stream, controller.signal)) {}
      } finally {
        await responses.return?.()
      }
    } catch (error) {
      if (stream.destroyed) return
      const status = error instanceof GrpcError ? error.status : GRPC_STATUS.internal
      this.#logFailure(path, status, errorMessageOf(error), headers['x-consul-token']?.toString() ?? '')
      finish(stream, status, errorMessageOf(error))
    } finally {
      // Discard buffered and future request data, which no longer counts against any memory limit. A client can keep
      // the stream open indefinitely by not reading the final status.
      received.close()
      stream.resume()
    }
  }

  #logFailure(path: string, status: GrpcStatus, error: string, token: string): void {
    const { failures, remote } = this.#options
    const fields = () => ({ protocol: 'grpc', method: redactSecrets(path, [token]), from: remote.address, status })
    if (failures === undefined || ROUTINE_STATUSES.has(status)) {
      if (this.#log.isEnabled?.('debug'))
        this.#log.debug('gRPC call failed', { ...fields(), error: redactSecrets(error, [token]) })
      return
    }
    const isDenied = status === GRPC_STATUS.permissionDenied || status === GRPC_STATUS.unauthenticated
    failures.request({
      source: clientNetworkKey(remote.address),
      subject: path.slice(0, MAX_LOGGED_PATH_CHARACTERS),
      outcome: isDenied ? 'denied' : 'failed',
      error,
      secrets: [token],
      fields,
    })
  }

  /** Reads the single message of a unary request. @throws GrpcError */
  async #request(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): Promise<Buffer> {
    const { requestBytes, requestTimeoutMs, incompleteBytes } = this.#limits
    let held = 0
    const hold = (bytes: number) => {
      held += bytes
      this.#incompleteBytes += bytes
      if (this.#incompleteBytes <= incompleteBytes) return
      throw new GrpcError(
        GRPC_STATUS.resourceExhausted,
        `Partially received requests together exceed the limit of ${incompleteBytes} bytes`,
      )
    }
    const received = new ByteAccumulator()
    const timer = this.#clock.after(requestTimeoutMs, () => stream.close(constants.NGHTTP2_CANCEL))
    try {
      hold(Object.entries(headers).reduce((sum, [name, value]) => sum + name.length + String(value).length, 0))
      for await (const chunk of stream.iterator({ destroyOnReturn: false })) {
        received.add(chunk)
        if (received.length > GRPC_PREFIX_BYTES + requestBytes) {
          throw new GrpcError(GRPC_STATUS.resourceExhausted, `Request is above the limit of ${requestBytes} bytes`)
        }
        hold(chunk.length)
      }
    } finally {
      timer.cancel()
      this.#incompleteBytes -= held
    }
    return unframeGrpcMessage(received.bytes())
  }
}

function checkHeaders(headers: IncomingHttpHeaders): void {
  const type = headers['content-type'] ?? ''
  if (headers[constants.HTTP2_HEADER_METHOD] !== 'POST' || !/^application\/grpc(?:[+;]|$)/.test(type)) {
    throw new GrpcError(GRPC_STATUS.invalidArgument, `Not a gRPC request: its content type is "${type}"`)
  }
}

async function* only(message: Buffer): AsyncGenerator<Buffer> {
  yield message
}

/**
 * Sends the next response, or finishes the call if there are no more responses. This is a separate function so that a
 * sent response can be garbage-collected while the call waits for the next response, which can take hours.
 *
 * @returns false if the call has finished or the client has disconnected
 */
async function sendNext(
  responses: AsyncIterator<Buffer>,
  stream: ServerHttp2Stream,
  signal: AbortSignal,
): Promise<boolean> {
  const { value, done } = await responses.next()
  if (done) {
    finish(stream, GRPC_STATUS.ok, '')
    return false
  }
  if (!stream.headersSent) stream.respond(OK, { waitForTrailers: true })
  return writeMessage(stream, value, signal)
}

/**
 * Writes a message and waits for the stream to drain.
 *
 * @returns false if the client has disconnected
 * @throws the signal's reason, so that a slow client still gets a status
 */
async function writeMessage(stream: ServerHttp2Stream, message: Buffer, signal: AbortSignal): Promise<boolean> {
  if (stream.destroyed || !stream.writable) return false
  if (stream.write(frameGrpcMessage(message))) return true
  try {
    await once(stream, 'drain', { signal })
    return true
  } catch {
    signal.throwIfAborted()
    return false
  }
}

function finish(stream: ServerHttp2Stream, status: GrpcStatus, text: string): void {
  if (stream.destroyed || stream.closed) return
  const trailers = { 'grpc-status': String(status), 'grpc-message': percentEncoded(text) }
  if (!stream.headersSent) {
    stream.respond({ ...OK, ...trailers }, { endStream: true })
    stopReading(stream)
    return
  }
  stream.once('wantTrailers', () => {
    stream.sendTrailers(trailers)
    stopReading(stream)
  })
  stream.end()
}

/** Stops reading the request and tells the client to stop sending it. */
function stopReading(stream: ServerHttp2Stream): void {
  // A stream that is closed in the same event-loop tick never sends its status.
  setImmediate(() => {
    if (!stream.readableEnded) stream.close(constants.NGHTTP2_NO_ERROR)
  })
}

/** Percent-encodes "%" and all bytes that are not allowed in a header. */
function percentEncoded(text: string): string {
  return [...Buffer.from(text, 'utf8')]
    .map((byte) =>
      byte < 0x20 || byte > 0x7e || byte === 0x25
        ? `%${byte.toString(16).toUpperCase().padStart(2, '0')}`
        : String.fromCharCode(byte),
    )
    .join('')
}
