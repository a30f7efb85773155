/**
 * The outbound clusters of proxies that refer to their certificate by their service's name. The clusters of two such
 * services differ only in that name, so they are rendered once with a placeholder, and each service stores only its
 * own versions. Bytes and versions equal those of a render with the name.
 */
import { ObjectIdentityMemo } from '#base'
import { CompactResource } from '../delta/compact-resource.ts'
import { contentVersionOf } from '../delta/encoder.ts'
import type { ResourceTable } from '../delta/resource-table.ts'
import type { EncodedResource } from '../delta/types.ts'
import type { EnvoyMessageCodec } from '../messages.ts'
import { RESOURCE_KINDS } from '../resources/kinds.ts'
import { leafSecretName } from '../resources/tls/tls.ts'

/** The service for which templates are rendered. Envoy never sees it. */
export const PLACEHOLDER_IDENTITY = '(caller)'

/** A reference to a leaf, as JSON. It cannot occur inside a user's string, where quotes are escaped. */
const referenceTo = (service: string) => `"name":${JSON.stringify(leafSecretName(service))}`
const PLACEHOLDER = referenceTo(PLACEHOLDER_IDENTITY)

/** The JSON of each template, split at its placeholders. Undefined for a cluster that has none. */
const templates = new WeakMap<EncodedResource, readonly string[] | undefined>()

/** Makes an encoded cluster a template, if it has the placeholder. */
export function registerTemplate(encoded: EncodedResource, cluster: object): void {
  if (templates.has(encoded)) return
  const pieces = JSON.stringify(cluster).split(PLACEHOLDER)
  templates.set(encoded, pieces.length > 1 ? pieces : undefined)
}

class NamedCluster extends CompactResource {
  readonly #pieces: readonly string[]
  readonly #reference: string
  readonly #messages: EnvoyMessageCodec

  constructor(template: EncodedResource, pieces: readonly string[], reference: string, messages: EnvoyMessageCodec) {
    super(template.name, contentVersionOf('clusters', pieces.join(reference)), template)
    this.#pieces = pieces
    this.#reference = reference
    this.#messages = messages
  }

  protected get kind() {
    return 'clusters' as const
  }

  /** The template was encoded, and differs only in the value of a string. */
  protected message(): readonly Uint8Array[] {
    return [this.#messages.bytes(RESOURCE_KINDS.clusters.message, JSON.parse(this.#pieces.join(this.#reference)))]
  }
}

/** Replaces the placeholder with one service's name. Results live as long as their templates. */
export class NamedClusters {
  readonly #reference: string
  readonly #messages: EnvoyMessageCodec
  readonly #tables = new ObjectIdentityMemo<ResourceTable>()
  readonly #clusters = new WeakMap<EncodedResource, EncodedResource>()

  constructor(service: string, messages: EnvoyMessageCodec) {
    this.#reference = referenceTo(service)
    this.#messages = messages
  }

  /** Returns the service's form of a table of clusters. */
  tableOf(shared: ResourceTable): ResourceTable {
    return this.#tables.get([shared], () => new Map([...shared].map(([name, each]) => [name, this.#clusterOf(each)])))
  }

  #clusterOf(template: EncodedResource): EncodedResource {
    const pieces = templates.get(template)
    if (!pieces) return template
    const named = this.#clusters.get(template) ?? new NamedCluster(template, pieces, this.#reference, this.#messages)
    this.#clusters.set(template, named)
    return named
  }
}
