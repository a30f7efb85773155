/**
 * Registers Kubernetes Services in the catalog. It looks only at the Services that have changed, and compares all of
 * them with the catalog periodically, because other clients can write to it and servers can lose data.
 */
import { errorMessageOf, foldCase } from '#base'
import type { HttpClient } from '#client'
import { Informer, type InformerDependencies } from '../api/informer.ts'
import { isRefusal } from '../api/rejections.ts'
import { NODES, SERVICES } from '../api/resources.ts'
import type { ControllerSettings } from '../controller/settings.ts'
import { kubernetesError } from '../errors.ts'
import { forEachConcurrently } from '../registration/concurrent-writes.ts'
import { CATALOG_RESYNC_MS } from '../registration/pod-registrations.ts'
import { RegistrationEventReporter } from '../registration/registration-events.ts'
import type { ServiceInformers } from '../registration/service-informers.ts'
import { SetMap } from '../registration/set-map.ts'
import {
  type EndpointSlice,
  namespacedNameOf,
  SERVICE_NAME_LABEL,
  type TrimmedKubeService,
} from '../registration/trimmed-objects.ts'
import { InstanceQuota } from './instance-quota.ts'
import { buildSyncedDefinition, decideNameHold, type NameHold, syncedNameOf } from './service-definition.ts'
import { type AddressedNode, listSyncedEndpoints } from './service-endpoints.ts'
import type { ServiceNameCache } from './service-names.ts'
import { isNamespaceSynced } from './sync-settings.ts'
import { SyncedCatalog, type SyncedService } from './synced-catalog.ts'

/** How many Services of each queue are written before the queues are looked at again. */
const SERVICES_PER_ROUND = 8
/** Node objects are large: each lists all of its container images. */
const NODES_PER_PAGE = 100

const trimNode = ({ metadata, status }: AddressedNode): AddressedNode => ({
  metadata: { name: metadata.name },
  status: { addresses: status?.addresses ?? [] },
})
const serviceKeyOf = ({ metadata }: EndpointSlice) => `${metadata.namespace}/${metadata.labels?.[SERVICE_NAME_LABEL]}`

function headOf(queue: ReadonlySet<string>): readonly string[] {
  const head: string[] = []
  for (const key of queue) if (head.push(key) === SERVICES_PER_ROUND) break
  return head
}

/** Syncs from Kubernetes to the catalog. Its keys are the `namespace/name` of Services. */
export class ToCatalogReconciler {
  readonly #settings: ControllerSettings
  readonly #dependencies: InformerDependencies
  readonly #informers: ServiceInformers
  readonly #names: ServiceNameCache
  readonly #nodes: Informer<AddressedNode>
  readonly #catalog: SyncedCatalog
  readonly #events: RegistrationEventReporter
  readonly #services = new Map<string, TrimmedKubeService>()
  readonly #slices = new SetMap<EndpointSlice>()
  readonly #quota = new InstanceQuota()
  /** The name that each Service asks for, and whether it got it. It keeps the name while it has no pods. */
  readonly #claims = new Map<string, { readonly name: string; readonly hold: NameHold }>()
  /** Changes have their own queue, so that they wait neither for a resync nor for the rest of a large Service. */
  readonly #changed = new Set<string>()
  readonly #backlog = new Set<string>()
  /** The Services that ask for a new name, or share one, while the names in use are unknown. */
  readonly #awaitingNames = new Set<string>()
  #hasNewNodeAddresses = false
  #readMs: number | undefined

