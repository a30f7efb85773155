/**
 * Builds the service records that a datacenter publishes: one for each service, and shards with the endpoints of its
 * export. An endpoint's address selects its shard, so a change is small however large the Service is.
 */
import { hash } from 'node:crypto'
import { foldCase, qualifiedName } from '#base'
import { type ExportedEndpointSlice, encode, FederatedService, type FederationState, type ServiceExport } from '#codec'
import { parseUpstreamId } from '../names.ts'
import { encodeExportAsPublished, SERVICE_EXPORT_LIMITS } from './exports.ts'

/** The highest average number of endpoints in a shard. */
const ENDPOINTS_PER_SHARD = 8
/** The number of shards of the largest export. */
export const MAX_ENDPOINT_SHARDS = 64

/** A datacenter's services as three lists, which a stored federation state may have inline. */
export type ServiceLists = Pick<FederationState, 'Services' | 'KubernetesServices' | 'ServiceExports'> & {
  /** The `Services` that only make calls, case-folded. Only service records tell them apart. */
  readonly clientOnly?: ReadonlySet<string>
}

/** The lists of a federation state that has none. */
export const NO_SERVICE_LISTS: ServiceLists = { Services: null, KubernetesServices: null, ServiceExports: null }

/** Cuts off the exports of a federation state at the limits that its publisher should have kept. */
export function withinInlineLimits(exports: readonly ServiceExport[] | null): readonly ServiceExport[] {
  let bytes = 0
  return (exports ?? []).slice(0, SERVICE_EXPORT_LIMITS.exports).filter((each) => {
    bytes += encodeExportAsPublished(each).length
    return bytes <= SERVICE_EXPORT_LIMITS.sharedBytes
  })
}

/** Returns one record for each service in the lists. The exports still have their endpoints. */
export function groupByService(Datacenter: string, lists: ServiceLists): readonly FederatedService[] {
  const names = Map.groupBy(lists.Services ?? [], (name) => foldCase(parseUpstreamId(name, '').service))
  const kubernetes = new Map(lists.KubernetesServices?.map((each) => [foldCase(each.Service), each]))
  const exports = new Map(lists.ServiceExports?.map((each) => [qualifiedName(each.Namespace, each.Name), each]))
  return Array.from(new Set([...names.keys(), ...kubernetes.keys(), ...exports.keys()]), (Service) =>
    FederatedService.of({
      Datacenter,
      Service,
      Names: lists.clientOnly?.has(Service) ? null : (names.get(Service) ?? null),
      Kubernetes: kubernetes.get(Service) ?? null,
      Export: exports.get(Service) ?? null,
    }),
  )
}

const hashOf = (data: string | Buffer): number => hash('sha256', data, 'buffer').readUIntBE(0, 6)

/** Returns a record with its `Hash`. */
export const withRecordHash = (record: FederatedService): FederatedService => ({
  ...record,
  Hash: hashOf(encode(FederatedService, { ...record, Hash: 0 })),
})

/** Combines hashes into a digest that does not depend on their order. */
export const sumOfHashes = (hashes: readonly number[]): number => hashes.reduce((a, b) => (a + b) % 2 ** 48, 0)

/** Moves the endpoints of a service's export into shards. @returns the service's record, and then the shards */
export function shardEndpoints(record: FederatedService): readonly FederatedService[] {
  const { Datacenter, Service, Export } = record
  if (!Export?.Slices?.length) return [record]
  const total = Export.Slices.reduce((sum, { Endpoints }) => sum + (Endpoints?.length ?? 0), 0)
  let count = 1
  while (count * ENDPOINTS_PER_SHARD < total && count < MAX_ENDPOINT_SHARDS) count *= 2
  const shards = new Map<number, readonly ExportedEndpointSlice[]>()
  for (const slice of Export.Slices) {
    const groups = Map.groupBy(slice.Endpoints ?? [], ({ Address }) => 1 + (hashOf(Address) % count))
    if (groups.size === 0) groups.set(1, [])
    for (const [shard, Endpoints] of groups) shards.set(shard, [...(shards.get(shard) ?? []), { ...slice, Endpoints }])
  }
  // Proxies need the target ports of a headless Service.
  const ports = Export.Headless ? Export.Slices.map((slice) => ({ ...slice, Endpoints: null })) : null
  return [
    { ...record, Export: { ...Export, Slices: ports } },
    ...Array.from(shards, ([Shard, Slices]) => FederatedService.of({ Datacenter, Service, Shard, Slices })),
  ]
}

/** Reverses `shardEndpoints()`. While the number of shards changes, two of them can hold the same endpoint. */
export function joinEndpoints(exported: ServiceExport, shards: readonly FederatedService[]): ServiceExport {
  const slices = shards.flatMap(({ Slices }) => Slices ?? [])
  if (shards.length <= 1) return slices.length === 0 ? exported : { ...exported, Slices: slices }
  const byKey = ([a]: readonly [string, unknown], [b]: readonly [string, unknown]) => (a < b ? -1 : 1)
  const groups = Map.groupBy(slices, ({ AddressType, Ports }) => JSON.stringify([AddressType, Ports]))
  const Slices = [...groups].sort(byKey).map(([, group]) => {
    const endpoints = group.flatMap(({ Endpoints }) => Endpoints ?? [])
    const unique = new Map(endpoints.map((each) => [`${each.Address} ${each.Hostname}`, each]))
    return { ...group[0]!, Endpoints: [...unique].sort(byKey).map(([, each]) => each) }
  })
  return { ...exported, Slices }
}
