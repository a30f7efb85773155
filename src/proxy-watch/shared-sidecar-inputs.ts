/**
 * Watches the inputs that sidecars share if their registrations have the same service, upstreams and modes. All
 * sidecars of one service usually share these inputs.
 *
 * Each input and what it depends on:
 * - defaults: the registration, proxy-defaults, service-defaults
 * - upstream queries: the registration, defaults, trust domain
 * - implicit upstreams: see transparent-watch.ts
 * - upstreams: the queries; see upstream-watch.ts
 * - routes of the called Services: the queries, the pod's namespace; see service-routes-watch.ts
 * - intentions: the intentions for the service, and the JWT providers that they reference
 * - mesh: the `mesh` config entry
 * - leaf certificate and CA roots: this server's certificates
 */
import { trustDomainForClusterId } from '#ca'
import {
  ConnectProxyConfig,
  type Intention,
  type JwtProvider,
  type MeshConfigEntry,
  NodeService,
  PeeredServiceName,
  type ServiceConfigResponse,
  ServiceName,
} from '#codec'
import { configEntrySourceForReads, readSidecarIntentions } from '#endpoints'
import {
  applyRoutesToExplicitUpstream,
  applyRoutesToImplicitUpstreams,
  buildUpstreamQueries,
  POD_NAMESPACE_META_KEY,
  type ProxyLeafCertificate,
  resolveServiceConfig,
  sidecarPodNamespace,
  type TransparentProxyInputs,
  transparentProxyRulesCacheKey,
  type UpstreamQuery,
  type UpstreamWithClusters,
} from '#mesh'
import type { StoredRoots } from '#state'
import { AsyncMemo } from './async-memo.ts'
import { LeafCertWatch } from './leaf-watch.ts'
import { ServiceRoutesWatch } from './service-routes-watch.ts'
import type { WatchRef } from './shared-watches.ts'
import { ImplicitUpstreamsWatch } from './transparent-watch.ts'
import { UpstreamWatch } from './upstream-watch.ts'
import type { WatchFactory } from './watch-factory.ts'
import { Memo, type StateWatch, type WatchHandle } from './watches.ts'

/** Returns the distinct names of the JWT providers that the intentions reference. */
export function jwtProviderNames(intentions: readonly Intention[]): readonly string[] {
  const requirements = intentions.flatMap(({ JWT, Permissions }) => [
    JWT,
    ...(Permissions ?? []).map((each) => each?.JWT),
  ])
  return [...new Set(requirements.flatMap((each) => each?.Providers ?? []).flatMap((each) => each?.Name ?? []))]
}

/**
 * The inputs that apply to the service as a whole. The same object is reused when nothing but upstream endpoints has
 * changed.
 */
interface ServiceInputs {
  readonly caRoots: StoredRoots | undefined
  readonly trustDomain: string
  readonly defaults: ServiceConfigResponse
  readonly intentions: readonly Intention[]
  readonly jwtProviders: readonly JwtProvider[]
  readonly mesh: MeshConfigEntry | undefined
  readonly leaf: ProxyLeafCertificate
  /**
   * Warnings about upstreams. An upstream gets a warning if its discovery chain is invalid, or if the upstream is in
   * another datacenter where the proxy's token cannot read the upstream's instances.
   */
  readonly warnings: readonly string[]
}

/** The current shared inputs. The same object is reused until one of the inputs changes. */
export interface SharedSidecarSnapshot {
  readonly serviceInputs: ServiceInputs
  readonly upstreams: readonly UpstreamWithClusters[]
  readonly transparent: TransparentProxyInputs | undefined
}

/**
 * Returns a reference to a sidecar's shared inputs. Sidecars share them if their registrations have the same service,
 * namespace, upstreams, proxy mode and mesh gateway mode.
 */
export function acquireSharedSidecarInputs(
  factory: WatchFactory,
  proxy: NodeService,
): Pick<WatchRef<SharedSidecarInputs>, 'part' | 'end'> {
  // The registration fields that the shared inputs depend on.
  const { DestinationServiceName, Mode, MeshGateway, Upstreams } = proxy.Proxy
  const namespace = sidecarPodNamespace(proxy)
  const serviceInputs = ConnectProxyConfig.of({ DestinationServiceName, Mode, MeshGateway, Upstreams })
  const key = JSON.stringify(serviceInputs, (_, value: unknown) => (typeof value === 'bigint' ? `${value}n` : value))
  const make = (onChange: () => void) =>
    new SharedSidecarInputs(
      factory,
      NodeService.of({ Kind: 'connect-proxy', Proxy: serviceInputs, Meta: { [POD_NAMESPACE_META_KEY]: namespace } }),
      onChange,
    )
  return factory.sharedWatch(`sidecars ${key} ${namespace}`, make)
}

/**
 * Watches and memoizes the inputs for a group of sidecars whose registrations have the same service, upstreams and
 * modes.
 */
