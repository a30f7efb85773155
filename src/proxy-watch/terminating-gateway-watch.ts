/**
 * Watches the inputs of one terminating gateway and builds its proxy config.
 *
 * Each input and what it depends on:
 * - defaults: proxy-defaults, service-defaults
 * - links: the gateway's config entry
 * - each linked service: its link, config entries, intentions, instances and leaf certificate
 *
 * The gateway terminates mTLS for each service with that service's private key. The config therefore includes only the
 * services on which the gateway's token has `service:write`, as the public documentation of terminating gateways
 * requires. The other services are listed in `Unsupported`.
 */
import { foldCase } from '#base'
import { trustDomainForClusterId } from '#ca'
import {
  type GatewayService,
  type IndexedCheckServiceNodes,
  type Intention,
  type JwtProvider,
  type MeshConfigEntry,
  type ServiceConfigResponse,
  type ServiceDefaults,
  type ServiceResolver,
  ServiceSpecificRequest,
} from '#codec'
import { configEntrySourceForReads, health, listGatewayLinks } from '#endpoints'
import {
  buildLinkedService,
  buildTerminatingGatewayConfig,
  destinationNamespaceOf,
  findServiceGuard,
  findSkippedGatewayExtension,
  isOutsideMesh,
  type LinkedServiceConfig,
  matchIntentions,
  resolveServiceConfig,
  serviceProtocol,
  type TerminatingGatewayConfig,
} from '#mesh'
import type { ReadTx, ServiceInstance, StoredRoots } from '#state'
import { LeafCertWatch } from './leaf-watch.ts'
import { ResolvedHostsWatch } from './resolved-hosts.ts'
import { RetainedSubsets } from './retained-subsets.ts'
import { jwtProviderNames } from './shared-sidecar-inputs.ts'
import { filterInstancesBySubset } from './subset-instances.ts'
import type { WatchFactory } from './watch-factory.ts'
import { Memo, type QueryWatch, type StateWatch, WatchMap } from './watches.ts'

const KIND = 'terminating-gateway'

/** The settings of one linked service from config entries. */
interface LinkedServiceSettings {
  readonly protocol: string
  /** The name of a required extension of the service. */
  readonly guard: string | undefined
  readonly destination: ServiceDefaults['Destination']
  readonly confinedTo: string
  readonly resolver: ServiceResolver | undefined
  readonly intentions: readonly Intention[]
  readonly jwtProviders: readonly JwtProvider[]
}

/** The watches for one terminating gateway. */
export class TerminatingGatewayWatch {
  readonly #factory: WatchFactory
  readonly #caRoots: StateWatch<StoredRoots | undefined>
  readonly #defaults: StateWatch<ServiceConfigResponse>
  readonly #links: StateWatch<readonly GatewayService[]>
  readonly #mesh: StateWatch<MeshConfigEntry | undefined>
  readonly #skipped: StateWatch<string | undefined>
  readonly #leafs: LeafCertWatch
  /** The following maps are keyed by service name. */
  readonly #settings = new WatchMap<StateWatch<LinkedServiceSettings>>()
  readonly #instances = new WatchMap<QueryWatch<IndexedCheckServiceNodes>>()
  readonly #subsets = new WatchMap<RetainedSubsets>()
  readonly #hosts = new WatchMap<ResolvedHostsWatch>()
  readonly #services = new WatchMap<Memo<LinkedServiceConfig>>()

  constructor(factory: WatchFactory) {
    this.#factory = factory
    this.#caRoots = factory.urgent().stateWatch()
    this.#defaults = factory.stateWatch()
    this.#links = factory.stateWatch()
    this.#mesh = factory.stateWatch()
    this.#skipped = factory.urgent().stateWatch()
    this.#leafs = new LeafCertWatch(factory)
  }

