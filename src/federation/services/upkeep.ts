/**
 * The leader task that deletes the service records of datacenters that no longer use them.
 */
import { MINUTE_MS } from '#base'
import { isFormerFederationMember } from '#ca'
import { SERVICE_RECORD_LIMITS } from '#mesh'
import type { ReadTx, State } from '#state'
import { type ReconcileDependencies, startReconcileLoop, watchState } from '../trust/reconcile.ts'

/** A datacenter sends its records before the state that refers to them, and may take this long to do so. */
export const UNUSED_RECORDS_MS = 10 * MINUTE_MS

interface Dependencies extends ReconcileDependencies {
  readonly state: State
}

/** In the primary, deletes the records that no federation state refers to. Readers already ignore them. */
export function reapServiceRecords(signal: AbortSignal, dependencies: Dependencies): void {
  const { state, clock } = dependencies
  const isUnused = (tx: ReadTx, datacenter: string) => !tx.federationStates.get(datacenter)?.HasServiceRecords
  const deleteBatch = async (datacenter: string) => {
    const { value: count } = await state.write((tx) => {
      const records = isUnused(tx, datacenter) && !signal.aborted ? tx.federatedServices.publishedBy(datacenter) : []
      for (const record of records.slice(0, SERVICE_RECORD_LIMITS.batchRecords)) tx.deleteFederatedService(record)
      return records.length
    })
    return count > SERVICE_RECORD_LIMITS.batchRecords
  }
  let unusedSinceMs = new Map<string, number>()
  const work = async () => {
    const unused = state.read((tx) => tx.federatedServices.publishers().filter((name) => isUnused(tx, name))).value
    unusedSinceMs = new Map(unused.map((name) => [name, unusedSinceMs.get(name) ?? clock.nowMs()]))
    for (const [name, sinceMs] of unusedSinceMs) {
      const hasLeft = state.read((tx) => isFormerFederationMember(tx.federationTrust(), name)).value
      let hasMore = hasLeft || clock.nowMs() >= sinceMs + UNUSED_RECORDS_MS
      while (hasMore) hasMore = await deleteBatch(name)
    }
  }
  const trigger = startReconcileLoop('delete unused service records', signal, work, dependencies)
  signal.addEventListener(
    'abort',
    watchState(state, (tx) => tx.federationStates.index(), trigger),
    { once: true },
  )
}
