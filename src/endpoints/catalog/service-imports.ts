/**
 * Computes this datacenter's ServiceImports by merging the local ServiceExports with the exports that other datacenters
 * publish in their federation states. Imports are derived on each read and never stored. There are no imports if
 * Multi-Cluster Services is disabled in this datacenter.
 */
import { foldCase } from '#base'
import { findActiveFederationMember, isFormerFederationMember } from '#ca'
import {
  AbsentDatacenterExports,
  type ClusterSetExporter,
  ClusterSetService,
  type ExportedPort,
  type FederationState,
  type FederationTrust,
  type ServiceExport,
  type ServiceImport,
} from '#codec'
import {
  clusterSetVirtualIpKey,
  confirmedCreationTime,
  type ExportWithDatacenter,
  encodeExportAsPublished,
  findServiceExportProblem,
  isServiceExportId,
  mergeExportsIntoServiceImport,
  qualifiedName,
  SERVICE_EXPORT_LIMITS,
  serviceExportId,
  splitQualifiedName,
} from '#mesh'
import type { ReadTx, WriteTx } from '#state'
import { findKubernetesServiceForVirtualIps, remoteKubernetesServices } from './kubernetes-virtual-ips.ts'

type ExportsById = ReadonlyMap<string, ServiceExport>

const serviceOf = ({ Namespace, Name }: Pick<ServiceExport, 'Namespace' | 'Name'>): string =>
  qualifiedName(Namespace, Name)

const NONE: ExportsById = new Map()
const validated = new WeakMap<readonly ServiceExport[], ExportsById>()

/**
 * Indexes another datacenter's ServiceExports by ID. That datacenter is not trusted, so records that are invalid or
 * exceed the limits are skipped.
 */
export function indexValidServiceExports(published: readonly ServiceExport[] | null): ExportsById {
  if (published === null) return NONE
  const known = validated.get(published)
  if (known !== undefined) return known
  let bytes = 0
  const valid = published.slice(0, SERVICE_EXPORT_LIMITS.exports).filter((each) => {
    bytes += encodeExportAsPublished(each).length
    return bytes <= SERVICE_EXPORT_LIMITS.sharedBytes && !findServiceExportProblem(each)
  })
  const byId = new Map(valid.map((record) => [serviceExportId(record), record]))
  validated.set(published, byId)
  return byId
}

/**
 * Returns a predicate for whether `datacenter` may export a service to the other datacenters. Like a config entry, an
 * export redirects the service's traffic everywhere. A datacenter that joined by invitation may therefore export only
 * services whose config entries it may write (`ConfigWritePrefixes`).
 *
 * Every importing datacenter runs this check, not just the primary. A new grant therefore applies immediately, and an
 * evicted datacenter's exports stay blocked even if the primary has lost its record of the eviction.
 */
export function createExportPermissionCheck(
  trust: FederationTrust | undefined,
  datacenter: string,
): (record: ServiceExport) => boolean {
  if (trust === undefined || trust.Primary === datacenter) return () => true
  const member = findActiveFederationMember(trust, datacenter)
  if (member?.JoinedBy !== 'invitation') return () => member !== undefined
  const prefixes = (member.ConfigWritePrefixes ?? []).map(foldCase)
  return (record) => prefixes.some((prefix) => serviceOf(record).startsWith(prefix))
}

/**
 * Whether the exports that were retained for an absent datacenter are obsolete, because that datacenter has a
 * federation state again or has been evicted.
 */
export const areRetainedExportsObsolete = (tx: ReadTx, { Datacenter, MemberID }: AbsentDatacenterExports): boolean =>
  tx.federationStates.get(Datacenter) !== undefined ||
  findActiveFederationMember(tx.federationTrust(), Datacenter)?.ID !== MemberID

/**
 * Deletes a datacenter's federation state, but retains its ServiceExports if it is still a federation member. Without
 * them, a restart of that datacenter's servers would delete the matching ServiceImports in all other datacenters, and
 * could change which export wins a conflict.
 *
 * @returns whether the state existed
 */
export function deleteFederationStateRetainingExports(tx: WriteTx, datacenter: string): boolean {
  const state = tx.federationStates.get(datacenter)
  if (state === undefined) return false
  const member = findActiveFederationMember(tx.federationTrust(), datacenter)
  const Exports = Array.from(indexValidServiceExports(state.ServiceExports).values(), (each) => ({
    ...each,
    Slices: null,
  }))
  if (member === undefined || Exports.length === 0) tx.deleteAbsentExports(datacenter)
  else tx.putAbsentExports(AbsentDatacenterExports.of({ Datacenter: datacenter, MemberID: member.ID, Exports }))
  return tx.deleteFederationState(datacenter)
}

/** How long an export may take to reach the primary, including the difference between the clocks. */
const PUBLICATION_SECONDS = 60

