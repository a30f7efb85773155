/**
 * Encodes xDS resources for the wire. A resource's version is a hash of its content, so an unchanged resource is never
 * resent, even after Envoy reconnects to another server.
 *
 * Many proxies get identical resources, and a config change leaves most resources as they were, so encoded resources
 * are memoized and kept in an LRU cache.
 */
import { createHash, hash } from 'node:crypto'
import { BoundedMap, errorMessageOf } from '#base'
import { EnvoyMessageCodec } from '../messages.ts'
import { type ProxyResources, RESOURCE_KINDS, type ResourceKind } from '../resources/kinds.ts'
import { versionSuffixes } from '../stability/chain-history.ts'
import { FAIL_CLOSED_POLICY } from './fallback-policy.ts'
import { LoadAssignmentEncoder } from './load-assignment.ts'
import { findResourceReferences } from './references.ts'
import {
  isListenerOrRouteKind,
  type ListenerOrRouteConfig,
  replaceUnencodableParts,
  splitResource,
} from './resource-parts.ts'
import type { EncodedResource, EncodedResources, ListenerOrRouteKind, Nack, ResourceFallbackPolicy } from './types.ts'
import { encodeDeltaResource, extractMessageBytes } from './wire.ts'

/** The child resource type of each type: EDS for clusters, RDS for listeners. */
export const CHILD_RESOURCE_KIND: Readonly<Partial<Record<ResourceKind, ResourceKind>>> = {
  clusters: 'endpoints',
  listeners: 'routes',
}

/** Maximum number of encoded resources in the LRU cache, which outlives the streams that used them. */
const MAX_CACHED_RESOURCES = 10_000
/**
 * Maximum size of the cache in bytes. Limiting the entry count is not enough, because the endpoints of one large
 * service can take hundreds of kilobytes per change.
 */
const MAX_CACHED_BYTES = 32 * 1024 * 1024

