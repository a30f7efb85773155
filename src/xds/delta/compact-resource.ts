/**
 * An encoded resource that assembles its bytes only while they are being sent. A proxy's own resources are sent about
 * once, and consist mostly of pieces that other proxies have too.
 */
import type { ResourceKind } from '../resources/kinds.ts'
import type { References } from './references.ts'
import type { EncodedResource } from './types.ts'
import { encodeDeltaResource } from './wire.ts'

/** The base of the resources without stored bytes. Do not copy one with a spread, which would omit `bytes`. */
export abstract class CompactResource implements EncodedResource {
  readonly name: string
  readonly version: string
  readonly children: readonly string[]
  readonly clusters: readonly string[]
  readonly enforces: boolean
  declare readonly extensionConfigs?: readonly string[]
  #bytes: WeakRef<Uint8Array> | undefined

  constructor(name: string, version: string, { children, clusters, enforces, extensionConfigs }: References) {
    this.name = name
    this.version = version
    this.children = children
    this.clusters = clusters
    this.enforces = enforces
    if (extensionConfigs) this.extensionConfigs = extensionConfigs
  }

  get bytes(): Uint8Array {
    const known = this.#bytes?.deref()
    if (known) return known
    const bytes = encodeDeltaResource(this.kind, this.name, this.version, this.message())
    this.#bytes = new WeakRef(bytes)
    return bytes
  }

  protected abstract get kind(): ResourceKind

  /** Returns the message as chunks to concatenate. It must not fail. */
  protected abstract message(): readonly Uint8Array[]
}
