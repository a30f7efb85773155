/**
 * Connections of the HTTP API: how long one may say nothing, how many one client may hold, and how long it may leave
 * unread what it asked for.
 */
import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { type Clock, formatHostPort, type Logger, type Metrics, networkOf } from '#base'
import { LimitedLog, MAX_PENDING_CONNECTIONS, PendingConnections } from '#net'
import { apiError } from '../errors.ts'
import type { Answer } from './answer.ts'
import { KEEP_ALIVE_TIMEOUT_MS } from './raw-answer.ts'

/** Consul's default for `limits.http_max_conns_per_client`. */
export const DEFAULT_MAX_CONNECTIONS_PER_CLIENT = 200

export interface HttpLimits {
  /** Connections at one time, over all clients, that have not asked anything yet; the oldest of the greediest give way. */
  readonly pendingConnections: number
  /** The time from the connection, TLS included, to the end of the first request's headers, and for those of each later one. */
  readonly headersTimeoutMs: number
  /** Requests that one connection may send before the one before them is answered. */
  readonly pipelined: number
  /** A client that takes nothing of its answer for that long, up to twice that, is gone. */
  readonly unreadTimeoutMs: number
}

export const HTTP_LIMITS: HttpLimits = {
  pendingConnections: MAX_PENDING_CONNECTIONS,
  headersTimeoutMs: 15_000,
  pipelined: 64,
  unreadTimeoutMs: 30_000,
}

const { message: REFUSAL_TEXT, status: REFUSAL_STATUS } = apiError('TOO_MANY_CONNECTIONS', {})
const REFUSAL: Answer = {
  status: REFUSAL_STATUS,
  headers: ['Content-Type', 'text/plain', 'Connection', 'close'],
  body: Buffer.from(`${REFUSAL_TEXT}\n`),
}

export interface ConnectionsOptions {
  readonly clock: Clock
  readonly log: Logger
  readonly metrics: Metrics
  /** `limits.http_max_conns_per_client`; 0: no limit. */
  readonly perClient: number
  readonly limits: HttpLimits
}

export class Connections {
  readonly #options: ConnectionsOptions
  readonly #log: LimitedLog
  readonly #pending: PendingConnections
  /** Connections that have asked, by the network of their client. */
  readonly #open = new Map<string, number>()
  readonly #pipelined = new WeakMap<Socket, number>()

  constructor(options: ConnectionsOptions) {
    this.#options = options
    this.#log = new LimitedLog(options.log, options.clock)
    const { limits, clock } = options
    this.#pending = new PendingConnections({
      limit: limits.pendingConnections,
      timeoutMs: limits.headersTimeoutMs,
      clock,
      onRefused: (socket, reason) => this.#refused(socket, reason),
    })
  }

  /** Takes a connection that was just accepted, without TLS yet. Who may open a socket file is for its mode to say. */
  arrived(socket: Socket): void {
    if (socket.remoteAddress !== undefined) this.#pending.add(socket)
  }

  /** Counts a request. @returns the answer to a client that has too many connections */
  asked(socket: Socket): Answer | undefined {
    // A connection is counted at its first request; for all later ones this check is all.
    if (this.#pending.count === 0 || !this.#pending.known(socket)) return undefined
    const client = networkOf(socket.remoteAddress ?? '')
    const open = this.#open.get(client) ?? 0
    const { perClient } = this.#options
    if (perClient > 0 && open >= perClient) {
      this.#refused(socket, 'too many connections of this client')
      return REFUSAL
    }
    this.#open.set(client, open + 1)
    socket.once('close', () => {
      const left = (this.#open.get(client) ?? 1) - 1
      if (left === 0) this.#open.delete(client)
      else this.#open.set(client, left)
    })
    return undefined
  }

  /**
   * Holds a request back until the one before it on the same connection is answered: each connection has one question at a time,
   * which ends with it.
   */
  inTurn(socket: Socket, response: ServerResponse, answer: () => void): void {
    const waiting = (this.#pipelined.get(socket) ?? 0) + 1
    if (waiting > this.#options.limits.pipelined) {
      if (!socket.destroyed) this.#refused(socket, 'too many requests before an answer')
      socket.destroy()
      return
    }
    this.#pipelined.set(socket, waiting)
    response.once('socket', () => {
      this.#pipelined.set(socket, (this.#pipelined.get(socket) ?? 1) - 1)
      answer()
    })
  }

  /** Closes the connection when its client takes nothing of what is written to `response`. */
  expectReader(response: ServerResponse): void {
    const { socket } = response
    if (socket === null) return
    response.setTimeout(this.#options.limits.unreadTimeoutMs, () => {
      // A stream that has nothing to say is idle too.
      if (response.writableLength === 0) return
      this.#refused(socket, 'an answer is not read')
      socket.destroy()
    })
    // Before the runtime sets the time for which the connection is kept.
    response.prependOnceListener('finish', () => socket.setTimeout(0))
  }

  /** The same for an answer that was written without a response. */
  expectTaken(socket: Socket): void {
    // What is less than that the runtime tells no end of, and each connection may hold so much.
    if (!socket.writableNeedDrain) return
    const { unreadTimeoutMs } = this.#options.limits
    const onTimeout = () => {
      this.#refused(socket, 'an answer is not read')
      socket.destroy()
    }
    socket.setTimeout(unreadTimeoutMs, onTimeout)
    socket.once('drain', () => {
      socket.off('timeout', onTimeout)
      // A request that has come since has a time of its own.
      if (socket.timeout === unreadTimeoutMs) socket.setTimeout(KEEP_ALIVE_TIMEOUT_MS)
    })
  }

  #refused(socket: Socket, reason: string): void {
    this.#options.metrics.count('hanse.http.connections_refused', 1, { reason })
    const from = formatHostPort(socket.remoteAddress ?? 'unknown', socket.remotePort ?? 0)
    this.#log.warn(reason, 'connection closed', { from, reason })
  }
}
