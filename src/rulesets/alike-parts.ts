/**
 * Watches the inputs that are shared by sidecars with equivalent registrations, such as all sidecars of one service.
 *
 * Each input and what it depends on:
 * - defaults: the registration, proxy-defaults, service-defaults
 * - upstream queries: the registration, defaults, trust domain
 * - implicit upstreams: see transparent-parts.ts
 * - upstreams: the queries; see upstream-parts.ts
 * - intentions: the intentions for the service, and the JWT providers that they reference
 * - mesh: the `mesh` config entry
 * - leaf certificate and CA roots: this server's certificates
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

/** Returns the distinct names of the JWT providers that the intentions reference. */
export function providersOf(intentions: readonly Intention[]): readonly string[] {
  const requirements = intentions.flatMap(({ JWT, Permissions }) => [
    JWT,
    ...(Permissions ?? []).map((each) => each?.JWT),
  ])
  return [...new Set(requirements.flatMap((each) => each?.Providers ?? []).flatMap((each) => each?.Name ?? []))]
}

/** The service-level inputs. Keeps its object identity while only upstream endpoints change. */
interface Said {
  readonly authority: StoredRoots | undefined
  readonly trustDomain: string
  readonly defaults: ServiceConfigResponse
  readonly intentions: readonly Intention[]
  readonly jwtProviders: readonly JwtProvider[]
  readonly mesh: Mesh | undefined
  readonly leaf: RulesetLeaf
  /**
   * Warnings about upstreams whose chain is invalid, or whose instances the proxy's token cannot read in another
   * datacenter.
   */
  readonly unseen: readonly string[]
}

/** The current shared inputs. Keeps its object identity until something changes. */
export interface Alike {
  readonly said: Said
  readonly upstreams: readonly BuiltUpstream[]
  readonly transparent: TransparentInputs | undefined
}

/** Returns a reference to the inputs that a sidecar shares with equivalently registered sidecars. */
export function alikeParts(
  factory: PartFactory,
  { Proxy: own }: NodeService,
): Pick<PartUse<AlikeParts>, 'part' | 'end'> {
  // The registration fields that the shared inputs depend on.
  const { DestinationServiceName, Mode, MeshGateway, Upstreams } = own
  const said = ConnectProxyConfig.of({ DestinationServiceName, Mode, MeshGateway, Upstreams })
  const key = JSON.stringify(said, (_, value: unknown) => (typeof value === 'bigint' ? `${value}n` : value))
  const make = (onChange: () => void) =>
    new AlikeParts(factory, NodeService.of({ Kind: 'connect-proxy', Proxy: said }), onChange)
  return factory.common(`sidecars ${key}`, make)
}

/** Watches and memoizes the inputs of a group of equivalently registered sidecars. */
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

  /** @param proxy - the registration fields that the group shares: its service and upstreams */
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

  /** @throws CA_NOT_READY until the CA is initialized */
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

  /** Stops all watches. */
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
