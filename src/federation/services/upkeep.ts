/**
 * Two leader tasks for service records: deriving the lists that servers of earlier releases read, and deleting the
 * records of datacenters that no longer use them.
 */
import { type Metrics, MINUTE_MS } from '#base'
import { isFormerFederationMember } from '#ca'
import type { FederatedService, FederationState } from '#codec'
import { readPublishedExports } from '#endpoints'
import { SERVICE_RECORD_LIMITS, type ServiceLists } from '#mesh'
import type { ReadTx, State } from '#state'
import { type ReconcileDependencies, startReconcileLoop, watchState } from '../trust/reconcile.ts'
import { fitInlineLists, type InlineLists, reportOmitted, spaceForLists, withoutEndpoints } from './inline-lists.ts'

/**
 * How often the lists are updated while no server needs them. After a rollback, a server that found no lists would
 * release virtual IPs and delete ServiceImports before the datacenters have published again.
 */
export const ROLLBACK_LISTS_MS = 5 * MINUTE_MS
/** A datacenter sends its records before the state that refers to them, and may take this long to do so. */
export const UNUSED_RECORDS_MS = 10 * MINUTE_MS

interface Dependencies extends ReconcileDependencies {
  readonly state: State
  readonly metrics: Metrics
}

function listsOf(tx: ReadTx, state: FederationState, hasEndpoints: boolean): ServiceLists {
  const records = tx.federatedServices.inDatacenter(state.Datacenter)
  const exports = [...readPublishedExports(tx, state, 'endpoints').values()]
  return {
    Services: records.flatMap(({ Names }) => Names ?? []).sort(),
    KubernetesServices: records.flatMap(({ Kubernetes }) => Kubernetes ?? []),
    ServiceExports: hasEndpoints ? exports : exports.map((each) => (each.Headless ? each : withoutEndpoints(each))),
  }
}

/**
 * Derives the lists of the stored federation states from the service records.
 *
 * @param isNeeded - whether a server of an earlier release reads this datacenter's store, directly or by replication
 * @returns a function to call when `isNeeded` may have changed
 */
export function maintainInlineLists(
  isNeeded: () => boolean,
  signal: AbortSignal,
  dependencies: Dependencies,
): () => void {
  const { state, clock } = dependencies
  const derived = new WeakMap<
    FederationState,
    { readonly from: WeakRef<readonly FederatedService[]>; readonly isFull: boolean }
  >()
  const reported = new Map<string, Pick<InlineLists, 'omitted'>>()
  const stored = (datacenter: string) => state.read((tx) => tx.federationStates.get(datacenter)).value
  const update = async (datacenter: string, isFull: boolean) => {
    const current = stored(datacenter)
    if (!current?.HasServiceRecords || signal.aborted) return
    const [last, from] = [derived.get(current), state.read((tx) => tx.federatedServices.publishedBy(datacenter)).value]
    if (last?.from.deref() === from && last.isFull === isFull) return
    const fitted = fitInlineLists(
      state.read((tx) => listsOf(tx, current, isFull)).value,
      current,
      spaceForLists(current),
    )
    if (isFull) {
      reportOmitted(datacenter, fitted, reported.get(datacenter), dependencies)
      reported.set(datacenter, { omitted: fitted.omitted })
    }
    // A write replaces `current`, so the next run finds the new state unchanged and remembers that one.
    await state.write((tx) => {
      if (tx.federationStates.get(datacenter) === current) tx.putFederationState({ ...current, ...fitted.lists })
    })
    derived.set(current, { from: new WeakRef(from), isFull })
  }
  let lastMs = clock.nowMs()
  const work = async () => {
    const isFull = isNeeded()
    const isDue = isFull || clock.nowMs() >= lastMs + ROLLBACK_LISTS_MS
    for (const each of state.read((tx) => tx.federationStates.all()).value) {
      const hasLists = each.Services ?? each.KubernetesServices ?? each.ServiceExports
      if (isDue || !hasLists) await update(each.Datacenter, isFull)
    }
    if (isDue) lastMs = clock.nowMs()
  }
  const trigger = startReconcileLoop('derive the service lists for earlier releases', signal, work, dependencies)
  const stop = watchState(state, (tx) => [tx.federationStates.index(), tx.federatedServices.publishers()], trigger)
  signal.addEventListener('abort', stop, { once: true })
  return trigger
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
