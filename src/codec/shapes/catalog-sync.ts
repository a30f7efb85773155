/**
 * Schemas of the catalog summaries that a Kubernetes controller reads for catalog sync.
 */
import { bool, jsonOmitEmpty, list, string, struct } from '../schema/schema.ts'
import { queryMeta, queryOptions } from './common.ts'

/** How a datacenter uses a service name. */
export const ServiceNameUsage = struct('ServiceNameUsage', {
  /** In lower case. */
  Name: string,
  /** Whether it has an instance that is no proxy or gateway, and that is not from the requesting cluster. */
  IsExternal: jsonOmitEmpty(bool),
  /** Whether a proxy, a gateway or a native service has the name, or a terminating gateway calls unsynced instances. */
  IsInMesh: jsonOmitEmpty(bool),
  /** Equals `IsInMesh`. Controllers of 0.6.0 read it. */
  CanBeShared: jsonOmitEmpty(bool),
  /** The addresses of the requesting cluster's pods with this name, while it has synced instances with the name too. */
  PodAddresses: jsonOmitEmpty(list(string)),
  /** Whether a config entry has the name or links it to a terminating gateway, and no unsynced instance has it. */
  IsConfigured: jsonOmitEmpty(bool),
  /** The namespaces of its KubernetesService records, which exist even without pods. */
  Namespaces: jsonOmitEmpty(list(string)),
})
export type ServiceNameUsage = ReturnType<typeof ServiceNameUsage.of>

/** An instance that catalog sync has registered. */
export const SyncedInstance = struct('SyncedInstance', {
  Node: string,
  ID: string,
  Service: string,
  Address: string,
  /** The Kubernetes Service. Consul's sync records only the namespace. */
  Namespace: string,
  Name: string,
  /** A hash of the registration. */
  Content: string,
  /** The status of the readiness check; empty if there is none. */
  Status: string,
  IsOutsideMesh: jsonOmitEmpty(bool),
})
export type SyncedInstance = ReturnType<typeof SyncedInstance.of>

/** Asks for the service names or, with `Instances`, for the cluster's synced instances. */
export const CatalogSyncRequest = struct('CatalogSyncRequest', {
  Datacenter: string,
  Cluster: string,
  Instances: bool,
  /** Also selects the instances of Consul's sync with this node and tag. */
  Node: string,
  Tag: string,
  ...queryOptions,
})

/** Response with one of the two lists. */
export const CatalogSyncResponse = struct('CatalogSyncResponse', {
  Names: list(ServiceNameUsage),
  Instances: list(SyncedInstance),
  ...queryMeta,
})
