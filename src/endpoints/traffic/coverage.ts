/**
 * Compares the proxies that report with the catalog, to find the services whose calls are missing.
 *
 * Servers exchange a count for each service instead of the proxies' IDs, which would be thousands in every query.
 */
import type { ReportingService } from '#codec'
import type { ReadTx } from '#state'
import { proxyKey, type TrafficReporter } from '#traffic'
import { logicalServiceName } from '../catalog/service-topology.ts'

/** The proxies that count calls. Mesh and terminating gateways only pass on the calls of others. */
const CALLER_KINDS = ['connect-proxy', 'ingress-gateway', 'api-gateway']

function addTo(counts: Map<string, number>, service: string, count: number): void {
  counts.set(service, (counts.get(service) ?? 0) + count)
}

/**
 * Counts the registered proxies that report to this server. A proxy that has just been deregistered does not count, or
 * it would stand in for a silent one.
 */
export function reportingServices(tx: ReadTx, reporters: readonly TrafficReporter[]): ReportingService[] {
  const reporting = new Set(reporters.map(({ proxy }) => proxy))
  const counts = new Map<string, number>()
  for (const { node, service } of CALLER_KINDS.flatMap((kind) => tx.services.ofKind(kind))) {
    if (reporting.has(proxyKey(node.Node, service.ID))) addTo(counts, logicalServiceName(service), 1)
  }
  return [...counts].map(([Service, Proxies]) => ({ Service, Proxies }))
}

/**
 * Returns the number of reporting proxies, and the services that have more instances in the mesh than that.
 *
 * @param reporting - of all servers that responded
 */
export function proxyCoverage(
  tx: ReadTx,
  reporting: readonly ReportingService[],
  canRead: (service: string) => boolean,
): { readonly proxies: number; readonly silent: readonly string[] } {
  const registered = new Map<string, number>()
  for (const service of tx.services.ofMesh()) {
    // A Connect-native instance makes calls too, and has no proxy that could count them.
    if (CALLER_KINDS.includes(service.Kind) || service.Connect.Native) addTo(registered, logicalServiceName(service), 1)
  }
  const reported = new Map<string, number>()
  for (const { Service, Proxies } of reporting) addTo(reported, Service, Proxies)
  let proxies = 0
  const silent = []
  for (const [service, instances] of registered) {
    if (!canRead(service)) continue
    // For a few seconds, a proxy that has moved to another server counts on both.
    const count = Math.min(reported.get(service) ?? 0, instances)
    proxies += count
    if (count < instances) silent.push(service)
  }
  return { proxies, silent: silent.sort() }
}
