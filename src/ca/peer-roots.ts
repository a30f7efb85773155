/**
 * The roots that this datacenter's peers have acknowledged. A new root signs only once every peer has it.
 */
import type { PeerRootsReport } from '#codec'
import type { ReadTx } from '#state'

/** Lists the peers that have connected, and have not ended their peering. */
export const readPeerRoots = (tx: ReadTx): readonly PeerRootsReport[] =>
  tx.peerings.all().flatMap(({ ID, Name, IsTerminated, PeerTrustDomain }) => {
    const stream = IsTerminated || PeerTrustDomain === '' ? undefined : tx.peerings.streamOf(ID)
    return stream ? [{ Name, RootIDs: stream.AcknowledgedRootIDs }] : []
  })

/** Returns the names of the peers that have not acknowledged a root. */
export const peersWithoutRoot = (
  peers: readonly PeerRootsReport[] | null | undefined,
  rootId: string,
): readonly string[] => (peers ?? []).filter(({ RootIDs }) => !RootIDs?.includes(rootId)).map(({ Name }) => Name)
