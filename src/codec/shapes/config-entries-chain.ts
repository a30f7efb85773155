/**
 * Schemas of the compiled discovery chain: a graph from a service name to its targets.
 */
import { bool, jsonOmitEmpty, list, map, pointer, string, struct } from '../schema/schema.ts'
import { Locality } from './catalog.ts'
import { clampedDurationNs, queryMeta, queryOptions } from './common.ts'
import { EnvoyExtension, FailoverPolicy, MeshGatewayMode, TransparentProxySettings } from './config-entries-defaults.ts'
import { LoadBalancer, ResolverSubset, ServiceRoute, ServiceSplit } from './config-entries-routing.ts'
import { duration, float32, numericDurationNs } from './config-entry-fields.ts'

/** A target of the chain: a service or service subset in one datacenter. */
export const DiscoveryTarget = struct('DiscoveryTarget', {
  ConnectTimeout: duration,
  ID: string,
  Service: jsonOmitEmpty(string),
  ServiceSubset: jsonOmitEmpty(string),
  Namespace: jsonOmitEmpty(string),
  Partition: jsonOmitEmpty(string),
  Datacenter: jsonOmitEmpty(string),
  Peer: jsonOmitEmpty(string),
  Locality: jsonOmitEmpty(pointer(Locality)),
  MeshGateway: MeshGatewayMode,
  Subset: ResolverSubset,
  TransparentProxy: TransparentProxySettings,
  External: jsonOmitEmpty(bool),
  SNI: jsonOmitEmpty(string),
  Name: jsonOmitEmpty(string),
  PrioritizeByLocality: jsonOmitEmpty(
    pointer(struct('DiscoveryPrioritizeByLocality', { Mode: jsonOmitEmpty(string) })),
  ),
})
export type DiscoveryTarget = ReturnType<typeof DiscoveryTarget.of>

export const DiscoveryFailover = struct('DiscoveryFailover', {
  Targets: list(string),
  Policy: jsonOmitEmpty(pointer(FailoverPolicy)),
  Regions: jsonOmitEmpty(list(string)),
})
/** A resolver node, which ends a path through the chain: the target and its failover targets. */
export const DiscoveryResolver = struct('DiscoveryResolver', {
  ConnectTimeout: duration,
  Default: jsonOmitEmpty(bool),
  RequestTimeout: jsonOmitEmpty(numericDurationNs),
  Target: string,
  Failover: jsonOmitEmpty(pointer(DiscoveryFailover)),
})
export type DiscoveryResolver = ReturnType<typeof DiscoveryResolver.of>
/** One route of a router node, and the next node for matching requests. */
export const DiscoveryRoute = struct('DiscoveryRoute', {
  Definition: jsonOmitEmpty(pointer(ServiceRoute)),
  NextNode: jsonOmitEmpty(string),
})
export type DiscoveryRoute = ReturnType<typeof DiscoveryRoute.of>
/** One split of a splitter node, and its next node. */
export const DiscoverySplit = struct('DiscoverySplit', {
  Definition: jsonOmitEmpty(pointer(ServiceSplit)),
  Weight: jsonOmitEmpty(float32),
  NextNode: jsonOmitEmpty(string),
})
export type DiscoverySplit = ReturnType<typeof DiscoverySplit.of>
/** A chain node: a router, splitter or resolver, depending on `Type`. */
export const DiscoveryGraphNode = struct('DiscoveryGraphNode', {
  Type: string,
  Name: string,
  Routes: jsonOmitEmpty(list(pointer(DiscoveryRoute))),
  Splits: jsonOmitEmpty(list(pointer(DiscoverySplit))),
  Resolver: jsonOmitEmpty(pointer(DiscoveryResolver)),
  LoadBalancer: jsonOmitEmpty(pointer(LoadBalancer)),
})
export type DiscoveryGraphNode = ReturnType<typeof DiscoveryGraphNode.of>

/** A service's full discovery chain: nodes and targets by name, and the start node. */
export const CompiledDiscoveryChain = struct('CompiledDiscoveryChain', {
  ServiceName: string,
  Namespace: string,
  Partition: string,
  Datacenter: string,
  CustomizationHash: jsonOmitEmpty(string),
  Default: jsonOmitEmpty(bool),
  Protocol: string,
  ServiceMeta: jsonOmitEmpty(map(string)),
  EnvoyExtensions: jsonOmitEmpty(list(EnvoyExtension)),
  StartNode: jsonOmitEmpty(string),
  Nodes: jsonOmitEmpty(map(pointer(DiscoveryGraphNode))),
  Targets: jsonOmitEmpty(map(pointer(DiscoveryTarget))),
  AutoVirtualIPs: list(string),
  ManualVirtualIPs: list(string),
})
export type CompiledDiscoveryChain = ReturnType<typeof CompiledDiscoveryChain.of>

/** Queries a service's discovery chain, compiled with one proxy's overrides. */
export const DiscoveryChainRequest = struct('DiscoveryChainRequest', {
  Name: string,
  EvaluateInDatacenter: string,
  EvaluateInNamespace: string,
  EvaluateInPartition: string,
  OverrideMeshGateway: MeshGatewayMode,
  OverrideProtocol: string,
  OverrideConnectTimeout: clampedDurationNs,
  Datacenter: string,
  ...queryOptions,
})
export type DiscoveryChainRequest = ReturnType<typeof DiscoveryChainRequest.of>
/** Response to DiscoveryChainRequest. */
export const DiscoveryChainResponse = struct('DiscoveryChainResponse', {
  Chain: pointer(CompiledDiscoveryChain),
  ...queryMeta,
})
export type DiscoveryChainResponse = ReturnType<typeof DiscoveryChainResponse.of>
