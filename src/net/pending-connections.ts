/**
 * Connections that were accepted and have not finished their handshake, or sent their first request, yet.
 *
 * Each of them has a time limit, however busily it sends, and their number is limited. At the limit nobody new is refused:
 * the address that holds the most loses its oldest. So clients that connect and say nothing cannot keep others out, not even
 * when all come from one address, as they do behind a gateway. Thousands that connect at once, as after a restart, have a
 * moment to finish.
 */
import type { Socket } from 'node:net'
import { type Clock, FairPlaces, networkOf, type Timer } from '#base'

/** Most pending connections of one port, not counting those of the last moment. */
export const MAX_PENDING_CONNECTIONS = 1024
/** How many times as many there may be including those. */
const BURST_FACTOR = 16
const MOMENT_MS = 1_000

/** Why one was closed, as logs and metrics say it. */
export type PendingConnectionRefusal = 'no handshake in time' | 'too many connections without a handshake'

/** How many connections may wait for their handshake, for how long, and who is told of those that are closed. */
export interface PendingConnectionsOptions {
  readonly limit?: number
  /** How long a connection may take until `known()` is called for it. */
  readonly timeoutMs: number
  readonly clock: Clock
  /** Logs and counts; the connection is closed by us afterwards. */
  readonly onRefused: (socket: Socket, reason: PendingConnectionRefusal) => void
}

interface PendingConnection {
  /** Undefined once it is known or closed: the garbage collector may come late to what a Set once held, and sockets are heavy. */
  socket: Socket | undefined
  readonly network: string
  readonly key: string
  readonly timer: Timer
  readonly sinceMs: number
}

/** Counts connections until they are known, and closes those that are too slow or too many. */
export class PendingConnections {
  readonly #options: PendingConnectionsOptions
  readonly #limit: number
  readonly #places: FairPlaces<PendingConnection>
  /** By the addresses of both ends, which a connection and the TLS on it have in common. */
  readonly #byEnds = new Map<string, PendingConnection>()

  constructor(options: PendingConnectionsOptions) {
    this.#options = options
    this.#limit = options.limit ?? MAX_PENDING_CONNECTIONS
    this.#places = new FairPlaces(BURST_FACTOR * this.#limit)
  }

  get count(): number {
    return this.#places.taken
  }

  /** Takes a connection that was just accepted. */
  add(socket: Socket): void {
    const { clock, timeoutMs } = this.#options
    const connection: PendingConnection = {
      socket,
      network: networkOf(socket.remoteAddress ?? ''),
      key: endsOf(socket),
      timer: clock.after(timeoutMs, () => this.#refuse(connection, 'no handshake in time')),
      sinceMs: clock.nowMs(),
    }
    this.#byEnds.set(connection.key, connection)
    socket.once('close', () => this.#forget(connection))
    const gone = this.#places.take(connection.network, connection) ?? this.#overdue(connection.sinceMs)
    if (gone !== undefined) this.#refuse(gone, 'too many connections without a handshake')
  }

  /** The connection that has to be closed above the limit, unless it came a moment ago. */
  #overdue(nowMs: number): PendingConnection | undefined {
    const next = this.#places.taken > this.#limit ? this.#places.next : undefined
    return next !== undefined && nowMs - next.sinceMs >= MOMENT_MS ? next : undefined
  }

  /**
   * The connection has finished its handshake, or sent its first request: it is no longer counted or timed here.
   *
   * @param socket - the connection, or the TLS on it
   * @returns whether it was one
   */
  known(socket: Socket): boolean {
    const connection = this.#byEnds.get(endsOf(socket))
    if (connection !== undefined) this.#forget(connection)
    return connection !== undefined
  }

  #refuse(connection: PendingConnection, reason: PendingConnectionRefusal): void {
    const { socket } = connection
    this.#forget(connection)
    if (socket === undefined) return
    this.#options.onRefused(socket, reason)
    socket.destroy()
  }

  #forget(connection: PendingConnection): void {
    connection.socket = undefined
    connection.timer.cancel()
    this.#places.leave(connection.network, connection)
    if (this.#byEnds.get(connection.key) === connection) this.#byEnds.delete(connection.key)
  }
}

/** A client may use one port for connections to several of ours. */
function endsOf(socket: Socket): string {
  const { remoteAddress, remotePort, localAddress, localPort } = socket
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`
}
