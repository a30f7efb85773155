/**
 * Maps the destination address of a denied connection to the service that a transparent proxy tried to reach. The proxy
 * itself knows only the address, because it has no upstream for a service that intentions deny.
 */
import { canonicalHost, createCidrMatcher } from '#base'
import {
  ANY_NODE,
  CLUSTER_SET_DOMAIN,
  guardedAddressesOf,
  parseUpstreamId,
  parseVirtualNodeName,
  withVirtualIpv6,
} from '#mesh'
import type { ReadTx, State, StateReadResult } from '#state'
import { callableDestinationPredicate } from '../config/callable-destinations.ts'
import { PEERS_DATACENTER } from '../peering/import-virtual-ips.ts'
import { podSidecarsAt, redirectedPortsOf } from './pod-addresses.ts'
import { findClusterSetService } from './service-imports.ts'
import { readVirtualIpRanges } from './virtual-ip-pool.ts'

/** A service in one datacenter. */
export interface ServiceInDatacenter {
  readonly service: string
  readonly datacenter: string
}

/**
 * By `<address> <port>`, where port 0 stands for any port. A Service's addresses have the prefix `<cluster> `.
 * A ClusterIP is also listed without a port, because a Service's excluded ports have no owner.
 */
type Owners = ReadonlyMap<string, readonly ServiceInDatacenter[]>

function ownersOf(tx: ReadTx, here: string): Owners {
  const owners = new Map<string, ServiceInDatacenter[]>()
  const add = (key: string, service: string) =>
    (owners.get(key) ?? owners.set(key, []).get(key))?.push({ service, datacenter: here })
  for (const record of tx.kubernetesServices.all()) {
    // Without a virtual IP the service is not in the mesh, and no intention applies to it.
    if (tx.virtualAddresses.get(record.Service) === undefined) continue
    for (const { Address, Port } of guardedAddressesOf(record))
      add(`${record.Cluster} ${Address} ${Port}`, record.Service)
    for (const address of record.ClusterIPs ?? []) add(`${record.Cluster} ${canonicalHost(address)}`, record.Service)
  }
  for (const { Service, Address, Manual } of tx.virtualAddresses.all()) {
    const { service, datacenter } = parseUpstreamId(Service, here)
    const owner = { service, datacenter }
    for (const address of [...withVirtualIpv6(Address), ...(Manual ?? [])])
      owners.set(`${canonicalHost(address)} 0`, [owner])
  }
  return owners
}

/** Returns the services behind a pod IP, a host port or a node port. Several services can share a pod's port. */
function ownersOnNodes(
  tx: ReadTx,
  here: string,
  cluster: string,
  ip: string,
  port: number,
  known: Owners,
): readonly ServiceInDatacenter[] {
  const ofPod = podSidecarsAt(tx, ip)
  const nodes =
    ofPod.length > 0
      ? []
      : tx.nodes
          .all()
          .filter(({ Node, Address }) => Address === ip && (parseVirtualNodeName(Node)?.cluster ?? '') === cluster)
  const ofNodePort = nodes.length > 0 && known.get(`${cluster} ${ANY_NODE} ${port}`)
  if (ofNodePort) return ofNodePort
  return [...ofPod, ...nodes.flatMap(({ Node }) => tx.services.ofNode(Node))]
    .filter((sidecar) =>
      redirectedPortsOf(sidecar).some((each) => (ofPod.length > 0 ? each.port : each.hostPort?.Port) === port),
    )
    .map((sidecar) => ({ service: sidecar.Proxy.DestinationServiceName, datacenter: here }))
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
  #virtualIps: StateReadResult<ReturnType<typeof createCidrMatcher>> | undefined
  #owners: StateReadResult<Owners> | undefined

  constructor(state: State, defaultAllow: boolean) {
    this.#state = state
    this.#defaultAllow = defaultAllow
  }

  /** Returns the service at an address, if intentions deny all calls from `source` in `cluster` to that service. */
  deniedOwner(source: string, cluster: string, address: string, port: number): ServiceInDatacenter | undefined {
    const here = this.#state.datacenter
    const known = this.#known()
    return this.#state.read((tx) => {
      const owners = this.#ownersAt(tx, known, cluster, canonicalHost(address), port)
      const [owner] = owners
      // Only the peer knows its intentions.
      if (!owner || owner.datacenter === PEERS_DATACENTER) return undefined
      const { service, datacenter } = owner
      const query = { source, datacenter: here, defaultAllow: this.#defaultAllow, allowsRequests: true }
      const isCallable = callableDestinationPredicate(tx, query)
      if (owners.some((each) => isCallable(each.service))) return undefined
      return { service, datacenter: datacenter === CLUSTER_SET_DOMAIN ? exporterOf(tx, here, service) : datacenter }
    }).value
  }

  /** Whether a canonical address belongs to a mesh service or to one of its pods, or is closed as a virtual IP. */
  isMeshAddress(cluster: string, ip: string, port: number): boolean {
    const known = this.#known()
    if (known.has(`${cluster} ${ip}`) || this.#isClosedVirtualIp(ip)) return true
    return this.#state.read(
      (tx) => podSidecarsAt(tx, ip).length > 0 || this.#ownersAt(tx, known, cluster, ip, port).length > 0,
    ).value
  }

  #isClosedVirtualIp(ip: string): boolean {
    if (!this.#virtualIps || this.#virtualIps.watch.fired)
      this.#virtualIps = this.#state.read((tx) => createCidrMatcher(readVirtualIpRanges(tx)))
    return this.#virtualIps.value?.(ip) === true
  }

  #known(): Owners {
    if (!this.#owners || this.#owners.watch.fired)
      this.#owners = this.#state.read((tx) => ownersOf(tx, this.#state.datacenter))
    return this.#owners.value
  }

  #ownersAt(tx: ReadTx, known: Owners, cluster: string, ip: string, port: number): readonly ServiceInDatacenter[] {
    return (
      known.get(`${ip} 0`) ??
      known.get(`${cluster} ${ip} 0`) ??
      known.get(`${cluster} ${ip} ${port}`) ??
      ownersOnNodes(tx, this.#state.datacenter, cluster, ip, port, known)
    )
  }
}
