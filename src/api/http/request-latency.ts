/**
 * The `consul.api.http` request latency metric, by route and method.
 *
 * The registry looks a series up by a key built from its labels. Each route's series is memoized, because that lookup
 * would be a significant part of a request's cost.
 */
import type { MetricLabels, Metrics, SampleSeries } from '#base'

const NAME = 'consul.api.http'

export class RequestLatencyMetric {
  readonly #metrics: Metrics
  readonly #labels: MetricLabels
  #series: SampleSeries | undefined

  constructor(metrics: Metrics, labels: MetricLabels) {
    this.#metrics = metrics
    this.#labels = labels
  }

  add(tookMs: number, times = 1): void {
    this.#series ??= this.#metrics.samplesOf(NAME, this.#labels)
    this.#series?.add(tookMs, times)
  }
}
