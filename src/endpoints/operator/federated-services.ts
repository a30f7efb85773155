/**
 * The primary's side of service records: it stores each datacenter's changes, and answers replicas with the changes
 * since their last request. See docs/decisions/0031-service-records.md.
 */
import { ObjectIdentityMemo } from '#base'
import {
  type FederatedService,
  type FederatedServiceChanges,
  type FederatedServiceKey,
  FederationChanges,
  type FederationCursor,
  type FederationState,
} from '#codec'
import {
  costOfRecords,
  firstRecordBatch,
  isStorableRecord,
  isValidRecordKey,
  NO_SERVICE_LISTS,
  SERVICE_RECORD_LIMITS,
  sumOfHashes,
} from '#mesh'
import { federatedServiceKey, type ReadTx, type WriteTx } from '#state'
import { exportAgeConfirmation } from '../catalog/service-imports.ts'
import { endpointError } from '../errors.ts'
import type { CallContext } from '../operation.ts'

/** A replica that is further behind resyncs in pages. */
const MAX_CHANGES_BYTES = 4 * 1024 * 1024

const countExports = (records: readonly FederatedService[]): number => records.filter(({ Export }) => Export).length

/** Stores changes of one datacenter's records. @throws INVALID_REQUEST if they are invalid or exceed its quota */
export function writeServiceRecords(
  tx: WriteTx,
  datacenter: string,
  { Put, Delete }: FederatedServiceChanges,
  { clock, metrics }: Pick<CallContext, 'clock' | 'metrics'>,
): void {
  const refused = (reason: string) =>
    endpointError('INVALID_REQUEST', { text: `Cannot write the services of "${datacenter}": ${reason}` })
  const { batchRecords, batchBytes, totalBytes, exports } = SERVICE_RECORD_LIMITS
  const [puts, deletes] = [Put ?? [], Delete ?? []]
  if (puts.length + deletes.length > batchRecords || costOfRecords(puts) > batchBytes)
    throw refused(`a request is limited to ${batchRecords} records and ${batchBytes} bytes`)
  if ([...puts, ...deletes].some(({ Datacenter }) => Datacenter !== datacenter))
    throw refused('a record belongs to another datacenter')
  if (!puts.every(isStorableRecord) || !deletes.every(isValidRecordKey))
    throw refused('a record is invalid or too large')
  const before = tx.federatedServices.publishedBy(datacenter)
  const confirm = exportAgeConfirmation(tx, datacenter, clock.wallMs())
  for (const key of deletes) tx.deleteFederatedService(key)
  for (const record of puts) tx.putFederatedService({ ...record, Export: record.Export && confirm(record.Export) })
  const after = tx.federatedServices.publishedBy(datacenter)
  const exceeds = (measure: typeof costOfRecords, limit: number) => measure(after) > Math.max(limit, measure(before))
  if (!exceeds(costOfRecords, totalBytes) && !exceeds(countExports, exports)) return
  metrics.count('hanse.catalog.limit_reached', 1, { limit: 'federated_services' })
  throw refused(`the datacenter has reached its quota of ${totalBytes} bytes or ${exports} exports`)
}

const digests = new ObjectIdentityMemo<number>()

/** Returns the digest of each datacenter's records. It includes the ages that the primary adds. */
export function readServiceDigests({ federatedServices }: ReadTx): ReadonlyMap<string, number> {
  const digestOf = (records: readonly FederatedService[]) =>
    digests.get([records], () => sumOfHashes(records.map(({ Hash, Export }) => Hash + (Export?.NotBefore ?? 0))))
  return new Map(federatedServices.publishers().map((name) => [name, digestOf(federatedServices.publishedBy(name))]))
}

const hashSums = new ObjectIdentityMemo<number>()

/** Returns the digest that the records' publisher computes, which lacks the ages that each receiver adds. */
export const hashSumOfRecords = (records: readonly FederatedService[]): number =>
  hashSums.get([records], () => sumOfHashes(records.map(({ Hash }) => Hash)))

function changesSince(tx: ReadTx, index: number): FederatedServiceChanges | undefined {
  const keys = index > 0 ? tx.federatedServices.changedSince(index) : undefined
  if (keys === undefined) return undefined
  const [Put, Delete]: [FederatedService[], FederatedServiceKey[]] = [[], []]
  for (const key of new Map(keys.map((each) => [federatedServiceKey(each), each])).values()) {
    const record = tx.federatedServices.get(key)
    if (record) Put.push(record)
    else Delete.push(key)
  }
  return costOfRecords(Put) > MAX_CHANGES_BYTES ? undefined : { Put, Delete }
}

function pageAfter(tx: ReadTx, last: FederatedServiceKey): FederationChanges {
  const rest = tx.federatedServices.after(last)
  const Put = firstRecordBatch(rest, rest.length)
  return FederationChanges.of({ Services: { Put, Delete: null }, More: Put.length < rest.length })
}

/** Returns what a replica at `cursor` lacks. */
export function readFederationChanges(
  tx: ReadTx,
  { Since, After }: FederationCursor,
): { readonly States: readonly FederationState[]; readonly Changes: FederationChanges } {
  if (After) return { States: [], Changes: pageAfter(tx, After) }
  const all = tx.federationStates
    .all()
    .map((each) => (each.HasServiceRecords ? { ...each, ...NO_SERVICE_LISTS } : each))
  const [byDatacenter, Services] = [readServiceDigests(tx), changesSince(tx, Since)]
  if (Services === undefined) {
    const sums = [...byDatacenter.keys()]
      .map((name) => [name, hashSumOfRecords(tx.federatedServices.publishedBy(name))] as const)
      .filter(([name, sum]) => sum !== byDatacenter.get(name))
    const HashSums = sums.length === 0 ? null : Object.fromEntries(sums)
    return { States: all, Changes: FederationChanges.of({ Digests: Object.fromEntries(byDatacenter), HashSums }) }
  }
  const SameStates = tx.federationStates.index() <= Since
  const Changes = FederationChanges.of({
    Services,
    SameStates,
    Unchanged: SameStates
      ? null
      : all.flatMap(({ Datacenter, ModifyIndex }) => (ModifyIndex > Since ? [] : Datacenter)),
    Digest: sumOfHashes([...byDatacenter.values()]),
    DataSet: tx.dataSet()?.ID ?? '',
  })
  return { States: all.filter(({ ModifyIndex }) => ModifyIndex > Since), Changes }
}
