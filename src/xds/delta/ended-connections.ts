/**
 * When an Envoy is told to end the open connections of services whose callers have lost their right: as soon as it has taken the new rules,
 * by which callers that come back are judged. Pure: time comes in as an argument.
 *
 * It ends them when it hears of it, not while: so between two such times there has to be a pause.
 */

/** Several health checks of Envoy (resources/open-connections.ts), so that one that is late hears of it too. */
const END_MS = 3_000
/** The same where others wait. */
const SHORT_MS = 1_000
const PAUSE_MS = 1_000

/** The services whose connections end, now or next. */
export class EndedConnections {
  readonly #waiting = new Set<string>()
  #now: ReadonlySet<string> = new Set()
  /** When that changed last; undefined until Envoy has rules, and can hear of it. */
  #sinceMs: number | undefined

  /** Ends the connections of services as soon as that may be. */
  add(services: Iterable<string>): void {
    for (const service of services) this.#waiting.add(service)
  }

  /** The services whose connections end now: another object whenever that changes. */
  get now(): ReadonlySet<string> {
    return this.#now
  }

  /** Whether no connections end, now or next. */
  get isOver(): boolean {
    return this.#now.size === 0 && this.#waiting.size === 0
  }

  /**
   * Goes on as far as it may.
   *
   * @param hasRules - whether Envoy has taken all that it was told
   * @returns when it can go on; undefined where that is not a matter of time
   */
  step(nowMs: number, hasRules: boolean): number | undefined {
    if (this.#sinceMs === undefined) {
      if (!hasRules) return undefined
      this.#sinceMs = nowMs
    }
    if (this.#now.size > 0) {
      const until = this.#sinceMs + (this.#waiting.size > 0 ? SHORT_MS : END_MS)
      if (nowMs < until) return until
      this.#now = new Set()
      this.#sinceMs = nowMs
    }
    if (this.#waiting.size === 0) return undefined
    const from = this.#sinceMs + PAUSE_MS
    if (nowMs < from) return from
    if (!hasRules) return undefined
    this.#now = new Set(this.#waiting)
    this.#waiting.clear()
    this.#sinceMs = nowMs
    return nowMs + END_MS
  }
}
