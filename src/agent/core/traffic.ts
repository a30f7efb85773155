/**
 * Creates the in-memory store for the traffic metrics that proxies report, and publishes gauges of the store's size.
 */
import type { Timer } from '#base'
import { TrafficStore } from '#traffic'
import type { ComponentStack } from '../component-stack.ts'
import type { ServerCoreDependencies, ServerCoreOptions } from './options.ts'

/**
 * How often expired traffic data is freed, even without reports or queries. The timer stops while the store is empty.
 */
const EXPIRY_INTERVAL_MS = 10_000

/** Creates the traffic store and its expiry timer. Returns undefined if `traffic.enabled` is false. */
export function startTrafficStore(
  { config }: ServerCoreOptions,
  { clock, metrics }: ServerCoreDependencies,
  started: ComponentStack,
): TrafficStore | undefined {
  if (!config.collectsTraffic) return undefined
  let timer: Timer | undefined
  let isStopped = false
  const expire = () => {
    store.expire()
    const { proxies, edges, bytes } = store.usage
    metrics.gauge('hanse.traffic.proxies', proxies)
    metrics.gauge('hanse.traffic.stored_edges', edges)
    metrics.gauge('hanse.traffic.stored_bytes', bytes)
    if (proxies + edges + bytes > 0) return
    timer?.cancel()
    timer = undefined
  }
  const store = new TrafficStore({
    datacenter: config.datacenter,
    wallMs: () => clock.wallMs(),
    onNewService: () => {
      if (!isStopped) timer ??= clock.every(EXPIRY_INTERVAL_MS, expire)
    },
    onDropped: (reason) => metrics.count('hanse.traffic.dropped_samples', 1, { reason }),
    onLimitReached: (limit, count) => metrics.count('hanse.proxies.limit_reached', count, { limit }),
  })
  started.add(store, () => {
    isStopped = true
    timer?.cancel()
  })
  return store
}
