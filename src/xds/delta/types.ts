/**
 * Types for the requests, responses and resources of a delta xDS stream.
 */
import type { ResourceKind } from '../resources/kinds.ts'

/** One resource, ready to be sent. */
export interface EncodedResource {
  readonly name: string
  readonly version: string
  /** The serialized resource as it appears in a response, including its name and version. */
  readonly bytes: Uint8Array
  /** The child resources (EDS or RDS) that Envoy requests again when it receives this resource. */
  readonly children: readonly string[]
  /** The ECDS resources that a listener references. Envoy keeps them across listener updates. */
  readonly extensionConfigs?: readonly string[]
  /** The clusters that the resource routes to. For an aggregate cluster, its members. */
  readonly clusters: readonly string[]
  /**
   * Whether the resource enforces intentions, so that a stale version could admit downstream services that are now
   * denied.
   */
  readonly enforces: boolean
  /** Whether the resource is a secret that Envoy loads from files. */
  readonly readsFiles?: boolean
}

/** The resource types that can contain the configuration of several services. */
export type ListenerOrRouteKind = Extract<ResourceKind, 'listeners' | 'routes'>

/** The rules for handling a proxy's resources that are incomplete or that Envoy rejects. */
export interface ResourceFallbackPolicy {
  /** Whether a rejected listener or route configuration must fail closed instead of keeping its last good version. */
  readonly failsClosed: (kind: ListenerOrRouteKind, resource: EncodedResource) => boolean
  /** Whether a route configuration contains the routes of several services. */
  readonly isShared: (routes: string) => boolean
  /**
   * The names of placeholder resources, which are sent only if Envoy has no resource with the same name. The
   * placeholders are:
   * - clusters with pending endpoints, and their EDS resources
   * - the listener and route configuration of an upstream with an invalid chain
   */
  readonly pending: ReadonlySet<string>
}

/** All resources of one proxy, by type and name. */
export type EncodedResources = { readonly [K in ResourceKind]: ReadonlyMap<string, EncodedResource> }

/** The entries of a request that repeat most of a shared table. */
export interface ImpliedEntries {
  readonly table: ReadonlyMap<string, EncodedResource>
  /** If set, Envoy subscribes to all other resources of the table. */
  readonly subscribesExcept: readonly string[] | undefined
  /** If set, Envoy has the table's version of all its other resources. */
  readonly hasExcept: readonly string[] | undefined
}

/** A request from Envoy: subscription changes, and the ACK or NACK of a response. */
export interface DeltaRequest {
  readonly kind: ResourceKind
  readonly subscribe: readonly string[]
  readonly unsubscribe: readonly string[]
  /** The resource versions that Envoy has from an earlier stream. */
  readonly initialVersions: Readonly<Record<string, string>>
  /** Further entries of `subscribe` and `initialVersions`. Only in the first request of a type. */
  readonly implied?: ImpliedEntries
  readonly responseNonce: string
  /** The error detail of a NACK; undefined for an ACK. */
  readonly errorDetail: string | undefined
}

/** One response to Envoy. */
export interface DeltaResponse {
  readonly kind: ResourceKind
  readonly nonce: string
  readonly resources: readonly EncodedResource[]
  readonly removed: readonly string[]
}

/** A NACK from Envoy, or a resource that could not be generated or encoded. */
export interface Nack {
  readonly kind: ResourceKind
  readonly names: readonly string[]
  readonly reason: string
}
