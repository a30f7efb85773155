/**
 * Fits a datacenter's services into the lists of its federation state, for servers of releases before 0.3. The state
 * must fit into one store transaction. Whatever the previous state had keeps its place; among the rest, the namespaces
 * that use the most space are left out first.
 *
 * Source: docs/protocol/federation.md §5.
 */
import { foldCase, type Logger, type Metrics } from '#base'
import { encode, FederatedKubernetesService, FederationState, ServiceExport } from '#codec'
import {
  NO_SERVICE_LISTS,
  parseUpstreamId,
  qualifiedName,
  SERVICE_EXPORT_LIMITS,
  type ServiceLists,
  splitQualifiedName,
} from '#mesh'

const MAX_STATE_BYTES = 928 * 1024
/** The space for the lists is a multiple of this, so that a small change of the gateways does not change them. */
const STEP_BYTES = 16 * 1024
/** The lists in the order in which they get space, by their label in `hanse.catalog.limit_reached`. */
const LISTS = {
  federated_kubernetes_services: { order: 0, bytes: 384 * 1024, count: Infinity },
  federated_names: { order: 1, bytes: 510 * 1024, count: 10_000 },
  federated_service_exports: { order: 2, bytes: SERVICE_EXPORT_LIMITS.sharedBytes, count: Infinity },
} as const
type ListName = keyof typeof LISTS
/** The longest msgpack header of a name. */
const HEADER_BYTES = 3

/** An item of a list, or its detail: the pods of a Kubernetes Service, or the endpoints of an export. */
interface Piece {
  readonly list: ListName
  readonly name: string
  readonly isDetail: boolean
  readonly bytes: number
  /** Within a namespace, higher ranks are left out first, and then higher values of `tieBreaker`. */
  readonly rank: number
  readonly tieBreaker: number
  /** Routing does not need the endpoints of a ClusterIP Service, so they give way to everything else. */
  readonly isOptional?: boolean
}

const idOf = (list: ListName, name: string, isDetail = false): string => `${list} ${isDetail} ${name}`
const serviceOf = ({ Namespace, Name }: ServiceExport): string => qualifiedName(Namespace, Name)

/** Returns an export without its endpoints. */
export const withoutEndpoints = (record: ServiceExport): ServiceExport =>
  record.Slices?.length ? { ...record, Slices: null, EndpointsOmitted: true } : record

function kubernetesPieces(record: FederatedKubernetesService, isExported: boolean): readonly Piece[] {
  const bytes = encode(FederatedKubernetesService, { ...record, Hosts: null }).length
  const rank = isExported ? 0 : record.Ports?.some(({ Name }) => Name !== '') ? 1 : 2
  const list = 'federated_kubernetes_services'
  const item = { list, name: foldCase(record.Service), isDetail: false, bytes, rank, tieBreaker: bytes } as const
  if (!record.Hosts?.length) return [item]
  const podBytes = encode(FederatedKubernetesService, record).length - bytes
  return [item, { ...item, isDetail: true, bytes: podBytes, rank: 3, tieBreaker: podBytes }]
}

function namePiece(name: string): Piece {
  // Services come first, so that the many ports of one service cannot displace another service.
  const rank = Number(parseUpstreamId(name, '').port !== '')
  return {
    list: 'federated_names',
    name,
    isDetail: false,
    bytes: Buffer.byteLength(name) + HEADER_BYTES,
    rank,
    tieBreaker: 0,
  }
}

function exportPieces(record: ServiceExport): readonly Piece[] {
  const bytes = encode(ServiceExport, withoutEndpoints(record)).length
  const list = 'federated_service_exports'
  const item = { list, name: serviceOf(record), isDetail: false, bytes, rank: 0, tieBreaker: record.CreatedAt } as const
  if (!record.Slices?.length) return [item]
  const detail = { ...item, isDetail: true, bytes: encode(ServiceExport, record).length - bytes }
  return [item, record.Headless ? { ...detail, rank: 1 } : { ...detail, rank: 2, isOptional: true }]
}

function piecesOf({ Services, KubernetesServices, ServiceExports }: ServiceLists): readonly Piece[] {
  const exported = new Set(ServiceExports?.map(serviceOf))
  return [
    ...(KubernetesServices ?? []).flatMap((each) => kubernetesPieces(each, exported.has(foldCase(each.Service)))),
    ...(Services ?? []).map(namePiece),
    ...(ServiceExports ?? []).flatMap(exportPieces),
  ]
}

