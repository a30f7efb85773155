/**
 * Watches the inputs that sidecars share if their registrations have the same service, upstreams and modes. All
 * sidecars of one service usually share these inputs, whatever their tokens (shared-build.ts). The inputs include the
 * service's private key, so each sidecar's token must have been checked for `service:write`.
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
  buildUpstreamQueries,
  clusterMeta,
  clusterOfInstance,
  isTransparentProxy,
  POD_NAMESPACE_META_KEY,
  POD_UID_META_KEY,
  type ProxyLeafCertificate,
  podConfigOf,
  podFactsOf,
  resolveServiceConfig,
  sidecarPodNamespace,
  type UpstreamContext,
  type UpstreamQuery,
  type UpstreamWithClusters,
  type VacantService,
} from '#mesh'
import type { StoredRoots } from '#state'
import { LeafCertWatch } from './leaf-watch.ts'
import { ServiceRoutesWatch } from './service-routes-watch.ts'
import { type Builder, type Shareable, SharedBuildRef } from './shared-build.ts'
import { ImplicitUpstreamsWatch } from './transparent-watch.ts'
import type { UpstreamSet } from './upstream-set.ts'
import { UpstreamWatch } from './upstream-watch.ts'
import { VacantServicesWatch } from './vacant-services.ts'
import type { WatchFactory } from './watch-factory.ts'
import { contentKey, Memo, type StateWatch } from './watches.ts'

/** Returns the distinct names of the JWT providers that the intentions reference. */
export function jwtProviderNames(intentions: readonly Intention[]): readonly string[] {
  const requirements = intentions.flatMap(({ JWT, Permissions }) => [
    JWT,
    ...(Permissions ?? []).map((each) => each?.JWT),
  ])
  return [...new Set(requirements.flatMap((each) => each?.Providers ?? []).flatMap((each) => each?.Name ?? []))]
}

/**
 * The inputs that apply to the service as a whole. The same object is reused when only endpoints or implicit
 * upstreams have changed.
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
export interface SharedSidecarSnapshot extends Shareable {
  readonly serviceInputs: ServiceInputs
  readonly upstreams: readonly UpstreamWithClusters[]
  /** Set in transparent proxy mode. */
  readonly set: UpstreamSet | undefined
  readonly vacant: readonly VacantService[] | undefined
}

/** Whether two snapshots are the same, apart from their clusters and address tables. `serviceInputs` changes with an explicit upstream. */
export const differOnlyInClusters = (a: SharedSidecarSnapshot, b: SharedSidecarSnapshot): boolean =>
  a.serviceInputs === b.serviceInputs && a.set?.listenerRules === b.set?.listenerRules && a.vacant === b.vacant

/**
 * Returns a reference to a sidecar's shared inputs. Sidecars share them if their registrations have the same service,
 * earlier names, cluster, namespace, upstreams, proxy mode and mesh gateway mode.
 */
export function acquireSharedSidecarInputs(
  factory: WatchFactory,
  proxy: NodeService,
): SharedBuildRef<NodeService, SharedSidecarSnapshot> {
  const { DestinationServiceName, Mode, MeshGateway, Upstreams, TransparentProxy } = proxy.Proxy
  const { bypassesOwnService, earlierDestinations } = podFactsOf(proxy)
  const isPod = proxy.Meta?.[POD_UID_META_KEY] !== undefined
  const args = NodeService.of({
    Kind: 'connect-proxy',
    Meta: {
      [POD_NAMESPACE_META_KEY]: sidecarPodNamespace(proxy),
      ...(isPod && { [POD_UID_META_KEY]: '' }),
      ...clusterMeta(clusterOfInstance(proxy)),
    },
    Proxy: ConnectProxyConfig.of({
      DestinationServiceName,
      Mode,
      MeshGateway,
      Upstreams,
      TransparentProxy,
      Config: podConfigOf({ bypassesOwnService, earlierDestinations }),
    }),
  })
  return new SharedBuildRef(factory, { builder: SharedSidecarInputs, key: `sidecars ${contentKey(args)}`, args })
}

/**
 * Watches and memoizes the inputs for a group of sidecars whose registrations have the same service, upstreams and
 * modes.
 */
class SharedSidecarInputs implements Builder<SharedSidecarSnapshot> {
  readonly #factory: WatchFactory
  readonly #setFactory: WatchFactory
  /** Undefined once an input other than the upstream set has changed. It has a snapshot once the build has succeeded. */
  #reusable: { snapshot?: SharedSidecarSnapshot } | undefined
  readonly #proxy: NodeService
  readonly #context = new Memo<UpstreamContext>()
  readonly #caRoots: StateWatch<StoredRoots | undefined>
  readonly #defaults: StateWatch<ServiceConfigResponse>
  readonly #intentions: StateWatch<readonly Intention[]>
  readonly #jwtProviders: StateWatch<readonly JwtProvider[]>
  readonly #mesh: StateWatch<MeshConfigEntry | undefined>
  readonly #queries = new Memo<readonly UpstreamQuery[]>()
  readonly #serviceInputs = new Memo<ServiceInputs>()
  /** These two watches exist only for explicit upstreams. */
  readonly #upstreams: UpstreamWatch | undefined
  readonly #routes: ServiceRoutesWatch | undefined
  #transparent: ImplicitUpstreamsWatch | undefined
  readonly #vacant: VacantServicesWatch | undefined
  readonly #leafs: LeafCertWatch

