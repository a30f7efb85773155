/**
 * Watches the services that mesh gateways route to, for all gateways that may read the same services and nodes. A change
 * of an instance, a check or a resolver builds only its own service again.
 */

import { countRecomputation, foldCase, ObjectIdentityMemo } from '#base'
import type { CheckServiceNode, NodeService, ServiceResolver } from '#codec'
import { admitsPeers, configEntrySourceForReads, listGatewayLinks, MeshInstanceNames } from '#endpoints'
import {
  buildMeshGatewayService,
  filterForUnsplitCalls,
  filterToUniqueValidSnis,
  type MeshGatewayServiceInputs,
  type MeshGatewayServiceTarget,
  namedPorts,
  podHostName,
  slowStartOf,
  targetWithout,
} from '#mesh'
import type { ReadTx } from '#state'
import { withOwnHostNames } from './host-names.ts'
import { withoutPortConflicts } from './port-conflicts.ts'
import { RetainedSubsets, type Subsets } from './retained-subsets.ts'
import { filterInstancesBySubset } from './subset-instances.ts'
import type { WatchFactory } from './watch-factory.ts'
import { DistinctStateWatch, reuseIfEqual, type StateWatch, type WatchHandle } from './watches.ts'

const TERMINATING_GATEWAY = 'terminating-gateway'
const NO_LINKS: readonly Link[] = []

/** A service behind a terminating gateway. */
interface Link {
  readonly service: string
  readonly gateway: string
}

interface Inputs {
  /** The name as the first instance spells it. */
  readonly service: string
  readonly instances: readonly CheckServiceNode[]
  /** The instances with the host names that other datacenters can call. */
  readonly hosts: readonly CheckServiceNode[]
  readonly resolver: ServiceResolver | undefined
  readonly unsplitFilter: string
}

interface Entry {
  readonly inputs: StateWatch<Inputs>
  readonly subsets: RetainedSubsets
  position: string
  instances: readonly CheckServiceNode[]
  targets: readonly MeshGatewayServiceTarget[]
}

function destinationOf(instance: NodeService | null): string {
  if (instance?.Kind === 'connect-proxy') return instance.Proxy.DestinationServiceName
  return instance?.Kind === '' && instance.Connect.Native ? instance.Service : ''
}

const rankOf = ({ Service }: CheckServiceNode): number =>
  ['connect-proxy', '', TERMINATING_GATEWAY].indexOf(Service?.Kind ?? '')

/** Sorts services as the catalog sorts their first instances, so that every release gives a config the same hash. */
const positionOf = (first: CheckServiceNode | undefined): string =>
  first && rankOf(first) < 2 ? `${rankOf(first)} ${foldCase(first.Node?.Node ?? '')}/${first.Service?.ID}` : 'linked'

function readLinks(tx: ReadTx): ReadonlyMap<string, readonly Link[]> {
  const links = tx.federationEntries
    .ofKind(TERMINATING_GATEWAY)
    .flatMap(({ Name }) => listGatewayLinks(tx, Name))
    .filter(({ GatewayKind, Service }) => GatewayKind === TERMINATING_GATEWAY && Service.Name !== '')
    .map(({ Gateway, Service }) => ({ service: Service.Name, gateway: Gateway.Name }))
  return Map.groupBy(links, ({ service }) => foldCase(service))
}

/** The targets of every service in the mesh. */
export class GatewayServicesWatch implements WatchHandle {
  readonly #factory: WatchFactory
  readonly #trustDomain: string
  readonly #names: MeshInstanceNames
  readonly #linksWatch: DistinctStateWatch<ReadonlyMap<string, readonly Link[]>>
  /** By case-folded name, because names are case-insensitive in the catalog and in SNI. */
  readonly #entries = new Map<string, Entry>()
  readonly #stale: Set<string>
  readonly #forPeers = new ObjectIdentityMemo<MeshGatewayServiceTarget>()
  #links: ReadonlyMap<string, readonly Link[]> = new Map()
  #targets: readonly MeshGatewayServiceTarget[] | undefined

