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

  /** Returns the counts, and resets them. */
  take(): readonly LimitSample[] {
    const samples = [...this.#samples.values()]
    this.#samples.clear()
    return samples
  }
}
