/**
 * Graceful drain of the server RPC port. Clients are told to use another server, and in-flight RPCs complete before
 * their handlers stop. RPCs therefore do not fail during a restart, as long as another server can handle them.
 */
import { type Clock, sleep } from '#base'
import type { ServerPort } from '#net'

/**
 * How long clients have to acknowledge that they will send no more RPCs. The timeout allows for a slow connection, but
 * does not wait indefinitely for a dead connection.
 */
const GO_AWAY_ACK_TIMEOUT_MS = 3_000
/**
 * How long in-flight reads may continue after clients have acknowledged the drain. Blocking queries that are cut off
 * are retried on another server.
 */
const READ_DRAIN_TIMEOUT_MS = 500
/**
 * How long in-flight writes may continue during the drain. A client cannot safely retry an interrupted write, so the
 * drain waits as long as the store's own timeout.
 */
const WRITE_DRAIN_TIMEOUT_MS = 10_000
const POLL_INTERVAL_MS = 10

/** Counts in-flight RPCs and waits for them at shutdown. */
export class InFlightRpcTracker {
  #calls = 0
  #writes = 0
  #over = false

  /** Whether draining has finished, so that no new RPC can be served. */
  get over(): boolean {
    return this.#over
  }

  /** Tracks an RPC until it completes. */
  async count<T>(call: Promise<T>, writes: boolean): Promise<T> {
    this.#calls++
    if (writes) this.#writes++
    try {
      return await call
    } finally {
      this.#calls--
      if (writes) this.#writes--
    }
  }

  async run(port: Pick<ServerPort, 'goAway' | 'unacknowledgedCount'>, clock: Clock): Promise<void> {
    const waitWhile = async (limitMs: number, condition: () => boolean) => {
      const startedMs = clock.nowMs()
      while (condition() && clock.nowMs() - startedMs < limitMs) await sleep(clock, POLL_INTERVAL_MS)
    }
    port.goAway()
    await waitWhile(GO_AWAY_ACK_TIMEOUT_MS, () => port.unacknowledgedCount > 0)
    await waitWhile(READ_DRAIN_TIMEOUT_MS, () => this.#calls > 0)
    await waitWhile(WRITE_DRAIN_TIMEOUT_MS, () => this.#writes > 0)
    this.#over = true
  }
}
