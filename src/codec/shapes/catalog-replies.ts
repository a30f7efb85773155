/**
 * Response schemas of the catalog, health and dump RPCs.
 */

import { bool, int, jsonOmitEmpty, list, map, pointer, string, struct } from '../schema/schema.ts'
import {
  CheckServiceNode,
  HealthCheck,
  Node,
  NodeService,
  NodeServiceList,
  NodeServices,
  ServiceNode,
} from './catalog.ts'
import { queryMeta, raftIndex } from './common.ts'
import { PeeredServiceName } from './config-entries-resolved.ts'

/** Response with the list of nodes. */
export const IndexedNodes = struct('IndexedNodes', { Nodes: list(Node), ...queryMeta })
export type IndexedNodes = ReturnType<typeof IndexedNodes.of>
/** Response with each service name and the tags of all its instances. */
export const IndexedServices = struct('IndexedServices', { Services: map(list(string)), ...queryMeta })
export type IndexedServices = ReturnType<typeof IndexedServices.of>
export const ServiceName = struct('ServiceName', { Name: string })
/** Response with service names only. */
export const IndexedServiceList = struct('IndexedServiceList', { Services: list(ServiceName), ...queryMeta })
export type IndexedServiceList = ReturnType<typeof IndexedServiceList.of>
/** Response with the catalog instances of a service, without their checks. */
export const IndexedServiceNodes = struct('IndexedServiceNodes', { ServiceNodes: list(ServiceNode), ...queryMeta })
export type IndexedServiceNodes = ReturnType<typeof IndexedServiceNodes.of>
/** Response with a node's services by ID, or null if the node does not exist. */
export const IndexedNodeServices = struct('IndexedNodeServices', { NodeServices: pointer(NodeServices), ...queryMeta })
export type IndexedNodeServices = ReturnType<typeof IndexedNodeServices.of>
/** Response with a node's services as a list. */
export const IndexedNodeServiceList = struct('IndexedNodeServiceList', { NodeServices: NodeServiceList, ...queryMeta })
export type IndexedNodeServiceList = ReturnType<typeof IndexedNodeServiceList.of>
/** Response to every check query: by node, by service or by state. */
export const IndexedHealthChecks = struct('IndexedHealthChecks', { HealthChecks: list(HealthCheck), ...queryMeta })
export type IndexedHealthChecks = ReturnType<typeof IndexedHealthChecks.of>
/** Response to a service health query: the instances with their nodes and checks. */
export const IndexedCheckServiceNodes = struct('IndexedCheckServiceNodes', {
  Nodes: list(CheckServiceNode),
  ...queryMeta,
})
export type IndexedCheckServiceNodes = ReturnType<typeof IndexedCheckServiceNodes.of>

/** A link from an ingress or terminating gateway to a service. */
export const GatewayService = struct('GatewayService', {
  Gateway: ServiceName,
  Service: ServiceName,
  GatewayKind: string,
  Port: jsonOmitEmpty(int),
  Protocol: jsonOmitEmpty(string),
  Hosts: jsonOmitEmpty(list(string)),
  CAFile: jsonOmitEmpty(string),
  CertFile: jsonOmitEmpty(string),
  KeyFile: jsonOmitEmpty(string),
  SNI: jsonOmitEmpty(string),
  FromWildcard: jsonOmitEmpty(bool),
  ServiceKind: jsonOmitEmpty(string),
  ...raftIndex,
  AutoHostRewrite: jsonOmitEmpty(bool),
})
export type GatewayService = ReturnType<typeof GatewayService.of>
/** Response with a dump of all instances, or of all instances of one kind. */
export const IndexedNodesWithGateways = struct('IndexedNodesWithGateways', {
  Nodes: list(CheckServiceNode),
  ImportedNodes: list(CheckServiceNode),
  Gateways: list(GatewayService),
  ...queryMeta,
})
export type IndexedNodesWithGateways = ReturnType<typeof IndexedNodesWithGateways.of>
/** Response with the services linked to a gateway. */
export const IndexedGatewayServices = struct('IndexedGatewayServices', { Services: list(GatewayService), ...queryMeta })
export type IndexedGatewayServices = ReturnType<typeof IndexedGatewayServices.of>

/** An instance of a service behind a gateway, together with the mapping between the service and the gateway. */
export const ServiceInfo = struct('ServiceInfo', {
  Node: pointer(Node),
  Service: pointer(NodeService),
  Checks: list(HealthCheck),
  GatewayService: pointer(GatewayService),
})
export type ServiceInfo = ReturnType<typeof ServiceInfo.of>
/** Response with the instances behind a gateway. */
export const IndexedServiceDump = struct('IndexedServiceDump', { Dump: list(ServiceInfo), ...queryMeta })
export type IndexedServiceDump = ReturnType<typeof IndexedServiceDump.of>
/** Response with the services exported to each cluster peer, by peer name. */
export const IndexedExportedServiceList = struct('IndexedExportedServiceList', {
  Services: map(list(ServiceName)),
  ...queryMeta,
})
export type IndexedExportedServiceList = ReturnType<typeof IndexedExportedServiceList.of>

/** Response with the services imported from cluster peers that a given service may call. */
export const IndexedPeeredServiceList = struct('IndexedPeeredServiceList', {
  Services: list(PeeredServiceName),
  ...queryMeta,
})
export type IndexedPeeredServiceList = ReturnType<typeof IndexedPeeredServiceList.of>

/** A node with its services and checks, for the UI and for dumps. */
export const NodeInfo = struct('NodeInfo', {
  ID: string,
  Node: string,
  Partition: jsonOmitEmpty(string),
  PeerName: jsonOmitEmpty(string),
  Address: string,
  TaggedAddresses: map(string),
  Meta: map(string),
  Services: list(NodeService),
  Checks: list(HealthCheck),
})
export type NodeInfo = ReturnType<typeof NodeInfo.of>
/** Response with a dump of all nodes, including their services and checks. */
export const IndexedNodeDump = struct('IndexedNodeDump', {
  Dump: list(NodeInfo),
  ImportedDump: list(NodeInfo),
  ...queryMeta,
})
export type IndexedNodeDump = ReturnType<typeof IndexedNodeDump.of>

/** Counts by health status. `Name` is empty in the summary of all nodes. */
export const HealthSummary = struct('HealthSummary', {
  Name: jsonOmitEmpty(string),
  Total: int,
  Passing: int,
  Warning: int,
  Critical: int,
})
export type HealthSummary = ReturnType<typeof HealthSummary.of>

/** Health counts for the whole catalog. */
export const CatalogSummary = struct('CatalogSummary', {
  Nodes: list(HealthSummary),
  Services: list(HealthSummary),
  Checks: list(HealthSummary),
})
export type CatalogSummary = ReturnType<typeof CatalogSummary.of>
