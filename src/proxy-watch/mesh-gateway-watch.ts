/**
 * Watches the inputs of one mesh gateway and builds its proxy config.
 *
 * Each input and what it depends on:
 * - trust domain: the CA
 * - defaults: proxy-defaults, service-defaults
 * - servers: the health of the `consul` service
 * - gateways: the federation states of all datacenters
 * - each service and its subsets: the health of its sidecars, native instances and terminating gateways; its resolver;
 *   the trust domain
 */
import { foldCase } from '#base'
import { trustDomainForClusterId } from '#ca'
import {
  type CheckServiceNode,
  type DatacenterIndexedCheckServiceNodes,
  DCSpecificRequest,
  type GatewayService as GatewayLink,
  type IndexedCheckServiceNodes,
  type IndexedNodesWithGateways,
  type ServiceConfigResponse,
  ServiceDumpRequest,
  type ServiceResolver,
  ServiceSpecificRequest,
} from '#codec'
import { configEntrySourceForReads, federationState, health, internal, listGatewayLinks } from '#endpoints'
import {
  buildMeshGatewayConfig,
  buildMeshGatewayService,
  filterToUniqueValidSnis,
  type MeshGatewayProxyConfig,
  type MeshGatewayServiceInputs,
  type MeshGatewayServiceTarget,
  namedPorts,
  podHostName,
  resolveServiceConfig,
} from '#mesh'
import type { ServiceInstance, StoredRoots } from '#state'
import { RetainedSubsets, type Subsets } from './retained-subsets.ts'
import { filterInstancesBySubset } from './subset-instances.ts'
import type { WatchFactory } from './watch-factory.ts'
import { Memo, type QueryWatch, type StateWatch, WatchMap } from './watches.ts'

/** The catalog service under which Hanse servers are registered. */
const SERVER_SERVICE = 'consul'
const TERMINATING_GATEWAY = 'terminating-gateway'

/** The watches for one mesh gateway. */
export class MeshGatewayWatch {
  readonly #factory: WatchFactory
  readonly #caRoots: StateWatch<StoredRoots | undefined>
  readonly #defaults: StateWatch<ServiceConfigResponse>
  readonly #resolvers: StateWatch<readonly ServiceResolver[]>
  readonly #servers: QueryWatch<IndexedCheckServiceNodes>
  readonly #sidecars: QueryWatch<IndexedNodesWithGateways>
  /** Connect-native instances, which accept mesh connections without a sidecar. */
  readonly #natives: QueryWatch<IndexedNodesWithGateways>
  /** The watch on the terminating gateways. The services that are linked to those gateways are in `#links`. */
  readonly #terminatingGateways: QueryWatch<IndexedNodesWithGateways>
  readonly #links: StateWatch<readonly GatewayLink[]>
  readonly #gateways: QueryWatch<DatacenterIndexedCheckServiceNodes>
  /** The names of all datacenters. `#gateways` omits those that have no gateway at the moment. */
  readonly #datacenters: StateWatch<readonly string[]>
  readonly #subsets = new WatchMap<RetainedSubsets>()
  /** The memoized config of each service, keyed by service name. */
  readonly #services = new WatchMap<Memo<readonly MeshGatewayServiceTarget[]>>()

