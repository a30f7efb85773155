/**
 * The informers that the Gateway API controller plans from, including those of CRDs that may be missing.
 */
import { HanseError } from '#base'
import { Informer, type InformerDependencies, type InformerOptions } from '../api/informer.ts'
import type { KubeObject, ListOptions, Resource } from '../api/kube-api.ts'

/** The objects of a CRD in all namespaces. There are none while the CRD is missing. */
export interface DiscoveredInformer<T extends KubeObject> {
  /** The resource in the version that the API server serves; undefined while the CRD is missing. */
  readonly resource: Resource | undefined
  readonly all: readonly T[]
  get(name: string, namespace?: string): T | undefined
}

export interface DiscoveryOptions<T> extends ListOptions<T> {
  /** The API versions that the caller can read, the preferred one first. By default, that of the resource. */
  readonly versions?: readonly string[]
}

export class GatewayApiInformers {
  readonly #dependencies: InformerDependencies
  readonly #onChange: () => void
  readonly #syncs: (() => Promise<void>)[] = []

  constructor(dependencies: InformerDependencies, onChange: () => void) {
    this.#dependencies = dependencies
    this.#onChange = onChange
  }

  /** Starts an informer for a built-in resource. */
  watch<T extends KubeObject>(options: Omit<InformerOptions<T>, 'onChange'>): Informer<T> {
    const informer = new Informer<T>({ ...options, onChange: this.#onChange }, this.#dependencies)
    this.#syncs.push(() => informer.ready)
    return informer
  }

  /** Starts an informer for a CRD as soon as the API server serves one of its versions. */
  discover<T extends KubeObject>(
    wanted: Resource,
    { versions = [wanted.version], ...options }: DiscoveryOptions<T> = {},
  ): DiscoveredInformer<T> {
    let found: { readonly resource: Resource; readonly informer: Informer<T> } | undefined
    this.#syncs.push(async () => {
      for (const version of versions) {
        if (found !== undefined) break
        const resource = { ...wanted, version }
        try {
          await this.#dependencies.api.list(resource)
        } catch (error) {
          if (error instanceof HanseError && error.facts['statusCode'] === 404) continue
          throw error
        }
        found = {
          resource,
          informer: new Informer({ ...options, resource, onChange: this.#onChange }, this.#dependencies),
        }
      }
      await found?.informer.ready
    })
    return {
      get resource() {
        return found?.resource
      },
      get all() {
        return found?.informer.all ?? []
      },
      get: (name, namespace) => found?.informer.get(name, namespace),
    }
  }

  /** Resolves once every informer has its initial list. */
  async sync(): Promise<void> {
    await Promise.all(this.#syncs.map((sync) => sync()))
  }
}
