/**
 * Encodes xDS resources for the wire. A resource's version is a hash of its content, so an unchanged resource is never
 * resent, even after Envoy reconnects to another server.
 *
 * Many proxies get identical resources, and a config change leaves most resources as they were, so encoded resources
 * are interned by their version for as long as a stream uses them.
 */
import { createHash, hash } from 'node:crypto'
import { errorMessageOf, WeakValueMap } from '#base'
import { EnvoyMessageCodec } from '../messages.ts'
import { type ProxyResources, RESOURCE_KINDS, type ResourceKind } from '../resources/kinds.ts'
import { versionSuffixes } from '../stability/chain-history.ts'
import { jsonWithChains } from '../stability/chain-json.ts'
import { FAIL_CLOSED_POLICY } from './fallback-policy.ts'
import { ListenerEncoder } from './listener-encoder.ts'
import { LoadAssignmentEncoder } from './load-assignment.ts'
import { findResourceReferences } from './references.ts'
import {
  isListenerOrRouteKind,
  type ListenerOrRouteConfig,
  replaceUnencodableParts,
  splitResource,
} from './resource-parts.ts'
import { EMPTY_TABLE } from './resource-table.ts'
import type { EncodedResource, EncodedResources, ListenerOrRouteKind, Nack, ResourceFallbackPolicy } from './types.ts'
import { encodeDeltaResource, extractMessageBytes } from './wire.ts'

/** The child resource type of each type: EDS for clusters, RDS for listeners. */
export const CHILD_RESOURCE_KIND: Readonly<Partial<Record<ResourceKind, ResourceKind>>> = {
  clusters: 'endpoints',
  listeners: 'routes',
}

/** Encodes the resources of all proxies of a server. */
export class ResourceEncoder {
  /** The protobuf message encoder, which is also used to parse user-supplied messages. */
  readonly messages: EnvoyMessageCodec
  /** The encoded form of each resource, memoized by the resource's object identity. */
  readonly #known = new WeakMap<object, EncodedResource>()
  readonly #byVersion = new WeakValueMap<EncodedResource>()
  readonly #listeners: ListenerEncoder
  readonly #assignments: LoadAssignmentEncoder

  private constructor(messages: EnvoyMessageCodec) {
    this.messages = messages
    this.#listeners = new ListenerEncoder(messages)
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
      const name = nameOf(kind, resource)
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
    return all.size === 0 ? EMPTY_TABLE : all
  }

  /**
   * Encodes one resource.
   *
   * @throws XDS_MESSAGE_INVALID
   */
  encodeOne(kind: ResourceKind, resource: object): EncodedResource {
    return this.#encoded(kind, nameOf(kind, resource), resource)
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

  #encoded(kind: ResourceKind, name: string, resource: object): EncodedResource {
    const known = this.#known.get(resource)
    if (known) return known
    // For endpoints, encoding and hashing the bytes is faster than JSON.stringify().
    const message = kind === 'endpoints' ? this.#assignments.parts(resource) : undefined
    const version = message
      ? hashOf(message)
      : contentVersionOf(kind, jsonOf(kind, resource)) + (versionSuffixes.get(resource) ?? '')
    const encoded = this.#byVersion.get(version, () =>
      kind === 'listeners'
        ? this.#listeners.encode(name, version, resource)
        : this.#encodeNew(kind, name, version, resource, message),
    )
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

/** Returns the version of a resource, given as JSON. */
export const contentVersionOf = (kind: ResourceKind, json: string): string => hash('sha256', `${kind} ${json}`)

const jsonOf = (kind: ResourceKind, resource: object): string =>
  kind === 'listeners' ? jsonWithChains(resource, 'filter_chains') : JSON.stringify(resource)

const nameOf = (kind: ResourceKind, resource: object): string =>
  String((resource as Readonly<Record<string, unknown>>)[RESOURCE_KINDS[kind].key] ?? '')

function hashOf(parts: readonly Uint8Array[]): string {
  const all = createHash('sha256')
  for (const part of parts) all.update(part)
  return all.digest('hex')
}
