/**
 * Creates the store of the traffic that this server's proxies report.
 */
import { TrafficStore } from '#traffic'
import type { ComponentStack } from '../component-stack.ts'
import type { CoreDependencies, CoreOptions } from './options.ts'

/** Reports and queries make the store free old data. This interval applies once both have stopped. */
const EXPIRY_INTERVAL_MS = 60_000

/** Returns undefined if `traffic.enabled` is false. */
export function startTrafficStore(
  { config }: CoreOptions,
  { clock }: CoreDependencies,
  started: ComponentStack,
): TrafficStore | undefined {
  if (!config.collectsTraffic) return undefined
  const store = new TrafficStore({ datacenter: config.datacenter, wallMs: () => clock.wallMs() })
  const expiry = clock.every(EXPIRY_INTERVAL_MS, () => store.expire())
  started.add(expiry, (timer) => timer.cancel())
  return store
}
