/**
 * Gathers what one terminating gateway must know.
 *
 * | part | is made from |
 * | --- | --- |
 * | defaults | proxy-defaults, service-defaults |
 * | links | the config entry of the gateway |
 * | a service | its link, its config entries, intentions about it, its instances, its leaf |
 *
 * The gateway takes calls in the name of each service, with its key. It gets those alone that its token may write, as the
 * public documentation of terminating gateways asks for; the others are named as what is not done.
 */
import { trustDomainOf } from '#ca'
import {
  type GatewayService,
  type IndexedCheckServiceNodes,
  type Intention,
  type JwtProvider,
  type Mesh,
  type ServiceConfigResponse,
  type ServiceDefaults,
  type ServiceResolver,
  ServiceSpecificRequest,
} from '#codec'
import { entrySource, health, linksOf } from '#endpoints'
import {
  buildExitRuleset,
  buildExitService,
  type ExitRuleset,
  type ExitService,
  matchIntentions,
  resolveServiceConfig,
  serviceProtocol,
} from '#mesh'
import type { ReadTx, ServiceInstance, StoredRoots } from '#state'
import { providersOf } from './alike-parts.ts'
import { LeafParts } from './leaf-parts.ts'
import type { PartFactory } from './part-factory.ts'
import { DerivedPart, type FollowedPart, NamedParts, type TablePart } from './parts.ts'
import { subsetInstances } from './subset-instances.ts'

const KIND = 'terminating-gateway'

/** What config entries say of one service. */
interface Said {
  readonly protocol: string
  readonly destination: ServiceDefaults['Destination']
  readonly resolver: ServiceResolver | undefined
  readonly intentions: readonly Intention[]
  readonly jwtProviders: readonly JwtProvider[]
}

/** The parts of one terminating gateway's ruleset. */
export class ExitParts {
  readonly #factory: PartFactory
  readonly #authority: TablePart<StoredRoots | undefined>
  readonly #defaults: TablePart<ServiceConfigResponse>
  readonly #links: TablePart<readonly GatewayService[]>
  readonly #mesh: TablePart<Mesh | undefined>
  readonly #leafs: LeafParts
  /** All by the service's name. */
  readonly #said = new NamedParts<TablePart<Said>>()
  readonly #instances = new NamedParts<FollowedPart<IndexedCheckServiceNodes>>()
  readonly #services = new NamedParts<DerivedPart<ExitService>>()

  constructor(factory: PartFactory) {
    this.#factory = factory
    this.#authority = factory.table()
    this.#defaults = factory.table()
    this.#links = factory.table()
    this.#mesh = factory.table()
    this.#leafs = new LeafParts(factory)
  }

  /** @throws CA_NOT_READY while there is no authority */
  async build({ node, service: proxy }: ServiceInstance): Promise<ExitRuleset> {
    const authority = this.#authority.get([], (tx) => tx.caRoots())
    const trustDomain = trustDomainOf(authority?.ClusterID ?? '')
    const defaults = this.#defaults.get([proxy.Service], (tx) =>
      resolveServiceConfig(entrySource(tx), { service: proxy.Service, mode: '', meshGatewayMode: '', upstreams: [] }),
    )
    const links = this.#links.get([proxy.Service], (tx) =>
      linksOf(tx, proxy.Service).filter(({ GatewayKind }) => GatewayKind === KIND),
    )
    const { allows } = await this.#factory.rights()
    const own = links.filter(({ Service }) => allows.serviceWrite(Service.Name))
    const foreign = links.filter((link) => !own.includes(link))
    const names = own.map(({ Service }) => Service.Name)
    for (const parts of [this.#said, this.#instances, this.#services, this.#leafs]) parts.keepOnly(names)
    const services = await Promise.all(own.map((link) => this.#serviceOf(link, trustDomain)))
    return buildExitRuleset({
      ...{ datacenter: this.#factory.here.datacenter, trustDomain, proxy, node, defaults, services },
      mesh: this.#mesh.get([], (tx) => tx.configEntries.get('mesh', 'mesh')),
      roots: (authority?.Roots ?? []).map(({ RootCert }) => RootCert),
      unsupported: foreign.map(({ Service }) => `service "${Service.Name}": the gateway's token may not write it`),
    })
  }

  /** Follows nothing any more. */
  end(): void {
    const named = [this.#said, this.#instances, this.#services, this.#leafs]
    for (const part of [this.#authority, this.#defaults, this.#links, this.#mesh, ...named]) part.end()
  }

  async #serviceOf(link: GatewayService, trustDomain: string): Promise<ExitService> {
    const { datacenter, defaultAllow } = this.#factory.here
    const { Name } = link.Service
    const said = this.#said.of(Name, () => this.#factory.table()).get([Name], (tx) => saidOf(tx, Name))
    const args = ServiceSpecificRequest.of({ Datacenter: datacenter, ServiceName: Name })
    const [leaf, { Nodes }] = await Promise.all([
      this.#leafs.get(Name),
      this.#instances.of(Name, () => this.#factory.read(health.serviceNodes, args)).get(),
    ])
    return this.#services
      .of(Name, () => new DerivedPart())
      .get([link, trustDomain, said, leaf, Nodes], () => {
        const subsets = said.resolver?.Subsets ?? {}
        // Who asks for no subset gets the one that the resolver says.
        const wanted = [['', subsets[said.resolver?.DefaultSubset ?? '']] as const, ...Object.entries(subsets)]
        const instances = wanted.map(([subset, part]) => ({
          subset,
          onlyPassing: part?.OnlyPassing ?? false,
          nodes: part ? subsetInstances(Nodes ?? [], part.Filter) : (Nodes ?? []),
        }))
        return buildExitService({ ...said, datacenter, trustDomain, link, leaf, defaultAllow, instances })
      })
  }
}

function saidOf(tx: ReadTx, name: string): Said {
  const source = entrySource(tx)
  const intentions = matchIntentions(source, { by: 'destination', name })
  return {
    protocol: serviceProtocol(source, name),
    destination: source.get('service-defaults', name)?.Destination ?? null,
    resolver: source.get('service-resolver', name),
    intentions,
    jwtProviders: providersOf(intentions).flatMap((each) => source.get('jwt-provider', each) ?? []),
  }
}
