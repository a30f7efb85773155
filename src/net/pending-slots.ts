/**
 * The limiter for connections that have not yet completed their handshake or sent their first request.
 *
 * At the limit, a new connection is not refused. Instead, the limiter finds the source address with the most pending
 * connections and closes the oldest connection from that address. Clients that connect and send nothing therefore
 * cannot lock others out, even if all clients share one address, as they do behind a gateway. New connections may
 * exceed the limit for a short grace period, so that a burst of thousands of connections, such as after a restart, is
 * absorbed.
 */
import { FairEvictionSet } from '#base'

/** Maximum pending connections per port, excluding those within the grace period. */
export const MAX_PENDING_CONNECTIONS = 1024
/** The hard limit, including connections within the grace period, as a multiple of the normal limit. */
const BURST_FACTOR = 16
const GRACE_PERIOD_MS = 1_000

/** A pending connection's source network and arrival time. */
export interface PendingConnectionInfo {
  readonly network: string
  readonly sinceMs: number
}

/** Counts pending connections and selects one to evict when there are too many. */
export class PendingConnectionLimiter<T extends PendingConnectionInfo> {
  readonly #limit: number
  readonly #slots: FairEvictionSet<T>

  constructor(limit = MAX_PENDING_CONNECTIONS) {
    this.#limit = limit
    this.#slots = new FairEvictionSet(BURST_FACTOR * limit)
  }

  get taken(): number {
    return this.#slots.taken
  }

  /**
   * Adds a pending connection. @returns the connection that was evicted to make room, if any; the caller must close the
   * evicted connection
   */
  take(connection: T): T | undefined {
    return this.#slots.acquire(connection.network, connection) ?? this.#evictOverdue(connection.sinceMs)
  }

  leave(connection: T): void {
    this.#slots.release(connection.network, connection)
  }

  /**
   * If the limit is exceeded, evicts the next candidate connection, unless that connection is still within its grace
   * period.
   */
  #evictOverdue(nowMs: number): T | undefined {
    const next = this.#slots.taken > this.#limit ? this.#slots.next : undefined
    if (next === undefined || nowMs - next.sinceMs < GRACE_PERIOD_MS) return undefined
    this.leave(next)
    return next
  }
}
