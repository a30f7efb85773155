/**
 * Reads and writes the stored service records of all datacenters. Their consumers use
 * endpoints/catalog/remote-services.ts, which validates them.
 */
import type { FederatedService, FederatedServiceKey } from '#codec'
import { toUtf8SortKey } from '../keys.ts'
import type { WritePlan } from '../plan.ts'
import { rowValues } from '../table.ts'
import type { ReadSource } from '../tables.ts'
import { federatedServiceKey } from './federated-service-declarations.ts'

/** Lists are sorted by key, and stay the same array until they change. Service names are case-folded. */
export interface FederatedServiceReaders {
  readonly federatedServices: {
    get(key: FederatedServiceKey): FederatedService | undefined
    /** The datacenters that have records. */
    publishers(): readonly string[]
    /** All records of a datacenter, including the shards of endpoints. */
    publishedBy(datacenter: string): readonly FederatedService[]
    /** The records of a key's datacenter that follow the key. */
    after(key: FederatedServiceKey): readonly FederatedService[]
    /** The services of a datacenter, without the shards of endpoints. */
    inDatacenter(datacenter: string): readonly FederatedService[]
    /** One service in all datacenters, without the shards of endpoints. */
    named(service: string): readonly FederatedService[]
    /** The shards of one service's endpoints in all datacenters. */
    endpointsOf(service: string): readonly FederatedService[]
    /** The keys that were written or deleted after an index; undefined if they are no longer known. */
    changedSince(index: number): readonly FederatedServiceKey[] | undefined
  }
}

export interface FederatedServiceWriters {
  putFederatedService(record: FederatedService): boolean
  deleteFederatedService(key: FederatedServiceKey): boolean
}

const NONE: readonly FederatedService[] = []
const lists = new WeakMap<object, { readonly index: number; readonly records: readonly FederatedService[] }>()

export function createFederatedServiceReaders(source: ReadSource): FederatedServiceReaders {
  const list = (name: string, value: string) => {
    const table = source.tables().federatedServices
    const [topic, bucket] = [table.bucketTopic(name, value), table.bucket(name, value)]
    source.see(topic)
    if (bucket === undefined) return NONE
    if (source.trying) return rowValues(bucket)
    const [known, index] = [lists.get(bucket), topic.index()]
    if (known?.index === index) return known.records
    const records = rowValues(bucket)
    lists.set(bucket, { index, records })
    return records
  }
  const watchingAll = () => {
    source.see(source.tables().federatedServices.allTopic())
    return source.tables()
  }
  return {
    federatedServices: {
      get(id) {
        const [table, key] = [source.tables().federatedServices, federatedServiceKey(id)]
        source.see(table.recordTopic(key))
        return table.get(key)?.value
      },
      publishers: () => watchingAll().federatedServices.valuesOf('publisher'),
      publishedBy: (datacenter) => list('publisher', datacenter),
      after(key) {
        const orderOf = (each: FederatedServiceKey) => toUtf8SortKey(federatedServiceKey(each))
        const last = orderOf(key)
        return list('publisher', key.Datacenter).filter((record) => orderOf(record) > last)
      },
      inDatacenter: (datacenter) => list('datacenter', datacenter),
      named: (service) => list('service', service),
      endpointsOf: (service) => list('endpoints', service),
      changedSince: (index) => watchingAll().federatedServiceLog.since(index),
    },
  }
}

export function createFederatedServiceWriters(plan: WritePlan): FederatedServiceWriters {
  return {
    putFederatedService(record) {
      const isChanged = plan.put(plan.tables().federatedServices, federatedServiceKey(record), record)
      // Concurrent writes could each fit into the datacenter's quota, and exceed it together.
      if (isChanged) plan.takeGuard(`federated-services:${record.Datacenter}`)
      return isChanged
    },
    deleteFederatedService: (key) => plan.delete(plan.tables().federatedServices, federatedServiceKey(key)),
  }
}
