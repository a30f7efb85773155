/**
 * Measures how long calls would continue without servers: until the first service certificate expires. Each server
 * issues and caches its own, so all servers are asked.
 */
import { type Clock, type Metrics, MINUTE_MS, SECOND_MS } from '#base'
import type { LeafExpiry } from '#codec'
import type { ServerCluster } from '#endpoints'
import type { TrafficRunway } from '#federation'
import type { GossipPool } from '#gossip'
import { hasClientAgents } from './members/client-members.ts'

const MEASURE_INTERVAL_MS = 30 * SECOND_MS
/** After a restart, proxies still have certificates that the server has forgotten. Envoy retries within 30 seconds. */
const RECONNECT_MS = MINUTE_MS

interface Dependencies {
  readonly servers: Pick<ServerCluster, 'now' | 'stats'>
  readonly lan: GossipPool
  readonly clock: Clock
  readonly metrics: Metrics
}

/** Reports this server's leaves, and combines the reports of all servers. */
export class LeafRunway {
  /** Set once the leaf cache exists. */
  leafs: { firstServiceExpiryMs(): number } | undefined
  readonly #dependencies: Dependencies
  readonly #startedMs: number

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies
    this.#startedMs = dependencies.clock.nowMs()
  }

  /** Keeps the gauge current until the timer is cancelled. */
  start() {
    return this.#dependencies.clock.every(MEASURE_INTERVAL_MS, () => void this.measure())
  }

  own(): LeafExpiry {
    const { clock } = this.#dependencies
    return {
      NotAfterMs: this.leafs?.firstServiceExpiryMs() ?? 0,
      IsComplete: clock.nowMs() - this.#startedMs >= RECONNECT_MS,
    }
  }

  /** Returns null if no server knows a service certificate. */
  async measure(): Promise<TrafficRunway | null> {
    const { servers, lan, clock, metrics } = this.#dependencies
    const expected = servers.now().filter(({ status }) => status !== 'left')
    const reports = await Promise.all(
      expected.map(async (each) => (each.status === 'alive' ? (await servers.stats(each))?.LeafExpiry : undefined)),
    )
    const firstMs = Math.min(...reports.map((each) => each?.NotAfterMs || Infinity))
    if (firstMs === Infinity) {
      metrics.dropGauge('hanse.mesh.runway_seconds')
      return null
    }
    const Seconds = Math.max(0, Math.floor((firstMs - clock.wallMs()) / SECOND_MS))
    metrics.gauge('hanse.mesh.runway_seconds', Seconds)
    return { Seconds, IsComplete: reports.every((each) => each?.IsComplete) && !hasClientAgents(lan) }
  }
}
