/**
 * Cluster peering queries. Hanse does not support peering, so the correct result is always empty.
 */
import {
  DCSpecificRequest,
  IndexedExportedServiceList,
  IndexedPeeredServiceList,
  IndexedServiceList,
  PartitionSpecificRequest,
  ServiceDumpRequest,
} from '#codec'
import { endpointError } from '../errors.ts'
import { defineReadOperation } from '../operation.ts'

const NO_PEERS = 'the result is always empty, because there are no peers'

/** Lists the services exported to each peer. */
export const exportedPeeredServices = defineReadOperation({
  name: 'Internal.ExportedPeeredServices',
  args: DCSpecificRequest,
  reply: IndexedExportedServiceList,
  scope: 'datacenter',
  publicReason: NO_PEERS,
  query: () => IndexedExportedServiceList.of({ Services: {} }),
})

/** Lists the services exported to one peer. */
export const exportedServicesForPeer = defineReadOperation({
  name: 'Internal.ExportedServicesForPeer',
  args: ServiceDumpRequest,
  reply: IndexedServiceList,
  scope: 'datacenter',
  publicReason: NO_PEERS,
  check({ PeerName }) {
    if (PeerName === '') throw endpointError('INVALID_REQUEST', { text: 'must provide PeerName' })
  },
  query: () => IndexedServiceList.of({ Services: [] }),
})

/** Lists the peered services that local sidecars may call. */
export const peeredUpstreams = defineReadOperation({
  name: 'Internal.PeeredUpstreams',
  args: PartitionSpecificRequest,
  reply: IndexedPeeredServiceList,
  scope: 'datacenter',
  publicReason: NO_PEERS,
  query: () => IndexedPeeredServiceList.of({ Services: [] }),
})
