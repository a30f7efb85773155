/**
 * Converts Envoy's overflow counters into reports of reached limits, and finds the services that the limits belong to.
 */
import type { LimitSample, NodeService } from '#codec'
import { configEntrySourceForReads } from '#endpoints'
import { withNormalizedKeys } from '#mesh'
import type { ReadTx } from '#state'
import { LOCAL_APP_CLUSTER } from '../resources/inbound/local-cluster.ts'
import type { CalledService } from './callees.ts'
import type { Overflow } from './metrics-report.ts'
import { serviceOfProxy } from './report-streams.ts'

/** Names the limit behind a counter. `MaxInboundConnections` also sets the threshold of the application's cluster. */
export function overflowToSample(
  { limit, cluster, count }: Overflow,
  calleeOf: (cluster: string) => CalledService | undefined,
): LimitSample {
  const Upstream = calleeOf(cluster)?.service ?? ''
  const isInbound = Upstream === '' && limit === 'MaxConnections' && cluster.startsWith(LOCAL_APP_CLUSTER)
  return { Limit: isInbound ? 'MaxInboundConnections' : limit, Upstream, Count: Math.ceil(count) }
}

/**
 * Returns the services to report a limit for. The services of a shared sidecar have common counters for their inbound
 * limits, so each service that sets the limit is named.
 *
 * @param proxies - the registrations that one Envoy serves, its own first
 */
export function servicesWithLimit(tx: ReadTx, proxies: readonly NodeService[], limit: string): readonly string[] {
  const limited = proxies.filter((proxy) => {
    const defaults = configEntrySourceForReads(tx).get('service-defaults', serviceOfProxy(proxy))
    if (limit === 'RateLimits') return defaults?.RateLimits
    if (limit !== 'MaxInboundConnections') return false
    return defaults?.MaxInboundConnections || withNormalizedKeys(proxy.Proxy.Config)['maxinboundconnections']
  })
  return (limited.length > 0 ? limited : proxies.slice(0, 1)).map(serviceOfProxy)
}
