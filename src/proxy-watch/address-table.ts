/**
 * The addresses of a datacenter's Kubernetes Services and pods, by mesh service. Each server has one table. A change
 * reads only the services that it concerns again, and notifies only their subscribers.
 * See docs/decisions/0027-mesh-addresses.md.
 */
import { isDeepStrictEqual } from 'node:util'
import { countRecomputation, foldCase, intentionNamespace, type Timer } from '#base'
import type { NodeService } from '#codec'
import { readServiceAddresses, type ServiceAddresses } from '#endpoints'
import { isPodRegistration } from '#mesh'
import { type GuardedAddress, selectGuardedAddresses, sizeClassOf } from './address-limits.ts'
import type { ProxyWatchDependencies } from './dependencies.ts'
import { reuseIfEqual, StateWatch, type WatchHandle } from './watches.ts'

/** Batches registrations. A pod is registered before its Envoy starts, so callers know it before it is ready. */
export const ADDRESS_BATCH_MS = 100

/** A case-folded service name, or one of the names below, which no service can have. */
type Topic = string
export const ADDRESS_TOPICS = {
  guarded: '*guarded',
  nodes: '*nodes',
  size: '*size',
  anyService: '*',
  namespace: (name: string) => `*/${name}`,
} as const

type PodNode = ServiceAddresses['pods'][number]
type Dependencies = Pick<ProxyWatchDependencies, 'state' | 'clock' | 'log' | 'metrics'>

