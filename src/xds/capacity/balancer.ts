/**
 * Chooses the streams that a server ends so that their proxies reconnect to other servers. Pure.
 *
 * After a rolling restart, the server that restarted last has no streams, and no proxy has a reason to reconnect. A
 * server cannot direct a proxy, which may come back or may be unable to reach the others, so it tries each only a few times.
 */
import { BoundedMap } from '#base'
import type { GrpcCall } from '#net'

/** A server starts to shed streams above its share times `factor`, plus `streams`. It then sheds down to its share. */
const TOLERANCE = { factor: 1.1, streams: 4 }
/** The part of its streams that a server sheds in one round. */
const MAX_SHED_SHARE = 0.05
const MAX_SHED_PER_ROUND = 100
const MAX_ATTEMPTS = 3
/** More than a server has streams. */
const MAX_CLIENTS = 100_000

/** A stream whose client reconnects when it ends. */
export interface MovableStream {
  readonly call: Pick<GrpcCall, 'drainConnection'>
  /** Identifies the client across its streams. */
  readonly client: string
}

/** A server's number of streams of one kind, and its weight. */
export interface ServerLoad {
  readonly streams: number
  readonly capacity: number
}

/** Balances one kind of stream. */
export class StreamBalancer {
  readonly #attempts = new BoundedMap<string, number>({ maxEntries: MAX_CLIENTS })
  #isShedding = false

  /** Lets every client be tried again. Call it when another server has come back. */
  reset(): void {
    this.#attempts.clear()
  }

  /** Returns the streams to end in this round. */
  select<T extends MovableStream>(own: ServerLoad, peers: readonly ServerLoad[], movable: () => readonly T[]): T[] {
    const total = (field: keyof ServerLoad) => peers.reduce((sum, peer) => sum + peer[field], own[field])
    const share = Math.ceil((total('streams') * own.capacity) / total('capacity'))
    const room = peers.reduce((sum, { streams, capacity }) => sum + Math.max(0, capacity - streams), 0)
    this.#isShedding = own.streams > (this.#isShedding ? share : share * TOLERANCE.factor + TOLERANCE.streams)
    if (!this.#isShedding) return []
    const count = Math.min(own.streams - share, room, Math.ceil(own.streams * MAX_SHED_SHARE), MAX_SHED_PER_ROUND)
    return this.attempt(this.candidates(movable()).slice(0, count))
  }

  /** Returns the streams whose clients may still be tried, those with the fewest attempts first. */
  candidates<T extends MovableStream>(streams: readonly T[]): T[] {
    return streams
      .filter((stream) => this.#attemptsOf(stream) < MAX_ATTEMPTS)
      .sort((a, b) => this.#attemptsOf(a) - this.#attemptsOf(b))
  }

  /** Counts an attempt for each stream's client, and returns the streams. */
  attempt<T extends MovableStream>(streams: T[]): T[] {
    for (const stream of streams) this.#attempts.set(stream.client, this.#attemptsOf(stream) + 1)
    return streams
  }

  #attemptsOf({ client }: MovableStream): number {
    return this.#attempts.get(client) ?? 0
  }
}
