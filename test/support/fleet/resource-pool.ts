/**
 * The xDS resources of all simulated Envoys. Each distinct resource is stored, and searched for references, only once.
 */
import { Fields, field, fieldOf } from './protobuf.ts'

/** The resource types, in the order in which Envoy requests them after a reconnect. */
export const TYPE_URLS = {
  clusters: 'type.googleapis.com/envoy.config.cluster.v3.Cluster',
  endpoints: 'type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment',
  secrets: 'type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret',
  listeners: 'type.googleapis.com/envoy.config.listener.v3.Listener',
  extensionConfigs: 'type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig',
  routes: 'type.googleapis.com/envoy.config.route.v3.RouteConfiguration',
} as const
export type Kind = keyof typeof TYPE_URLS
export const KINDS = Object.keys(TYPE_URLS) as readonly Kind[]

/** The interned name of a resource. */
export interface ResourceName {
  readonly kind: Kind
  readonly text: string
  /** The name as an entry of `resource_names_subscribe`. */
  readonly subscription: Buffer
  /** The versions that Envoys hold. */
  readonly versions: Map<string, Resource>
}

export interface Resource {
  readonly name: ResourceName
  readonly version: string
  /** The encoded `Any`. */
  readonly bytes: Buffer
  /** The resource as an entry of `initial_resource_versions`. */
  readonly initialVersion: Buffer
  /** The resources that Envoy subscribes to because of this one. */
  readonly references: readonly ResourceName[]
  holders: number
}

/** A ConfigSource for ADS starts with an empty `ads`, and ends with `resource_api_version: V3`. */
const ADS = 0x1a00
const V3 = Buffer.from([0x30, 0x02])
const isAdsSource = (bytes: Buffer) =>
  bytes.length >= 4 && bytes.length < 16 && bytes.readUInt16BE() === ADS && bytes.subarray(-2).equals(V3)

export class ResourcePool {
  readonly #names = new Map(KINDS.map((kind) => [kind, new Map<string, ResourceName>()]))

  nameOf(kind: Kind, text: string): ResourceName {
    const names = this.#names.get(kind)
    let name = names?.get(text)
    if (name === undefined) {
      name = { kind, text, subscription: field(3, text), versions: new Map() }
      names?.set(text, name)
    }
    return name
  }

  /** Reads a response's `Resource`. The caller must release it. @throws if one version has two contents */
  acquire(kind: Kind, fields: Fields): Resource {
    let [text, version, start, end] = ['', '', 0, 0]
    while (fields.next()) {
      if (fields.number === 1) version = fields.text()
      else if (fields.number === 3) text = fields.text()
      else if (fields.number === 2) ({ start, end } = fields)
    }
    const name = this.nameOf(kind, text)
    const resource = name.versions.get(version) ?? this.#add(name, version, fields.buffer.subarray(start, end))
    if (resource.bytes.compare(fields.buffer, start, end) !== 0)
      throw new Error(`the server sent two contents as version ${version} of "${text}"`)
    resource.holders++
    return resource
  }

  release(resource: Resource): void {
    if (--resource.holders === 0) resource.name.versions.delete(resource.version)
  }

  #add(name: ResourceName, version: string, bytes: Buffer): Resource {
    const references = [...new Set(this.#referencesIn(bytes, bytes, name))]
    const initialVersion = field(5, field(1, name.text), field(2, version))
    const resource = { name, version, bytes: Buffer.from(bytes), initialVersion, references, holders: 0 }
    name.versions.set(version, resource)
    return resource
  }

  /** Recognizes SdsSecretConfig, EdsClusterConfig, Rds and ExtensionConfigSource by where their ConfigSource is. */
  *#referencesIn(message: Buffer, parent: Buffer, owner: ResourceName): Generator<ResourceName> {
    const text = (number: number) => String(fieldOf(message, number))
    for (const fields = new Fields(message); fields.next();) {
      const bytes = fields.bytes()
      if (!bytes.includes(V3)) continue
      if (!isAdsSource(bytes)) yield* this.#referencesIn(bytes, message, owner)
      else if (fields.number === 2) yield this.nameOf('secrets', text(1))
      else if (text(4) !== '') yield this.nameOf('extensionConfigs', String(fieldOf(parent, 1)))
      else if (owner.kind === 'clusters') yield this.nameOf('endpoints', text(2) || owner.text)
      else yield this.nameOf('routes', text(2))
    }
  }
}
