/**
 * Model of the expected outcome of each call over time, used to find requests that contradict it.
 *
 * During a change and for one second after it, both outcomes are valid. A request is wrong only if its outcome was
 * invalid for its entire duration.
 */

export type Outcome = 'answered' | 'failed'

/** An interval in which an outcome of a call is valid. */
interface Span {
  readonly call: string
  readonly outcome: Outcome
  readonly fromMs: number
  untilMs: number
}

/** A completed request. */
export interface Made {
  readonly call: string
  readonly fromMs: number
  readonly untilMs: number
  readonly outcome: Outcome
}

/** Maximum time for a change to reach all proxies. */
export const SETTLE_MS = 1_000

export class CallModel {
  readonly #nowMs: () => number
  readonly #spans: Span[] = []

  constructor(calls: readonly string[], nowMs: () => number) {
    this.#nowMs = nowMs
    for (const call of calls) this.#begin(call, 'answered')
  }

  #begin(call: string, outcome: Outcome): Span {
    const span = { call, outcome, fromMs: this.#nowMs(), untilMs: Number.POSITIVE_INFINITY }
    this.#spans.push(span)
    return span
  }

  /** Applies a change after which each call has the given outcome. */
  async become(wanted: ReadonlyMap<string, Outcome>, change: () => Promise<void>): Promise<void> {
    const ending = this.#spans.filter(
      ({ call, outcome, untilMs }) =>
        untilMs === Number.POSITIVE_INFINITY && wanted.has(call) && wanted.get(call) !== outcome,
    )
    for (const { call, outcome } of ending) this.#begin(call, outcome === 'answered' ? 'failed' : 'answered')
    await change()
    for (const span of ending) span.untilMs = this.#nowMs() + SETTLE_MS
  }

  /** Applies a change during which calls may fail. The change must not let a denied call succeed. */
  async disturb(calls: readonly string[], change: () => Promise<void>): Promise<void> {
    const spans = calls.map((call) => this.#begin(call, 'failed'))
    await change()
    for (const span of spans) span.untilMs = this.#nowMs() + SETTLE_MS
  }

  isWrong({ call, outcome, fromMs, untilMs }: Made): boolean {
    return !this.#spans.some(
      (span) => span.call === call && span.outcome === outcome && span.fromMs <= untilMs && span.untilMs >= fromMs,
    )
  }
}
