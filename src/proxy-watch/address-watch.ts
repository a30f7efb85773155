/**
 * Selects the part of the address table (address-table.ts) that concerns one upstream set.
 */
import { foldCase } from '#base'
import type { ImplicitUpstream } from '#codec'
import { readVirtualIpRanges, type ServiceAddresses } from '#endpoints'
import { ANY_NODE, type CallerAddresses } from '#mesh'
import { ADDRESS_LIMITS, withinLimits } from './address-limits.ts'
import { ADDRESS_TOPICS, AddressTable } from './address-table.ts'
import { listenerBudgetOf, type Pace, PacedUpdate, TABLE_PACE } from './listener-budget.ts'
import type { WatchRef } from './shared-watches.ts'
import type { WatchFactory } from './watch-factory.ts'
import { DistinctStateWatch, reuseIfEqual, type WatchHandle } from './watches.ts'

/** A subscription to the server's address table. The first change is passed on at once, and further ones in batches. */
export class AddressSubscription implements WatchHandle {
  readonly table: AddressTable
  readonly #reference: WatchHandle
  readonly #update: PacedUpdate
  #unsubscribe = () => {}

  /** @param update - takes in the table's changes, and returns the number of addresses that sidecars get again */
  constructor(factory: WatchFactory, pace: Pace, update: () => number) {
    const reference = factory.serverWatch('address table', () => new AddressTable(factory.dependencies))
    this.table = reference.part
    this.#reference = reference
    this.#update = new PacedUpdate(factory.dependencies.clock, pace, update)
  }

  /** Replaces the topics. */
  watch(topics: readonly string[]): void {
    this.#unsubscribe()
    this.#unsubscribe = this.table.subscribe(topics, () => this.#update.request())
  }

  end(): void {
    this.#unsubscribe()
    this.#update.end()
    this.#reference.end()
  }
}

/** What the sidecars of an upstream set may call. */
export interface CallableServices {
  readonly Upstreams: readonly ImplicitUpstream[] | null
  isDenied(service: string): boolean
}

const countOf = ({ pods, denied }: CallerAddresses): number =>
  [...pods.values()].reduce((sum, { length }) => sum + length, denied.length)

/** The addresses that concern the sidecars of one upstream set. */
export class CallerAddressesWatch implements WatchHandle {
  readonly #factory: WatchFactory
  readonly #subscription: AddressSubscription
  /** Only a new node changes the listener, so nodes have their own pace. */
  #nodeSubscription: AddressSubscription | undefined
  readonly #virtualRanges: WatchRef<DistinctStateWatch<readonly string[]>>
  readonly #cluster: string
  #last: { readonly services: CallableServices; readonly addresses: CallerAddresses } | undefined
  #hasEnded = false

  constructor(factory: WatchFactory, cluster: string) {
    this.#cluster = cluster
    this.#factory = factory
    this.#subscription = new AddressSubscription(factory, TABLE_PACE, () => this.#update())
    const make = (onChange: () => void) =>
      new DistinctStateWatch(factory.dependencies.state, readVirtualIpRanges, onChange)
    this.#virtualRanges = factory.serverWatch('virtual IP ranges', make)
  }

  /** Returns the same object until its content changes. */
  get(services: CallableServices): CallerAddresses {
    // Changed upstreams send the listener again anyway. If the change is a headless Service's new pod, an outdated table
    // could assign the pod's IP to its previous owner for a whole pause.
    if (this.#last && this.#last.services.Upstreams !== services.Upstreams) this.#subscription.table.flush()
    return this.#select(services)
  }

  end(): void {
    this.#hasEnded = true
    this.#subscription.end()
    this.#nodeSubscription?.end()
    this.#virtualRanges.end()
  }

  #select(services: CallableServices, readsNodes = false): CallerAddresses {
    const { table } = this.#subscription
    const { allows, here } = this.#factory
    const called = (services.Upstreams ?? []).filter(
      ({ Datacenter, Port, Host }) => Datacenter === here.datacenter && Port === '' && Host === '',
    )
    const denied = [...Map.groupBy(table.guarded, ({ service }) => service)]
      .flatMap(([service, own]) => (allows.serviceRead(service) && services.isDenied(service) ? own : []))
      .filter(({ cluster }) => cluster === undefined || cluster === this.#cluster)
      .flatMap(({ node, value }) => (node === undefined || allows.nodeRead(node) ? value : []))
    const hasNodePorts =
      denied.some(({ Address }) => Address === ANY_NODE) ||
      called.some(({ Kubernetes }) => Kubernetes?.some(({ NodePorts }) => NodePorts?.length))
    const names = called.map(({ Service }) => Service)
    if (!this.#hasEnded) this.#watch([...names.map(foldCase), ADDRESS_TOPICS.guarded], hasNodePorts)
    const nodes = hasNodePorts && ((!readsNodes && this.#last?.addresses.nodes) || this.#nodes())
    // Reading an ended watch would start it again.
    const virtualRanges = !this.#hasEnded && this.#virtualRanges.part.get()
    const found = {
      pods: this.#podsOf(names),
      denied,
      ...(nodes && { nodes }),
      ...(virtualRanges && { virtualRanges }),
    }
    this.#last = { services, addresses: reuseIfEqual(this.#last?.addresses, found) }
    return this.#last.addresses
  }

  #watch(topics: readonly string[], hasNodePorts: boolean): void {
    if (hasNodePorts) {
      const budget = listenerBudgetOf(this.#factory.dependencies)
      this.#nodeSubscription ??= new AddressSubscription(this.#factory, budget, () => this.#update(true))
    }
    this.#nodeSubscription?.watch(hasNodePorts ? [ADDRESS_TOPICS.nodes] : [])
    this.#subscription.watch(topics)
  }

  #update(readsNodes?: true): number {
    const before = this.#last
    const now = before && this.#select(before.services, readsNodes)
    if (!now || now === before.addresses) return 0
    this.#factory.notify()
    return countOf(now)
  }

  #podsOf(names: readonly string[]): CallerAddresses['pods'] {
    const { services, onLimit } = this.#subscription.table
    const { allows } = this.#factory
    const entries = names.flatMap((service) => {
      const { namespace = '', ports = [] } = services.get(foldCase(service)) ?? {}
      return ports.flatMap((value) => (allows.nodeRead(value.node) ? { namespace, service, value } : []))
    })
    const pods = new Map<string, ServiceAddresses['ports']>()
    for (const [name, own] of Map.groupBy(
      withinLimits(entries, ADDRESS_LIMITS.pods, onLimit),
      ({ service }) => service,
    )) {
      const shared = services.get(foldCase(name))?.ports
      pods.set(name, shared?.length === own.length ? shared : own.map(({ value }) => value))
    }
    return pods
  }

  #nodes(): readonly string[] {
    return this.#subscription.table
      .nodesOf(this.#cluster)
      .flatMap(({ node, nodeAddress }) => (this.#factory.allows.nodeRead(node) ? nodeAddress : []))
      .sort()
      .slice(0, ADDRESS_LIMITS.nodes)
  }
}
