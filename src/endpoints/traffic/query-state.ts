/**
 * Per-server state for traffic queries: queues and cached results.
 */
import type { Clock, Metrics } from '#base'
import type { DatacenterTrafficPart, TrafficSeries, TrafficSummary } from '#codec'
import { PacedReads, SharedQueries } from './query-limits.ts'

/** The arguments of `TrafficQueries`. */
export interface TrafficQueriesOptions {
  readonly clock: Clock
  readonly metrics: Metrics
  /** Returns whether all known servers of a datacenter run Consul instead of Hanse. */
  readonly runsConsul: (datacenter: string) => boolean
}

/**
 * One server's traffic query queues and cached results. Each stage of a query (federation, datacenter, server) has its
 * own queue. With a single queue, two servers that query each other could deadlock waiting for free slots.
 */
export class TrafficQueries {
  /** When this server started collecting traffic data, as Unix time in milliseconds. */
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
