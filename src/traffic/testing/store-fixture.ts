/**
 * A traffic store with a clock that the test moves.
 */
import { MINUTE_MS } from '#base'
import { TrafficSample, type TrafficStats } from '#codec'
import { computeTrafficStats, mergeEdgeCounters } from '../statistics.ts'
import { TRAFFIC_LIMITS, type TrafficLimits, TrafficStore } from '../store.ts'
import { alignQueryWindow } from '../windows.ts'

export const EVERYTHING = { serviceRead: () => true, serviceReadAll: () => true }

export const sample = (Peer: string, fields: Partial<TrafficSample> = { Requests: 1 }): TrafficSample =>
  TrafficSample.of({ Peer, ...fields })

export class StoreFixture {
  /** A start time that is not aligned to any slot boundary. */
  nowMs = 1_800_000_037_250
  readonly dropped: string[] = []
  readonly store: TrafficStore

  constructor(limits: Partial<TrafficLimits> = {}, datacenter = 'dc1') {
    this.store = new TrafficStore({
      datacenter,
      wallMs: () => this.nowMs,
      onDropped: (reason) => this.dropped.push(reason),
      limits: { ...TRAFFIC_LIMITS, ...limits },
    })
  }

  report(service: string, samples: readonly TrafficSample[], proxy = 'node/proxy'): void {
    this.store.report({ service, proxy }, samples)
  }

  /** Waits a second, so that all reports are readable. */
  read(windowMs = MINUTE_MS) {
    this.nowMs += 1000
    const bounds = alignQueryWindow(this.nowMs, windowMs)
    return { ...this.store.read(bounds), durationMs: bounds[1] - bounds[0] }
  }

  /** Returns the sum of all edges. */
  figures(windowMs = MINUTE_MS): TrafficStats {
    const { tallies, durationMs } = this.read(windowMs)
    return computeTrafficStats(mergeEdgeCounters(tallies), durationMs)
  }

  edges(): string[] {
    return this.read().tallies.map(({ Source, Destination }) => `${Source}>${Destination}`)
  }
}
