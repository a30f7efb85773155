/**
 * Watches the discovery chains and endpoints of a proxy's upstreams.
 *
 * Each input and what it depends on:
 * - an upstream's chain: its query, the config entries that the chain references, and the service's Kubernetes Service
 * - a target's instances: service health in the target's datacenter; one watch for all upstreams with that target
 * - a datacenter's gateways: see datacenter-gateways.ts
 * - the state of targets behind gateways: see remote-targets-watch.ts
 * - the imports of targets in peers: see peer-imports.ts
 * - a chain's clusters: the chain, its instances and gateways; shared by all proxies
 * - an upstream: its query, its chain, and which of the chain's splits have no ready instance
 */
import { ObjectIdentityMemo } from '#base'
import {
  type CheckServiceNode,
  CompiledDiscoveryChain,
  type DiscoveryTarget,
  type IndexedCheckServiceNodes,
  ServiceSpecificRequest,
} from '#codec'
import { compileWithFallback, configEntrySourceForReads, health, readKubernetesService } from '#endpoints'
import {
  allInstancesTarget,
  buildChainClusters,
  buildUpstreamWithoutClusters,
  compilePeerChain,
  compileUpstreamChain,
  type DiscoveryChainClusters,
  explicitUpstreamPortSettings,
  isPlaceholderChain,
  peerTargetsOf,
  placeholderChain,
  type ResolvedUpstream,
  requiredGatewayDatacenters,
  routeToTarget,
  targetsWholeService,
  toDiscoveryChainQuery,
  type UpstreamQuery,
  type UpstreamWithClusters,
  withLocalGatewayDefault,
  withMatchedTargetPorts,
  withPeerTargetNames,
  withTrafficDistribution,
} from '#mesh'
import type { ReadTx } from '#state'
import { DatacenterGatewaysWatch } from './datacenter-gateways.ts'
import { LocalInstancesWatch } from './local-instances.ts'
import { PeerImportsWatch, readCallableImport } from './peer-imports.ts'
import { RemoteTargetsWatch } from './remote-targets-watch.ts'
import type { WatchRef } from './shared-watches.ts'
import type { DiscoveryChainRef, WatchFactory } from './watch-factory.ts'
import { Memo, type QueryWatch, REMOTE_INITIAL_FETCH_TIMEOUT_MS, WatchMap } from './watches.ts'

/** A shared empty list, whose stable identity keeps memoized values valid. */
const NONE: readonly CheckServiceNode[] = []
/** Sentinel for instances that have not been fetched yet. */
const PENDING: readonly CheckServiceNode[] = []

/** Returns the key under which a target's instances are watched. Targets with the same key have the same instances. */
const nameOf = (target: DiscoveryTarget): string =>
  JSON.stringify([target.Datacenter, target.Service, target.Subset.Filter])

/** Caches the results of chainKey(). A key identifies all inputs of a discovery chain except the config entries. */
const chainKeys = new ObjectIdentityMemo<string>()
const chainKey = (query: UpstreamQuery): string =>
  chainKeys.get([query], () => JSON.stringify(toDiscoveryChainQuery(query)))

/** The clusters of each discovery chain, memoized by the chain, its instances and its gateways. */
const chainClusters = new ObjectIdentityMemo<DiscoveryChainClusters>()

/**
 * The targets to watch for each chain. The chain is a sufficient memoization key, because it belongs to a single
 * upstream query.
 */
const watched = new ObjectIdentityMemo<readonly DiscoveryTarget[]>()

/**
 * Returns the targets to watch for a chain. In transparent proxy mode, the upstream service itself is watched too,
 * because the application dials the addresses of its instances.
 */
const watchedTargets = (
  query: UpstreamQuery,
  chain: CompiledDiscoveryChain,
  here: string,
): readonly DiscoveryTarget[] =>
  watched.get([chain], () => [
    ...Object.values(chain.Targets ?? {}).flatMap((target) => (target?.Peer === '' ? target : [])),
    ...(query.isOptional && targetsWholeService(query) && query.datacenter === here
      ? [allInstancesTarget(query.name, here)]
      : []),
  ])

/** The watches for a list of upstreams. */
export class UpstreamWatch {
  /** Whether the last build left out instances in another datacenter, because the factory has no token. */
  needsToken = false
  readonly #factory: WatchFactory
  /** The references to the upstreams' discovery chains, keyed by chainKey() and the caller's cluster. */
  readonly #chains = new WatchMap<DiscoveryChainRef>()
  /** The memoized upstreams, keyed by listener name. */
  readonly #upstreams = new WatchMap<Memo<ResolvedUpstream>>()
  /** The watches on each target's instances, keyed by `nameOf(target)`. */
  readonly #localInstances = new WatchMap<WatchRef<LocalInstancesWatch>>()
  readonly #remoteInstances = new WatchMap<QueryWatch<IndexedCheckServiceNodes>>()
  /** The mesh gateway watches, keyed by datacenter. */
  readonly #gateways = new WatchMap<Pick<WatchRef<DatacenterGatewaysWatch>, 'part' | 'end'>>()
  readonly #remote: RemoteTargetsWatch
  readonly #imports: PeerImportsWatch
  /** The targets whose instances ACLs may have hidden from the last build, by `nameOf(target)`. */
  readonly #filtered = new Set<string>()
  #portWarnings: string[] = []
  #tokenWarnings: readonly string[] = []
  /** The services whose discovery chain failed to compile and was replaced by a placeholder. */
  #invalid: readonly string[] = []

