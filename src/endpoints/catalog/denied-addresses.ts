/**
 * Maps the destination address of a denied connection to the service that a transparent proxy tried to reach. The proxy
 * itself knows only the address, because it has no upstream for a service that intentions deny.
 */
import { canonicalHost } from '#base'
import { CLUSTER_SET_DOMAIN, checkIntention, clusterIpsOf, parseUpstreamId } from '#mesh'
import type { ReadTx, State, StateReadResult } from '#state'
import { configEntrySourceForReads } from '../config/entry-source.ts'
import { findClusterSetService } from './service-imports.ts'

/** A service in one datacenter. */
export interface ServiceInDatacenter {
  readonly service: string
  readonly datacenter: string
}

type Owners = ReadonlyMap<string, ServiceInDatacenter & { readonly isClusterIp: boolean }>

function ownersOf(tx: ReadTx, here: string): Owners {
  const owners = new Map<string, ServiceInDatacenter & { isClusterIp: boolean }>()
  for (const record of tx.kubernetesServices.all()) {
    // Without a virtual IP the service is not in the mesh, and no intention applies to it.
    if (tx.virtualAddresses.get(record.Service) === undefined) continue
    const owner = { service: record.Service, datacenter: here, isClusterIp: true }
    for (const address of clusterIpsOf(record)) owners.set(address, owner)
  }
  for (const { Service, Address, Manual } of tx.virtualAddresses.all()) {
    const { service, datacenter } = parseUpstreamId(Service, here)
    const owner = { service, datacenter, isClusterIp: false }
    for (const address of [Address, ...(Manual ?? [])]) owners.set(canonicalHost(address), owner)
  }
  return owners
}

/**
 * Whether a service is in permissive mTLS mode. A proxy with no upstream for a ClusterIP connects in plaintext, and a
 * permissive service accepts that connection.
 */
const isPermissive = ({ configEntries }: ReadTx, service: string): boolean =>
  (configEntries.get('service-defaults', service)?.MutualTLSMode ||
    configEntries.get('proxy-defaults', 'global')?.MutualTLSMode) === 'permissive'

/**
 * Chooses the datacenter to report for a denied call to a ServiceImport, since the call never reached any datacenter.
 * Prefers the local datacenter if it exports the service, and otherwise the first exporting datacenter.
 */
function exporterOf(tx: ReadTx, here: string, service: string): string {
  const exporters = (findClusterSetService(tx, here, service)?.Exporters ?? []).map(({ Datacenter }) => Datacenter)
  return exporters.includes(here) ? here : (exporters[0] ?? here)
}

/**
 * Finds the service behind the destination of a denied connection: a ClusterIP, virtual IP or ServiceImport address.
 */
export class DeniedDestinationResolver {
  readonly #state: State
  readonly #defaultAllow: boolean
  #owners: StateReadResult<Owners> | undefined

  constructor(state: State, defaultAllow: boolean) {
    this.#state = state
    this.#defaultAllow = defaultAllow
  }

  /** Returns the service at an address, if intentions deny all calls from `source` to that service. */
  deniedOwner(source: string, address: string): ServiceInDatacenter | undefined {
    const here = this.#state.datacenter
    if (!this.#owners || this.#owners.watch.fired) this.#owners = this.#state.read((tx) => ownersOf(tx, here))
    const owner = this.#owners.value.get(canonicalHost(address))
    if (!owner) return undefined
    const { service, datacenter, isClusterIp } = owner
    const question = { source, datacenter: here, defaultAllow: this.#defaultAllow, allowsRequests: true }
    return this.#state.read((tx) => {
      if (checkIntention(configEntrySourceForReads(tx), { ...question, destination: service }).allowed) return undefined
      if (isClusterIp && isPermissive(tx, service)) return undefined
      return { service, datacenter: datacenter === CLUSTER_SET_DOMAIN ? exporterOf(tx, here, service) : datacenter }
    }).value
  }
}
