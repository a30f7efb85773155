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
  readonly #all: { readonly kind: string; readonly informer: { readonly ready: Promise<void> } }[] = []
  /** The kinds that the API server has refused to list or watch. */
  readonly #forbidden = new Set<string>()
  /** Notifies the pending sync() call, if any. */
  #onForbidden: ((kind: string, error: unknown) => void) | undefined

  constructor(dependencies: InformerDependencies, onChange: () => void) {
    this.#dependencies = dependencies
    this.onChange = onChange
  }

  /** Starts an informer for a built-in resource. */
  watch<T extends KubeObject>(options: Omit<InformerOptions<T>, 'onChange'>): Informer<T> {
    const informer = new Informer<T>({ ...options, ...this.#callbacks(options.resource) }, this.#dependencies)
    this.#all.push({ kind: options.resource.kind, informer })
    return informer
  }

  /** Starts an informer for a CRD. */
  discover<T extends KubeObject>(
    resource: KubeResourceType,
    options: Omit<OptionalCrdInformerOptions<T>, 'resource' | 'onChange'> = {},
  ): OptionalCrdInformer<T> {
    const informer = new OptionalCrdInformer<T>(
      { ...options, resource, ...this.#callbacks(resource) },
      this.#dependencies,
    )
    this.#all.push({ kind: resource.kind, informer })
    return informer
  }

  /**
   * Resolves once every informer has its initial list. If RBAC forbids listing a kind, this fails instead of treating
   * the list as empty. An empty list would make the controller delete gateways and routes, or disable TLS to a backend.
   *
   * @param dispensable - the kinds that are unused, or that the caller can recover, while they are forbidden
   * @throws KUBE_STATUS if the API server denies a request in the meantime
   */
  sync(dispensable: readonly string[] = []): Promise<void> {
    return new Promise((resolve, reject) => {
      const wait = () => {
        const needed = this.#all.filter(({ kind }) => !(this.#forbidden.has(kind) && dispensable.includes(kind)))
        Promise.all(needed.map(({ informer }) => informer.ready)).then(() => resolve(), reject)
      }
      this.#onForbidden = (kind, error) => (dispensable.includes(kind) ? wait() : reject(error))
      wait()
    })
  }

  #callbacks({ kind }: KubeResourceType) {
    const onForbidden = (error: unknown) => {
      this.#forbidden.add(kind)
      this.#onForbidden?.(kind, error)
    }
    return { onChange: () => this.onChange(), onForbidden }
  }
}