export class SharedSidecarInputs implements WatchHandle {
  readonly #datacenter: string
  readonly #proxy: NodeService
  readonly #building = new AsyncMemo<SharedSidecarSnapshot>()
  readonly #caRoots: StateWatch<StoredRoots | undefined>
  readonly #defaults: StateWatch<ServiceConfigResponse>
  readonly #intentions: StateWatch<readonly Intention[]>
  readonly #jwtProviders: StateWatch<readonly JwtProvider[]>
  readonly #mesh: StateWatch<MeshConfigEntry | undefined>
  readonly #queries = new Memo<readonly UpstreamQuery[]>()
  readonly #serviceInputs = new Memo<ServiceInputs>()
  readonly #upstreams: UpstreamWatch
  readonly #transparent: ImplicitUpstreamsWatch
  readonly #routes: ServiceRoutesWatch
  readonly #leafs: LeafCertWatch

  /** @param proxy - the registration fields that the group shares: its service and upstreams */
  constructor(client: WatchFactory, proxy: NodeService, onChange: () => void) {
    this.#datacenter = client.here.datacenter
    this.#proxy = proxy
    const factory = client.withOnChange(() => {
      this.#building.invalidate()
      onChange()
    })
    this.#caRoots = factory.stateWatch()
    this.#defaults = factory.stateWatch()
    this.#intentions = factory.stateWatch()
    this.#jwtProviders = factory.stateWatch()
    this.#mesh = factory.stateWatch()
    this.#upstreams = new UpstreamWatch(factory)
    this.#transparent = new ImplicitUpstreamsWatch(factory)
    this.#routes = new ServiceRoutesWatch(factory)
    this.#leafs = new LeafCertWatch(factory)
  }

  /** Returns the current inputs. Throws CA_NOT_READY until the CA is initialized. */
  get(): Promise<SharedSidecarSnapshot> {
    return this.#building.get(() => this.#build())
  }

  async #build(): Promise<SharedSidecarSnapshot> {
    const service = this.#proxy.Proxy.DestinationServiceName
    const caRoots = this.#caRoots.get([], (tx) => tx.caRoots())
    const trustDomain = trustDomainForClusterId(caRoots?.ClusterID ?? '')
    const defaults = this.#defaults.get([], (tx) =>
      resolveServiceConfig(configEntrySourceForReads(tx), this.#defaultsQuery()),
    )
    const context = { datacenter: this.#datacenter, trustDomain, proxy: this.#proxy, defaults }
    const questions = this.#queries.get([trustDomain, defaults], () => buildUpstreamQueries(context))
    const intentions = this.#intentions.get([], (tx) => readSidecarIntentions(tx, this.#proxy))
    const jwtProviders = this.#jwtProviders.get([intentions], (tx) =>
      jwtProviderNames(intentions).flatMap((name) => tx.configEntries.get('jwt-provider', name) ?? []),
    )
    const mesh = this.#mesh.get([], (tx) => tx.configEntries.get('mesh', 'mesh'))
    const unnamed = await this.#transparent.get(context)
    const called = [...questions, ...(unnamed?.queries ?? [])]
    const [leaf, built, routingOf] = await Promise.all([
      this.#leafs.get(service),
      this.#upstreams.build(called),
      this.#routes.get(context, called),
    ])
    const here = this.#datacenter
    const upstreams = questions.map((query, index) =>
      routingOf ? applyRoutesToExplicitUpstream(query, built[index]!, routingOf, here) : built[index]!,
    )
    const implicit = unnamed && { routes: unnamed.routes, upstreams: built.slice(questions.length) }
    const routed = implicit && routingOf ? applyRoutesToImplicitUpstreams(implicit, routingOf, here) : implicit
    const transparent = routed && { ...routed, addresses: unnamed?.addresses }
    const warnings = [...new Set([...this.#upstreams.warnings, ...this.#routes.warnings])]
    const serviceInputs = this.#serviceInputs.get(
      [
        ...[caRoots, defaults, intentions, jwtProviders, mesh, leaf, ...upstreams.map(({ upstream }) => upstream)],
        ...[...(transparent ? transparentProxyRulesCacheKey(transparent) : []), transparent?.addresses, ...warnings],
      ],
      () => ({ caRoots, trustDomain, defaults, intentions, jwtProviders, mesh, leaf, warnings }),
    )
    return { serviceInputs, upstreams, transparent }
  }

  /** Stops all watches. */
  end(): void {
    const tables = [this.#caRoots, this.#defaults, this.#intentions, this.#jwtProviders, this.#mesh]
    for (const part of [...tables, this.#upstreams, this.#transparent, this.#routes, this.#leafs]) part.end()
  }

  #defaultsQuery() {
    const { DestinationServiceName: service, Mode: mode, MeshGateway, Upstreams } = this.#proxy.Proxy
    const upstreams = (Upstreams ?? []).map(({ DestinationName, DestinationPeer }) =>
      PeeredServiceName.of({ ServiceName: ServiceName.of({ Name: DestinationName }), Peer: DestinationPeer }),
    )
    return { service, mode, meshGatewayMode: MeshGateway.Mode, upstreams }
  }
}
