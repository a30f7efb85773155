/**
 * Counts how often a built-in proxy reaches its limits, for its next traffic report.
 */
import { BoundedMap } from '#base'
import type { LimitSample } from '#codec'
import type { ProxyLimit } from '#traffic'

const MAX_SAMPLES = 100

/** The counts since the previous report. */
export class LimitCounters {
  readonly #samples = new BoundedMap<string, LimitSample>({ maxEntries: MAX_SAMPLES })

  /** Counts one rejected request or connection. */
  reached(Limit: ProxyLimit, Upstream = ''): void {
    const key = `${Limit} ${Upstream}`
    this.#samples.set(key, { Limit, Upstream, Count: (this.#samples.get(key)?.Count ?? 0) + 1 })
  }

  /** Adds the counts to a report, sends it, and resets the counts. */
  async sendWith<R extends { readonly status: number }>(
    report: object,
    send: (body: object) => Promise<R>,
  ): Promise<R> {
    const Limits = [...this.#samples.values()]
    this.#samples.clear()
    if (Limits.length === 0) return send(report)
    const response = await send({ ...report, Limits })
    // A server of 0.2 rejects the whole report because of the unknown field.
    return response.status === 400 ? send(report) : response
  }
}
