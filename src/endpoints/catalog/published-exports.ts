/**
 * Reads the ServiceExports that datacenters have published. Endpoints change often and proxies do not use them, so they
 * are read, and watched, only on request.
 */
import { ObjectIdentityMemo } from '#base'
import type { FederatedService, FederationState, ServiceExport } from '#codec'
import { findServiceExportProblem, joinEndpoints, qualifiedName, serviceExportId, withinInlineLimits } from '#mesh'
import type { ReadTx } from '#state'
import { readRemoteServices } from './remote-services.ts'

/** Valid exports, by `namespace/name`. */
export type ExportsById = ReadonlyMap<string, ServiceExport>
/** How much of an export a reader needs. */
export type ExportDetail = 'ports' | 'endpoints'

const NONE: ExportsById = new Map()
const indexes = new ObjectIdentityMemo<ExportsById>()
const byId = (exports: readonly ServiceExport[]) => new Map(exports.map((each) => [serviceExportId(each), each]))

/** Indexes a list of another datacenter's exports, without those that are invalid or exceed the limits of such a list. */
export function indexValidServiceExports(published: readonly ServiceExport[] | null): ExportsById {
  if (published === null) return NONE
  return indexes.get([published], () =>
    byId(withinInlineLimits(published).filter((each) => !findServiceExportProblem(each))),
  )
}

const joined = new ObjectIdentityMemo<ServiceExport>()

function withShards(exported: ServiceExport, shards: readonly FederatedService[]): ServiceExport {
  return joined.get([exported, ...shards], () => {
    const whole = joinEndpoints(exported, shards)
    return findServiceExportProblem(whole) ? { ...exported, EndpointsOmitted: true } : whole
  })
}

/** Adds the endpoints to an export that a datacenter has published. */
export function withPublishedEndpoints(tx: ReadTx, datacenter: string, exported: ServiceExport): ServiceExport {
  if (!tx.federationStates.get(datacenter)?.HasServiceRecords) return exported
  const shards = tx.federatedServices.endpointsOf(qualifiedName(exported.Namespace, exported.Name))
  return withShards(
    exported,
    shards.filter(({ Datacenter }) => Datacenter === datacenter),
  )
}

/** Returns the exports of a state's datacenter. The result stays the same object until they change. */
export function readPublishedExports(tx: ReadTx, state: FederationState, detail: ExportDetail): ExportsById {
  if (!state.HasServiceRecords) return indexValidServiceExports(state.ServiceExports)
  const { byName } = readRemoteServices(tx, state)
  if (detail === 'ports')
    return indexes.get([byName], () => byId([...byName.values()].flatMap(({ exported }) => exported ?? [])))
  const records = tx.federatedServices.publishedBy(state.Datacenter)
  return indexes.get([records], () => {
    const shards = Map.groupBy(
      records.filter(({ Shard }) => Shard > 0),
      ({ Service }) => Service,
    )
    return byId(
      [...byName].flatMap(([name, { exported }]) => (exported ? withShards(exported, shards.get(name) ?? []) : [])),
    )
  })
}
