/**
 * The cluster whose health checks tell the pod's SYN filter which ports accept plaintext. No traffic uses it.
 * See docs/decisions/0037-syn-filter.md.
 */
import { SYN_FILTER } from '#base'
import { buildCluster, type ClusterOptions, TCP_CONNECT_CHECK } from './resources/cluster.ts'
import type { Cluster } from './resources/kinds.ts'
import { buildEnvoyAddress } from './resources/values.ts'

/** A lease survives one missed renewal. */
const RENEWAL_SECONDS = SYN_FILTER.leaseSeconds / 3

/** Builds a cluster that only dials its endpoints. The pod's rules turn each attempt into a change of a set. */
export function leaseCluster(intervalSeconds: number, options: ClusterOptions): Cluster {
  const interval = `${intervalSeconds}s`
  const health_checks = [{ ...TCP_CONNECT_CHECK, interval, no_traffic_interval: interval }]
  return buildCluster('internal', { ...options, connectTimeoutMs: 1_000, health_checks })
}

const endpointFor = (operation: 'add' | 'remove', port: number) => ({
  address: buildEnvoyAddress({
    Address: `${SYN_FILTER[operation]}.${port >> 8}.${port & 0xff}`,
    Port: SYN_FILTER.port,
  }),
})

/** @param isAudited - turns the filter off, because audit mode also admits ports that nothing lists */
export function synFilterCluster(publicPort: number, openPorts: readonly number[], isAudited: boolean): Cluster {
  const ports = [...new Set(openPorts)].filter((port) => port !== publicPort).sort((a, b) => a - b)
  return leaseCluster(RENEWAL_SECONDS, {
    name: 'syn_filter',
    // Envoy checks the endpoints in order, so the filter knows the open ports before it is turned on.
    endpoints: [
      ...ports.map((port) => endpointFor('add', port)),
      endpointFor(isAudited ? 'remove' : 'add', publicPort),
    ],
  })
}
