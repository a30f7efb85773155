/**
 * The xDS resource types (SDS, CDS, EDS, LDS, ECDS, RDS), in the order in which Envoy needs them.
 */
import type { EnvoyMessageName, Message } from '../messages.ts'

/** Each type's protobuf message, and the field that holds a resource's name. */
export const RESOURCE_KINDS = {
  secrets: { message: 'envoy.extensions.transport_sockets.tls.v3.Secret', key: 'name' },
  clusters: { message: 'envoy.config.cluster.v3.Cluster', key: 'name' },
  endpoints: { message: 'envoy.config.endpoint.v3.ClusterLoadAssignment', key: 'cluster_name' },
  listeners: { message: 'envoy.config.listener.v3.Listener', key: 'name' },
  extensionConfigs: { message: 'envoy.config.core.v3.TypedExtensionConfig', key: 'name' },
  routes: { message: 'envoy.config.route.v3.RouteConfiguration', key: 'name' },
} as const satisfies Readonly<Record<string, { readonly message: EnvoyMessageName; readonly key: string }>>

/** An xDS resource type. */
export type ResourceKind = keyof typeof RESOURCE_KINDS

/** The resource types that every proxy has, and that extensions can change. */
export type BaseResourceKind = Exclude<ResourceKind, 'extensionConfigs'>

/** All resources of one proxy, by type. Names are unique within a type. */
export type ProxyResources = {
  readonly [K in BaseResourceKind]: readonly Message<(typeof RESOURCE_KINDS)[K]['message']>[]
} & { readonly extensionConfigs?: readonly ExtensionConfig[] }

export const NO_RESOURCES: ProxyResources = { secrets: [], clusters: [], endpoints: [], listeners: [], routes: [] }

/** Keeps the last resource of each name. */
export const distinctByName = <T extends { readonly name?: string }>(resources: readonly T[]): T[] => [
  ...new Map(resources.map((each) => [each.name, each])).values(),
]

/** Concatenates resources. If a name repeats, the last resource wins. */
export const joinResources = (parts: readonly ProxyResources[]): ProxyResources => ({
  secrets: distinctByName(parts.flatMap(({ secrets }) => secrets)),
  clusters: distinctByName(parts.flatMap(({ clusters }) => clusters)),
  endpoints: parts.flatMap(({ endpoints }) => endpoints),
  listeners: distinctByName(parts.flatMap(({ listeners }) => listeners)),
  extensionConfigs: parts.flatMap(({ extensionConfigs = [] }) => extensionConfigs),
  routes: distinctByName(parts.flatMap(({ routes }) => routes)),
})

export type Secret = ProxyResources['secrets'][number]
export type Cluster = ProxyResources['clusters'][number]
export type LoadAssignment = ProxyResources['endpoints'][number]
export type Listener = ProxyResources['listeners'][number]
export type RouteConfiguration = ProxyResources['routes'][number]
export type ExtensionConfig = Message<'envoy.config.core.v3.TypedExtensionConfig'>
export type Filter = Message<'envoy.config.listener.v3.Filter'>
export type FilterChain = Message<'envoy.config.listener.v3.FilterChain'>
export type HttpFilter = Message<'envoy.extensions.filters.network.http_connection_manager.v3.HttpFilter'>
export type Route = Message<'envoy.config.route.v3.Route'>
export type TransportSocket = Message<'envoy.config.core.v3.TransportSocket'>
