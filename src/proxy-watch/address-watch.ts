/**
 * Watches the address table (address-table.ts) once for each server, and rebuilds only the sidecars whose part of the
 * table has changed.
 */
import { isDeepStrictEqual } from 'node:util'
import { foldCase, type Timer } from '#base'
import type { ImplicitUpstream } from '#codec'
import type { CallerAddresses, ServiceAddresses } from '#mesh'
import { type AddressTable, readAddressTable } from './address-table.ts'
import type { ProxyWatchDependencies } from './dependencies.ts'
import type { WatchRef } from './shared-watches.ts'
import type { WatchFactory } from './watch-factory.ts'
import { Memo, StateWatch, type WatchHandle } from './watches.ts'

/** Batches registrations. A pod is registered before its Envoy starts, so callers know it before it is ready. */
const debounceMs = ({ size }: AddressTable): number => 100 + size / 10

const reused = <T>(before: T | undefined, now: T): T => (before && isDeepStrictEqual(before, now) ? before : now)

class AddressTableWatch implements WatchHandle {
  /** Each list stays the same object until its content changes. */
  current: AddressTable = { services: new Map(), size: 0, overLimit: [] }
  readonly #watch: StateWatch<AddressTable>
  readonly #dependencies: ProxyWatchDependencies
  #timer: Timer | undefined
  #isStale = true

  constructor(dependencies: ProxyWatchDependencies, onChange: () => void) {
    const { state, clock } = dependencies
    this.#dependencies = dependencies
    this.#watch = new StateWatch(state, () => {
      this.#isStale = true
      this.#timer ??= clock.after(debounceMs(this.current), () => {
        this.#timer = undefined
        this.refresh()
        onChange()
      })
    })
    this.refresh()
  }

  /** Reads pending changes now. Other sidecars are still notified at the end of the batch. */
  refresh(): void {
    if (!this.#isStale) return
    this.#isStale = false
    const { log, metrics } = this.#dependencies
    const table = this.#watch.get([], readAddressTable)
    const services = new Map<string, ServiceAddresses>()
    for (const [name, { pods, guarded }] of table.services) {
      const before = this.current.services.get(name)
      services.set(name, { pods: reused(before?.pods, pods), guarded: reused(before?.guarded, guarded) })
    }
    if (table.overLimit.length > 0) metrics?.count('hanse.catalog.limit_reached', 1, { limit: 'mesh_addresses' })
    const namespaces = table.overLimit.filter((each) => !this.current.overLimit.includes(each)).join(', ')
    if (namespaces !== '') log.warn('too many pod and Service addresses, so sidecars do not know all', { namespaces })
    this.current = { ...table, services }
  }

  end(): void {
    this.#timer?.cancel()
    this.#watch.end()
  }
}

interface Callable {
  readonly Upstreams: readonly ImplicitUpstream[]
  isDenied(service: string): boolean
}

/** The addresses that concern one group of sidecars. */
export class CallerAddressesWatch implements WatchHandle {
  readonly #table: Pick<WatchRef<AddressTableWatch>, 'part' | 'end'>
  readonly #datacenter: string
  readonly #selected = new Memo<CallerAddresses>()
  #last: { readonly services: Callable; readonly addresses: CallerAddresses } | undefined

  constructor(factory: WatchFactory) {
    this.#datacenter = factory.here.datacenter
    const onTableChange = () => {
      const last = this.#last
      if (last && this.get(last.services) !== last.addresses) factory.notify()
    }
    this.#table = factory
      .withOnChange(onTableChange)
      .serverWatch('address table', (notify) => new AddressTableWatch(factory.dependencies, notify))
  }

  /**
   * Returns the same object until its content changes.
   *
   * @param services - read with the sidecar's token. Both lists come from one query, so that a service never counts as
   *   denied just because its upstream has not arrived yet.
   */
  get(services: Callable): CallerAddresses {
    // The end of audit mode denies a service and narrows its closed ports. A stale table would close excepted ports too.
    if (!this.#last) this.#table.part.refresh()
    const addressesOf = (name: string) => this.#table.part.current.services.get(foldCase(name))
    const pods = (services.Upstreams ?? [])
      .filter(({ Datacenter, Port, Host }) => Datacenter === this.#datacenter && Port === '' && Host === '')
      .map(({ Service }) => [Service, addressesOf(Service)?.pods ?? []] as const)
      .filter(([, ports]) => ports.length > 0)
    const denied = [...this.#table.part.current.services.keys()]
      .filter(services.isDenied)
      .map((name) => addressesOf(name)?.guarded ?? [])
      .filter(({ length }) => length > 0)
    const addresses = this.#selected.get([...pods.flat(), ...denied], () => ({
      pods: new Map(pods),
      denied: denied.flat(),
    }))
    this.#last = { services, addresses }
    return addresses
  }

  end(): void {
    this.#table.end()
  }
}
