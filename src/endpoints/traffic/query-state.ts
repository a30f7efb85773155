/**
 * Per-server state for traffic queries: queues and cached results.
 */
import type { Clock, Metrics } from '#base'
import type { DatacenterTrafficResult, TrafficSeries, TrafficSummary } from '#codec'
import { CoalescingQueryQueue, ThrottledReadQueue } from './query-limits.ts'

/** The arguments of `TrafficQueryState`. */
export interface TrafficQueryStateOptions {
  readonly clock: Clock
  readonly metrics: Metrics
  /** Returns whether all known servers of a datacenter run Consul instead of Hanse. */
  readonly runsConsul: (datacenter: string) => boolean
}

/**
 * One server's traffic query queues and cached results. Each stage of a query (federation, datacenter, server) has its
 * own queue. With a single queue, two servers that query each other could deadlock waiting for free slots.
 */
export class TrafficQueryState {
  /** When this server started collecting traffic data, as Unix time in milliseconds. */
  readonly sinceMs: number
  readonly runsConsul: TrafficQueryStateOptions['runsConsul']
  readonly summaries: CoalescingQueryQueue<TrafficSummary>
  readonly series: CoalescingQueryQueue<TrafficSeries>
  readonly datacenterParts: CoalescingQueryQueue<DatacenterTrafficResult>
  readonly reads: ThrottledReadQueue

  constructor(options: TrafficQueryStateOptions) {
    this.sinceMs = Math.floor(options.clock.wallMs())
    this.runsConsul = options.runsConsul
    this.summaries = new CoalescingQueryQueue(options)
    this.series = new CoalescingQueryQueue(options)
    this.datacenterParts = new CoalescingQueryQueue(options)
    this.reads = new ThrottledReadQueue(options)
  }
}