  /** @param proxy - the registration fields that the group shares: its service and upstreams */
  constructor(owner: WatchFactory, proxy: NodeService) {
    const factory = owner.withOnChange((isUrgent) => {
      this.#reusable = undefined
      owner.notify(isUrgent)
    })
    this.#setFactory = owner
    this.#factory = factory
    this.#proxy = proxy
    this.#caRoots = factory.urgent().stateWatch()
    this.#defaults = factory.stateWatch()
    this.#intentions = factory.urgent().stateWatch()
    this.#jwtProviders = factory.urgent().stateWatch()
    this.#mesh = factory.stateWatch()
    if (proxy.Proxy.Upstreams?.length) {
      this.#upstreams = new UpstreamWatch(factory)
      this.#routes = new ServiceRoutesWatch(factory)
    }
    if (proxy.Meta?.[POD_UID_META_KEY] !== undefined && proxy.Proxy.Mode === 'transparent')
      this.#vacant = new VacantServicesWatch(factory, proxy)
    this.#leafs = new LeafCertWatch(factory)
  }

  /** Returns the current inputs. Throws CA_NOT_READY until the CA is initialized. */
  async build(): Promise<SharedSidecarSnapshot> {
    this.#reusable = {}
    const service = this.#proxy.Proxy.DestinationServiceName
    const caRoots = this.#caRoots.get([], (tx) => tx.caRoots())
    const trustDomain = trustDomainForClusterId(caRoots?.ClusterID ?? '')
    const readDefaults = () =>
      this.#defaults.get([], (tx) => resolveServiceConfig(configEntrySourceForReads(tx), this.#defaultsQuery()))
    const { datacenter, defaultAllow } = this.#factory.here
    const context = this.#context.get([trustDomain, readDefaults()], () => ({
      datacenter,
      trustDomain,
      proxy: this.#proxy,
      defaults: readDefaults(),
    }))
    const questions = this.#queries.get([context], () => buildUpstreamQueries(context))
    const mesh = this.#mesh.get([], (tx) => tx.federationEntries.get('mesh', 'mesh'))
    const set = await this.#transparentWatch(context)?.get(context)
    const [leaf, built = [], routingOf] = await Promise.all([
      this.#leafs.get(service),
      this.#upstreams?.build(questions, clusterOfInstance(this.#proxy)),
      this.#routes?.get(context, questions),
    ])
    const upstreams = questions.map((query, index) =>
      routingOf ? applyRoutesToExplicitUpstream(query, built[index]!, routingOf, datacenter) : built[index]!,
    )
    // Read last, so that a deny that arrived during the waits needs no further build. L7 permissions need the protocol
    // of the same moment.
    const defaults = readDefaults()
    const intentions = this.#intentions.get([], (tx) => readSidecarIntentions(tx, this.#proxy, defaultAllow))
    const jwtProviders = this.#jwtProviders.get([intentions], (tx) =>
      jwtProviderNames(intentions).flatMap((name) => tx.federationEntries.get('jwt-provider', name) ?? []),
    )
    const parts = [this.#upstreams, set, this.#routes]
    const warnings = [...new Set(parts.flatMap((part) => part?.warnings ?? []))]
    const serviceInputs = this.#serviceInputs.get(
      [
        caRoots,
        defaults,
        intentions,
        jwtProviders,
        mesh,
        leaf,
        ...upstreams.map(({ upstream }) => upstream),
        ...warnings,
      ],
      () => ({ caRoots, trustDomain, defaults, intentions, jwtProviders, mesh, leaf, warnings }),
    )
    const snapshot = {
      serviceInputs,
      upstreams,
      set,
      vacant: this.#vacant?.get(),
      needsToken: parts.some((part) => part?.needsToken),
    }
    if (this.#reusable) this.#reusable.snapshot = snapshot
    return snapshot
  }

  /** Takes over the upstream set's new clusters and address tables, if nothing else has changed. */
  refresh(): SharedSidecarSnapshot | undefined {
    const last = this.#reusable
    const set = this.#transparent?.current
    if (!last?.snapshot || !set || set.listenerRules !== last.snapshot.set?.listenerRules) return undefined
    if (set.warnings !== last.snapshot.set.warnings) return undefined
    last.snapshot = { ...last.snapshot, set }
    return last.snapshot
  }

  /** Stops all watches. */
  end(): void {
    const tables = [this.#caRoots, this.#defaults, this.#intentions, this.#jwtProviders, this.#mesh]
    for (const part of [...tables, this.#upstreams, this.#transparent, this.#routes, this.#vacant, this.#leafs])
      part?.end()
  }

  #transparentWatch(context: UpstreamContext): ImplicitUpstreamsWatch | undefined {
    if (isTransparentProxy(context)) {
      this.#transparent ??= new ImplicitUpstreamsWatch(
        this.#factory,
        this.#proxy.Proxy.DestinationServiceName,
        this.#setFactory,
      )
    } else {
      this.#transparent?.end()
      this.#transparent = undefined
    }
    return this.#transparent
  }

  #defaultsQuery() {
    const { DestinationServiceName: service, Mode: mode, MeshGateway, Upstreams } = this.#proxy.Proxy
    const upstreams = (Upstreams ?? []).map(({ DestinationName, DestinationPeer }) =>
      PeeredServiceName.of({ ServiceName: ServiceName.of({ Name: DestinationName }), Peer: DestinationPeer }),
    )
    return { service, mode, meshGatewayMode: MeshGateway.Mode, upstreams }
  }
}