  constructor(factory: WatchFactory) {
    this.#factory = factory
    this.#remote = new RemoteTargetsWatch(factory)
    this.#imports = new PeerImportsWatch(factory)
  }

  /**
   * Warnings about upstreams. An upstream gets a warning if its discovery chain is invalid, or if the upstream is in
   * another datacenter where the proxy's token cannot read the upstream's instances, or if clusters disagree about its
   * ports.
   */
  get warnings(): readonly string[] {
    return [
      ...this.#tokenWarnings,
      ...new Set(this.#portWarnings),
      ...this.#invalid.map((name) => `upstream "${name}": its discovery chain is invalid`),
    ]
  }

  /** Builds the upstreams for callers in a Kubernetes cluster, in the order of the queries. */
  async build(queries: readonly UpstreamQuery[], cluster: string): Promise<readonly UpstreamWithClusters[]> {
    const { datacenter } = this.#factory.here
    this.#chains.keepOnly(queries.map((query) => chainKey(query) + cluster))
    this.#upstreams.keepOnly(queries.map(({ listener }) => listener.Name))
    const { federatesThroughGateways } = this.#factory.dependencies.endpoints
    const routed = (chain: CompiledDiscoveryChain) =>
      federatesThroughGateways ? withLocalGatewayDefault(chain, datacenter) : chain
    const chains = queries.map((query) => {
      const key = chainKey(query) + cluster
      const { part } = this.#chains.of(key, () => this.#factory.chain(key))
      return part.get(
        (tx) => routed(chainOf(tx, query, datacenter, cluster)),
        (tx) => routed(placeholderChain(configEntrySourceForReads(tx), query)),
      )
    })
    const targets = queries.map((query, index) => watchedTargets(query, chains[index]!, datacenter))
    // Before the await, so that an end() in the meantime releases these shared watches too.
    const gatewayWatches = this.#watchGateways(chains)
    const imports = this.#imports.get(chains.flatMap(peerTargetsOf))
    const [instances, states] = await Promise.all([
      this.#instancesOf(targets.flat(), cluster),
      this.#remote.get(queries, chains),
    ])
    this.#invalid = [...new Set(chains.filter(isPlaceholderChain).map(({ ServiceName }) => ServiceName))]
    return queries.map((query, index) => {
      const chain = chains[index]!
      const isValid = !isPlaceholderChain(chain)
      const ofTarget = (target: DiscoveryTarget) => (isValid && instances.get(nameOf(target))) || NONE
      const ofDatacenter = (name: string) => (isValid && gatewayWatches.get(name)?.gateways) || NONE
      const hidden = this.#filtered.size > 0 ? targets[index]!.filter((each) => this.#filtered.has(nameOf(each))) : []
      const inputs = [
        ...targets[index]!.map((target) => states.get(target) ?? ofTarget(target)),
        ...peerTargetsOf(chain).map((target) => imports.get(target) ?? NONE),
        ...requiredGatewayDatacenters(chain, datacenter).map(ofDatacenter),
        ...hidden,
      ]
      const isHidden = (id: string) => hidden.some(({ ID }) => ID === id)
      const isPending = (target: DiscoveryTarget) =>
        routeToTarget(target, datacenter).mode === 'none' && ofTarget(target) === PENDING
      const remote = (id: string) => states.get(chain.Targets![id]!)
      const imported = (target: DiscoveryTarget) => imports.get(target)
      const sources = { datacenter, cluster, instances: ofTarget, gateways: ofDatacenter, isPending, remote, imported }
      const built = chainClusters.get([chain, ...inputs], () =>
        buildChainClusters(query, chain, { ...sources, isHidden }),
      )
      const { unreadySplits = [] } = built
      const upstream = this.#upstreams
        .of(query.listener.Name, () => new Memo())
        .get([query, chain, ...unreadySplits], () => buildUpstreamWithoutClusters(query, chain, unreadySplits))
      return { upstream, ...built }
    })
  }

  /** Stops all watches. */
  end(): void {
    for (const parts of [
      this.#chains,
      this.#upstreams,
      this.#localInstances,
      this.#remoteInstances,
      this.#gateways,
      this.#remote,
      this.#imports,
    ])
      parts.end()
  }

  /**
   * Returns the instances of all targets that are dialed without a gateway. A target whose query has no result yet is
   * marked PENDING instead of being awaited, because the target's datacenter may be unreachable and intention updates
   * must not be delayed.
   */
  async #instancesOf(
    targets: readonly DiscoveryTarget[],
    cluster: string,
  ): Promise<ReadonlyMap<string, readonly CheckServiceNode[]>> {
    const { datacenter } = this.#factory.here
    const direct = new Map(
      targets.flatMap((target) =>
        routeToTarget(target, datacenter).mode === 'none' ? [[nameOf(target), target]] : [],
      ),
    )
    this.#localInstances.keepOnly([...direct.keys()].map((name) => name + cluster))
    this.#portWarnings = []
    this.#filtered.clear()
    this.#remoteInstances.keepOnly(direct.keys())
    this.needsToken =
      !this.#factory.canQueryRemotely && [...direct.values()].some((each) => each.Datacenter !== datacenter)
    this.#tokenWarnings = [...direct.values()].flatMap(({ Service, Datacenter }) => {
      const note = this.#factory.localTokenNote(Datacenter)
      const upstream = `upstream "${Service}" in "${Datacenter}" without a mesh gateway`
      return note === undefined ? [] : [`${upstream} (set meshGateway.mode to "local" to use one): ${note}`]
    })
    const asked = [...direct].map(async ([name, target]) => {
      const found =
        target.Datacenter === datacenter
          ? this.#localOf(name + cluster, target, cluster)
          : await this.#remoteOf(name, target)
      return [name, found ?? PENDING] as const
    })
    return new Map(await Promise.all(asked))
  }

  #localOf(name: string, target: DiscoveryTarget, cluster: string): readonly CheckServiceNode[] | undefined {
    const make = (shared: WatchFactory) => new LocalInstancesWatch(shared, target, cluster)
    const { part } = this.#localInstances.of(name, () => this.#factory.viewWatch(`instances ${name}`, make))
    const instances = part.get()
    this.#portWarnings.push(...part.warnings)
    if (part.isFiltered) this.#filtered.add(nameOf(target))
    return instances
  }

  async #remoteOf(name: string, target: DiscoveryTarget): Promise<readonly CheckServiceNode[] | undefined> {
    if (!this.#factory.canQueryRemotely) return undefined
    const part = this.#remoteInstances.of(name, () => {
      const { Datacenter, Service: ServiceName, Subset } = target
      const args = ServiceSpecificRequest.of({ Datacenter, ServiceName, Connect: true, Filter: Subset.Filter })
      return this.#factory.read(health.serviceNodes, args)
    })
    const found = await part.getWithTimeout(REMOTE_INITIAL_FETCH_TIMEOUT_MS)
    // A server does not tell an anonymous token that it has filtered the result.
    if (found?.ResultsFilteredByACLs || !this.#factory.allows.serviceRead(target.Service)) this.#filtered.add(name)
    return found && (found.Nodes ?? NONE)
  }

  #watchGateways(chains: readonly CompiledDiscoveryChain[]): ReadonlyMap<string, DatacenterGatewaysWatch> {
    const { here, dependencies } = this.#factory
    const needed = new Set(chains.flatMap((chain) => requiredGatewayDatacenters(chain, here.datacenter)))
    this.#gateways.keepOnly(needed)
    return new Map(
      [...needed].map((name) => {
        const make = (notify: () => void) =>
          new DatacenterGatewaysWatch(dependencies.state, name, here.datacenter, notify)
        const { part } = this.#gateways.of(name, () => this.#factory.serverWatch(`gateways of ${name}`, make))
        return [name, part]
      }),
    )
  }
}

