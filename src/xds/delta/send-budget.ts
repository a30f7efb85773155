/**
 * Limits the bytes of the large CDS and LDS responses that a server writes at once.
 *
 * A gRPC stream is ordered, so a deny cannot overtake a response that has begun. If thousands of streams began theirs
 * together, each would take as long as all of them. Instead a few are written quickly, and the other streams stay free
 * for denies and endpoints. Waiting clients are served round-robin.
 */
import type { Clock, Metrics, Timer } from '#base'

/** A further response may begin while fewer bytes than this are being written. */
export const SEND_BUDGET_BYTES = 16 * 1024 * 1024
/** After this time a response no longer counts, so that slow clients cannot block others. */
export const SEND_PERMIT_MS = 1_000

/** One stream's request to send a large response. */
export interface SendPermit {
  readonly isGranted: boolean
  /** Returns the bytes to the budget, or stops waiting. */
  release(): void
}

/** One server's budget. */
export class SendBudget {
  readonly #clock: Clock
  readonly #metrics: Metrics | undefined
  /** The functions that grant the waiting permits, by client. The first client is next. */
  readonly #waiting = new Map<string, Set<() => void>>()
  #bytes = 0

  constructor(clock: Clock, metrics?: Metrics) {
    this.#metrics = metrics
    this.#clock = clock
  }

  /**
   * Requests a permit. `onGranted` is called only if the permit had to wait. A stream that its own request woke would
   * repeat the request for as long as it has nothing to send, and block the event loop.
   */
  request(client: string, bytes: number, onGranted: () => void): SendPermit {
    let expiry: Timer | undefined
    let isWaiting = false
    const grant = () => {
      this.#bytes += bytes
      expiry = this.#clock.after(SEND_PERMIT_MS, release)
      permit.isGranted = true
      if (isWaiting) onGranted()
    }
    const release = () => {
      if (queue.delete(grant) && queue.size === 0) this.#waiting.delete(client)
      if (!expiry) return
      expiry.cancel()
      expiry = undefined
      this.#bytes -= bytes
      this.#grant()
    }
    const permit = { isGranted: false, release }
    const queue = this.#waiting.get(client) ?? new Set()
    this.#waiting.set(client, queue.add(grant))
    this.#grant()
    isWaiting = !permit.isGranted
    if (isWaiting) this.#metrics?.count('hanse.xds.responses_deferred')
    return permit
  }

  #grant(): void {
    for (const [client, queue] of this.#waiting) {
      const [grant] = queue
      if (!grant || this.#bytes >= SEND_BUDGET_BYTES) return
      queue.delete(grant)
      this.#waiting.delete(client)
      if (queue.size > 0) this.#waiting.set(client, queue)
      grant()
    }
  }
}
