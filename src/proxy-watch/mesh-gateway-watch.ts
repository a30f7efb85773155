/**
 * Watches the inputs of one mesh gateway and builds its proxy config.
 *
 * Each input and what it depends on:
 * - trust domain: the CA
 * - defaults: proxy-defaults, service-defaults
 * - servers: the health of the `consul` service
 * - gateways: the federation states of all datacenters, and the local gateways that accept tunnels
 * - exports: the peerings, exported-services, service-resolvers, and the sidecars that admit no peer
 * - services and their subsets: see gateway-services.ts
 */
import { trustDomainForClusterId } from '#ca'
import {
  type DatacenterIndexedCheckServiceNodes,
  DCSpecificRequest,
  type IndexedCheckServiceNodes,
  type ServiceConfigResponse,
  ServiceSpecificRequest,
} from '#codec'
import {
  configEntrySourceForReads,
  federationState,
  health,
  listLocalMeshGateways,
  readPeerExports,
  servicesExportedTo,
} from '#endpoints'
import {
  buildMeshGatewayConfig,
  exportedGatewayTargets,
  type MeshGatewayProxyConfig,
  resolveServiceConfig,
  tunnelRoleOf,
} from '#mesh'
import type { ReadTx, ServiceInstance, StoredRoots } from '#state'
import { onePerWanAddress, readLostPrimaries, readMembers } from './datacenter-gateways.ts'
import { GatewayServicesWatch } from './gateway-services.ts'
import { PeerRelaysWatch } from './peer-relays.ts'
import { peeringStreamTargets, readPeeringStreamRoutes } from './peering-stream-routes.ts'
import type { WatchRef } from './shared-watches.ts'
import type { WatchFactory } from './watch-factory.ts'
import { DistinctStateWatch, type QueryWatch, type StateWatch, WatchMap } from './watches.ts'

/** The catalog service under which Hanse servers are registered. */
const SERVER_SERVICE = 'consul'

const readDatacenters = (tx: ReadTx, { here, allows, dependencies }: WatchFactory) => ({
  /** Includes the datacenters that have no gateway at the moment. */
  names: readMembers(dependencies.state, tx, here.datacenter),
  primary: tx.federationTrust()?.Primary ?? '',
  lost: readLostPrimaries(tx),
  peeringStreams: readPeeringStreamRoutes(tx),
  /** The only local gateways that another one dials. */
  accepting: listLocalMeshGateways(tx).filter(
    ({ Node, Service }) =>
      Node &&
      Service &&
      tunnelRoleOf(Service) === 'accept' &&
      allows.nodeRead(Node.Node) &&
      allows.serviceRead(Service.Service),
  ),
})

const readExports = (tx: ReadTx) =>
  readPeerExports(tx).map((each) => ({ ...each, names: servicesExportedTo(tx, each.peer.Name) }))

/** The watches for one mesh gateway. */
export class MeshGatewayWatch {
  readonly #factory: WatchFactory
  readonly #relays: PeerRelaysWatch
  readonly #caRoots: StateWatch<StoredRoots | undefined>
  readonly #defaults: StateWatch<ServiceConfigResponse>
  readonly #servers: QueryWatch<IndexedCheckServiceNodes>
  readonly #gateways: QueryWatch<DatacenterIndexedCheckServiceNodes>
  readonly #datacenters: DistinctStateWatch<ReturnType<typeof readDatacenters>>
  readonly #exports: DistinctStateWatch<ReturnType<typeof readExports>>
  readonly #unwatchSidecars: () => void
  /** Has one entry, for the current trust domain. */
  readonly #services = new WatchMap<WatchRef<GatewayServicesWatch>>()

  constructor(factory: WatchFactory) {
    const { datacenter: Datacenter } = factory.here
    this.#factory = factory
    this.#relays = new PeerRelaysWatch(factory)
    this.#caRoots = factory.stateWatch()
    this.#defaults = factory.stateWatch()
    this.#datacenters = new DistinctStateWatch(
      factory.dependencies.state,
      (tx) => readDatacenters(tx, factory),
      () => factory.notify(),
    )
    this.#exports = new DistinctStateWatch(factory.dependencies.state, readExports, () => factory.notify())
    this.#unwatchSidecars = factory.dependencies.sidecars.onRefusingPeersChange(() => {
      if (this.#exports.get().length > 0) factory.notify()
    })
    this.#servers = factory.read(
      health.serviceNodes,
      ServiceSpecificRequest.of({ Datacenter, ServiceName: SERVER_SERVICE }),
    )
    this.#gateways = factory.read(federationState.listMeshGateways, DCSpecificRequest.of({ Datacenter }))
  }

  /** Builds the gateway's proxy config. Throws if a catalog query fails. */
  async build({ node, service: proxy }: ServiceInstance): Promise<MeshGatewayProxyConfig> {
    const { datacenter, domain } = this.#factory.here
    const caRoots = this.#caRoots.get([], (tx) => tx.caRoots())
    const defaults = this.#defaults.get([proxy.Service], (tx) =>
      resolveServiceConfig(configEntrySourceForReads(tx), {
        service: proxy.Service,
        mode: '',
        meshGatewayMode: '',
        upstreams: [],
      }),
    )
    const { names, primary, lost, peeringStreams, accepting } = this.#datacenters.get()
    const trustDomain = caRoots ? trustDomainForClusterId(caRoots.ClusterID) : ''
    const watchServices = () =>
      this.#factory.viewWatch(
        `gateway services ${trustDomain}`,
        (shared) => new GatewayServicesWatch(shared, trustDomain),
      )
    this.#services.keepOnly([trustDomain])
    const { part } = this.#services.of(trustDomain, watchServices)
    const local = part.get()
    const refusing = this.#factory.dependencies.sidecars.refusingPeers()
    const exported = exportedGatewayTargets(
      this.#exports.get(),
      local,
      { trustDomain, datacenter },
      (target, service) => part.forPeers(target, service, refusing),
    )
    const services = exported.length === 0 ? local : [...local, ...exported]
    const relays = this.#relays.get(proxy.Address || node.Address)
    const [servers, gateways] = await Promise.all([this.#servers.get(), this.#gateways.get()])
    const published = new Map(Object.entries(gateways.DatacenterNodes ?? {}))
    const gatewaysOf = (name: string) => (name === datacenter ? accepting : onePerWanAddress(published.get(name) ?? []))
    const streams = peeringStreamTargets(peeringStreams, { trustDomain, datacenter, servers: servers.Nodes ?? [] })
    return buildMeshGatewayConfig({
      datacenter,
      domain,
      trustDomain,
      proxy,
      node,
      defaults,
      servers: servers.Nodes ?? [],
      services: streams.length === 0 ? services : [...services, ...streams],
      gateways: Object.fromEntries(names.map((name) => [name, gatewaysOf(name)])),
      relays,
      primary,
      lost,
    })
  }

  /** Stops all watches. */
  end(): void {
    this.#unwatchSidecars()
    for (const part of [
      this.#relays,
      this.#caRoots,
      this.#defaults,
      this.#datacenters,
      this.#exports,
      this.#servers,
      this.#gateways,
      this.#services,
    ])
      part.end()
  }
}
