/**
 * The informers that supply the Gateway API controller's inputs. Some watch CRDs that may not be installed.
 */
import { OptionalCrdInformer, type OptionalCrdInformerOptions } from '../../api/discovered-informer.ts'
import { Informer, type InformerDependencies, type InformerOptions } from '../../api/informer.ts'
import type { KubeObject, KubeResourceType } from '../../api/kube-api.ts'

export type { OptionalCrdInformer }

export class GatewayApiInformers {
  readonly onChange: () => void
  readonly #dependencies: InformerDependencies
  readonly #all: { readonly ready: Promise<void> }[] = []
  /** Rejects the pending sync() call, if any. */
  #failSync: ((error: unknown) => void) | undefined
  readonly #callbacks = { onChange: () => this.onChange(), onForbidden: (error: unknown) => this.#failSync?.(error) }

  constructor(dependencies: InformerDependencies, onChange: () => void) {
    this.#dependencies = dependencies
    this.onChange = onChange
  }

  /** Starts an informer for a built-in resource. */
  watch<T extends KubeObject>(options: Omit<InformerOptions<T>, 'onChange'>): Informer<T> {
    const informer = new Informer<T>({ ...options, ...this.#callbacks }, this.#dependencies)
    this.#all.push(informer)
    return informer
  }

  /** Starts an informer for a CRD. */
  discover<T extends KubeObject>(
    resource: KubeResourceType,
    options: Omit<OptionalCrdInformerOptions<T>, 'resource' | 'onChange'> = {},
  ): OptionalCrdInformer<T> {
    const informer = new OptionalCrdInformer<T>({ ...options, resource, ...this.#callbacks }, this.#dependencies)
    this.#all.push(informer)
    return informer
  }

  /**
   * Resolves once every informer has its initial list. If RBAC forbids listing a kind, this fails instead of treating
   * the list as empty. An empty list would make the controller delete gateways and routes, or disable TLS to a backend.
   *
   * @throws KUBE_STATUS if the API server denies a request in the meantime
   */
  sync(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#failSync = reject
      Promise.all(this.#all.map(({ ready }) => ready)).then(() => resolve(), reject)
    })
  }
}
