/**
 * Finds the services whose traffic data is incomplete, by comparing the proxies registered in the catalog with the
 * proxies that send traffic reports.
 *
 * Servers exchange only a proxy count per service, because sending proxy IDs would add thousands of IDs to every query.
 */
import type { ReportingProxyCount } from '#codec'
import type { ReadTx } from '#state'
import { proxyInstanceKey, type ReportingProxyIdentity } from '#traffic'
import { logicalServiceName } from '../catalog/service-topology.ts'

/**
 * The proxy kinds that report their outgoing calls. Mesh and terminating gateways are excluded, because they only
 * forward calls that other proxies made.
 */
const CALLER_KINDS = ['connect-proxy', 'ingress-gateway', 'api-gateway']

function addTo(counts: Map<string, number>, service: string, count: number): void {
  counts.set(service, (counts.get(service) ?? 0) + count)
}

/**
 * Counts, per service, the registered proxies that send traffic reports to this server. Recently deregistered proxies
 * are excluded, because counting them could mask a registered proxy that is not reporting.
 */
export function countReportingProxiesByService(
  tx: ReadTx,
  reporters: readonly ReportingProxyIdentity[],
): ReportingProxyCount[] {
  const reporting = new Set(reporters.map(({ proxy }) => proxy))
  const counts = new Map<string, number>()
  for (const { node, service } of CALLER_KINDS.flatMap((kind) => tx.services.ofKind(kind))) {
    if (reporting.has(proxyInstanceKey(node.Node, service.ID))) addTo(counts, logicalServiceName(service), 1)
  }
  return [...counts].map(([Service, Proxies]) => ({ Service, Proxies }))
}

/**
 * Returns the total number of proxies that report traffic, and the services (`silent`) that have fewer reporting
 * proxies than registered mesh instances.
 *
 * @param reporting - the per-service proxy counts from all servers that responded
 */
export function computeTrafficReportCoverage(
  tx: ReadTx,
  reporting: readonly ReportingProxyCount[],
  canRead: (service: string) => boolean,
): { readonly proxies: number; readonly silent: readonly string[] } {
  const registered = new Map<string, number>()
  for (const service of tx.services.ofMesh()) {
    // Include Connect-native instances, so that their service shows as incomplete: they make calls, but have no proxy
    // to report those calls.
    if (CALLER_KINDS.includes(service.Kind) || service.Connect.Native) addTo(registered, logicalServiceName(service), 1)
  }
  const reported = new Map<string, number>()
  for (const { Service, Proxies } of reporting) addTo(reported, Service, Proxies)
  let proxies = 0
  const silent = []
  for (const [service, instances] of registered) {
    if (!canRead(service)) continue
    // Cap the count, because a proxy that has moved to another server is counted by both servers for a few seconds.
    const count = Math.min(reported.get(service) ?? 0, instances)
    proxies += count
    if (count < instances) silent.push(service)
  }
  return { proxies, silent: silent.sort() }
}