  constructor(
    settings: ControllerSettings,
    { informers, names }: { readonly informers: ServiceInformers; readonly names: ServiceNameCache },
    dependencies: InformerDependencies,
    onChange: () => void,
  ) {
    this.#settings = settings
    this.#dependencies = dependencies
    this.#informers = informers
    this.#names = names
    this.#catalog = new SyncedCatalog(settings)
    this.#events = new RegistrationEventReporter(SERVICES, dependencies, 'catalog sync')
    const onObject = () => {
      this.#hasNewNodeAddresses = true
    }
    const nodes = { resource: NODES, pageSize: NODES_PER_PAGE, trim: trimNode, onObject, onChange }
    this.#nodes = new Informer(nodes, dependencies)
    const includes = (namespace: string) => isNamespaceSynced(namespace, settings.catalogSync)
    informers.subscribe({ includes, onService: this.#onService, onSlice: this.#onSlice, onChange }, dependencies.signal)
    names.onChange((changed) => {
      const affected = new Set(changed)
      for (const [key, { name }] of this.#claims) if (affected.has(foldCase(name))) this.#changed.add(key)
      for (const key of this.#awaitingNames) this.#backlog.add(key)
      onChange()
    })
  }

  readonly #onService = (now?: TrimmedKubeService, before?: TrimmedKubeService) => {
    if (before) this.#services.delete(this.#touch(namespacedNameOf(before)))
    if (now) this.#services.set(this.#touch(namespacedNameOf(now)), now)
  }

  readonly #onSlice = (now?: EndpointSlice, before?: EndpointSlice) => {
    if (before) this.#slices.delete(this.#touch(serviceKeyOf(before)), before)
    if (now) this.#slices.add(this.#touch(serviceKeyOf(now)), now)
  }

  #touch(key: string): string {
    // Otherwise the next read queues all Services anyway.
    if (this.#readMs !== undefined) this.#changed.add(key)
    return key
  }

  /** @throws SYNC_NODE_TAKEN; the servers' errors, except for their rejection of a Service */
  async reconcile(client: HttpClient): Promise<void> {
    await Promise.all([this.#informers.ready, this.#nodes.ready])
    try {
      do {
        await this.#readIfDue(client)
        await this.#writeRound(client)
        await this.#events.report()
      } while (this.#changed.size + this.#backlog.size > 0)
      if (this.#awaitingNames.size === 0) await this.#catalog.removeInherited(client)
    } catch (error) {
      // A failed write may have been applied.
      this.#readMs = undefined
      throw error
    }
  }

  async #readIfDue(client: HttpClient): Promise<void> {
    const { clock } = this.#dependencies
    if (this.#readMs !== undefined && clock.nowMs() - this.#readMs < CATALOG_RESYNC_MS) return
    await this.#catalog.read(client)
    await this.#catalog.ensureNode(client)
    for (const key of this.#catalog.keys()) this.#quota.resize(key, this.#catalog.countOf(key))
    for (const source of [this.#catalog, this.#claims, this.#services])
      for (const key of source.keys()) this.#backlog.add(key)
    this.#readMs = clock.nowMs()
    this.#events.renew()
  }

  async #writeRound(client: HttpClient): Promise<void> {
    if (this.#hasNewNodeAddresses)
      for (const [key, { spec }] of this.#services) if (spec?.type === 'NodePort') this.#backlog.add(key)
    this.#hasNewNodeAddresses = false
    const queues = [this.#changed, this.#backlog]
    const keys = new Set(queues.flatMap(headOf))
    const rejections = new Map<string, string>()
    const failures = await forEachConcurrently([...keys], async (key) => {
      for (const queue of [...queues, this.#awaitingNames]) queue.delete(key)
      const { service, problem } = this.#plan(key)
      if (service === undefined) this.#quota.resize(key, 0)
      const { isDone, rejection } = await this.#catalog.write(client, key, service)
      if (!isDone) this.#backlog.add(key)
      else if (rejection !== undefined) rejections.set(key, rejection)
      else this.#events.set(key, this.#services.get(key)?.metadata, problem)
    })
    for (const { item: key, error } of failures) {
      if (!isRefusal(error)) throw error
      rejections.set(key, errorMessageOf(error))
    }
    // The next change or resync retries a rejected Service.
    for (const [key, reason] of rejections) {
      const problem = kubernetesError('SYNC_INCOMPLETE', { reason })
      this.#events.set(key, this.#services.get(key)?.metadata, problem)
      const claim = this.#claims.get(key)
      if (claim === undefined || claim.hold === 'none' || this.#catalog.isWithin(key, claim)) continue
      // Its author can provoke the rejection, and would keep instances that get the mesh's calls: unmarked ones, or
      // those of an earlier name, whose use nobody watches any more.
      for (let isDone = false; !isDone;) ({ isDone } = await this.#catalog.write(client, key, undefined))
      this.#claims.delete(key)
      this.#backlog.add(key)
    }
  }

  #plan(key: string): { readonly service?: SyncedService; readonly problem?: unknown } {
    const [source, claim] = [this.#services.get(key), this.#claims.get(key)]
    this.#claims.delete(key)
    try {
      const name = source && syncedNameOf(source, this.#settings)
      if (source === undefined || name === undefined) return {}
      const { namespace = '', annotations = {} } = source.metadata
      const isAllowed = this.#settings.catalogSync.allowedNames.some(
        (each) => foldCase(each) === foldCase(`${namespace}/${name}`),
      )
      const before = claim?.name === name && claim.hold !== 'none' ? claim.hold : this.#catalog.holdOf(key, name)
      const usage = isAllowed ? undefined : this.#names.get(name)
      const isUnknown = !isAllowed && !this.#names.isCurrent && (before === 'none' || !usage)
      if (isUnknown && before !== 'held') this.#awaitingNames.add(key)
      const { hold, problem } = isUnknown
        ? { hold: before, problem: undefined }
        : decideNameHold(usage, namespace, before)
      this.#claims.set(key, { name, hold })
      if (hold !== 'none') {
        const nodeOf = (node: string) => this.#nodes.get(node)
        const all = listSyncedEndpoints(source, [...this.#slices.get(key)], nodeOf, this.#settings.catalogSync)
        // A pod that has joined the mesh under this name is in the catalog anyway. The last one ends the sync.
        const inMesh = new Set(usage?.PodAddresses)
        const endpoints = all.filter(({ address }) => !inMesh.has(address))
        if (endpoints.length > 0 || all.length === 0) {
          const planned = this.#planInstances(
            key,
            buildSyncedDefinition(source, name, this.#settings, hold === 'shared'),
            endpoints,
          )
          return { ...planned, problem: planned.problem ?? problem }
        }
        this.#claims.set(key, { name, hold: 'none' })
        return {}
      }
      // A Service of the mesh is in the catalog anyway, and its author has not asked for more.
      const isExpected =
        usage?.IsInMesh && usage.Namespaces?.includes(namespace) && Object.keys(annotations).length === 0
      return isExpected ? {} : { problem }
    } catch (problem) {
      return { problem }
    }
  }

  #planInstances(
    key: string,
    { definition, problem }: ReturnType<typeof buildSyncedDefinition>,
    all: SyncedService['endpoints'],
  ) {
    const granted = this.#quota.resize(key, all.length)
    if (granted === all.length) return { service: { definition, endpoints: all }, problem }
    const endpoints = all
      .toSorted((a, b) => Number(b.isReady) - Number(a.isReady) || (a.address < b.address ? -1 : 1))
      .slice(0, granted)
    const reason = `the limits on synced instances leave room for only ${granted} of its addresses`
    return { service: { definition, endpoints }, problem: kubernetesError('SYNC_INCOMPLETE', { reason }) }
  }
}
