/**
 * Converts the statistics of an Envoy mesh gateway into the report that a built-in gateway sends: connections and bytes
 * by remote datacenter.
 */
import { errorMessageOf, formatHostPort, type Logger } from '#base'
import { GatewayTrafficRequest } from '#codec'
import { serverSni } from '#mesh'
import type { ClusterStats } from './metrics-report.ts'
import type { ReportingProxy } from './report-streams.ts'

/**
 * Matches the name of the cluster for a remote datacenter's services. A trust domain ends in ".consul", whatever the
 * configured domain is.
 */
const SERVICES_CLUSTER = /^([^.]+)\.internal\.[^.]+\.consul$/

/** Returns the datacenter whose servers or services a cluster reaches (resources/gateways/mesh-gateway.ts). */
function datacenterOfCluster(cluster: string, domain: string): string | undefined {
  const [, datacenter = ''] = cluster.split('.', 2)
  return cluster === serverSni(domain, datacenter) ? datacenter : SERVICES_CLUSTER.exec(cluster)?.[1]
}

type Passed = { Connections: number; BytesSent: number; BytesReceived: number }

/**
 * Returns the report for one interval. The leader ignores entries for the gateway's own datacenter and for unknown
 * datacenters.
 */
function gatewayReport(
  { node, service, token }: ReportingProxy,
  clusters: readonly ClusterStats[],
  domain: string,
): GatewayTrafficRequest {
  const passed = new Map<string, Passed>()
  for (const { name, openConnections, bytesSent, bytesReceived } of clusters) {
    const datacenter = datacenterOfCluster(name, domain)
    if (datacenter === undefined) continue
    const sum = passed.get(datacenter) ?? { Connections: 0, BytesSent: 0, BytesReceived: 0 }
    sum.Connections += Math.round(openConnections)
    sum.BytesSent += Math.round(bytesSent)
    sum.BytesReceived += Math.round(bytesReceived)
    passed.set(datacenter, sum)
  }
  return GatewayTrafficRequest.of({
    Service: service.Service,
    Address: formatHostPort(service.Address || node, service.Port),
    Passed: Object.fromEntries(passed),
    IsDelta: true,
    Token: token,
  })
}

/**
 * Returns a function that passes a gateway's statistics on to the leader. Each gateway has at most one report in
 * flight, so that reports do not pile up while there is no leader.
 */
export function createGatewayStatsForwarder(
  domain: string,
  send: (report: GatewayTrafficRequest) => Promise<unknown>,
  log: Logger,
) {
  const pending = new Set<string>()
  return (proxy: ReportingProxy, clusters: readonly ClusterStats[]): void => {
    const gateway = `${proxy.node}/${proxy.service.ID}`
    if (pending.has(gateway)) return
    pending.add(gateway)
    void send(gatewayReport(proxy, clusters, domain))
      .catch((error) =>
        log.debug("failed to record a mesh gateway's traffic", { gateway, error: errorMessageOf(error) }),
      )
      .finally(() => pending.delete(gateway))
  }
}
