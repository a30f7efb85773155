/**
 * Connections that were accepted and have not finished their handshake, or sent their first request, yet.
 *
 * Each of them has a time limit, however busily it sends, and their number is limited: see pending-places.ts.
 */
import type { Socket } from 'node:net'
import { type Clock, networkOf, type Timer } from '#base'
import { type Pending, PendingPlaces } from './pending-places.ts'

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

interface PendingConnection extends Pending {
  /** Undefined once it is known or closed: the garbage collector may come late to what a Set once held, and sockets are heavy. */
  socket: Socket | undefined
  readonly key: string
  readonly timer: Timer
}

/** Counts connections until they are known, and closes those that are too slow or too many. */
export class PendingConnections {
  readonly #options: PendingConnectionsOptions
  readonly #places: PendingPlaces<PendingConnection>
  /** By the addresses of both ends, which a connection and the TLS on it have in common. */
  readonly #byEnds = new Map<string, PendingConnection>()

  constructor(options: PendingConnectionsOptions) {
    this.#options = options
    this.#places = new PendingPlaces(options.limit)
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
    const gone = this.#places.take(connection)
    if (gone !== undefined) this.#refuse(gone, 'too many connections without a handshake')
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
    this.#places.leave(connection)
    if (this.#byEnds.get(connection.key) === connection) this.#byEnds.delete(connection.key)
  }
}

/** A client may use one port for connections to several of ours. */
function endsOf(socket: Socket): string {
  const { remoteAddress, remotePort, localAddress, localPort } = socket
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`
}