/**
 * Adds the Kubernetes Service port's settings to a query. Not needed for implicit upstreams or route backends, whose
 * queries already have them.
 */
function withServicePort(tx: ReadTx, query: UpstreamQuery, here: string, cluster: string): UpstreamQuery {
  const { name, datacenter, port } = query
  const record = readKubernetesService(tx, name, datacenter, here, cluster)
  return { ...query, servicePort: record && explicitUpstreamPortSettings(record, port) }
}

/**
 * Compiles an upstream's discovery chain.
 * @throws CHAIN_INVALID or CHAIN_TOO_LARGE, unless the upstream is optional, in which case the chain is empty
 */
function chainOf(tx: ReadTx, query: UpstreamQuery, here: string, cluster: string): CompiledDiscoveryChain {
  const { chain, isOptional } = query
  const importOf = (peer: string, service: string) => readCallableImport(tx, peer, service)
  try {
    if (query.peer) {
      const protocol = importOf(query.peer, query.name)?.protocol ?? 'tcp'
      return withPeerTargetNames(compilePeerChain(configEntrySourceForReads(tx), query, protocol), importOf)
    }
    const complete = isOptional || query.servicePort ? query : withServicePort(tx, query, here, cluster)
    const compiled = withMatchedTargetPorts(
      compileWithFallback(tx, chain.service, (source) => compileUpstreamChain(source, complete)),
      complete,
      (service, datacenter) => readKubernetesService(tx, service, datacenter, here, cluster),
    )
    const named = withPeerTargetNames(compiled, importOf)
    return withTrafficDistribution(named, here, (service) => tx.kubernetesServices.ofService(service, cluster))
  } catch (error) {
    if (!isOptional) throw error
    return CompiledDiscoveryChain.of({ ServiceName: chain.service, Datacenter: chain.datacenter, Protocol: 'tcp' })
  }
}
