/**
 * Maps the destination address of a denied connection to the service that a transparent proxy tried to reach. The proxy
 * itself knows only the address, because it has no upstream for a service that intentions deny.
 */
import { canonicalHost, type Defaults, foldCase } from '#base'
import { CLUSTER_SET_DOMAIN, guardedAddressesOf, parseUpstreamId } from '#mesh'
import type { ReadTx, State, StateReadResult } from '#state'
import { callableDestinationPredicate } from '../config/callable-destinations.ts'
import { currentPodSidecars, isPermissiveService } from './pod-addresses.ts'
import { findClusterSetService } from './service-imports.ts'

/** A service in one datacenter. */
export interface ServiceInDatacenter {
  readonly service: string
  readonly datacenter: string
}

type Owner = ServiceInDatacenter & { readonly isVirtual: boolean }
/** By `<address> <port>`, where port 0 stands for any port. Several services can share a pod's port. */
type Owners = ReadonlyMap<string, readonly Owner[]>

function ownersOf(tx: ReadTx, here: string, withPods: boolean): Owners {
  const owners = new Map<string, Owner[]>()
  const add = (key: string, service: string) =>
    (owners.get(key) ?? owners.set(key, []).get(key))?.push({ service, datacenter: here, isVirtual: false })
  for (const record of tx.kubernetesServices.all()) {
    // Without a virtual IP the service is not in the mesh, and no intention applies to it.
    if (tx.virtualAddresses.get(record.Service) === undefined) continue
    for (const { Address, Port } of guardedAddressesOf(record)) add(`${Address} ${Port}`, record.Service)
  }
  for (const { sidecar, ports } of withPods ? currentPodSidecars(tx) : [])
    for (const { address, port } of ports) add(`${address} ${port}`, sidecar.Proxy.DestinationServiceName)
  for (const { Service, Address, Manual } of tx.virtualAddresses.all()) {
    const { service, datacenter } = parseUpstreamId(Service, here)
    const owner = { service, datacenter, isVirtual: true }
    for (const address of [Address, ...(Manual ?? [])]) owners.set(`${canonicalHost(address)} 0`, [owner])
  }
  return owners
}

/**
 * Chooses the datacenter to report for a denied call to a ServiceImport, since the call never reached any datacenter.
 * Prefers the local datacenter if it exports the service, and otherwise the first exporting datacenter.
 */
function exporterOf(tx: ReadTx, here: string, service: string): string {
  const exporters = (findClusterSetService(tx, here, service)?.Exporters ?? []).map(({ Datacenter }) => Datacenter)
  return exporters.includes(here) ? here : (exporters[0] ?? here)
}

/**
 * Finds the service behind the destination of a denied connection.
 */
export class DeniedDestinationResolver {
  readonly #state: State
  readonly #defaultAllow: boolean
  readonly #hasMeshAddresses: boolean
  #owners: StateReadResult<Owners> | undefined
  #callable: (StateReadResult<ReadonlySet<string>> & { readonly source: string }) | undefined

  constructor(state: State, defaultAllow: boolean, defaults?: Defaults) {
    this.#hasMeshAddresses = defaults?.meshAddresses ?? false
    this.#state = state
    this.#defaultAllow = defaultAllow
  }

  /** Returns the service at an address, if intentions deny all calls from `source` to that service. */
  deniedOwner(source: string, address: string, port: number): ServiceInDatacenter | undefined {
    const here = this.#state.datacenter
    if (!this.#owners || this.#owners.watch.fired)
      this.#owners = this.#state.read((tx) => ownersOf(tx, here, this.#hasMeshAddresses))
    const ip = canonicalHost(address)
    const owners = this.#owners.value.get(`${ip} 0`) ?? this.#owners.value.get(`${ip} ${port}`) ?? []
    const [owner] = owners
    if (!owner) return undefined
    const { service, datacenter, isVirtual } = owner
    if (owners.some((each) => this.#callableBy(source).has(foldCase(each.service)))) return undefined
    return this.#state.read((tx) => {
      // With older defaults, the proxy connects in plaintext, and a permissive service accepts the connection.
      if (!this.#hasMeshAddresses && !isVirtual && isPermissiveService(tx, service)) return undefined
      return { service, datacenter: datacenter === CLUSTER_SET_DOMAIN ? exporterOf(tx, here, service) : datacenter }
    }).value
  }

  /** Keeps the last result, because it reads all intentions, and a log message has many entries of one source. */
  #callableBy(source: string): ReadonlySet<string> {
    if (this.#callable?.source !== source || this.#callable.watch.fired) {
      const question = {
        source,
        datacenter: this.#state.datacenter,
        defaultAllow: this.#defaultAllow,
        allowsRequests: true,
      }
      const result = this.#state.read((tx) => {
        const services = new Set(tx.virtualAddresses.all().map(({ Service }) => parseUpstreamId(Service, '').service))
        return new Set([...services].filter(callableDestinationPredicate(tx, question)).map(foldCase))
      })
      this.#callable = { source, ...result }
    }
    return this.#callable.value
  }
}
