/**
 * What Envoy and this server say to each other, as values.
 */
import type { ResourceKind } from '../resources/kinds.ts'

/** One resource, ready to be sent. */
export interface EncodedResource {
  readonly name: string
  readonly version: string
  /** As it stands in an answer, with name and version. */
  readonly bytes: Uint8Array
  /** The resources that Envoy asks for anew when it gets this one. */
  readonly children: readonly string[]
  /** The clusters that it sends traffic to. For a cluster: the members of an aggregate. */
  readonly clusters: readonly string[]
  /** Whether it enforces intentions, so that an outdated version lets denied callers in. */
  readonly enforces: boolean
}

/** The kinds of resources that can hold the configuration of several services. */
export type DivisibleKind = Extract<ResourceKind, 'listeners' | 'routes'>

/** How the resources of one proxy are treated when they are incomplete, or Envoy rejects them. */
export interface Treatment {
  /** Whether a rejected listener or route table must not stay in its last good version. */
  readonly failsClosed: (kind: DivisibleKind, resource: EncodedResource) => boolean
  /** Whether a route table holds the routes of several services. */
  readonly isShared: (routes: string) => boolean
  /**
   * Placeholders, for an Envoy that has no resource of that name: clusters whose endpoints are not known yet, with those endpoints,
   * and the listener and route table of an upstream whose chain is invalid.
   */
  readonly pending: ReadonlySet<string>
}

/** All that one proxy is told, by name. */
export type EncodedResources = { readonly [K in ResourceKind]: ReadonlyMap<string, EncodedResource> }

/** What Envoy says: which resources it wants, and what became of an answer. */
export interface DeltaRequest {
  readonly kind: ResourceKind
  readonly subscribe: readonly string[]
  readonly unsubscribe: readonly string[]
  /** What it has from an earlier stream, with the versions. */
  readonly initialVersions: Readonly<Record<string, string>>
  readonly responseNonce: string
  /** Why it does not take the answer; undefined when it does. */
  readonly refusal: string | undefined
}

/** What Envoy is told at a time. */
export interface DeltaResponse {
  readonly kind: ResourceKind
  readonly nonce: string
  readonly resources: readonly EncodedResource[]
  readonly removed: readonly string[]
}

/** What Envoy did not take, or what could not be said in its terms. */
export interface Refusal {
  readonly kind: ResourceKind
  readonly names: readonly string[]
  readonly reason: string
}