  constructor(factory: WatchFactory) {
    const { datacenter: Datacenter } = factory.here
    this.#factory = factory
    this.#caRoots = factory.stateWatch()
    this.#defaults = factory.stateWatch()
    this.#resolvers = factory.stateWatch()
    this.#datacenters = factory.stateWatch()
    this.#links = factory.stateWatch()
    this.#servers = factory.read(
      health.serviceNodes,
      ServiceSpecificRequest.of({ Datacenter, ServiceName: SERVER_SERVICE }),
    )
    const instances = (ServiceKind: string, Filter = '') =>
      factory.read(
        internal.serviceDump,
        ServiceDumpRequest.of({ Datacenter, ServiceKind, UseServiceKind: true, Filter }),
      )
    this.#sidecars = instances('connect-proxy')
    this.#natives = instances('', 'Service.Connect.Native == true')
    this.#terminatingGateways = instances(TERMINATING_GATEWAY)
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
    const resolvers = this.#resolvers.get([], (tx) => tx.configEntries.ofKind('service-resolver'))
    const links = this.#links.get([], (tx) =>
      tx.configEntries
        .ofKind(TERMINATING_GATEWAY)
        .flatMap(({ Name }) => listGatewayLinks(tx, Name).filter(isTerminatingLink)),
    )
    const datacenters = this.#datacenters.get([], (tx) => tx.federationStates.all().map(({ Datacenter }) => Datacenter))
    const [servers, sidecars, natives, terminatingGateways, gateways] = await Promise.all([
      this.#servers.get(),
      this.#sidecars.get(),
      this.#natives.get(),
      this.#terminatingGateways.get(),
      this.#gateways.get(),
    ])
    const called = [
      ...[...(sidecars.Nodes ?? []), ...(natives.Nodes ?? [])].map((instance) => ({
        service: destinationOf(instance),
        instance,
      })),
      ...linkedInstances(terminatingGateways.Nodes ?? [], links),
    ]
    const trustDomain = caRoots ? trustDomainForClusterId(caRoots.ClusterID) : ''
    return buildMeshGatewayConfig({
      datacenter,
      domain,
      trustDomain,
      proxy,
      node,
      defaults,
      servers: servers.Nodes ?? [],
      services: this.#servicesOf(called, resolvers, trustDomain),
      gateways: { ...Object.fromEntries(datacenters.map((name) => [name, null])), ...gateways.DatacenterNodes },
    })
  }

  /** Stops all watches. */
  end(): void {
    const catalog = [this.#servers, this.#sidecars, this.#natives, this.#terminatingGateways, this.#gateways]
    const tables = [this.#caRoots, this.#defaults, this.#resolvers, this.#links, this.#datacenters]
    for (const part of [...tables, ...catalog, this.#services, this.#subsets]) part.end()
  }

  /** Returns every service that is reachable in the mesh, each followed by the service's subsets. */
  #servicesOf(
    inMesh: readonly MeshInstance[],
    resolvers: readonly ServiceResolver[],
    trustDomain: string,
  ): readonly MeshGatewayServiceTarget[] {
    // Service names are case-insensitive, as in the catalog and in SNI.
    const spellings = new Map(inMesh.toReversed().map(({ service }) => [foldCase(service), service]))
    const byService = Map.groupBy(inMesh, ({ service }) => spellings.get(foldCase(service)) ?? service)
    byService.delete('')
    const resolverOf = new Map(resolvers.map((resolver) => [resolver.Name.toLowerCase(), resolver]))
    this.#services.keepOnly(byService.keys())
    this.#subsets.keepOnly(byService.keys())
    const targets = [...byService].flatMap(([service, called]) => {
      const instances = called.map(({ instance }) => instance)
      const resolver = resolverOf.get(service.toLowerCase())
      const subsets = this.#subsets
        .of(service, () => new RetainedSubsets(this.#factory))
        .get(resolver, (subset) => spellings.has(foldCase(`${subset}.${service}`)))
      const records = instances.flatMap(({ Node, Service, Checks }) => [Node, Service, ...(Checks ?? [])])
      const of = { datacenter: this.#factory.here.datacenter, trustDomain, service }
      return this.#services
        .of(service, () => new Memo())
        .get([trustDomain, resolver, subsets, ...records], () =>
          withSubsets(of, instances, subsets, resolver?.DefaultSubset),
        )
        .map((target) => ({ SNI: target.SNI, service, target }))
    })
    return filterToUniqueValidSnis(targets, ({ service }) => service).map(({ target }) => target)
  }
}

/** An instance that accepts mesh connections for a service. */
interface MeshInstance {
  readonly service: string
  readonly instance: CheckServiceNode
}

const destinationOf = ({ Service }: CheckServiceNode): string =>
  Service?.Connect.Native ? Service.Service : (Service?.Proxy.DestinationServiceName ?? '')

const isTerminatingLink = ({ GatewayKind }: GatewayLink): boolean => GatewayKind === TERMINATING_GATEWAY

function linkedInstances(
  terminatingGateways: readonly CheckServiceNode[],
  links: readonly GatewayLink[],
): readonly MeshInstance[] {
  const byName = Map.groupBy(terminatingGateways, ({ Service }) => Service?.Service ?? '')
  return links.flatMap(({ Gateway, Service }) =>
    (byName.get(Gateway.Name) ?? []).map((instance) => ({ service: Service.Name, instance })),
  )
}

/** Returns SNI targets for the service, each subset and each pod, on the default port and on every named port. */
function withSubsets(
  of: Pick<MeshGatewayServiceInputs, 'datacenter' | 'trustDomain' | 'service'>,
  instances: readonly CheckServiceNode[],
  all: Subsets,
  defaultSubset = '',
): readonly MeshGatewayServiceTarget[] {
  // A request without a subset gets the resolver's default subset.
  const wanted = [['', all[defaultSubset]] as const, ...Object.entries(all)]
  const subsets = wanted.map(([subset, definition]) => ({
    ...{ ...of, subset, host: '', onlyPassing: definition?.OnlyPassing ?? false },
    instances: definition ? filterInstancesBySubset(instances, definition.Filter) : instances,
  }))
  const everything = { ...of, subset: '', host: '', onlyPassing: false, instances }
  const pods = [...Map.groupBy(instances, podHostName)]
    .filter(([host]) => host !== '')
    .map(([host, own]) => ({ ...everything, host, instances: own }))
  const ports = [...new Set(instances.flatMap(({ Service }) => namedPorts(Service).map(({ Name }) => Name)))].sort()
  // A named port without a subset reaches all instances. A caller that wants the default subset includes the subset's
  // name in the SNI.
  const named = [everything, ...subsets.slice(1), ...pods].flatMap((each) => ports.map((port) => ({ ...each, port })))
  return [...[...subsets, ...pods].map((each) => ({ ...each, port: '' })), ...named].map(buildMeshGatewayService)
}