/** Returns a datacenter's exports as the primary has stored them. */
function storedExports(tx: ReadTx, datacenter: string): ExportsById {
  const state = tx.federationStates.get(datacenter)
  if (state !== undefined) return indexValidServiceExports(state.ServiceExports)
  const retained = tx
    .absentExports()
    .find((each) => each.Datacenter === datacenter && !areRetainedExportsObsolete(tx, each))
  return indexValidServiceExports(retained?.Exports ?? null)
}

/**
 * Returns the exports to store in the primary. The oldest export wins a conflict, so a datacenter that joined by
 * invitation may neither date an export to before its arrival nor make it older afterwards.
 */
export function confirmExportAges(
  tx: ReadTx,
  { Datacenter, ServiceExports }: FederationState,
  wallMs: number,
): FederationState['ServiceExports'] {
  const trust = tx.federationTrust()
  const isInvited = findActiveFederationMember(trust, Datacenter)?.JoinedBy === 'invitation'
  if (ServiceExports === null || !isInvited) return ServiceExports
  const known = storedExports(tx, Datacenter)
  return ServiceExports.map((record) => {
    const before = known.get(serviceExportId(record))
    const earliest = before ? confirmedCreationTime(before) : Math.floor(wallMs / 1000) - PUBLICATION_SECONDS
    return { ...record, NotBefore: record.CreatedAt < earliest ? earliest : 0 }
  })
}

/** Gives a local export the age that the other datacenters see, so that all of them resolve a conflict alike. */
function withConfirmedAge(record: ServiceExport, stored: ExportsById): ServiceExport {
  const NotBefore = stored.get(serviceExportId(record))?.NotBefore
  return NotBefore ? { ...record, NotBefore } : record
}

function remoteExports(tx: ReadTx, here: string): readonly (readonly [string, ExportsById])[] {
  // If this datacenter has left the federation, ignore the replicated federation states, because they are no longer
  // updated.
  if (isFormerFederationMember(tx.federationTrust(), here)) return []
  const present = tx.federationStates.all().map((state) => [state.Datacenter, state.ServiceExports] as const)
  const absent = tx
    .absentExports()
    .flatMap((each) => (areRetainedExportsObsolete(tx, each) ? [] : [[each.Datacenter, each.Exports] as const]))
  return [...present, ...absent].flatMap(([name, exports]) =>
    name === here ? [] : [[name, indexValidServiceExports(exports)]],
  )
}

type ExportGroups = readonly (readonly ExportWithDatacenter[])[]

/**
 * Memoizes allExports(), because after each change it is called once for every service that has a transparent proxy.
 */
const grouped = new WeakMap<object, { readonly inputs: readonly unknown[]; readonly groups: ExportGroups }>()

/** Returns the exports of all datacenters, grouped by Service and sorted by ID. */
function allExports(tx: ReadTx, here: string): ExportGroups {
  if (!tx.isMultiClusterEnabled()) return []
  const [trust, own] = [tx.federationTrust(), tx.serviceExports.all()]
  const remote = remoteExports(tx, here).filter(([, byId]) => byId.size > 0)
  const key = own[0] ?? remote[0]?.[1]
  if (key === undefined) return []
  const stored = storedExports(tx, here)
  const inputs = [here, trust, stored, ...own, ...remote.flat()]
  const last = grouped.get(key)
  if (last?.inputs.length === inputs.length && last.inputs.every((each, at) => each === inputs[at])) return last.groups
  const all = [
    ...own.map((record) => ({ datacenter: here, record: withConfirmedAge(record, stored) })),
    ...remote.flatMap(([datacenter, byId]) =>
      [...byId.values()]
        .filter(createExportPermissionCheck(trust, datacenter))
        .map((record) => ({ datacenter, record })),
    ),
  ]
  const byId = [...Map.groupBy(all, ({ record }) => serviceExportId(record))]
  const groups = byId.sort(([a], [b]) => (a < b ? -1 : 1)).map(([, group]) => group)
  grouped.set(key, { inputs, groups })
  return groups
}

const merges = new WeakMap<readonly ExportWithDatacenter[], ServiceImport | undefined>()

function mergedOnce(exports: readonly ExportWithDatacenter[]): ServiceImport | undefined {
  if (!merges.has(exports)) merges.set(exports, mergeExportsIntoServiceImport(exports))
  return merges.get(exports)
}

