/**
 * The address that stands for a service as a whole, for clients whose connections are redirected into the mesh.
 */
import { bool, list, pointer, string, struct, wireOmitEmpty } from '../schema.ts'
import { queryMeta, queryOptions, raftIndex } from './common.ts'
import { DestinationConfig } from './config-entries-defaults.ts'
import { PeeredServiceName } from './config-entries-resolved.ts'

/** Which virtual address a service has in this datacenter. */
export const VirtualAddress = struct('VirtualAddress', {
  /** The service's name, with `?port=` for one of its named ports, and `?dc=` and its datacenter where that is another one. */
  Service: string,
  Address: string,
  /** Further ones, which somebody else gave the service, as Kubernetes does. */
  Manual: list(string),
  ...raftIndex,
})
export type VirtualAddress = ReturnType<typeof VirtualAddress.of>

/** Gives a service the virtual addresses that it has elsewhere, in the place of those that it was given before. */
export const AssignServiceManualVIPsRequest = struct('AssignServiceManualVIPsRequest', {
  Datacenter: string,
  Service: string,
  ManualVIPs: list(string),
  ...queryOptions,
})
export type AssignServiceManualVIPsRequest = ReturnType<typeof AssignServiceManualVIPsRequest.of>
/** Answers whether the service is one of the mesh, and which others had these addresses. */
export const AssignServiceManualVIPsResponse = struct('AssignServiceManualVIPsResponse', {
  Found: bool,
  UnassignedFrom: list(PeeredServiceName),
})
export type AssignServiceManualVIPsResponse = ReturnType<typeof AssignServiceManualVIPsResponse.of>

/** A service that a transparent proxy may call without having named it. */
export const VirtualUpstream = struct('VirtualUpstream', {
  Service: string,
  /** The name of one of its ports; empty for the service as a whole. */
  Port: wireOmitEmpty(string),
  Datacenter: string,
  /** The address that it has here. */
  Address: string,
  /** Further ones, which somebody else gave it. */
  Manual: list(string),
  /** Whether its instances may be called by their own addresses too. */
  DialedDirectly: bool,
  /** How a service elsewhere is reached unless the caller's settings say it. */
  MeshGateway: string,
  /** What it is called by instead, where it is outside of the mesh. */
  Destination: pointer(DestinationConfig),
  /** Of its service-defaults if it is a destination, else of its address. The oldest keeps an address that several claim. */
  CreateIndex: wireOmitEmpty(raftIndex.CreateIndex),
})
export type VirtualUpstream = ReturnType<typeof VirtualUpstream.of>
/** The services that one service may call, with the facts about the answer. */
export const IndexedVirtualUpstreams = struct('IndexedVirtualUpstreams', {
  Upstreams: list(VirtualUpstream),
  ...queryMeta,
})
export type IndexedVirtualUpstreams = ReturnType<typeof IndexedVirtualUpstreams.of>
