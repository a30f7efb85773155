/**
 * The limiter for connections that have not yet completed their handshake or sent their first request.
 *
 * At the limit, a new connection is not refused. Instead, the limiter finds the address with the most pending
 * connections and closes its oldest connection. Clients that connect and send nothing therefore cannot lock others out,
 * even if all clients share one address, as they do behind a gateway. New connections may exceed the limit for a short
 * grace period, to absorb a burst of thousands such as after a restart.
 */
import { FairSlots } from '#base'

/** Maximum pending connections per port, excluding those within the grace period. */
export const MAX_PENDING_CONNECTIONS = 1024
/** The hard limit, including connections within the grace period, as a multiple of the normal limit. */
const BURST_FACTOR = 16
const GRACE_PERIOD_MS = 1_000

/** A pending connection's source network and arrival time. */
export interface Pending {
  readonly network: string
  readonly sinceMs: number
}

/** Counts pending connections and selects one to evict when there are too many. */
export class PendingSlots<T extends Pending> {
  readonly #limit: number
  readonly #slots: FairSlots<T>

  constructor(limit = MAX_PENDING_CONNECTIONS) {
    this.#limit = limit
    this.#slots = new FairSlots(BURST_FACTOR * limit)
  }

  get taken(): number {
    return this.#slots.taken
  }

  /** @returns the connection evicted to make room for this one, which the caller must close */
  take(connection: T): T | undefined {
    return this.#slots.take(connection.network, connection) ?? this.#evictOverdue(connection.sinceMs)
  }

  leave(connection: T): void {
    this.#slots.leave(connection.network, connection)
  }

  /** Above the limit, evicts the next candidate unless it is within the grace period. */
  #evictOverdue(nowMs: number): T | undefined {
    const next = this.#slots.taken > this.#limit ? this.#slots.next : undefined
    if (next === undefined || nowMs - next.sinceMs < GRACE_PERIOD_MS) return undefined
    this.leave(next)
    return next
  }
}