  constructor(factory: WatchFactory, trustDomain: string) {
    const { state } = factory.dependencies
    this.#factory = factory
    this.#trustDomain = trustDomain
    this.#names = new MeshInstanceNames(
      state,
      (each) => foldCase(destinationOf(each)),
      (name) => this.#touch(name),
    )
    this.#linksWatch = new DistinctStateWatch(state, readLinks, () => factory.notify())
    this.#stale = new Set(this.#names.counts.keys())
  }

  /** Returns the targets. Each stays the same object until its content changes. */
  get(): readonly MeshGatewayServiceTarget[] {
    const links = this.#linksWatch.get()
    if (links !== this.#links) {
      for (const name of [...this.#links.keys(), ...links.keys()]) this.#stale.add(name)
      this.#links = links
      this.#targets = undefined
    }
    const replaced = new Map<MeshGatewayServiceTarget, MeshGatewayServiceTarget>()
    for (const name of this.#stale) {
      const [before = [], after] = [this.#entries.get(name)?.targets, this.#build(name)]
      if (before.length !== after.length || before.some(({ SNI }, at) => SNI !== after[at]!.SNI)) {
        this.#targets = undefined
        // `v1.wiki` takes the SNI of the removed subset `v1` of `wiki`.
        this.#stale.add(name.slice(name.indexOf('.') + 1))
      } else for (const [at, target] of before.entries()) if (target !== after[at]) replaced.set(target, after[at]!)
    }
    this.#stale.clear()
    if (this.#targets && replaced.size > 0)
      this.#targets = Object.freeze(this.#targets.map((each) => replaced.get(each) ?? each))
    this.#targets ??= Object.freeze(this.#assemble())
    return this.#targets
  }

  /** Restricts one of a service's targets to the instances that admit peers. */
  forPeers(target: MeshGatewayServiceTarget, service: string, refusing: ReadonlySet<string>): MeshGatewayServiceTarget {
    const instances = this.#entries.get(foldCase(service))?.instances
    if (!instances) return target
    const closed = () => instances.filter((instance) => !admitsPeers(instance, refusing))
    return this.#forPeers.get([target, instances, refusing], () => targetWithout(target, closed()))
  }

  end(): void {
    this.#names.end()
    this.#linksWatch.end()
    for (const name of this.#entries.keys()) this.#remove(name)
  }

  #touch(name: string): void {
    this.#stale.add(name)
    this.#factory.notify()
  }

  #exists(name: string): boolean {
    return this.#names.counts.has(name) || this.#links.has(name)
  }

  #remove(name: string): void {
    const entry = this.#entries.get(name)
    entry?.inputs.end()
    entry?.subsets.end()
    this.#entries.delete(name)
  }

  #add(name: string): Entry {
    const factory = this.#factory.withOnChange(() => this.#touch(name))
    const entry = {
      inputs: factory.stateWatch<Inputs>(),
      subsets: new RetainedSubsets(factory),
      position: '',
      instances: [],
      targets: [],
    }
    this.#entries.set(name, entry)
    return entry
  }

  #build(name: string): readonly MeshGatewayServiceTarget[] {
    if (!this.#exists(name)) {
      this.#remove(name)
      return []
    }
    const { dependencies, here } = this.#factory
    countRecomputation(dependencies.metrics, 'gateway_service')
    const entry = this.#entries.get(name) ?? this.#add(name)
    const links = this.#links.get(name) ?? NO_LINKS
    const inputs = entry.inputs.get([links], (tx) => this.#read(tx, name, links))
    const { service, instances, resolver } = inputs
    const subsets = entry.subsets.get(resolver, (subset) => this.#exists(foldCase(`${subset}.${name}`)))
    const of = {
      datacenter: here.datacenter,
      trustDomain: this.#trustDomain,
      service,
      slowStart: slowStartOf(resolver?.LoadBalancer),
    }
    const targets = instances.length > 0 ? withSubsets(of, inputs, subsets) : []
    if (entry.position !== positionOf(instances[0])) this.#targets = undefined
    entry.position = positionOf(instances[0])
    entry.instances = instances
    entry.targets = targets.map((target, at) => reuseIfEqual(entry.targets[at], target))
    return entry.targets
  }

  #read(tx: ReadTx, name: string, links: readonly Link[]): Inputs {
    const { allows } = this.#factory
    // Other datacenters know the ports that a caller without a cluster sees.
    const { instances } = withoutPortConflicts(tx, name, '', tx.instances(name, { connect: true }))
    const own = instances
      .toSorted((a, b) => rankOf(a) - rankOf(b))
      .map((instance) => ({ service: destinationOf(instance.Service), instance }))
    const linked = links.flatMap(({ service, gateway }) =>
      tx
        .instances(gateway)
        .filter(({ Service }) => Service?.Kind === TERMINATING_GATEWAY && Service.Service === gateway)
        .map((instance) => ({ service, instance })),
    )
    const visible = [...own, ...linked].filter(
      ({ service, instance: { Node, Service } }) =>
        service !== '' && allows.nodeRead(Node?.Node ?? '') && allows.serviceRead(Service?.Service ?? ''),
    )
    const usable = visible.map(({ instance }) => instance)
    const entries = configEntrySourceForReads(tx)
    return {
      service: visible[0]?.service ?? name,
      instances: usable,
      hosts: withOwnHostNames(tx, name, '', usable),
      resolver: entries.get('service-resolver', name),
      unsplitFilter: filterForUnsplitCalls(entries, name),
    }
  }

  #assemble(): readonly MeshGatewayServiceTarget[] {
    const all = [...new Set([...this.#links.keys(), ...this.#entries.keys()])]
      .map((service) => ({ service, entry: this.#entries.get(service)! }))
      .sort(({ entry: a }, { entry: b }) => Number(a.position > b.position) - Number(a.position < b.position))
      .flatMap(({ service, entry }) => entry.targets.map((target) => ({ SNI: target.SNI, service, target })))
    return filterToUniqueValidSnis(all, ({ service }) => service).map(({ target }) => target)
  }
}

/** Returns SNI targets for the service, each subset and each pod, on the default port and on every named port. */
function withSubsets(
  of: Pick<MeshGatewayServiceInputs, 'datacenter' | 'trustDomain' | 'service' | 'slowStart'>,
  { instances, hosts, resolver, unsplitFilter }: Inputs,
  all: Subsets,
): readonly MeshGatewayServiceTarget[] {
  const unsplit = filterInstancesBySubset(instances, unsplitFilter)
  // A request without a subset gets the resolver's default subset.
  const wanted = [['', all[resolver?.DefaultSubset ?? '']] as const, ...Object.entries(all)]
  const subsets = wanted.map(([subset, definition]) => ({
    ...{ ...of, subset, host: '', onlyPassing: definition?.OnlyPassing ?? false },
    instances: definition ? filterInstancesBySubset(instances, definition.Filter) : unsplit,
  }))
  const everything = { ...of, subset: '', host: '', onlyPassing: false, instances: unsplit }
  const pods = [...Map.groupBy(hosts, podHostName)]
    .filter(([host]) => host !== '')
    .map(([host, own]) => ({ ...everything, host, instances: own }))
  const ports = [...new Set(instances.flatMap(({ Service }) => namedPorts(Service).map(({ Name }) => Name)))].sort()
  // A named port has no default subset. A caller that wants it includes the subset's name in the SNI.
  const named = [everything, ...subsets.slice(1), ...pods].flatMap((each) => ports.map((port) => ({ ...each, port })))
  return [...[...subsets, ...pods].map((each) => ({ ...each, port: '' })), ...named].map(buildMeshGatewayService)
}
