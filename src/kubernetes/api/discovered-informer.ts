/**
 * An informer for a CRD that another party installs. It finds an API version that the API server serves, and adapts
 * when the CRD is installed, upgraded or deleted.
 */
import { raceWithAbort, sleep } from '#base'
import type { FailingWatch } from '#codec'
import { kubernetesError } from '../errors.ts'
import { Informer, type InformerDependencies, type InformerOptions } from './informer.ts'
import type { KubeObject, KubeResourceType } from './kube-api.ts'
import { awaitWithWatchdogPaused } from './progress.ts'
import type { TrackedWatch } from './watch-set.ts'

/** Poll interval while a CRD is missing. The controller has no RBAC permission to watch CRDs. */
const POLL_MS = 5_000
/** For this many poll intervals, a 404 may be a fault of the API server or of a proxy before it. */
const GRACE_POLLS = 12
const NOT_SERVED = 'the API server responds with 404 for an installed CRD'

export interface OptionalCrdInformerOptions<T> extends Omit<InformerOptions<T>, 'onObject' | 'onNotServed'> {
  /** The API versions that the caller can read, the preferred one first. Defaults to `resource.version`. */
  readonly versions?: readonly string[]
  readonly pollMs?: number
}

export class OptionalCrdInformer<T extends KubeObject> implements TrackedWatch {
  /** While the CRD is served, its informer reports the age. */
  readonly ageMs = 0
  /** Set while an installed CRD is not served, so that the cache is frozen. */
  failure: FailingWatch | undefined
  readonly #options: OptionalCrdInformerOptions<T>
  readonly #dependencies: InformerDependencies
  readonly #known = Promise.withResolvers<void>()
  readonly #ready: Promise<void>
  /**
   * The active informer. When the API version changes, the new informer takes over only after its initial list has
   * loaded, so that the objects do not briefly disappear.
   */
  #served: { readonly resource: KubeResourceType; readonly informer: Informer<T> } | undefined
  #isMissing = false

  constructor(options: OptionalCrdInformerOptions<T>, dependencies: InformerDependencies) {
    this.#options = options
    this.#dependencies = dependencies
    this.#ready = raceWithAbort(this.#known.promise, dependencies.signal)
    this.#ready.catch(() => undefined)
    dependencies.watches?.add(this)
    // Ignore the rejection, because the loop fails only when the signal aborts.
    this.#follow()
      .catch(() => undefined)
      .finally(() => dependencies.watches?.delete(this))
  }

  /** Resolves once the objects have been listed, or the CRD is known to be missing. */
  get ready(): Promise<void> {
    return awaitWithWatchdogPaused(this.#ready)
  }

  /** Whether `ready` has resolved. */
  get hasSynced(): boolean {
    return this.#served !== undefined || this.#isMissing
  }

  /** The resource in the version that the API server serves; undefined while the CRD is missing. */
  get resource(): KubeResourceType | undefined {
    return this.#served?.resource
  }

  /** All cached objects; empty while the CRD is missing. */
  get all(): readonly T[] {
    return this.#served?.informer.all ?? []
  }

  get(name: string, namespace?: string): T | undefined {
    return this.#served?.informer.get(name, namespace)
  }

  get kind(): string {
    return this.#options.resource.kind
  }

  /** Covers the time between informers. @throws if objects may exist that no informer has listed */
  async catchUp(): Promise<void> {
    const { resource, versions = [resource.version] } = this.#options
    if (this.failure) throw new Error(this.failure.Error)
    if (this.#isMissing && !(await this.#isCrdGone(versions, true))) throw new Error('its CRD may have been installed')
  }

  async #follow(): Promise<void> {
    const { clock, log, signal } = this.#dependencies
    const { resource, versions = [resource.version], pollMs = POLL_MS, onChange } = this.#options
    const crd = `${resource.plural}.${resource.group}`
    let notFoundSinceMs: number | undefined
    while (!signal.aborted) {
      const before = this.#served
      for (const version of versions) {
        await this.#watchWhileServed({ ...resource, version })
        if (this.#served !== before) break
      }
      if (this.#served !== before || notFoundSinceMs === undefined) notFoundSinceMs = clock.nowMs()
      const hasLasted = clock.nowMs() - notFoundSinceMs >= GRACE_POLLS * pollMs
      if (this.#served === before && !this.#isMissing && (await this.#isCrdGone(versions, hasLasted))) {
        log.info('a CRD is not installed; waiting for it', { crd, versions: versions.join(', ') })
        this.#isMissing = true
        this.#served = undefined
        this.#known.resolve()
        onChange()
      }
      const AgeMs = Math.ceil(clock.nowMs() - notFoundSinceMs)
      this.failure = this.#isMissing ? undefined : { Kind: this.kind, AgeMs, Error: NOT_SERVED }
      if (hasLasted && !this.#isMissing) log.warn(NOT_SERVED, { crd })
      await sleep(clock, this.#isMissing || hasLasted ? pollMs : pollMs / 10, signal)
    }
  }

  /** A 404 alone is not proof, because callers delete what they have created for the objects of a missing CRD. */
  async #isCrdGone(versions: readonly string[], hasLasted: boolean): Promise<boolean> {
    // Kubernetes deletes a CRD's objects first, so the cache is empty unless the watch has missed that.
    if (this.all.length > 0 && !hasLasted) return false
    try {
      return !(await this.#dependencies.api.isDiscoverable(this.#options.resource, versions))
    } catch (error) {
      // A cluster that forbids discovery must not block the controller forever.
      return hasLasted && kubernetesError.is(error, 'KUBE_STATUS') && error.facts['statusCode'] === 403
    }
  }

  async #watchWhileServed(resource: KubeResourceType): Promise<void> {
    const { log, signal } = this.#dependencies
    const ended = Promise.withResolvers<void>()
    const onChange = () => {
      if (this.#isMissing) log.info('a CRD has been installed', { crd: `${resource.plural}.${resource.group}` })
      this.#isMissing = false
      this.failure = undefined
      this.#served = served
      this.#known.resolve()
      this.#options.onChange()
    }
    // Use a separate abort signal per attempt, so that listeners do not accumulate on the long-lived `signal`.
    const attempt = new AbortController()
    const options = { ...this.#options, resource, onChange, onNotServed: ended.resolve }
    const served = { resource, informer: new Informer<T>(options, { ...this.#dependencies, signal: attempt.signal }) }
    try {
      await raceWithAbort(ended.promise, signal)
    } finally {
      attempt.abort(signal.reason)
    }
  }
}
