/**
 * Lamport clock, which orders intents, events and queries without synchronized time.
 *
 * Source: Lamport, "Time, Clocks and the Ordering of Events" (1978); docs/protocol/gossip.md §11.
 */

/** A monotonic Lamport clock that starts at 1. */
export class LamportClock {
  #time = 1

  get time(): number {
    return this.#time
  }

  /** Increments the clock and returns its previous value. */
  increment(): number {
    return this.#time++
  }

  /** Advances the clock past a time observed from another node. */
  witness(time: number): void {
    if (time >= this.#time && time < Number.MAX_SAFE_INTEGER) this.#time = time + 1
  }
}
