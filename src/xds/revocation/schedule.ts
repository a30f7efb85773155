/**
 * Schedules when Envoy closes a service's TCP connections after the service's intentions deny a previously allowed
 * downstream service. The connections are closed as soon as Envoy has ACKed the new intentions, so that clients that
 * reconnect are checked against the new intentions. Pure: time is an argument.
 *
 * Connections are closed in rounds. In each round, the health check of the affected services fails for a while. Envoy
 * closes connections only on the transition from healthy to unhealthy, so two rounds need a pause between them.
 *
 * Only Envoys without lanes use this file, so it gets no new features.
 */

/**
 * How long the health check fails in order to close connections (one round). This spans several check intervals
 * (health-checks.ts), so that a delayed check still sees the failure.
 */
const ROUND_MS = 3_000
/** How long the health check fails if other services are already waiting for the next round. */
const SHORT_ROUND_MS = 1_000
const PAUSE_MS = 1_000

/** The services whose connections are being closed, and those that wait for the next round. */
export class ConnectionCloseSchedule {
  readonly #waiting = new Set<string>()
  #current: ReadonlySet<string> = new Set()
  /** When the current round or pause began; undefined until Envoy has ACKed its first intentions. */
  #sinceMs: number | undefined

  /** Queues services for the next round. */
  add(services: Iterable<string>): void {
    for (const service of services) this.#waiting.add(service)
  }

  /** The services whose connections are being closed in the current round. The set is replaced, never mutated. */
  get current(): ReadonlySet<string> {
    return this.#current
  }

  /** Whether no round is running or waiting. */
  get isIdle(): boolean {
    return this.#current.size === 0 && this.#waiting.size === 0
  }

  /**
   * Advances the schedule.
   *
   * @param isAcked - whether Envoy has ACKed the current intentions
   * @returns when to step again; undefined if the next step does not depend on time
   */
  step(nowMs: number, isAcked: boolean): number | undefined {
    if (this.#sinceMs === undefined) {
      if (!isAcked) return undefined
      this.#sinceMs = nowMs
    }
    if (this.#current.size > 0) {
      const until = this.#sinceMs + (this.#waiting.size > 0 ? SHORT_ROUND_MS : ROUND_MS)
      if (nowMs < until) return until
      this.#current = new Set()
      this.#sinceMs = nowMs
    }
    if (this.#waiting.size === 0) return undefined
    const from = this.#sinceMs + PAUSE_MS
    if (nowMs < from) return from
    if (!isAcked) return undefined
    this.#current = new Set(this.#waiting)
    this.#waiting.clear()
    this.#sinceMs = nowMs
    return nowMs + ROUND_MS
  }
}
