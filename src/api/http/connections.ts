/**
 * Connection limits of the HTTP API: idle timeouts, connections per client, and timeouts for clients that do not read
 * their responses.
 */
import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { type Clock, clientNetworkKey, formatHostPort, type Logger, type Metrics } from '#base'
import { MAX_PENDING_CONNECTIONS, PendingConnections, RateLimitedLog } from '#net'
import { apiError } from '../errors.ts'
import { KEEP_ALIVE_TIMEOUT_MS } from './raw-response.ts'
import { type ApiResponse, RETRY_AFTER_HEADER } from './response.ts'

/** Consul's default for `limits.http_max_conns_per_client`. */
export const DEFAULT_MAX_CONNECTIONS_PER_CLIENT = 200

/**
 * The default for `http_config.max_header_bytes`. Consul's is 1 MiB, but the pending connections of clients without a
 * token could then hold 1 GiB, and Node.js decodes no HTTP/2 header above 64 KiB.
 */
export const DEFAULT_MAX_HEADER_BYTES = 64 * 1024

export interface HttpLimits {
  /**
   * Maximum number of pending connections (open, but with no request yet) across all clients. Above the limit, the
   * server finds the client with the most pending connections and closes that client's oldest.
   */
  readonly pendingConnections: number
  /**
   * Timeout for receiving a request's headers. For a connection's first request, the timeout starts when the connection
   * is accepted and includes the TLS handshake.
   */
  readonly headersTimeoutMs: number
  /** Maximum pipelined requests per connection. */
  readonly pipelined: number
  /**
   * A client that reads none of its response for this long is disconnected. Detection can take up to twice this long.
   */
  readonly unreadTimeoutMs: number
  /** Memory for all open HTTP/2 requests, and separately for their unsent responses. */
  readonly http2MemoryBytes: number
}

export const HTTP_LIMITS: HttpLimits = {
  pendingConnections: MAX_PENDING_CONNECTIONS,
  headersTimeoutMs: 15_000,
  pipelined: 64,
  unreadTimeoutMs: 30_000,
  http2MemoryBytes: 256 * 1024 * 1024,
}

const { message: REFUSAL_TEXT, status: REFUSAL_STATUS } = apiError('TOO_MANY_CONNECTIONS', {})
const TOO_MANY_CONNECTIONS_RESPONSE: ApiResponse = {
  status: REFUSAL_STATUS,
  headers: ['Content-Type', 'text/plain', 'Connection', 'close', ...RETRY_AFTER_HEADER],
  body: Buffer.from(`${REFUSAL_TEXT}\n`),
}

export interface ConnectionLimiterOptions {
  readonly clock: Clock
  readonly log: Logger
  readonly metrics: Metrics
  /** `limits.http_max_conns_per_client`; 0 for no limit. */
  readonly perClient: number
  readonly limits: HttpLimits
}

export class ConnectionLimiter {
  readonly #options: ConnectionLimiterOptions
  readonly #log: RateLimitedLog
  readonly #pending: PendingConnections
  /** The number of connections that have sent a request, by client network. */
  readonly #open = new Map<string, number>()
  readonly #pipelined = new WeakMap<Socket, number>()

  constructor(options: ConnectionLimiterOptions) {
    this.#options = options
    this.#log = new RateLimitedLog(options.log, options.clock)
    const { limits, clock } = options
    this.#pending = new PendingConnections({
      limit: limits.pendingConnections,
      timeoutMs: limits.headersTimeoutMs,
      clock,
      onRefused: (socket, reason) => this.recordRejection(socket, reason),
    })
  }

  /** Tracks a newly accepted connection, before TLS. Unix sockets are exempt, since their file mode controls access. */
  onAccept(socket: Socket): void {
    if (socket.remoteAddress !== undefined) this.#pending.add(socket)
  }

  /** Whether the client of a new connection is below the per-client limit. */
  hasRoomFor(socket: Socket): boolean {
    const { perClient } = this.#options
    return perClient <= 0 || (this.#open.get(clientNetworkKey(socket.remoteAddress ?? '')) ?? 0) < perClient
  }

  /**
   * Enforces the per-client connection limit when a request arrives.
   * @returns the error response if the client has too many connections
   */
  onRequest(socket: Socket): ApiResponse | undefined {
    // A connection is counted against the per-client limit on its first request. Skip the check for later requests.
    if (this.#pending.count === 0 || !this.#pending.markEstablished(socket)) return undefined
    if (!this.hasRoomFor(socket)) {
      this.recordRejection(socket, 'too many connections of this client')
      return TOO_MANY_CONNECTIONS_RESPONSE
    }
    const client = clientNetworkKey(socket.remoteAddress ?? '')
    this.#open.set(client, (this.#open.get(client) ?? 0) + 1)
    socket.on('close', () => {
      const left = (this.#open.get(client) ?? 1) - 1
      if (left === 0) this.#open.delete(client)
      else this.#open.set(client, left)
    })
    return undefined
  }

  /**
   * Defers a pipelined request until the previous response is sent. Each connection therefore has only one request in
   * progress, and that request is cancelled when the connection closes.
   */
  queuePipelined(socket: Socket, response: ServerResponse, answer: () => void): void {
    const waiting = (this.#pipelined.get(socket) ?? 0) + 1
    if (waiting > this.#options.limits.pipelined) {
      if (!socket.destroyed) this.recordRejection(socket, 'too many requests before an answer')
      socket.destroy()
      return
    }
    this.#pipelined.set(socket, waiting)
    response.once('socket', () => {
      this.#pipelined.set(socket, (this.#pipelined.get(socket) ?? 1) - 1)
      answer()
    })
  }

  /** Closes the connection if the client stops reading `response`. */
  closeIfUnread(response: ServerResponse): void {
    const { socket } = response
    if (socket === null) return
    response.setTimeout(this.#options.limits.unreadTimeoutMs, () => {
      // The timeout also fires for a streaming response that has nothing to send. Such a connection must stay open.
      if (response.writableLength === 0) return
      this.recordRejection(socket, 'an answer is not read')
      socket.destroy()
    })
    // Prepend the listener, so that it clears this timeout before Node.js sets the keep-alive timeout.
    response.prependOnceListener('finish', () => socket.setTimeout(0))
  }

  /** Like `closeIfUnread()`, for a response that bypassed node:http. */
  closeIfUndrained(socket: Socket): void {
    // Below the high-water mark Node.js emits no 'drain' event. No timeout is needed then, because every connection is
    // allowed to buffer data up to the high-water mark.
    if (!socket.writableNeedDrain) return
    const { unreadTimeoutMs } = this.#options.limits
    const onTimeout = () => {
      this.recordRejection(socket, 'an answer is not read')
      socket.destroy()
    }
    socket.setTimeout(unreadTimeoutMs, onTimeout)
    socket.once('drain', () => {
      socket.off('timeout', onTimeout)
      // Restore the keep-alive timeout, unless a newer request has set a different timeout in the meantime.
      if (socket.timeout === unreadTimeoutMs) socket.setTimeout(KEEP_ALIVE_TIMEOUT_MS)
    })
  }

  /**
   * Counts and logs a rejected connection or HTTP/2 stream. `reason` is a metric label value that alerts may match on,
   * so it must stay stable.
   */
  recordRejection(socket: Socket, reason: string, message = 'connection closed'): void {
    this.#options.metrics.count('hanse.http.connections_refused', 1, { reason })
    const from = formatHostPort(socket.remoteAddress ?? 'unknown', socket.remotePort ?? 0)
    this.#log.warn(reason, message, { from, reason })
  }
}
