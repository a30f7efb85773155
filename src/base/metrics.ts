/**
 * Counters, gauges and samples, declared beside what they measure and read by /v1/agent/metrics.
 *
 * Names are Consul's with the prefix "consul." (dashboards match on them); ours alone begin with "hanse.".
 */

/** Tells apart the series of one name, as { method: "GET" } does. Each new combination of values is a new series. */
export type Labels = Readonly<Record<string, string>>

interface Series {
  readonly name: string
  readonly labels: Labels
}

/** How often something was counted since the start, and the sum of what was added. */
export interface CounterSeries extends Series {
  count: number
  sum: number
}

/** How many of the last values quantiles are calculated from. */
const RECENT_VALUES = 128

/** What is kept of measured values, mostly milliseconds: enough for their mean, standard deviation, and recent quantiles. */
export class SampleSeries implements Series {
  readonly name: string
  readonly labels: Labels
  count = 0
  sum = 0
  sumOfSquares = 0
  min = Number.POSITIVE_INFINITY
  max = Number.NEGATIVE_INFINITY
  readonly #recent = new Float64Array(RECENT_VALUES)

  constructor(name: string, labels: Labels) {
    this.name = name
    this.labels = labels
  }

  /** @param times - how often this value was measured */
  add(value: number, times = 1): void {
    for (let at = Math.max(0, times - RECENT_VALUES); at < times; at++) {
      this.#recent[(this.count + at) % RECENT_VALUES] = value
    }
    this.count += times
    this.sum += value * times
    this.sumOfSquares += value * value * times
    if (value < this.min) this.min = value
    if (value > this.max) this.max = value
  }

  /** Returns the values after the first `count`, as far as they are still kept. */
  after(count: number): readonly number[] {
    const from = Math.max(count, this.count - RECENT_VALUES)
    const at = (index: number) => this.#recent[index % RECENT_VALUES] ?? 0
    return Array.from({ length: Math.max(0, this.count - from) }, (_, offset) => at(from + offset))
  }

  /** Returns the recent value that this share of the recent ones does not exceed; NaN without any. @param share - 0 to 1 */
  quantile(share: number): number {
    const recent = this.#recent.slice(0, this.count).sort()
    return recent[Math.max(0, Math.ceil(share * recent.length) - 1)] ?? Number.NaN
  }
}

/** A value that goes up and down; only the last one is kept. */
export interface GaugeSeries extends Series {
  value: number
}

const NO_LABELS: Labels = {}

function keyOf(name: string, labels: Labels): string {
  if (labels === NO_LABELS) return name
  const pairs = Object.keys(labels)
    .sort()
    .map((label) => `${label}=${labels[label]}`)
  return pairs.length === 0 ? name : `${name};${pairs.join(';')}`
}

/** Most series one registry holds; further ones are dropped and counted in `dropped`. */
export const MAX_SERIES = 10_000

/** The registry of one agent: parts of the program write to it by name, and /v1/agent/metrics reads it. */
export class Metrics {
  readonly counters = new Map<string, CounterSeries>()
  readonly gauges = new Map<string, GaugeSeries>()
  readonly samples = new Map<string, SampleSeries>()
  dropped = 0

  #full(): boolean {
    if (this.counters.size + this.gauges.size + this.samples.size < MAX_SERIES) return false
    this.dropped++
    return true
  }

  count(name: string, by = 1, labels = NO_LABELS): void {
    const key = keyOf(name, labels)
    const series = this.counters.get(key)
    if (series) {
      series.count++
      series.sum += by
    } else if (!this.#full()) {
      this.counters.set(key, { name, labels, count: 1, sum: by })
    }
  }

  gauge(name: string, value: number, labels = NO_LABELS): void {
    const key = keyOf(name, labels)
    const series = this.gauges.get(key)
    if (series) series.value = value
    else if (!this.#full()) this.gauges.set(key, { name, labels, value })
  }

  /** Forgets a gauge: what it measured is gone. */
  dropGauge(name: string, labels = NO_LABELS): void {
    this.gauges.delete(keyOf(name, labels))
  }

  /** Adds one observation, for times in milliseconds. */
  sample(name: string, value: number, labels = NO_LABELS): void {
    this.samplesOf(name, labels)?.add(value)
  }

  /**
   * Returns the series of a name, for callers that add to it so often that looking it up each time would cost too much.
   *
   * @returns undefined when the registry is full
   */
  samplesOf(name: string, labels = NO_LABELS): SampleSeries | undefined {
    const key = keyOf(name, labels)
    const known = this.samples.get(key)
    if (known !== undefined || this.#full()) return known
    const series = new SampleSeries(name, labels)
    this.samples.set(key, series)
    return series
  }
}
