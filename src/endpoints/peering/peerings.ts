/**
 * The RPC operations that read peerings. Those that write one need the transport, and are in src/peering/.
 */
import { DCSpecificRequest, IndexedPeerings, type Peering, PeeringInfo, PeeringRequest, ZERO_TIME } from '#codec'
import { peeringStateOf } from '#mesh'
import type { ReadTx } from '#state'
import { defineReadOperation } from '../operation.ts'
import { servicesExportedTo } from './exports.ts'
import { acceptorAddressesOf } from './server-addresses.ts'

const timeOrNull = (time: string = ZERO_TIME) => (time === ZERO_TIME ? null : time)
const sortedOrNull = (names: readonly string[]) => (names.length === 0 ? null : names.toSorted())

/** Returns a peering with its state and the status of its stream. */
export function describePeering(tx: ReadTx, peering: Peering, nowMs: number): PeeringInfo {
  const { ID, Name, Meta, PeerID, PeerCAPems, PeerServerName, PeerTrustDomain } = peering
  const stream = tx.peerings.streamOf(ID)
  return PeeringInfo.of({
    ID,
    Name,
    Meta,
    State: peeringStateOf(peering, stream, nowMs),
    PeerID,
    PeerCAPems,
    PeerServerName,
    PeerServerAddresses: acceptorAddressesOf(peering),
    PeerTrustDomain,
    StreamStatus: {
      ImportedServices: sortedOrNull(tx.importedServices.ofPeer(Name).map((service) => service.Name)),
      ExportedServices: sortedOrNull(stream && !peering.IsTerminated ? servicesExportedTo(tx, Name) : []),
      LastHeartbeat: timeOrNull(stream?.LastHeartbeat),
      LastReceive: timeOrNull(stream?.LastReceive),
      LastSend: timeOrNull(stream?.LastSend),
      LastError: stream?.LastError ?? '',
    },
    CreateIndex: peering.CreateIndex,
    ModifyIndex: peering.ModifyIndex,
    Remote: { Partition: '', Datacenter: peering.PeerDatacenter },
  })
}

/** Lists the peerings. A token without `peering:read` gets an empty list. */
export const listPeerings = defineReadOperation({
  name: 'Hanse.PeeringList',
  args: DCSpecificRequest,
  reply: IndexedPeerings,
  scope: 'datacenter',
  isVolatile: () => true,
  query(tx, _, { wallMs }) {
    const sorted = tx.peerings.all().toSorted((a, b) => (a.Name < b.Name ? -1 : 1))
    return IndexedPeerings.of({ Peerings: sorted.map((peering) => describePeering(tx, peering, wallMs())) })
  },
  reach: (_, { allows }) => (allows.peeringRead() ? 'all' : 'none'),
  filter: (reply, { allows }) =>
    allows.peeringRead() ? { reply, filtered: false } : { reply: { ...reply, Peerings: [] }, filtered: true },
})

/** Returns a list with the named peering, or an empty one. */
export const readPeering = defineReadOperation({
  name: 'Hanse.PeeringRead',
  args: PeeringRequest,
  reply: IndexedPeerings,
  scope: 'datacenter',
  isVolatile: () => true,
  authorize: (_, permissions) => permissions.need(permissions.allows.peeringRead(), 'peering:read'),
  query(tx, { PeerName }, { wallMs }) {
    const peering = tx.peerings.get(PeerName)
    return IndexedPeerings.of({ Peerings: peering ? [describePeering(tx, peering, wallMs())] : [] })
  },
})