/** Encodes the resources of all proxies of a server. */
export class ResourceEncoder {
  /** The protobuf message encoder, which is also used to parse user-supplied messages. */
  readonly messages: EnvoyMessageCodec
  /** The encoded form of each resource, memoized by the resource's object identity. */
  readonly #known = new WeakMap<object, EncodedResource>()
  /** LRU cache by version, most recently used last. */
  readonly #cache = new BoundedMap<string, EncodedResource>({
    maxEntries: MAX_CACHED_RESOURCES,
    maxWeight: MAX_CACHED_BYTES,
    weigh: ({ bytes }) => bytes.length,
  })
  /** The most recently encoded set of resources, keyed by its first resource. */
  readonly #last = new WeakMap<EncodedResource, ReadonlyMap<string, EncodedResource>>()
  readonly #assignments: LoadAssignmentEncoder

  private constructor(messages: EnvoyMessageCodec) {
    this.messages = messages
    this.#assignments = new LoadAssignmentEncoder(messages)
  }

  static async load(): Promise<ResourceEncoder> {
    return new ResourceEncoder(await EnvoyMessageCodec.load())
  }

  /**
   * Encodes all resources of one proxy, by name. A resource that cannot be encoded is treated like one that Envoy
   * rejects.
   *
   * @param onProblem - called for each such resource
   */
  encode(
    resources: ProxyResources,
    before: EncodedResources | undefined,
    onProblem: (problem: Nack) => void,
    policy = FAIL_CLOSED_POLICY,
  ): EncodedResources {
    const of = (kind: ResourceKind) => this.encodeKind(kind, resources[kind], before, onProblem, policy)
    return {
      secrets: of('secrets'),
      clusters: of('clusters'),
      endpoints: of('endpoints'),
      listeners: of('listeners'),
      extensionConfigs: of('extensionConfigs'),
      routes: of('routes'),
    }
  }

  /** Like encode(), for the resources of one type. */
  encodeKind<K extends ResourceKind>(
    kind: K,
    resources: ProxyResources[K],
    before: EncodedResources | undefined,
    onProblem: (problem: Nack) => void,
    policy = FAIL_CLOSED_POLICY,
  ): ReadonlyMap<string, EncodedResource> {
    const all = new Map<string, EncodedResource>()
    for (const resource of resources ?? []) {
      const name = String((resource as Readonly<Record<string, unknown>>)[RESOURCE_KINDS[kind].key] ?? '')
      try {
        all.set(name, this.#encoded(kind, name, resource))
      } catch (error) {
        onProblem({ kind, names: [name], reason: errorMessageOf(error) })
        const earlier = before?.[kind].get(name)
        const instead = isListenerOrRouteKind(kind)
          ? this.#fallback(kind, resource as ListenerOrRouteConfig, earlier, policy)
          : earlier
        if (kind === 'extensionConfigs' && earlier?.enforces) continue
        if (instead) all.set(name, instead)
      }
    }
    return this.#shared(all)
  }

  /**
   * Encodes one listener or route configuration.
   *
   * @throws XDS_MESSAGE_INVALID
   */
  encodeOne(kind: ListenerOrRouteKind, resource: ListenerOrRouteConfig): EncodedResource {
    return this.#encoded(kind, resource.name ?? '', resource)
  }

  /**
   * The inverse of encodeOne(). Streams keep only the encoded bytes, because few streams ever need the decoded form.
   */
  decode(kind: ListenerOrRouteKind, { bytes }: EncodedResource): ListenerOrRouteConfig {
    return this.messages.decoded(RESOURCE_KINDS[kind].message, extractMessageBytes(bytes))
  }

  /** Returns the fallback for a listener or route configuration that cannot be encoded. */
  #fallback(
    kind: ListenerOrRouteKind,
    resource: ListenerOrRouteConfig,
    earlier: EncodedResource | undefined,
    { failsClosed, isShared }: ResourceFallbackPolicy,
  ): EncodedResource | undefined {
    const lastGood = earlier && !failsClosed(kind, earlier) ? earlier : undefined
    if (lastGood && kind === 'routes' && !isShared(lastGood.name)) return lastGood
    const write = (each: ListenerOrRouteConfig) => this.messages.bytes(RESOURCE_KINDS[kind].message, each)
    const rest = replaceUnencodableParts(splitResource(kind, resource), write)
    return rest ? this.encodeOne(kind, rest) : lastGood
  }

  /** Deduplicates the map, so that proxies with identical resources share one object. */
  #shared(all: ReadonlyMap<string, EncodedResource>): ReadonlyMap<string, EncodedResource> {
    const [first] = all.values()
    if (!first) return all
    const last = this.#last.get(first)
    if (last?.size === all.size && [...all].every(([name, resource]) => last.get(name) === resource)) return last
    this.#last.set(first, all)
    return all
  }

  #encoded(kind: ResourceKind, name: string, resource: object): EncodedResource {
    const known = this.#known.get(resource)
    if (known) return known
    // For endpoints, encoding and hashing the bytes is faster than JSON.stringify().
    const message = kind === 'endpoints' ? this.#assignments.parts(resource) : undefined
    const version = message
      ? hashOf(message)
      : hash('sha256', `${kind} ${JSON.stringify(resource)}`) + (versionSuffixes.get(resource) ?? '')
    const encoded = this.#cache.touchOrCreate(version, () => this.#encodeNew(kind, name, version, resource, message))
    this.#known.set(resource, encoded)
    return encoded
  }

  /** Encodes a resource that is not in the cache. @throws XDS_MESSAGE_INVALID */
  #encodeNew(
    kind: ResourceKind,
    name: string,
    version: string,
    resource: object,
    message: readonly Uint8Array[] = [this.messages.bytes(RESOURCE_KINDS[kind].message, resource)],
  ): EncodedResource {
    return {
      name,
      version,
      ...findResourceReferences(kind, name, resource),
      bytes: encodeDeltaResource(kind, name, version, message),
    }
  }
}

function hashOf(parts: readonly Uint8Array[]): string {
  const all = createHash('sha256')
  for (const part of parts) all.update(part)
  return all.digest('hex')
}
