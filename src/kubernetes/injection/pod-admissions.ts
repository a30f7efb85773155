/**
 * Serves the admission reviews of pods and workloads on every controller replica: looks up the pod's namespace, on
 * which the decision depends, and applies the rules of admission.ts.
 */
import { errorMessageOf } from '#base'
import { Informer, type InformerDependencies } from '../api/informer.ts'
import type { KubeObject } from '../api/kube-api.ts'
import { NAMESPACES } from '../api/resources.ts'
import {
  type AdmissionResponse,
  admitPod,
  type InjectionContext,
  podTemplateOf,
  podTemplateWarnings,
  type Workload,
  wouldInjectIfNamespaceLabeled,
} from './admission.ts'
import type { InjectablePod } from './pods.ts'

/** Timeout for reading a pod's Namespace, well below the webhook's timeout of 10 seconds. */
const LOOKUP_TIMEOUT_MS = 2_000

/** The inputs of admission that are the same in every namespace. */
export type ReleaseInjectionContext = Omit<InjectionContext, 'labelsOf' | 'annotationsOf'>

/** Handles admission reviews for new pods. */
export class PodAdmissionController {
  readonly #release: ReleaseInjectionContext
  readonly #dependencies: InformerDependencies
  readonly #namespaces: Informer<KubeObject>

  constructor(release: ReleaseInjectionContext, dependencies: InformerDependencies) {
    this.#release = release
    this.#dependencies = dependencies
    this.#namespaces = new Informer({ resource: NAMESPACES, onChange: () => {} }, dependencies)
  }

  readonly admit = async (pod: InjectablePod, name: string): Promise<AdmissionResponse> => {
    // Fast path: skip the Namespace lookup if no namespace label could cause this pod to be injected.
    const namespace = wouldInjectIfNamespaceLabeled(pod, name, this.#release) ? await this.#namespace(name) : undefined
    return admitPod(pod, name, this.#contextIn(namespace))
  }

  /** Always admits the workload, but returns any warnings about its pod template. */
  readonly admitWorkload = async (workload: Workload, name: string): Promise<AdmissionResponse> => {
    const template = podTemplateOf(workload)
    const warnings = template && podTemplateWarnings(template, name, this.#contextIn(await this.#namespace(name)))
    return { allowed: true, ...(warnings?.length ? { warnings } : {}) }
  }

  #contextIn(namespace: KubeObject | undefined): InjectionContext {
    const { labels = {}, annotations = {} } = namespace?.metadata ?? {}
    return { ...this.#release, labelsOf: () => labels, annotationsOf: () => annotations }
  }

  /**
   * Reads a Namespace directly from the API server. The informer's cache can be stale, because a single `kubectl apply`
   * often labels a namespace and creates its pods at once. Falls back to the cache if the request fails.
   *
   * @throws the lookup's error if the namespace is not cached either, so that the webhook's failure policy decides
   */
  async #namespace(name: string): Promise<KubeObject | undefined> {
    const { api, log } = this.#dependencies
    try {
      return await api.until(AbortSignal.timeout(LOOKUP_TIMEOUT_MS)).get(NAMESPACES, name)
    } catch (error) {
      log.debug('failed to read a namespace; using the cached copy', { namespace: name, error: errorMessageOf(error) })
      const cached = this.#namespaces.get(name)
      if (cached === undefined) throw error
      return cached
    }
  }
}
