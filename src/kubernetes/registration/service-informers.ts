/**
 * The informers of Services and EndpointSlices, which pod registration and catalog sync share.
 */
import { Informer, type InformerDependencies } from '../api/informer.ts'
import type { KubeObject } from '../api/kube-api.ts'
import { SERVICES } from '../api/resources.ts'
import { type CatalogSyncSettings, isNamespaceSynced } from '../catalog-sync/sync-settings.ts'
import {
  ENDPOINT_SLICES,
  type EndpointSlice,
  type TrimmedKubeService,
  trimEndpointSlice,
  trimService,
  trimSyncedEndpointSlice,
  trimSyncedService,
} from './trimmed-objects.ts'

interface Subscriber {
  /** Selects the namespaces whose objects the subscriber gets. */
  includes(namespace: string): boolean
  onService(now: TrimmedKubeService | undefined, before: TrimmedKubeService | undefined): void
  onSlice(now: EndpointSlice | undefined, before: EndpointSlice | undefined): void
  onChange(): void
}

const namespaceOf = (object: KubeObject | undefined) => object?.metadata.namespace ?? ''

/** Caches the objects of the namespaces that are in the mesh or synced. */
export class ServiceInformers {
  readonly #services: Informer<TrimmedKubeService>
  readonly #slices: Informer<EndpointSlice>
  readonly #subscribers = new Set<Subscriber>()

  constructor(isInMesh: (namespace: string) => boolean, sync: CatalogSyncSettings, dependencies: InformerDependencies) {
    const filter = (object: KubeObject) => isInMesh(namespaceOf(object)) || isNamespaceSynced(namespaceOf(object), sync)
    const shared = { filter, onChange: () => {} }
    this.#services = new Informer<TrimmedKubeService>(
      {
        ...shared,
        resource: SERVICES,
        trim: sync.toConsul ? trimSyncedService : trimService,
        onObject: (now, before) => this.#notify(now ?? before, (each) => each.onService(now, before)),
      },
      dependencies,
    )
    this.#slices = new Informer<EndpointSlice>(
      {
        ...shared,
        resource: ENDPOINT_SLICES,
        trim: sync.toConsul ? trimSyncedEndpointSlice : trimEndpointSlice,
        onObject: (now, before) => this.#notify(now ?? before, (each) => each.onSlice(now, before)),
      },
      dependencies,
    )
  }

  /** Resolves once both initial lists have been loaded. */
  get ready(): Promise<unknown> {
    return Promise.all([this.#services.ready, this.#slices.ready])
  }

  get all(): readonly TrimmedKubeService[] {
    return this.#services.all
  }

  get slices(): readonly EndpointSlice[] {
    return this.#slices.all
  }

  /** Gives a subscriber the cached objects, and then each change until the signal aborts. */
  subscribe(subscriber: Subscriber, signal: AbortSignal): void {
    if (signal.aborted) return
    const isIncluded = (object: KubeObject) => subscriber.includes(namespaceOf(object))
    for (const service of this.#services.all.filter(isIncluded)) subscriber.onService(service, undefined)
    for (const slice of this.#slices.all.filter(isIncluded)) subscriber.onSlice(slice, undefined)
    this.#subscribers.add(subscriber)
    signal.addEventListener('abort', () => this.#subscribers.delete(subscriber))
  }

  #notify(object: KubeObject | undefined, deliver: (subscriber: Subscriber) => void): void {
    for (const subscriber of this.#subscribers) {
      if (!subscriber.includes(namespaceOf(object))) continue
      deliver(subscriber)
      subscriber.onChange()
    }
  }
}
