/**
 * The cluster whose health checks tell the pod's SYN filter which ports accept plaintext. No traffic uses it.
 * See docs/decisions/0037-syn-filter.md.
 */
import { SYN_FILTER } from '#base'
import { buildCluster, TCP_CONNECT_CHECK } from './resources/cluster.ts'
import type { Cluster } from './resources/kinds.ts'
import { buildEnvoyAddress } from './resources/values.ts'

/** A lease survives one missed renewal. */
const RENEWAL_INTERVAL = `${SYN_FILTER.leaseSeconds / 3}s`

const endpointFor = (operation: 'add' | 'remove', port: number) => ({
  address: buildEnvoyAddress({
    Address: `${SYN_FILTER[operation]}.${port >> 8}.${port & 0xff}`,
    Port: SYN_FILTER.port,
  }),
})

/** @param isAudited - turns the filter off, because audit mode also admits ports that nothing lists */
export function synFilterCluster(publicPort: number, openPorts: readonly number[], isAudited: boolean): Cluster {
  const ports = [...new Set(openPorts)].filter((port) => port !== publicPort).sort((a, b) => a - b)
  return buildCluster('internal', {
    name: 'syn_filter',
    connectTimeoutMs: 1_000,
    // Envoy checks the endpoints in order, so the filter knows the open ports before it is turned on.
    endpoints: [
      ...ports.map((port) => endpointFor('add', port)),
      endpointFor(isAudited ? 'remove' : 'add', publicPort),
    ],
    health_checks: [{ ...TCP_CONNECT_CHECK, interval: RENEWAL_INTERVAL, no_traffic_interval: RENEWAL_INTERVAL }],
  })
}
