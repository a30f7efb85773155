/**
 * Tracks accepted connections that have not yet completed their handshake or sent their first request.
 *
 * Each connection has a fixed deadline, however much data it sends, and the number of connections is limited (see
 * pending-slots.ts).
 */
import type { Socket } from 'node:net'
import { type Clock, clientNetworkKey, type Timer } from '#base'
import { type PendingConnectionInfo, PendingConnectionLimiter } from './pending-slots.ts'

/** The reason for closing a connection, as it appears in logs and metrics. */
export type PendingConnectionCloseReason = 'no handshake in time' | 'too many connections without a handshake'

/** The limit and timeout for pending connections, and a callback for those that are closed. */
export interface PendingConnectionsOptions {
  readonly limit?: number
  /** Time allowed until `markEstablished()` is called for a connection. */
  readonly timeoutMs: number
  readonly clock: Clock
  /** Called for logging and metrics, just before the connection is closed. */
  readonly onRefused: (socket: Socket, reason: PendingConnectionCloseReason) => void
}

interface PendingConnection extends PendingConnectionInfo {
  /**
   * The socket. The field is cleared once the connection is established or closed, so that the large socket object can
   * be freed promptly. The PendingConnection itself may be garbage-collected only long after its removal from a Set.
   */
  socket: Socket | undefined
  /** Its key in `#byAddressPair`, once it is there. */
  key: string | undefined
  readonly timer: Timer
  readonly onClose: () => void
}

/** Counts connections until they are established, and closes those that are too slow or over the limit. */
export class PendingConnections {
  readonly #options: PendingConnectionsOptions
  readonly #slots: PendingConnectionLimiter<PendingConnection>
  /** The connections whose addresses no lookup has needed yet. Reading the local address takes a system call. */
  readonly #bySocket = new Map<Socket, PendingConnection>()
  /** The other connections, keyed by local and remote address, which a TCP socket and its TLS socket share. */
  readonly #byAddressPair = new Map<string, PendingConnection>()

  constructor(options: PendingConnectionsOptions) {
    this.#options = options
    this.#slots = new PendingConnectionLimiter(options.limit)
  }

  get count(): number {
    return this.#slots.taken
  }

  /** Starts tracking a newly accepted connection. */
  add(socket: Socket): void {
    const { clock, timeoutMs } = this.#options
    const connection: PendingConnection = {
      socket,
      network: clientNetworkKey(socket.remoteAddress ?? ''),
      key: undefined,
      timer: clock.after(timeoutMs, () => this.#refuse(connection, 'no handshake in time')),
      sinceMs: clock.nowMs(),
      onClose: () => this.#forget(connection),
    }
    this.#bySocket.set(socket, connection)
    socket.on('close', connection.onClose)
    const evicted = this.#slots.take(connection)
    if (evicted !== undefined) this.#refuse(evicted, 'too many connections without a handshake')
  }

  /**
   * Marks a connection as established, after its handshake or first request, and stops tracking it.
   *
   * @param socket - the TCP socket or its TLS socket
   * @returns whether the connection was pending
   */
  markEstablished(socket: Socket): boolean {
    const connection = this.#bySocket.get(socket) ?? this.#findByAddresses(socket)
    if (connection !== undefined) this.#forget(connection)
    return connection !== undefined
  }

  #findByAddresses(socket: Socket): PendingConnection | undefined {
    for (const [pending, connection] of this.#bySocket) {
      this.#bySocket.delete(pending)
      connection.key = addressPairOf(pending)
      this.#byAddressPair.set(connection.key, connection)
    }
    return this.#byAddressPair.get(addressPairOf(socket))
  }

  #refuse(connection: PendingConnection, reason: PendingConnectionCloseReason): void {
    const { socket } = connection
    this.#forget(connection)
    if (socket === undefined) return
    this.#options.onRefused(socket, reason)
    socket.destroy()
  }

  #forget(connection: PendingConnection): void {
    const { socket, key } = connection
    if (socket === undefined) return
    socket.off('close', connection.onClose)
    connection.socket = undefined
    connection.timer.cancel()
    this.#slots.leave(connection)
    if (key === undefined) this.#bySocket.delete(socket)
    else if (this.#byAddressPair.get(key) === connection) this.#byAddressPair.delete(key)
  }
}

/**
 * Returns a key made of the socket's local and remote addresses. The local address is included because a client can use
 * one source port for connections to several of our ports.
 */
function addressPairOf(socket: Socket): string {
  const { remoteAddress, remotePort, localAddress, localPort } = socket
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`
}
