/**
 * Gives each lane's cluster the lane's record as its xDS version. Envoy keeps a cluster whose content is unchanged,
 * whatever its version.
 */
import type { LaneLedger } from '../revocation/lanes/ledger.ts'
import type { EncodedResources } from './types.ts'
import { encodeDeltaResource, extractMessageBytes } from './wire.ts'

/** Replaces the content hashes of the lanes' clusters. */
export function withLaneVersions(resources: EncodedResources, ledger: LaneLedger | undefined): EncodedResources {
  if (!ledger) return resources
  const clusters = new Map(resources.clusters)
  for (const { name, version } of ledger.lanes) {
    const cluster = clusters.get(name)
    if (!cluster) continue
    const bytes = encodeDeltaResource('clusters', name, version, [extractMessageBytes(cluster.bytes)])
    clusters.set(name, { ...cluster, version, bytes })
  }
  return { ...resources, clusters }
}