function exportsOf(tx: ReadTx, here: string, service: string): readonly ExportWithDatacenter[] {
  const { namespace, name } = splitQualifiedName(foldCase(service))
  const id = serviceExportId({ Namespace: namespace, Name: name })
  if (!tx.isMultiClusterEnabled() || !isServiceExportId(id)) return []
  const found = remoteExports(tx, here).map(([datacenter, byId]) => {
    const record = byId.get(id)
    const isAccepted = record !== undefined && createExportPermissionCheck(tx.federationTrust(), datacenter)(record)
    return [datacenter, isAccepted ? record : undefined] as const
  })
  const own = tx.serviceExports.get(id)
  return [[here, own && withConfirmedAge(own, storedExports(tx, here))] as const, ...found].flatMap(
    ([datacenter, record]) => (record === undefined ? [] : [{ datacenter, record }]),
  )
}

function importOf(tx: ReadTx, exports: readonly ExportWithDatacenter[]): ServiceImport | undefined {
  const merged = mergedOnce(exports)
  if (merged === undefined || merged.Headless) return merged
  return { ...merged, Address: tx.virtualAddresses.get(clusterSetVirtualIpKey(serviceOf(merged)))?.Address ?? '' }
}

/** Returns all imports of the datacenter `here`, sorted by namespace and name. */
export const listServiceImports = (tx: ReadTx, here: string): readonly ServiceImport[] =>
  allExports(tx, here).flatMap((exports) => importOf(tx, exports) ?? [])

/** Returns the import of a mesh service, such as `shop_api`. */
export const findServiceImport = (tx: ReadTx, here: string, service: string): ServiceImport | undefined =>
  importOf(tx, exportsOf(tx, here, service))

/** Returns the names under which virtual IPs must be allocated, one for each ServiceImport that is not headless. */
export const serviceImportVirtualIpNames = (tx: ReadTx, here: string): readonly string[] =>
  allExports(tx, here).flatMap((exports) => {
    const merged = mergedOnce(exports)
    return merged === undefined || merged.Headless ? [] : [clusterSetVirtualIpKey(serviceOf(merged))]
  })

const tcpPortsOf = (ports: readonly ExportedPort[] | null): readonly ExportedPort[] =>
  (ports ?? []).filter(({ Protocol }) => Protocol === 'TCP')

/**
 * Maps an export's ports to the named ports of the exporting datacenter's sidecars, using that datacenter's
 * KubernetesService record.
 */
function exporterOf(
  tx: ReadTx,
  here: string,
  source: ExportWithDatacenter,
  ports: readonly number[],
): ClusterSetExporter {
  const { datacenter, record } = source
  const service = qualifiedName(record.Namespace, record.Name)
  const state = datacenter === here ? undefined : tx.federationStates.get(datacenter)
  const known =
    datacenter === here
      ? findKubernetesServiceForVirtualIps(tx.kubernetesServices.ofService(service))
      : state && remoteKubernetesServices(state).get(service)
  const Ports = tcpPortsOf(record.Ports).flatMap(({ Name, Port }) => {
    // The record of a headless Service lists the pods' ports instead of the Service's.
    const targets = record.Headless ? (record.Slices ?? []).flatMap((slice) => tcpPortsOf(slice.Ports)) : []
    const listed = targets.find((each) => each.Name === Name)?.Port ?? Port
    const route = known?.Ports?.find((each) => each.Port === listed)
    return route !== undefined && ports.includes(Port) ? [{ ...route, Port }] : []
  })
  return { Datacenter: datacenter, Ports }
}

function clusterSetServiceOf(
  tx: ReadTx,
  here: string,
  exports: readonly ExportWithDatacenter[],
): ClusterSetService | undefined {
  const merged = importOf(tx, exports)
  if (merged === undefined) return undefined
  const Ports = tcpPortsOf(merged.Ports).map(({ Port }) => Port)
  return ClusterSetService.of({
    Service: serviceOf(merged),
    Address: merged.Address,
    Ports,
    SessionAffinity: merged.SessionAffinitySeconds > 0,
    TrafficDistribution: merged.TrafficDistribution,
    Exporters: exports
      .map((source) => exporterOf(tx, here, source, Ports))
      .filter((exporter) => exporter.Ports?.length)
      .sort((a, b) => (a.Datacenter < b.Datacenter ? -1 : 1)),
  })
}

/**
 * Returns the proxy routing data (virtual IP, ports, exporting datacenters) of each ServiceImport that passes
 * `isWanted`, including headless imports. `here` is the local datacenter.
 */
export const listClusterSetServices = (
  tx: ReadTx,
  here: string,
  isWanted: (service: string) => boolean = () => true,
): readonly ClusterSetService[] =>
  allExports(tx, here)
    .filter(([first]) => first !== undefined && isWanted(serviceOf(first.record)))
    .flatMap((exports) => clusterSetServiceOf(tx, here, exports) ?? [])

/**
 * Returns the proxy routing data of one mesh service's ServiceImport, or undefined if no datacenter exports the
 * service.
 */
export const findClusterSetService = (tx: ReadTx, here: string, service: string): ClusterSetService | undefined =>
  clusterSetServiceOf(tx, here, exportsOf(tx, here, service))
