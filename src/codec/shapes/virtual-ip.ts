/**
 * Schemas of virtual IPs, which identify a service to clients that use transparent proxy.
 */
import { bool, list, pointer, string, struct, wireOmitEmpty } from '../schema/schema.ts'
import { queryMeta, queryOptions, raftIndex } from './common.ts'
import { DestinationConfig } from './config-entries-defaults.ts'
import { PeeredServiceName } from './config-entries-resolved.ts'
import { KubernetesService } from './kubernetes-service.ts'
import { ClusterSetService } from './multi-cluster.ts'

/** A service's virtual IP in this datacenter. */
export const ServiceVirtualIp = struct('VirtualAddress', {
  /** The service name, with `?host=` for a pod, `?port=` for a named port and `?dc=` for a service in another datacenter. */
  Service: string,
  Address: string,
  /** Additional virtual IPs assigned externally, for example by Kubernetes. */
  Manual: list(string),
  ...raftIndex,
})
export type ServiceVirtualIp = ReturnType<typeof ServiceVirtualIp.of>

/** Replaces a service's externally assigned (manual) virtual IPs. */
export const AssignServiceManualVIPsRequest = struct('AssignServiceManualVIPsRequest', {
  Datacenter: string,
  Service: string,
  ManualVIPs: list(string),
  ...queryOptions,
})
export type AssignServiceManualVIPsRequest = ReturnType<typeof AssignServiceManualVIPsRequest.of>
/**
 * Response to AssignServiceManualVIPsRequest. Reports whether the service is in the mesh, and lists the other services
 * that previously held the assigned virtual IPs.
 */
export const AssignServiceManualVIPsResponse = struct('AssignServiceManualVIPsResponse', {
  Found: bool,
  UnassignedFrom: list(PeeredServiceName),
})
export type AssignServiceManualVIPsResponse = ReturnType<typeof AssignServiceManualVIPsResponse.of>

/** An implicit upstream, which a transparent proxy may call without declaring it. */
export const ImplicitUpstream = struct('VirtualUpstream', {
  Service: string,
  /** The name of one of the service's ports, or empty for the service as a whole. */
  Port: wireOmitEmpty(string),
  /** The host name of one of the service's pods, or empty for all instances. */
  Host: wireOmitEmpty(string),
  /**
   * The Kubernetes Services that map to this mesh service. If the upstream is a named port, a single pod or a service
   * in another datacenter, the list contains only the Service with `AppliesToVirtualIPs`, without its ClusterIPs and
   * hosts.
   */
  Kubernetes: wireOmitEmpty(list(KubernetesService)),
  Datacenter: string,
  /** The service's virtual IP in this datacenter. */
  Address: string,
  /** Additional virtual IPs assigned externally. */
  Manual: list(string),
  /** Whether instances may also be dialed directly at their own addresses. */
  DialedDirectly: bool,
  /** The mesh gateway mode for a service in another datacenter, unless the downstream proxy's settings override it. */
  MeshGateway: string,
  /** For a destination outside the mesh, the addresses that are dialed instead of the virtual IP. */
  Destination: pointer(DestinationConfig),
  /**
   * For an external destination, the create index of its service-defaults entry; otherwise, the create index of the
   * virtual IP. If several upstreams claim the same address, the upstream with the lowest index wins.
   */
  CreateIndex: wireOmitEmpty(raftIndex.CreateIndex),
})
export type ImplicitUpstream = ReturnType<typeof ImplicitUpstream.of>
/** Response with the implicit upstreams of one service. */
export const IndexedImplicitUpstreams = struct('IndexedVirtualUpstreams', {
  Upstreams: list(ImplicitUpstream),
  /** The ServiceImports that have a virtual IP. */
  ClusterSets: wireOmitEmpty(list(ClusterSetService)),
  ...queryMeta,
})
export type IndexedImplicitUpstreams = ReturnType<typeof IndexedImplicitUpstreams.of>