  /** Builds the gateway's proxy config. Throws CA_NOT_READY until the CA is initialized */
  async build({ node, service: proxy }: ServiceInstance): Promise<TerminatingGatewayConfig> {
    const caRoots = this.#caRoots.get([], (tx) => tx.caRoots())
    const trustDomain = trustDomainForClusterId(caRoots?.ClusterID ?? '')
    const defaults = this.#defaults.get([proxy.Service], (tx) =>
      resolveServiceConfig(configEntrySourceForReads(tx), {
        service: proxy.Service,
        mode: '',
        meshGatewayMode: '',
        upstreams: [],
      }),
    )
    const links = this.#links.get([proxy.Service], (tx) =>
      listGatewayLinks(tx, proxy.Service).filter(({ GatewayKind }) => GatewayKind === KIND),
    )
    const { allows } = await this.#factory.permissions()
    const authorized = links.filter(({ Service }) => allows.serviceWrite(Service.Name))
    const unauthorized = links.filter((link) => !authorized.includes(link))
    const names = authorized.map(({ Service }) => Service.Name)
    for (const parts of [this.#settings, this.#instances, this.#subsets, this.#hosts, this.#services, this.#leafs])
      parts.keepOnly(names)
    const skipped = this.#skipped.get([proxy], (tx) =>
      findSkippedGatewayExtension(configEntrySourceForReads(tx), proxy),
    )
    const services = await Promise.all(
      authorized.map((link) => this.#serviceOf(link, trustDomain, names, skipped !== undefined)),
    )
    return buildTerminatingGatewayConfig({
      ...{ datacenter: this.#factory.here.datacenter, trustDomain, proxy, node, defaults, services },
      mesh: this.#mesh.get([], (tx) => tx.federationEntries.get('mesh', 'mesh')),
      roots: (caRoots?.Roots ?? []).map(({ RootCert }) => RootCert),
      unsupported: [
        ...unauthorized.map(
          ({ Service }) => `service "${Service.Name}": the gateway's token lacks service:write on it`,
        ),
        ...(skipped ? [skipped] : []),
      ],
    })
  }

  /** Stops all watches. */
  end(): void {
    const named = [this.#settings, this.#instances, this.#subsets, this.#hosts, this.#services, this.#leafs]
    for (const part of [this.#caRoots, this.#defaults, this.#links, this.#mesh, this.#skipped, ...named]) part.end()
  }

  async #serviceOf(
    link: GatewayService,
    trustDomain: string,
    linked: readonly string[],
    isClosed: boolean,
  ): Promise<LinkedServiceConfig> {
    const { datacenter, defaultAllow } = this.#factory.here
    const { Name } = link.Service
    const settings = this.#settings
      .of(Name, () => this.#factory.urgent().stateWatch())
      .get([Name], (tx) => readSettings(tx, Name))
    const subsets = this.#subsets
      .of(Name, () => new RetainedSubsets(this.#factory))
      .get(settings.resolver, (subset) => linked.some((other) => foldCase(other) === foldCase(`${subset}.${Name}`)))
    const args = ServiceSpecificRequest.of({ Datacenter: datacenter, ServiceName: Name })
    const { destination, protocol, confinedTo } = settings
    const [leaf, { Nodes }, resolved] = await Promise.all([
      this.#leafs.get(Name),
      this.#instances.of(Name, () => this.#factory.read(health.serviceNodes, args)).get(),
      this.#hosts.of(Name, () => new ResolvedHostsWatch(this.#factory)).get(destination, protocol, confinedTo),
    ])
    return this.#services
      .of(Name, () => new Memo())
      .get([link, trustDomain, settings, subsets, leaf, Nodes, resolved, isClosed], () => {
        const callable = (Nodes ?? []).filter(({ Service }) => !isOutsideMesh(Service))
        // A request without a subset gets the resolver's default subset.
        const wanted = [['', subsets[settings.resolver?.DefaultSubset ?? '']] as const, ...Object.entries(subsets)]
        const instances = wanted.map(([subset, part]) => ({
          subset,
          onlyPassing: part?.OnlyPassing ?? false,
          nodes: part ? filterInstancesBySubset(callable, part.Filter) : callable,
        }))
        return buildLinkedService({
          ...{ ...settings, datacenter, trustDomain, link, leaf, defaultAllow, instances, resolved },
          isConfined: confinedTo !== '',
          isClosed,
        })
      })
  }
}

function readSettings(tx: ReadTx, name: string): LinkedServiceSettings {
  const source = configEntrySourceForReads(tx)
  const intentions = matchIntentions(source, { by: 'destination', name })
  return {
    protocol: serviceProtocol(source, name),
    guard: findServiceGuard(source.get('service-defaults', name))?.Name,
    destination: source.get('service-defaults', name)?.Destination ?? null,
    confinedTo: destinationNamespaceOf(source.get('service-defaults', name)),
    resolver: source.get('service-resolver', name),
    intentions,
    jwtProviders: jwtProviderNames(intentions).flatMap((each) => source.get('jwt-provider', each) ?? []),
  }
}
