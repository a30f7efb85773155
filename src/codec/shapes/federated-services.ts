/**
 * Schemas of the service records that each datacenter publishes to the federation, and of their replication.
 *
 * Source: docs/protocol/federation.md §5.
 */
import { bool, list, map, pointer, string, struct, uint, wireOmitEmpty } from '../schema/schema.ts'
import { FederatedKubernetesService } from './kubernetes-service.ts'
import { ExportedEndpointSlice, ServiceExport } from './multi-cluster.ts'

const keyFields = {
  Datacenter: string,
  /** The case-folded name of the mesh service. */
  Service: string,
  /** 0 for the service itself. Each higher shard holds a few endpoints of the service's export. */
  Shard: wireOmitEmpty(uint),
}

/** Identifies a FederatedService. */
export const FederatedServiceKey = struct('FederatedServiceKey', keyFields)
export type FederatedServiceKey = ReturnType<typeof FederatedServiceKey.of>

/**
 * One service of one datacenter. An export and the ports that it needs share a record, so neither arrives alone. The
 * record of a service that only makes calls is empty.
 */
export const FederatedService = struct('FederatedService', {
  ...keyFields,
  /** The names that get a virtual IP in other datacenters. `Kubernetes` implies the service's own name. */
  Names: wireOmitEmpty(list(string)),
  Kubernetes: wireOmitEmpty(pointer(FederatedKubernetesService)),
  /** The export without its endpoints. */
  Export: wireOmitEmpty(pointer(ServiceExport)),
  Slices: wireOmitEmpty(list(ExportedEndpointSlice)),
  /** A 48-bit hash of the other fields. The publisher sets it, so that servers agree even if they drop unknown fields. */
  Hash: wireOmitEmpty(uint),
})
export type FederatedService = ReturnType<typeof FederatedService.of>

/** Records to write and to delete. */
export const FederatedServiceChanges = struct('FederatedServiceChanges', {
  Put: wireOmitEmpty(list(FederatedService)),
  Delete: wireOmitEmpty(list(FederatedServiceKey)),
})
export type FederatedServiceChanges = ReturnType<typeof FederatedServiceChanges.of>

/** The position of a replica that requests changes from the primary. */
export const FederationCursor = struct('FederationCursor', {
  /** The index of the last response that the replica has applied; 0 starts a resync. */
  Since: uint,
  /** During a resync: requests the records that follow this key in its datacenter. */
  After: wireOmitEmpty(pointer(FederatedServiceKey)),
})
export type FederationCursor = ReturnType<typeof FederationCursor.of>

/** The primary's response to a FederationCursor. */
export const FederationChanges = struct('FederationChanges', {
  /** Null if the primary does not know the changes, and the replica must compare `Digests`. */
  Services: wireOmitEmpty(pointer(FederatedServiceChanges)),
  /** The digest of each datacenter's records. */
  Digests: wireOmitEmpty(map(uint)),
  /** The sum of the hashes of a datacenter's records, where the ages of its exports make `Digests` differ from it. */
  HashSums: wireOmitEmpty(map(uint)),
  /** The digest of all records, with which the replica verifies the result of the changes. */
  Digest: wireOmitEmpty(uint),
  /** Whether no federation state was written or deleted. */
  SameStates: wireOmitEmpty(bool),
  /** Otherwise, the datacenters whose states are left out because they are unchanged. */
  Unchanged: wireOmitEmpty(list(string)),
  /** Whether another page follows. */
  More: wireOmitEmpty(bool),
  /** The ID of the primary's store. */
  DataSet: wireOmitEmpty(string),
})
export type FederationChanges = ReturnType<typeof FederationChanges.of>
