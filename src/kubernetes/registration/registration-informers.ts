/**
 * The informers that pod registration reads. Every controller replica runs them, so that a new leader need not list the
 * cluster's pods before it can report the ones that are terminating.
 */
import { Informer, type InformerDependencies, type InformerOptions } from '../api/informer.ts'
import type { KubeObject } from '../api/kube-api.ts'
import { PODS, SERVICE_ACCOUNTS } from '../api/resources.ts'
import { CatalogSyncSettings } from '../catalog-sync/sync-settings.ts'
import { INJECTED_PODS_SELECTOR } from '../injection/annotations.ts'
import type { InjectionSettings } from '../injection/injection-settings.ts'
import { isNamespaceAllowed } from '../injection/pod-options.ts'
import type { DesiredCatalogModel } from './cluster-model.ts'
import { ServiceInformers } from './service-informers.ts'
import { type MeshPod, trimPod, trimServiceAccount } from './trimmed-objects.ts'

/** A smaller page size than the default, because parsing a page holds three copies of it in memory. */
const PODS_PER_PAGE = 200

/** Caches injected pods, Services, EndpointSlices and ServiceAccounts across leadership terms. */
export class RegistrationInformers {
  readonly pods: Informer<MeshPod>
  readonly services: ServiceInformers
  /** Whether the Services of a namespace are cached, because its pods may join the mesh. */
  readonly includes: (namespace: string) => boolean
  readonly #all: { readonly informer: { readonly ready: Promise<void> }; replay(model: DesiredCatalogModel): void }[] =
    []
  #subscriber: { readonly model: DesiredCatalogModel; readonly onChange: () => void } | undefined

  /** @param hasAcls - whether ServiceAccounts are needed */
  constructor(
    settings: InjectionSettings,
    hasAcls: boolean,
    dependencies: InformerDependencies,
    sync = CatalogSyncSettings.of(),
  ) {
    const watch = <T extends KubeObject>(
      options: Omit<InformerOptions<T>, 'onChange'>,
      handlerOf: (model: DesiredCatalogModel) => (now: T | undefined, before: T | undefined) => void,
    ) => {
      const onObject = (now?: T, before?: T) => this.#subscriber && handlerOf(this.#subscriber.model)(now, before)
      const informer = new Informer<T>(
        { ...options, onObject, onChange: () => this.#subscriber?.onChange() },
        dependencies,
      )
      const replay = (model: DesiredCatalogModel) => {
        for (const object of informer.all) handlerOf(model)(object, undefined)
      }
      this.#all.push({ informer, replay })
      return informer
    }
    this.includes = (namespace) => isNamespaceAllowed(namespace, settings)
    const filter = ({ metadata }: KubeObject) => this.includes(metadata.namespace ?? '')
    const pods = { resource: PODS, labelSelector: INJECTED_PODS_SELECTOR, pageSize: PODS_PER_PAGE, trim: trimPod }
    this.pods = watch(pods, ({ onPod }) => onPod)
    this.services = new ServiceInformers(this.includes, sync, dependencies)
    if (hasAcls) watch({ filter, resource: SERVICE_ACCOUNTS, trim: trimServiceAccount }, ({ onAccount }) => onAccount)
  }

  /** Resolves once all initial lists have been loaded. */
  get ready(): Promise<unknown> {
    return Promise.all([this.services.ready, ...this.#all.map(({ informer }) => informer.ready)])
  }

  /** Gives a model the cached objects, and then each change until the signal aborts. */
  subscribe(model: DesiredCatalogModel, onChange: () => void, signal: AbortSignal): void {
    for (const { replay } of this.#all) replay(model)
    const { onService, onSlice } = model
    this.services.subscribe({ includes: this.includes, onService, onSlice, onChange }, signal)
    this.#subscriber = { model, onChange }
    signal.addEventListener('abort', () => {
      if (this.#subscriber?.model === model) this.#subscriber = undefined
    })
  }
}
