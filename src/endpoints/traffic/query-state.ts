/**
 * What a server keeps between traffic queries.
 */
import type { Clock, Metrics } from '#base'
import type { DatacenterTrafficPart, TrafficSeries, TrafficSummary } from '#codec'
import { PacedReads, SharedQueries } from './query-limits.ts'

/** The arguments of `TrafficQueries`. */
export interface TrafficQueriesOptions {
  readonly clock: Clock
  readonly metrics: Metrics
  /** Returns whether all known servers of a datacenter are Consul's. */
  readonly runsConsul: (datacenter: string) => boolean
}

/**
 * One server's queues and recent results. Each step of a query has its own queue, so that two servers that ask each
 * other cannot wait for each other's slots.
 */
export class TrafficQueries {
  /** When this server started to collect. */
  readonly sinceMs: number
  readonly runsConsul: TrafficQueriesOptions['runsConsul']
  readonly summaries: SharedQueries<TrafficSummary>
  readonly series: SharedQueries<TrafficSeries>
  readonly datacenterParts: SharedQueries<DatacenterTrafficPart>
  readonly reads: PacedReads

  constructor(options: TrafficQueriesOptions) {
    this.sinceMs = Math.floor(options.clock.wallMs())
    this.runsConsul = options.runsConsul
    this.summaries = new SharedQueries(options)
    this.series = new SharedQueries(options)
    this.datacenterParts = new SharedQueries(options)
    this.reads = new PacedReads(options)
  }
}
