/**
 * Watches the instances of one target in this datacenter, for all proxies of a Kubernetes cluster that may read the same
 * services and nodes.
 */

import { errorMessageOf } from '#base'
import type { CheckServiceNode, DiscoveryTarget } from '#codec'
import { applyFilterExpression, checkServiceNodeFilterFields, listMeshCapableInstances } from '#endpoints'
import type { ReadTx } from '#state'
import { withOwnHostNames } from './host-names.ts'
import { withoutPortConflicts } from './port-conflicts.ts'
import type { WatchFactory } from './watch-factory.ts'
import type { StateWatch, WatchHandle } from './watches.ts'

type Instances = readonly CheckServiceNode[]

/** Gives the result of `Health.ServiceNodes` with `Connect`, without a token or a blocking query. */
export class LocalInstancesWatch implements WatchHandle {
  /** Names the clusters whose pods the last get() left out. */
  warnings: readonly string[] = []
  /** Whether ACLs may have hidden instances from the last get(). */
  isFiltered = false
  readonly #cluster: string
  readonly #factory: WatchFactory
  readonly #target: DiscoveryTarget
  readonly #watch: StateWatch<Instances | undefined>
  #last: Instances | undefined

  constructor(factory: WatchFactory, target: DiscoveryTarget, cluster: string) {
    this.#cluster = cluster
    this.#factory = factory
    this.#target = target
    this.#watch = factory.stateWatch()
  }

  /** Returns undefined if the subset's filter has never worked. */
  get(): Instances | undefined {
    this.#last = this.#watch.get([], (tx) => this.#read(tx))
    return this.#last
  }

  end(): void {
    this.#watch.end()
  }

  #read(tx: ReadTx): Instances | undefined {
    const { Service: service, Subset } = this.#target
    const { allows, dependencies, readsEverything } = this.#factory
    this.isFiltered = !allows.serviceRead(service)
    if (this.isFiltered) return []
    const registered = listMeshCapableInstances(tx, service)
    const { instances: all, conflicts } = withoutPortConflicts(tx, service, this.#cluster, registered)
    this.warnings = conflicts.map((name) => {
      const cluster = name === '' ? "the servers' cluster" : `cluster "${name}"`
      return `upstream "${service}": the pods in ${cluster} are not used: its Service has another main port or protocol`
    })
    const isVisible = ({ Node, Service }: CheckServiceNode) =>
      allows.nodeRead(Node?.Node ?? '') && allows.serviceRead(Service?.Service ?? '')
    const visible = readsEverything ? all : all.filter(isVisible)
    this.isFiltered = visible.length < all.length
    try {
      const selected = applyFilterExpression(visible, Subset.Filter, checkServiceNodeFilterFields)
      return withOwnHostNames(tx, service, this.#cluster, selected)
    } catch (error) {
      dependencies.log.debug('failed to filter the instances of a subset', { service, error: errorMessageOf(error) })
      return this.#last
    }
  }
}
