/**
 * Makes a Service without intentions an upstream of the callers whose allows it may inherit
 * (mesh/proxy-config/port-intentions.ts). The destination's sidecar still decides each call.
 */

import { foldCase } from '#base'
import type { ReadTx } from '#state'
import { readServiceEverywhere } from '../catalog/remote-services.ts'
import { configEntrySourceForReads } from './entry-source.ts'

/** Returns the services whose allows a service may inherit. All datacenters count, because a call may fail over. */
export function readInheritedServices(tx: ReadTx, service: string): readonly string[] {
  const own = configEntrySourceForReads(tx).get('service-intentions', service)
  if (own?.Sources?.some((each) => each?.Peer === '')) return []
  const remote = readServiceEverywhere(tx, service).flatMap(({ kubernetes }) => kubernetes ?? [])
  const records = [...tx.kubernetesServices.inAllClusters(service), ...remote]
  return [...new Set(records.flatMap(({ SharesIntentionsWith }) => SharesIntentionsWith ?? []).map(foldCase))]
}
