/**
 * Gathers what sidecars have in common that are registered alike, as those of all instances of a service are: everything but what is
 * about the one sidecar.
 *
 * | part | is made from |
 * | --- | --- |
 * | defaults | the registration; proxy-defaults, service-defaults |
 * | questions about upstreams | the registration, defaults, trust domain |
 * | what may be called unnamed | see transparent-parts.ts |
 * | upstreams | the questions; see upstream-parts.ts |
 * | intentions | those about the service; the issuers of tokens that they name |
 * | mesh | the config entry of this name |
 * | leaf, authority | this server's certificates |
 */
import { trustDomainOf } from '#ca'
import {
  ConnectProxyConfig,
  type Intention,
  type JwtProvider,
  type Mesh,
  NodeService,
  PeeredServiceName,
  type ServiceConfigResponse,
  ServiceName,
} from '#codec'
import { entrySource } from '#endpoints'
import {
  type BuiltUpstream,
  matchIntentions,
  type RulesetLeaf,
  resolveServiceConfig,
  type TransparentInputs,
  transparentPlaces,
  type UpstreamQuestion,
  upstreamQuestions,
} from '#mesh'
import type { StoredRoots } from '#state'
import { Building } from './building.ts'
import type { PartUse } from './common-parts.ts'
import { LeafParts } from './leaf-parts.ts'
import type { PartFactory } from './part-factory.ts'
import { DerivedPart, type Endable, type TablePart } from './parts.ts'
import { TransparentParts } from './transparent-parts.ts'
import { UpstreamParts } from './upstream-parts.ts'

/** The names of those whose tokens intentions ask for, each once. */
export function providersOf(intentions: readonly Intention[]): readonly string[] {
  const requirements = intentions.flatMap(({ JWT, Permissions }) => [
    JWT,
    ...(Permissions ?? []).map((each) => each?.JWT),
  ])
  return [...new Set(requirements.flatMap((each) => each?.Providers ?? []).flatMap((each) => each?.Name ?? []))]
}

/** What stays the same object while nothing changes but the endpoints of upstreams. */
interface Said {
  readonly authority: StoredRoots | undefined
  readonly trustDomain: string
  readonly defaults: ServiceConfigResponse
  readonly intentions: readonly Intention[]
  readonly jwtProviders: readonly JwtProvider[]
  readonly mesh: Mesh | undefined
  readonly leaf: RulesetLeaf
  /** Upstreams whose chain is invalid, or whose instances another datacenter does not show to the proxy's token. */
  readonly unseen: readonly string[]
}

/** What such sidecars have in common; the same object until something changes. */
export interface Alike {
  readonly said: Said
  readonly upstreams: readonly BuiltUpstream[]
  readonly transparent: TransparentInputs | undefined
}

/** The parts that a sidecar has in common with those that are registered alike. */
export function alikeParts(
  factory: PartFactory,
  { Proxy: own }: NodeService,
): Pick<PartUse<AlikeParts>, 'part' | 'end'> {
  // All of a registration that decides about them.
  const { DestinationServiceName, Mode, MeshGateway, Upstreams } = own
  const said = ConnectProxyConfig.of({ DestinationServiceName, Mode, MeshGateway, Upstreams })
  const key = JSON.stringify(said, (_, value: unknown) => (typeof value === 'bigint' ? `${value}n` : value))
  const make = (onChange: () => void) =>
    new AlikeParts(factory, NodeService.of({ Kind: 'connect-proxy', Proxy: said }), onChange)
  return factory.common(`sidecars ${key}`, make)
}

/** What all such sidecars use. */
export class AlikeParts implements Endable {
  readonly #datacenter: string
  readonly #proxy: NodeService
  readonly #building = new Building<Alike>()
  readonly #authority: TablePart<StoredRoots | undefined>
  readonly #defaults: TablePart<ServiceConfigResponse>
  readonly #intentions: TablePart<readonly Intention[]>
  readonly #jwtProviders: TablePart<readonly JwtProvider[]>
  readonly #mesh: TablePart<Mesh | undefined>
  readonly #questions = new DerivedPart<readonly UpstreamQuestion[]>()
  readonly #said = new DerivedPart<Said>()
  readonly #upstreams: UpstreamParts
  readonly #transparent: TransparentParts
  readonly #leafs: LeafParts

  /** @param proxy - what they say of whom they stand for and call */
  constructor(asker: PartFactory, proxy: NodeService, onChange: () => void) {
    this.#datacenter = asker.here.datacenter
    this.#proxy = proxy
    const factory = asker.telling(() => {
      this.#building.change()
      onChange()
    })
    this.#authority = factory.table()
    this.#defaults = factory.table()
    this.#intentions = factory.table()
    this.#jwtProviders = factory.table()
    this.#mesh = factory.table()
    this.#upstreams = new UpstreamParts(factory)
    this.#transparent = new TransparentParts(factory)
    this.#leafs = new LeafParts(factory)
  }

  /** @throws CA_NOT_READY while there is no authority */
  get(): Promise<Alike> {
    return this.#building.get(() => this.#build())
  }

  async #build(): Promise<Alike> {
    const service = this.#proxy.Proxy.DestinationServiceName
    const authority = this.#authority.get([], (tx) => tx.caRoots())
    const trustDomain = trustDomainOf(authority?.ClusterID ?? '')
    const defaults = this.#defaults.get([], (tx) => resolveServiceConfig(entrySource(tx), this.#defaultsQuestion()))
    const context = { datacenter: this.#datacenter, trustDomain, proxy: this.#proxy, defaults }
    const questions = this.#questions.get([trustDomain, defaults], () => upstreamQuestions(context))
    const intentions = this.#intentions.get([], (tx) =>
      matchIntentions(entrySource(tx), { by: 'destination', name: service }),
    )
    const jwtProviders = this.#jwtProviders.get([intentions], (tx) =>
      providersOf(intentions).flatMap((name) => tx.configEntries.get('jwt-provider', name) ?? []),
    )
    const mesh = this.#mesh.get([], (tx) => tx.configEntries.get('mesh', 'mesh'))
    const unnamed = await this.#transparent.get(context)
    const [leaf, built] = await Promise.all([
      this.#leafs.get(service),
      this.#upstreams.build([...questions, ...(unnamed?.questions ?? [])]),
    ])
    const upstreams = built.slice(0, questions.length)
    const transparent = unnamed && { ...unnamed, upstreams: built.slice(questions.length) }
    const { unseen } = this.#upstreams
    const said = this.#said.get(
      [
        ...[authority, defaults, intentions, jwtProviders, mesh, leaf, ...upstreams.map(({ upstream }) => upstream)],
        ...[...(transparent ? transparentPlaces(transparent) : []), ...unseen],
      ],
      () => ({ authority, trustDomain, defaults, intentions, jwtProviders, mesh, leaf, unseen }),
    )
    return { said, upstreams, transparent }
  }

  /** Follows nothing any more. */
  end(): void {
    const tables = [this.#authority, this.#defaults, this.#intentions, this.#jwtProviders, this.#mesh]
    for (const part of [...tables, this.#upstreams, this.#transparent, this.#leafs]) part.end()
  }

  #defaultsQuestion() {
    const { DestinationServiceName: service, Mode: mode, MeshGateway, Upstreams } = this.#proxy.Proxy
    const upstreams = (Upstreams ?? []).map(({ DestinationName, DestinationPeer }) =>
      PeeredServiceName.of({ ServiceName: ServiceName.of({ Name: DestinationName }), Peer: DestinationPeer }),
    )
    return { service, mode, meshGatewayMode: MeshGateway.Mode, upstreams }
  }
}
