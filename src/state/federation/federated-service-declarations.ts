/**
 * Declares the table of the services that datacenters publish. It needs no higher schema version, because servers of
 * earlier releases ignore unknown tables.
 */
import { FederatedService, type FederatedServiceKey } from '#codec'
import { joinKeyPartsUnchecked } from '../keys.ts'
import type { TableDeclaration } from '../table.ts'

/** Returns the key of a record. */
export const federatedServiceKey = ({ Datacenter, Service, Shard }: FederatedServiceKey): string =>
  joinKeyPartsUnchecked(Datacenter, Service, String(Shard))

export const federatedServicesTable: TableDeclaration<FederatedService> = {
  name: 'federated-services',
  schema: FederatedService,
  matchesKey: (record, key) => federatedServiceKey(record) === key,
  // Endpoints change often, so the lists that proxies watch leave them out.
  indexes: {
    publisher: { of: ({ Datacenter }) => [Datacenter] },
    datacenter: { of: ({ Datacenter, Shard }) => (Shard === 0 ? [Datacenter] : []) },
    service: { of: ({ Service, Shard }) => (Shard === 0 ? [Service] : []) },
    endpoints: { of: ({ Service, Shard }) => (Shard === 0 ? [] : [Service]) },
  },
}
