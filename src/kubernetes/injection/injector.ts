/**
 * Pod admission, which every controller replica serves, and the namespace labels that it depends on.
 */
import { Informer, type InformerDependencies } from '../api/informer.ts'
import type { KubeObject } from '../api/kube-api.ts'
import { NAMESPACES } from '../api/resources.ts'
import { type AdmissionResponse, admitPod } from './admission.ts'
import type { PodServerConnection } from './injected-pod.ts'
import type { InjectionSettings } from './injection-settings.ts'
import type { InjectablePod } from './pods.ts'

const NO_LABELS = {}

/** Informer cache of namespace labels. */
class Namespaces {
  readonly #cache: Informer<KubeObject>

  constructor(dependencies: InformerDependencies) {
    this.#cache = new Informer({ resource: NAMESPACES, onChange: () => {} }, dependencies)
  }

  get ready(): Promise<void> {
    return this.#cache.ready
  }

  readonly labelsOf = (name: string): Readonly<Record<string, string>> =>
    this.#cache.get(name)?.metadata.labels ?? NO_LABELS
}

/** Handles admission reviews for new pods. */
export class PodAdmissions {
  readonly #settings: InjectionSettings
  readonly #servers: () => PodServerConnection
  readonly #namespaces: Namespaces

  /** @param servers - returns how pods currently reach the servers, or throws if that is not known yet */
  constructor(settings: InjectionSettings, servers: () => PodServerConnection, dependencies: InformerDependencies) {
    this.#settings = settings
    this.#servers = servers
    this.#namespaces = new Namespaces(dependencies)
  }

  readonly admit = async (pod: InjectablePod, namespace: string): Promise<AdmissionResponse> => {
    const { labelsOf, ready } = this.#namespaces
    const context = { settings: this.#settings, servers: this.#servers, labelsOf }
    const { allowed, patch } = admitPod(pod, namespace, context)
    // Fast path: pods that are not injected do not wait for the namespace informer.
    if (allowed && patch === undefined) return { allowed }
    await ready
    return admitPod(pod, namespace, context)
  }
}
