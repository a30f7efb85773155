/**
 * The places of connections that have not finished their handshake, or sent their first request, yet.
 *
 * At the limit nobody new is refused: the address that holds the most loses its oldest. So clients that connect and say nothing
 * cannot keep others out, not even when all come from one address, as they do behind a gateway. Thousands that connect at once, as
 * after a restart, have a moment to finish.
 */
import { FairPlaces } from '#base'

/** Most pending connections of one port, not counting those of the last moment. */
export const MAX_PENDING_CONNECTIONS = 1024
/** How many times as many there may be including those. */
const BURST_FACTOR = 16
const MOMENT_MS = 1_000

/** A connection by where and when it came. */
export interface Pending {
  readonly network: string
  readonly sinceMs: number
}

/** Counts pending connections, and names the one that has to go when they are too many. */
export class PendingPlaces<T extends Pending> {
  readonly #limit: number
  readonly #places: FairPlaces<T>

  constructor(limit = MAX_PENDING_CONNECTIONS) {
    this.#limit = limit
    this.#places = new FairPlaces(BURST_FACTOR * limit)
  }

  get taken(): number {
    return this.#places.taken
  }

  /** @returns the connection that had to give up its place for this one; the caller closes it */
  take(connection: T): T | undefined {
    return this.#places.take(connection.network, connection) ?? this.#giveUpOverdue(connection.sinceMs)
  }

  leave(connection: T): void {
    this.#places.leave(connection.network, connection)
  }

  /** Above the limit the next one has to go, unless it came a moment ago. */
  #giveUpOverdue(nowMs: number): T | undefined {
    const next = this.#places.taken > this.#limit ? this.#places.next : undefined
    if (next === undefined || nowMs - next.sinceMs < MOMENT_MS) return undefined
    this.leave(next)
    return next
  }
}
