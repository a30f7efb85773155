/**
 * Lists the services that this datacenter exports to its cluster peers.
 */
import {
  DCSpecificRequest,
  IndexedExportedServiceList,
  IndexedPeeredServiceList,
  IndexedServiceList,
  PartitionSpecificRequest,
  ServiceDumpRequest,
} from '#codec'
import type { ReadTx } from '#state'
import { endpointError } from '../errors.ts'
import { defineReadOperation } from '../operation.ts'
import { servicesExportedTo } from '../peering/exports.ts'
import type { TokenAgnosticPermissions } from '../permissions.ts'

const livePeers = (tx: ReadTx) => tx.peerings.all().flatMap(({ Name, IsTerminated }) => (IsTerminated ? [] : Name))

const exportsTo = (tx: ReadTx, peer: string) => servicesExportedTo(tx, peer).map((Name) => ({ Name }))

/** A token with `mesh:read` can read the exported-services entry, so these lists hide nothing from it. */
const canReadExports = ({ allows }: TokenAgnosticPermissions) => allows.meshRead()

/** Lists the services exported to each peer. */
export const exportedPeeredServices = defineReadOperation({
  name: 'Internal.ExportedPeeredServices',
  args: DCSpecificRequest,
  reply: IndexedExportedServiceList,
  scope: 'datacenter',
  query: (tx) =>
    IndexedExportedServiceList.of({
      Services: Object.fromEntries(livePeers(tx).map((peer) => [peer, exportsTo(tx, peer)])),
    }),
  filter: (reply, permissions) =>
    canReadExports(permissions) ? { reply, filtered: false } : { reply: { ...reply, Services: {} }, filtered: true },
  reach: (_, permissions) => (canReadExports(permissions) ? 'all' : 'none'),
})

/** Lists the services exported to one peer. */
export const exportedServicesForPeer = defineReadOperation({
  name: 'Internal.ExportedServicesForPeer',
  args: ServiceDumpRequest,
  reply: IndexedServiceList,
  scope: 'datacenter',
  check({ PeerName }) {
    if (PeerName === '') throw endpointError('INVALID_REQUEST', { text: 'must provide PeerName' })
  },
  query: (tx, { PeerName }) =>
    IndexedServiceList.of({ Services: livePeers(tx).includes(PeerName) ? exportsTo(tx, PeerName) : [] }),
  filter: (reply, permissions) =>
    canReadExports(permissions) ? { reply, filtered: false } : { reply: { ...reply, Services: [] }, filtered: true },
  reach: (_, permissions) => (canReadExports(permissions) ? 'all' : 'none'),
})

/** Lists the imports that the proxies of Consul's client agents may call: none, because they get no peer's roots. */
export const peeredUpstreams = defineReadOperation({
  name: 'Internal.PeeredUpstreams',
  args: PartitionSpecificRequest,
  reply: IndexedPeeredServiceList,
  scope: 'datacenter',
  publicReason: 'the result is always empty',
  query: () => IndexedPeeredServiceList.of({ Services: [] }),
})
