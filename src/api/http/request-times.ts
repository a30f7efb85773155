/**
 * How long requests took, by route and method: `consul.api.http`.
 *
 * The registry finds a series by a key made of its labels; a route's series is looked up that way once, because doing it for
 * each request would be a good part of what a request costs.
 */
import type { Labels, Metrics, SampleSeries } from '#base'

const NAME = 'consul.api.http'

export class RequestTimes {
  readonly #metrics: Metrics
  readonly #labels: Labels
  #series: SampleSeries | undefined

  constructor(metrics: Metrics, labels: Labels) {
    this.#metrics = metrics
    this.#labels = labels
  }

  add(tookMs: number, times = 1): void {
    this.#series ??= this.#metrics.samplesOf(NAME, this.#labels)
    this.#series?.add(tookMs, times)
  }
}
