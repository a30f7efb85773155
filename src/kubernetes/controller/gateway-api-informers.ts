/**
 * The informers that the Gateway API controller plans from, including those of CRDs that may be missing.
 */
import { DiscoveredInformer, type DiscoveredInformerOptions } from '../api/discovered-informer.ts'
import { Informer, type InformerDependencies, type InformerOptions } from '../api/informer.ts'
import type { KubeObject, Resource } from '../api/kube-api.ts'

export type { DiscoveredInformer }

export class GatewayApiInformers {
  readonly onChange: () => void
  readonly #dependencies: InformerDependencies
  readonly #all: { readonly ready: Promise<void> }[] = []

  constructor(dependencies: InformerDependencies, onChange: () => void) {
    this.#dependencies = dependencies
    this.onChange = onChange
  }

  /** Starts an informer for a built-in resource. */
  watch<T extends KubeObject>(options: Omit<InformerOptions<T>, 'onChange'>): Informer<T> {
    const informer = new Informer<T>({ ...options, onChange: this.onChange }, this.#dependencies)
    this.#all.push(informer)
    return informer
  }

  /** Starts an informer for a CRD. */
  discover<T extends KubeObject>(
    resource: Resource,
    options: Omit<DiscoveredInformerOptions<T>, 'resource' | 'onChange'> = {},
  ): DiscoveredInformer<T> {
    const informer = new DiscoveredInformer<T>({ ...options, resource, onChange: this.onChange }, this.#dependencies)
    this.#all.push(informer)
    return informer
  }

  /** Resolves once every informer has its initial list. */
  async sync(): Promise<void> {
    await Promise.all(this.#all.map(({ ready }) => ready))
  }
}