function byPriority(pieces: readonly Piece[], previous: ServiceLists): readonly Piece[] {
  const held = new Set(piecesOf(previous).map(({ list, name, isDetail }) => idOf(list, name, isDetail)))
  const groups = Map.groupBy(pieces, ({ list, name }) => idOf(list, splitQualifiedName(name).namespace))
  return [...groups.values()]
    .flatMap((own) => {
      let used = 0
      return own
        .sort((a, b) => a.rank - b.rank || a.tieBreaker - b.tieBreaker)
        .map((piece) => {
          used += piece.bytes
          const isHeld = held.has(idOf(piece.list, piece.name, piece.isDetail))
          // Published details can grow, and must not displace published items when they do.
          return { ...piece, used, tier: piece.isOptional ? 3 : isHeld ? Number(piece.isDetail) : 2 }
        })
    })
    .sort((a, b) => a.tier - b.tier || LISTS[a.list].order - LISTS[b.list].order || a.used - b.used)
}

/** Returns the bytes that the rest of a federation state leaves for the lists. */
export function spaceForLists(state: FederationState): number {
  const used = encode(FederationState, { ...state, ...NO_SERVICE_LISTS }).length
  return Math.floor((MAX_STATE_BYTES - used) / STEP_BYTES) * STEP_BYTES
}

/** The lists that fit, and for each full list the names that it lacks or has only in part. */
export interface InlineLists {
  readonly lists: ServiceLists
  readonly omitted: ReadonlyMap<ListName, readonly string[]>
}

/** Returns as much of `all` as fits into `spaceBytes`. */
export function fitInlineLists(all: ServiceLists, previous: ServiceLists, spaceBytes: number): InlineLists {
  const [dropped, omitted] = [new Set<string>(), new Map<ListName, string[]>()]
  const usage = new Map<ListName, { readonly bytes: number; readonly count: number }>()
  let total = 0
  for (const { list, name, isDetail, bytes } of byPriority(piecesOf(all), previous)) {
    const before = usage.get(list) ?? { bytes: 0, count: 0 }
    const after = { bytes: before.bytes + bytes, count: before.count + 1 }
    const fits = after.bytes <= LISTS[list].bytes && after.count <= LISTS[list].count && total + bytes <= spaceBytes
    if (fits && !omitted.has(list)) {
      usage.set(list, after)
      total += bytes
      continue
    }
    dropped.add(idOf(list, name, isDetail))
    if (!omitted.has(list)) omitted.set(list, [])
    omitted.get(list)?.push(name)
  }
  const lacks = (...id: Parameters<typeof idOf>) => dropped.has(idOf(...id))
  const orNull = <T>(items: readonly T[] | undefined) => (items?.length ? items : null)
  const kubernetes = all.KubernetesServices?.flatMap((each) => {
    const name = foldCase(each.Service)
    if (lacks('federated_kubernetes_services', name)) return []
    return lacks('federated_kubernetes_services', name, true) ? { ...each, Hosts: null } : each
  })
  const exports = all.ServiceExports?.flatMap((each) => {
    const name = serviceOf(each)
    // Without its ports an export cannot be called, and must not be reported as shared.
    if (lacks('federated_service_exports', name) || lacks('federated_kubernetes_services', name)) return []
    return lacks('federated_service_exports', name, true) ? withoutEndpoints(each) : each
  })
  const Services = orNull(all.Services?.filter((name) => !lacks('federated_names', name)))
  return { lists: { Services, KubernetesServices: orNull(kubernetes), ServiceExports: orNull(exports) }, omitted }
}

/** Counts each full list, and logs those that were not full before. */
export function reportOmitted(
  datacenter: string,
  { omitted }: InlineLists,
  before: Pick<InlineLists, 'omitted'> | undefined,
  { log, metrics }: { readonly log: Logger; readonly metrics: Metrics },
): void {
  for (const [limit, names] of omitted) {
    metrics.count('hanse.catalog.limit_reached', 1, { limit })
    if (before?.omitted.has(limit)) continue
    log.warn(
      'too many services to fit in the federation state, which servers before Hanse 0.3 need, so some services, pods or exports are left out',
      { datacenter, limit, omitted: names.length, first: names[0] },
    )
  }
}
