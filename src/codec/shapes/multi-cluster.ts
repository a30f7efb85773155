/**
 * Schemas of Multi-Cluster Services: the Services that each datacenter exports, and the imports that result.
 */
import { bool, int, list, map, pointer, string, struct, wireOmitEmpty } from '../schema/schema.ts'
import { queryMeta, queryOptions } from './common.ts'
import { KubernetesServicePort } from './kubernetes-service.ts'

/** A port of an exported Service, or of its endpoints. */
export const ExportedPort = struct('ExportedPort', {
  Name: wireOmitEmpty(string),
  /** `TCP`, `UDP` or `SCTP`. */
  Protocol: string,
  Port: int,
  AppProtocol: wireOmitEmpty(string),
})
export type ExportedPort = ReturnType<typeof ExportedPort.of>

/** A ready endpoint of an exported Service. Its address is valid only in the exporting cluster's network. */
export const ExportedEndpoint = struct('ExportedEndpoint', {
  Address: string,
  Hostname: wireOmitEmpty(string),
  Zone: wireOmitEmpty(string),
})
export type ExportedEndpoint = ReturnType<typeof ExportedEndpoint.of>

/** The endpoints that have the same IP family and the same ports. */
export const ExportedSlice = struct('ExportedSlice', {
  /** `IPv4` or `IPv6`. */
  AddressType: string,
  Ports: list(ExportedPort),
  Endpoints: list(ExportedEndpoint),
})
export type ExportedSlice = ReturnType<typeof ExportedSlice.of>

/** The properties of an import that the oldest export decides. */
const serviceProperties = {
  Headless: wireOmitEmpty(bool),
  /** The timeout of `sessionAffinity: ClientIP`; 0 without affinity. */
  SessionAffinitySeconds: wireOmitEmpty(int),
  InternalTrafficPolicy: wireOmitEmpty(string),
  TrafficDistribution: wireOmitEmpty(string),
  Labels: wireOmitEmpty(map(string)),
  Annotations: wireOmitEmpty(map(string)),
}

/** A valid ServiceExport, together with its Service. */
export const ServiceExport = struct('ServiceExport', {
  Namespace: string,
  Name: string,
  /** The ServiceExport's creation time, in seconds since 1970. */
  CreatedAt: int,
  Ports: list(ExportedPort),
  IPFamilies: list(string),
  ...serviceProperties,
  Slices: wireOmitEmpty(list(ExportedSlice)),
  /** Whether a limit has left out some or all endpoints. */
  EndpointsOmitted: wireOmitEmpty(bool),
})
export type ServiceExport = ReturnType<typeof ServiceExport.of>

/** A property in which the exports of a Service differ. */
export const ExportConflict = struct('ExportConflict', {
  /** A reason of the Conflict condition, such as `PortConflict`. */
  Reason: string,
  Message: string,
})
export type ExportConflict = ReturnType<typeof ExportConflict.of>

/** A datacenter that exports a Service. */
export const ImportSource = struct('ImportSource', {
  Datacenter: string,
  /** The datacenter's name as a DNS label. */
  Cluster: string,
  /** Empty while the datacenter is away. */
  Slices: list(ExportedSlice),
})
export type ImportSource = ReturnType<typeof ImportSource.of>

/** The merged exports of all Services that have the same namespace and name. */
export const ServiceImport = struct('ServiceImport', {
  Namespace: string,
  Name: string,
  /** The virtual IP in this datacenter. Empty for a headless import, and until the leader has allocated it. */
  Address: string,
  Ports: list(ExportedPort),
  IPFamilies: list(string),
  ...serviceProperties,
  Conflicts: list(ExportConflict),
  /** Oldest export first. */
  Sources: list(ImportSource),
})
export type ServiceImport = ReturnType<typeof ServiceImport.of>

/** A datacenter that can receive the traffic of an import. */
export const ClusterSetExporter = struct('ClusterSetExporter', {
  Datacenter: string,
  /** The import's TCP ports that this datacenter serves, with its own named ports. Never empty. */
  Ports: list(KubernetesServicePort),
})
export type ClusterSetExporter = ReturnType<typeof ClusterSetExporter.of>

/** What proxies need to know about an import. It does not change when pods come and go. */
export const ClusterSetService = struct('ClusterSetService', {
  /** The mesh service, which has the same name in every datacenter. */
  Service: string,
  /** The virtual IP in this datacenter. Empty for a headless import, and until the leader has allocated it. */
  Address: string,
  /** The import's TCP ports. */
  Ports: list(int),
  SessionAffinity: bool,
  TrafficDistribution: string,
  /** Sorted by datacenter. A datacenter that is away, or in whose mesh the service has no pods, is not listed. */
  Exporters: list(ClusterSetExporter),
})
export type ClusterSetService = ReturnType<typeof ClusterSetService.of>

/** Whether a datacenter takes part in Multi-Cluster Services. Its controller decides that. */
export const MultiClusterSettings = struct('MultiClusterSettings', { Enabled: bool })
export type MultiClusterSettings = ReturnType<typeof MultiClusterSettings.of>

/** The last known exports, without endpoints, of a member whose servers have left the WAN pool. */
export const AbsentExports = struct('AbsentExports', {
  Datacenter: string,
  /** The exports end with this membership, even if the datacenter's name joins again. */
  MemberID: string,
  Exports: list(ServiceExport),
})
export type AbsentExports = ReturnType<typeof AbsentExports.of>

/** Changes the settings, deletes exports and then puts exports, in one transaction. */
export const ServiceExportsRequest = struct('ServiceExportsRequest', {
  Datacenter: string,
  Settings: pointer(MultiClusterSettings),
  Put: list(ServiceExport),
  /** `namespace/name` of each export. */
  Delete: list(string),
  ...queryOptions,
})
export type ServiceExportsRequest = ReturnType<typeof ServiceExportsRequest.of>

const multiClusterServices = {
  Enabled: bool,
  Exports: list(ServiceExport),
  /** `namespace/name` of the exports that the primary has stored for the other datacenters; all without federation. */
  Shared: list(string),
  /** Those of `Shared` that lack endpoints because of a limit. */
  SharedWithoutEndpoints: list(string),
  /** `namespace/name` of the exports that other datacenters ignore, because this invited member lacks the grant. */
  NotGranted: list(string),
  Imports: list(ServiceImport),
}

/** The exports and imports of a datacenter. */
export const MultiClusterServices = struct('MultiClusterServices', multiClusterServices)
export type MultiClusterServices = ReturnType<typeof MultiClusterServices.of>

/** Response with the exports and imports of a datacenter. */
export const IndexedMultiClusterServices = struct('IndexedMultiClusterServices', {
  ...multiClusterServices,
  ...queryMeta,
})
export type IndexedMultiClusterServices = ReturnType<typeof IndexedMultiClusterServices.of>

/** Response with one import; null if no datacenter exports the Service. */
export const IndexedServiceImport = struct('IndexedServiceImport', {
  Enabled: bool,
  Import: pointer(ServiceImport),
  ...queryMeta,
})
export type IndexedServiceImport = ReturnType<typeof IndexedServiceImport.of>