/** Each list in the table stays the same object until its content changes. */
export class AddressTable implements WatchHandle {
  /** The destinations that the sidecars of denied callers close. */
  guarded: readonly GuardedAddress[] = []
  size = sizeClassOf(0, 0)
  /** The number of pods. One that several Services select counts once for each. */
  #podCount = 0
  readonly #dependencies: Dependencies
  readonly #services = new Map<string, ServiceAddresses>()
  readonly #namespaces = new Map<string, Set<ServiceAddresses>>()
  /** The services that accept plaintext. */
  readonly #open = new Set<ServiceAddresses>()
  readonly #watches = new Map<string, StateWatch<ServiceAddresses | undefined>>()
  readonly #nodes = new Map<string, PodNode & { readonly pods: number }>()
  readonly #subscribers = new Map<Topic, Set<() => void>>()
  readonly #stale = new Set<string>()
  readonly #warned = new Set<string>()
  readonly #unsubscribe: () => void
  #timer: Timer | undefined

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies
    const { state } = dependencies
    const all = () => state.read((tx) => tx.services.ofMesh()).value
    this.#unsubscribe = state.onChanges('services', (changes) =>
      this.#discover(changes?.flatMap(({ after }) => after ?? []) ?? all()),
    )
    this.#discover(all())
    this.#update()
  }

  /** The services that have pods, by case-folded name. */
  get services(): ReadonlyMap<string, ServiceAddresses> {
    return this.#services
  }

  ofNamespace(namespace: string): readonly ServiceAddresses[] {
    return [...(this.#namespaces.get(namespace) ?? [])]
  }

  /** The nodes that run these pods in a cluster. */
  nodesOf(cluster: string): readonly PodNode[] {
    return [...this.#nodes.values()].filter((each) => each.cluster === cluster)
  }

  /** Calls `listener` once for each batch that changes any of the topics. Returns a function that unsubscribes. */
  subscribe(topics: readonly Topic[], listener: () => void): () => void {
    for (const topic of topics) this.#subscribers.set(topic, (this.#subscribers.get(topic) ?? new Set()).add(listener))
    return () => {
      for (const topic of topics) {
        const listeners = this.#subscribers.get(topic)
        if (listeners?.delete(listener) && listeners.size === 0) this.#subscribers.delete(topic)
      }
    }
  }

  /** Reports that sidecars do not get all addresses of a namespace. */
  readonly onLimit = (namespace: string): void => {
    const { log, metrics } = this.#dependencies
    metrics?.count('hanse.catalog.limit_reached', 1, { limit: 'mesh_addresses' })
    if (this.#warned.has(namespace)) return
    if (this.#warned.size > this.#services.size) this.#warned.clear()
    this.#warned.add(namespace)
    log.warn('too many pod and Service addresses, so sidecars do not know all', { namespace })
  }

  /** Applies the current batch now. */
  flush(): void {
    if (this.#stale.size > 0) this.#update()
  }

  end(): void {
    this.#unsubscribe()
    this.#timer?.cancel()
    for (const watch of this.#watches.values()) watch.end()
  }

  #discover(instances: readonly NodeService[]): void {
    for (const each of instances)
      if (each.Kind === 'connect-proxy' && isPodRegistration(each))
        this.#touch(foldCase(each.Proxy.DestinationServiceName))
  }

  #touch(name: string): void {
    this.#stale.add(name)
    this.#timer ??= this.#dependencies.clock.after(ADDRESS_BATCH_MS, () => this.#update())
  }

  #update(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    const topics = new Set<Topic>()
    for (const name of this.#stale) this.#replace(name, this.#read(name), topics)
    this.#stale.clear()
    const size = reuseIfEqual(this.size, sizeClassOf(this.#services.size, this.#podCount))
    if (size !== this.size) topics.add(ADDRESS_TOPICS.size)
    this.size = size
    const changesOpen = topics.delete(ADDRESS_TOPICS.guarded)
    if (changesOpen || size.listsStrictServices || topics.has(ADDRESS_TOPICS.size)) {
      const candidates = size.listsStrictServices ? this.#services.values() : this.#open
      const guarded = reuseIfEqual(this.guarded, selectGuardedAddresses([...candidates], size, this.onLimit))
      if (guarded !== this.guarded) topics.add(ADDRESS_TOPICS.guarded)
      this.guarded = guarded
    }
    for (const listener of new Set([...topics].flatMap((topic) => [...(this.#subscribers.get(topic) ?? [])])))
      listener()
  }

  #read(name: string): ServiceAddresses | undefined {
    const { state, metrics } = this.#dependencies
    countRecomputation(metrics, 'addresses')
    const watch = this.#watches.get(name) ?? new StateWatch(state, () => this.#touch(name))
    this.#watches.set(name, watch)
    const found = watch.get([], (tx) => readServiceAddresses(tx, name))
    if (found) return { ...found, ports: reuseIfEqual(this.#services.get(name)?.ports, found.ports) }
    watch.end()
    this.#watches.delete(name)
    return undefined
  }

  #replace(name: string, now: ServiceAddresses | undefined, topics: Set<Topic>): void {
    const before = this.#services.get(name)
    if (isDeepStrictEqual(before, now)) return
    const namespace = intentionNamespace(name)
    topics.add(name).add(ADDRESS_TOPICS.anyService).add(ADDRESS_TOPICS.namespace(namespace))
    const neighbours = this.#namespaces.get(namespace) ?? new Set()
    if (before) neighbours.delete(before)
    if (now) this.#namespaces.set(namespace, neighbours.add(now))
    else if (neighbours.size === 0) this.#namespaces.delete(namespace)
    if (now) this.#services.set(name, now)
    else this.#services.delete(name)
    if (before) this.#open.delete(before)
    if (now?.open.length) this.#open.add(now)
    if (before?.open.length || now?.open.length) topics.add(ADDRESS_TOPICS.guarded)
    // In this order, a node that keeps its pod never drops to zero.
    this.#countPods(now, 1, topics)
    this.#countPods(before, -1, topics)
  }

  #countPods(service: ServiceAddresses | undefined, by: number, topics: Set<Topic>): void {
    for (const pod of service?.pods ?? []) {
      this.#podCount += by
      const key = `${pod.cluster} ${pod.nodeAddress}`
      const before = this.#nodes.get(key)?.pods ?? 0
      if (before + by === 0) this.#nodes.delete(key)
      else this.#nodes.set(key, { ...pod, pods: before + by })
      if (before === 0 || before + by === 0) topics.add(ADDRESS_TOPICS.nodes)
    }
  }
}
