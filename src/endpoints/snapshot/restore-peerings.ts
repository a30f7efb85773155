/**
 * A restore into running servers revives neither a peering nor a used token. Only a store that replaces a lost one
 * takes the snapshot's peerings.
 */
import type { Peering } from '#codec'
import type { ReadTx, RestoreDraft } from '#state'
import { chooseTrust, isSameData, reportLine } from './restore-trust.ts'

/** The trust secret that says that this store has deleted a peering. */
export const DELETED_PEERING_MARKER = 'deleted-peering'

/** A PeeringAcceptor that is applied before the restore creates a peering whose token nobody has redeemed. */
function wasEstablished(tx: ReadTx, { ID, IsTerminated }: Peering): boolean {
  const secrets = tx.peerings.secretsOf(ID)
  return IsTerminated || Boolean(secrets?.StreamSecret || secrets?.PendingStreamHash || secrets?.ActiveStreamHash)
}

/** A rebuilt secondary has live trust from its invitation, but has never had a peer. */
function replacesLostStore(draft: RestoreDraft): boolean {
  const { live } = draft
  const hasPeered =
    live.peerings.all().some((each) => wasEstablished(live, each)) ||
    live.trustSecrets.get(DELETED_PEERING_MARKER) !== undefined
  if (hasPeered)
    return live.caRoots()?.ClusterID !== draft.saved.caRoots()?.ClusterID && chooseTrust(draft) === 'unrelated'
  return !isSameData(draft) || chooseTrust(draft) === 'unrelated'
}

/** @returns lines for the report */
export function mergePeerings(draft: RestoreDraft): readonly string[] {
  draft.relyOn('peerings', 'peeringSecrets')
  if (replacesLostStore(draft)) return []
  for (const table of ['peeringSecrets', 'peeringStreams', 'importedServices'] as const) draft.keep(table)
  const changed = draft.keep('peerings').map(({ Name }) => Name)
  return reportLine('peerings that were created, changed or deleted', changed)
}
