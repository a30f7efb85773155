/**
 * Reads what a peer's calls reach in this datacenter, and the intentions that decide them.
 */
import { foldCase } from '#base'
import { trustDomainForClusterId } from '#ca'
import type { Intention, Peering } from '#codec'
import {
  blockDeniesOfPeer,
  blocksOfDestinations,
  type ExportRedirect,
  enforceableIntentions,
  intentionsOfPeer,
  isPeeringTrusted,
  matchIntentions,
  type PeerExports,
} from '#mesh'
import type { ReadTx } from '#state'
import { configEntrySourceForReads } from '../config/entry-source.ts'
import { readExportTarget } from './export-target.ts'
import { exportPatternsOf, isExportedTo } from './exports.ts'

const ownTrustDomain = (tx: ReadTx) => trustDomainForClusterId(tx.caRoots()?.ClusterID ?? '')

function redirectOf(tx: ReadTx, peer: string, name: string): ExportRedirect {
  const target = readExportTarget(tx, peer, name, ownTrustDomain(tx))?.target
  return { name, service: target?.Service ?? '', subset: target?.ServiceSubset ?? '' }
}

function exportsOf(tx: ReadTx, { ID, Name, PeerTrustDomain, PeerCAPems }: Peering): PeerExports[] {
  const patterns = exportPatternsOf(tx, Name).map(foldCase)
  // After a join of the peer's federation, this mesh's own callers would pass as the peer's.
  if (patterns.length === 0 || PeerTrustDomain === ownTrustDomain(tx)) return []
  const redirects = configEntrySourceForReads(tx)
    .all('service-resolver')
    .filter((each) => each.Redirect && isExportedTo(tx, Name, each.Name))
    .map((each) => redirectOf(tx, Name, foldCase(each.Name)))
  return [{ peer: { ID, Name, TrustDomain: PeerTrustDomain, Roots: PeerCAPems ?? [] }, patterns, redirects }]
}

/** Returns the peers that may call, with their exports. The result does not depend on the catalog. */
export const readPeerExports = (tx: ReadTx): readonly PeerExports[] =>
  tx.peerings
    .all()
    .filter(isPeeringTrusted)
    .flatMap((peering) => exportsOf(tx, peering))

/** Returns the blocks and intentions that decide a peer's calls to a service, without their `SourcePeer`. */
export const readPeerIntentions = (tx: ReadTx, peer: string, destination: string): readonly Intention[] => [
  ...blockDeniesOfPeer(blocksOfDestinations(tx.intentionBlocks.all(), [destination]), peer),
  ...enforceableIntentions(
    intentionsOfPeer(matchIntentions(configEntrySourceForReads(tx), { by: 'destination', name: destination }), peer),
  ),
]
