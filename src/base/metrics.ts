/**
 * The metrics registry: counters, gauges and samples, recorded where they are measured and served by /v1/agent/metrics.
 *
 * Consul's metrics keep their "consul." names, which dashboards match on. Hanse-specific metrics start with "hanse.".
 */
import { exportedNames, type MetricNaming } from './metric-names.ts'

/**
 * Labels that distinguish the series of one metric, such as { method: "GET" }. Each combination of values is a separate
 * series.
 */
export type MetricLabels = Readonly<Record<string, string>>

interface Series {
  readonly name: string
  readonly labels: MetricLabels
}

/** A counter: the number of increments since startup, and their sum. */
export interface CounterSeries extends Series {
  count: number
  sum: number
}

/** The number of most recent values that quantiles are computed from. */
const RECENT_VALUES = 128

/**
 * A summary of measured values, mostly milliseconds, from which the mean, standard deviation and recent quantiles are
 * computed.
 */
export class SampleSeries implements Series {
  readonly name: string
  readonly labels: MetricLabels
  count = 0
  sum = 0
  sumOfSquares = 0
  min = Number.POSITIVE_INFINITY
  max = Number.NEGATIVE_INFINITY
  readonly #recent = new Float64Array(RECENT_VALUES)

  constructor(name: string, labels: MetricLabels) {
    this.name = name
    this.labels = labels
  }

  /** Records a value. @param times - how many times this value was observed */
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

  /** Returns the values recorded since the series had `count` observations, limited to the last `RECENT_VALUES`. */
  after(count: number): readonly number[] {
    const from = Math.max(count, this.count - RECENT_VALUES)
    const at = (index: number) => this.#recent[index % RECENT_VALUES] ?? 0
    return Array.from({ length: Math.max(0, this.count - from) }, (_, offset) => at(from + offset))
  }

  /** Returns a quantile of the recent values, or NaN if there are none. @param share - 0 to 1 */
  quantile(share: number): number {
    const recent = this.#recent.slice(0, this.count).sort()
    return recent[Math.max(0, Math.ceil(share * recent.length) - 1)] ?? Number.NaN
  }
}

/** A gauge, which retains only its last value. */
export interface GaugeSeries extends Series {
  value: number
}

const NO_LABELS: MetricLabels = {}

function keyOf(name: string, labels: MetricLabels): string {
  if (labels === NO_LABELS) return name
  const pairs = Object.keys(labels)
    .sort()
    .map((label) => `${label}=${labels[label]}`)
  return pairs.length === 0 ? name : `${name};${pairs.join(';')}`
}

/** Maximum series per registry. Further series are dropped and counted in `dropped`. */
export const MAX_METRIC_SERIES = 10_000

/** An agent's metrics registry. Components write to it by name, and /v1/agent/metrics reads it. */
export class Metrics {
  readonly counters = new Map<string, CounterSeries>()
  readonly gauges = new Map<string, GaugeSeries>()
  readonly samples = new Map<string, SampleSeries>()
  dropped = 0
  naming: MetricNaming | undefined

  /** Returns copies of all series under their exported names. */
  exported() {
    const rename = <T extends Series>(all: Iterable<T>, hosts = ['']): T[] => {
      const copies = [...all].flatMap((each) =>
        hosts.flatMap((host) => exportedNames(this.naming, each.name, host)).map((name) => ({ ...each, name })),
      )
      // With the prefix "hanse", two metrics can get the same name, which Prometheus rejects.
      return [...new Map(copies.map((each) => [keyOf(each.name, each.labels), each])).values()]
    }
    return {
      // Consul's clients and dashboards look for a gauge both with and without the host name.
      gauges: rename(this.gauges.values(), [...new Set(['', this.naming?.hostname ?? ''])]),
      counters: rename(this.counters.values()),
      samples: rename([...this.samples.values()].map((each) => ({ ...each, quantile: each.quantile.bind(each) }))),
    }
  }

  #full(): boolean {
    if (this.counters.size + this.gauges.size + this.samples.size < MAX_METRIC_SERIES) return false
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

  /** Removes a gauge when the thing that it measures no longer exists. */
  dropGauge(name: string, labels = NO_LABELS): void {
    this.gauges.delete(keyOf(name, labels))
  }

  /** Records one observation. Durations are in milliseconds. */
  sample(name: string, value: number, labels = NO_LABELS): void {
    this.samplesOf(name, labels)?.add(value)
  }

  /**
   * Returns a metric's series, for hot paths where a lookup per observation would be too expensive.
   *
   * @returns undefined if the registry is full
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
