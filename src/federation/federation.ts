/**
 * Wires up WAN federation: the RPC router, WAN gossip joins, gateway exchange and replication with the primary, and
 * diagnostics.
 */

import { type Clock, type Defaults, formatHostPort, type Logger, type Metrics, type Random, shuffled } from '#base'
import type { CertificateExpiry, PrimaryCAClient } from '#ca'
import {
  ACLReplicationStatus,
  type FederationState,
  type FederationStateReporter,
  FederationStateRequest,
} from '#codec'
import {
  type AnyOperation,
  type ConsulMemberDirectory,
  federationState,
  listLocalMeshGateways,
  type RpcEndpoints,
} from '#endpoints'
import type { Gossip, GossipEvent, GossipPool } from '#gossip'
import { RpcConnectionPool } from '#net'
import type { State } from '#state'
import { startDatacenterReaper } from './gateways/datacenter-reaper.ts'
import { FederationStateAntiEntropy } from './gateways/federation-states.ts'
import { createGatewayTrafficOperation, type GatewayTrafficOperation } from './gateways/gateway-traffic.ts'
import { createGatewayPushOperation, PrimaryGatewaysPusher } from './gateways/primary-gateways.ts'
import { DatacenterProbe } from './gateways/probe.ts'
import { createPrimaryCaClient } from './primary-ca.ts'
import { PrimaryIdentityGuard } from './replication/primary-identity.ts'
import { createReplicateNowOperation, waitUntilWriteReplicated } from './replication/read-your-writes.ts'
import { ReplicationManager } from './replication/replicators.ts'
import { maintainInlineLists, reapServiceRecords } from './services/upkeep.ts'
import { ConsulReplicationMonitor } from './status/consul-replication.ts'
import { FederationDiagnostics } from './status/diagnostics.ts'
import { FederationHistory } from './status/history.ts'
import type { FederationProblem, FederationStatus, TrafficRunway } from './status/status.ts'
import {
  createFederationStatusOperation,
  type FederationStatusOperation,
  requireHanseServers,
} from './status/status-call.ts'
import { setUpStaleSecretsCheck } from './trust/kubernetes/secrets-check.ts'
import { setUpMemberManagement } from './trust/members/membership.ts'
import { findMissingEvictionProblems, readSecurityFeatureStatus } from './trust/members/status.ts'
import { readPromotionReadiness } from './trust/promotion/prepared.ts'
import { setUpPromotion } from './trust/promotion/promotions.ts'
import { requireCurrentPrimary } from './trust/recovery/outdated-primary.ts'
import { withDivergences } from './trust/recovery/problems.ts'
import { TrustSummaries } from './trust/recovery/summary.ts'
import { TrustRuntime } from './trust/trust-runtime.ts'
import { markDirectFederation } from './wan/activation.ts'
import { joinConfiguredAddresses, type WanJoinSettings } from './wan/configured-join.ts'
import { ConsulMembers } from './wan/consul-members.ts'
import { authenticatesDatacenters } from './wan/direct-servers.ts'
import type { LocalServerRpcClient } from './wan/local-servers.ts'
import { type PeerFeature, supports } from './wan/peer-features.ts'
import { WanRouter } from './wan/router.ts'
import { isServerMemberEvent, parseServerMember, serversAmong, serversWithout } from './wan/servers.ts'
import { WanFloodJoiner } from './wan/wan-flood.ts'
import { anyServerOf, WanJoiner } from './wan/wan-join.ts'
import type { WanLink } from './wan/wan-link.ts'
import { WanRejoiner } from './wan/wan-rejoin.ts'

/** How often followers poll the leader for the replication status. */
const STATUS_POLL_INTERVAL_MS = 10_000
/** Maximum number of the primary's known servers that one rejoin contacts. */
const MAX_REJOIN_SERVERS = 3

export interface FederationOptions {
  readonly datacenter: string
  readonly primaryDatacenter: string
  readonly nodeName: string
  readonly domain: string
  /** Whether ACLs are enabled in this datacenter. */
  readonly acls: boolean
  /** The addresses at which to join a federation without gateways. */
  readonly join?: WanJoinSettings
  readonly defaults?: Defaults
}

export interface FederationDependencies {
  readonly link: WanLink
  readonly lan: GossipPool
  readonly wan: GossipPool | undefined
  readonly restrictWan: Gossip['restrictWan']
  readonly calls: LocalServerRpcClient
  readonly state: State
  /** Returns the certificates to report in the federation status, earliest expiry first. */
  readonly certificates: () => readonly CertificateExpiry[]
  /** Returns the problems of the server's other components, for the federation status. */
  readonly serverProblems?: () => readonly FederationProblem[]
  readonly runway: () => Promise<TrafficRunway | null>
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly metrics: Metrics
}

/** Runs everything that connects this server to other datacenters. */
export class Federation {
  readonly router: WanRouter
  readonly #options: FederationOptions
  readonly #dependencies: FederationDependencies
  readonly #pool: RpcConnectionPool
  readonly #diagnostics: FederationDiagnostics
  readonly #probe: DatacenterProbe
  readonly #replicators: ReplicationManager
  readonly #consulReplication: ConsulReplicationMonitor
  readonly consulMembers: ConsulMemberDirectory
  readonly #history: FederationHistory
  readonly #replicateNow = createReplicateNowOperation((type) => this.#replicators.replicateNow(type))
  /** Tracks the identity of the primary cluster that this secondary replicates from. */
  readonly identity: PrimaryIdentityGuard
  /** The RPC operation that returns this server's federation status. Servers of any datacenter can call it. */
  readonly statusOperation: FederationStatusOperation
  /** Receives the traffic reports of mesh gateways. */
  readonly trafficOperation: GatewayTrafficOperation
  /** Manages trust between datacenters: the trust record, the members' reports, and related leader tasks and RPCs. */
  readonly trust: TrustRuntime
  readonly #stops: (() => void)[] = []
  #endpoints: RpcEndpoints | undefined
  #antiEntropy: FederationStateAntiEntropy | undefined
  #wanJoin: WanJoiner | undefined
  #primaryWasLost = false
  #rejoin: WanRejoiner | undefined
  #pusher: PrimaryGatewaysPusher | undefined

  constructor(options: FederationOptions, dependencies: FederationDependencies) {
    this.#options = options
    this.#dependencies = dependencies
    const { link, clock, random, metrics, wan } = dependencies
    this.#pool = new RpcConnectionPool({
      dial: (target, alpn, signal) =>
        link.dialer.dial({ datacenter: target.datacenter, node: target.node }, alpn, signal),
      clock,
      metrics,
    })
    link.direct?.connect(wan)
    this.router = new WanRouter(options, { ...dependencies, ...link, pool: this.#pool })
    link.dialer.connect({
      isOnly: ({ node, datacenter }) =>
        node === '*' || this.router.servers(datacenter).filter(({ status }) => status === 'alive').length <= 1,
      isConnected: (datacenter) => this.#pool.isConnected(datacenter),
    })
    const retryFailed = link.dialer.retryFailed.bind(link.dialer)
    this.#probe = new DatacenterProbe({
      router: this.router,
      reachability: link.reachability,
      clock,
      random,
      retryFailed,
    })
    const requireCurrent = () => requireCurrentPrimary(this.trust, summaries, options.defaults)
    this.identity = new PrimaryIdentityGuard(options, { ...dependencies, requireCurrent })
    this.trust = new TrustRuntime(
      { ...options, primary: () => this.#options.primaryDatacenter, isActive: () => this.isActive },
      {
        ...dependencies,
        direct: link.direct,
        hasResponded: (datacenter) => link.reachability.path(datacenter)?.lastSuccessMs !== undefined,
        router: this.router,
        identity: this.identity,
        endpoints: () => this.#connected,
        log: dependencies.log.named('trust'),
      },
    )
    const summaries = new TrustSummaries(this.trust, link)
    setUpMemberManagement(this.trust, {
      gate: link.gate,
      restrictWan: (restrictions) => this.#restrictWan(restrictions),
    })
    const { direct } = link
    if (direct) {
      this.trust.addReconciler('leader', 'record the federation', () => markDirectFederation(dependencies.state))
      this.trust.contribute(() => ({ AuthenticatesDatacenters: authenticatesDatacenters(direct.tls()) }))
    }
    setUpStaleSecretsCheck(this.trust)
    this.#replicators = new ReplicationManager(options, {
      ...dependencies,
      identity: this.identity,
      ...link,
      requireFederationStates: () => this.#requireFederationStates(),
      primaryLacks: (feature) => this.#primaryLacks(feature),
    })
    setUpPromotion(this.trust, { replicators: this.#replicators, reachability: link.reachability, summaries })
    this.statusOperation = createFederationStatusOperation(options.nodeName, () => this.#status())
    const others = () => this.router.datacenters().filter((name) => name !== options.datacenter)
    this.#history = new FederationHistory({ ...dependencies, datacenters: others })
    this.trafficOperation = createGatewayTrafficOperation(this.#history.traffic)
    const members = new ConsulMembers(dependencies)
    this.#consulReplication = new ConsulReplicationMonitor(options, { ...dependencies, members, router: this.router })
    this.consulMembers = {
      list: () => members.list(),
      datacentersAt: (remote) => members.datacentersAt(remote),
      versionOf: (datacenter, remote) => members.versionOf(datacenter, remote),
      recordRound: (datacenter, index) => this.#consulReplication.record(datacenter, index),
    }
    this.#diagnostics = new FederationDiagnostics(options, {
      ...dependencies,
      ...link,
      wan,
      router: this.router,
      replication: () => this.#replicators.status,
      identity: this.identity,
      consulMembers: members,
      onCheck: (view) => {
        this.#history.record(view)
        this.#consulReplication.refresh()
      },
    })
  }

  /** Whether the federation tasks run. Without mesh gateways, they start only once there is a federation. */
  get isActive(): boolean {
    return this.#dependencies.link.activation.isActive
  }

  #restrictWan(restrictions: Parameters<Gossip['restrictWan']>[0]): void {
    const { direct } = this.#dependencies.link
    this.#dependencies.restrictWan(restrictions)
    if (!direct || direct.requiresTls === Boolean(restrictions.requiresTls)) return
    direct.requiresTls = !direct.requiresTls
    // The primary has switched first, and has ignored this server's gossip since.
    this.#wanJoin?.rejoin()
  }

  get #primary(): boolean {
    return this.#options.datacenter === this.#options.primaryDatacenter
  }

  /** The federation RPC operations, to be registered with the endpoints. */
  get operations(): readonly AnyOperation[] {
    return [
      createGatewayPushOperation(this.#dependencies.link.locator, () => {
        this.#onGateways()
        this.#wake()
      }),
      this.#replicators.operation,
      this.#replicateNow,
      this.statusOperation,
      this.trafficOperation,
      this.#history.operation,
      this.#consulReplication.operation,
      ...this.trust.operations,
    ]
  }

  /** Replaces the configured primary gateways, and immediately retries everything that is waiting for the primary. */
  usePrimaryGateways(gateways: readonly { readonly host: string; readonly port: number }[]): void {
    this.#dependencies.link.locator.setConfigured(gateways)
    this.#onGateways()
    this.#wake()
  }

  /** Returns this server's federation status. In a secondary, first fetches the replication status from the leader. */
  async #status(): Promise<FederationStatus> {
    const endpoints = this.#endpoints
    if (!this.#primary && this.isActive && endpoints) await this.#replicators.fetchLeaderStatus(endpoints)
    const history = endpoints ? await this.#history.fetchFromLeader(endpoints) : this.#history.own
    const view = withDivergences(this.#diagnostics.status(await this.#consulReplication.problems()), this.trust)
    const Problems = [...view.Problems, ...findMissingEvictionProblems(this.trust)]
    return {
      ...view,
      ...history,
      Runway: await this.#dependencies.runway(),
      Problems,
      Promotion: readPromotionReadiness(this.trust),
      Protections: readSecurityFeatureStatus(this.trust),
    }
  }

  /**
   * Rejects a federation status request for a datacenter that has only Consul servers, which do not support the
   * request.
   * @throws STATUS_OF_CONSUL
   */
  requireStatusSupport(datacenter: string): void {
    requireHanseServers(datacenter, this.router.servers(datacenter), 'STATUS_OF_CONSUL')
  }

  /**
   * Rejects a request for the proxies of a datacenter whose servers cannot list them.
   * @throws PROXIES_OF_CONSUL
   */
  requireProxyListSupport(datacenter: string): void {
    requireHanseServers(datacenter, this.router.servers(datacenter), 'PROXIES_OF_CONSUL')
  }

  /** Returns why a secondary is degraded; undefined if it is not. */
  degraded(): string | undefined {
    return this.#diagnostics.degraded()
  }

  /**
   * Sets the RPC endpoints through which federation makes its calls. The endpoints depend on the WAN router, so they
   * cannot be passed to the constructor.
   */
  connect(endpoints: RpcEndpoints): void {
    this.#endpoints = endpoints
  }

  get #connected(): RpcEndpoints {
    if (this.#endpoints === undefined) throw new TypeError('the federation was used before it was connected')
    return this.#endpoints
  }

  /**
   * Returns a client of the primary's CA.
   * @param token - returns the current replication token
   */
  authority(token: () => string): PrimaryCAClient {
    return createPrimaryCaClient(() => this.#connected, token, this.identity)
  }

  /** Starts the tasks that run on every server; lead() starts the leader tasks. */
  start(): void {
    const { wan, link, state } = this.#dependencies
    if (wan && link.direct) this.#stops.push(link.activation.watch(this.#options.datacenter, state, wan))
    if (wan && !link.direct) this.#startRejoin(wan)
    if (wan) this.#startFlood(wan)
    this.#watchStates()
    this.#diagnostics.start()
    this.#stops.push(() => this.#diagnostics.stop())
    if (!this.isActive) this.#restrictWan({ excluded: [], limited: [] })
    this.#stops.push(link.activation.whenActive(() => this.#startActive()))
    if (wan && link.direct) this.#startConfiguredJoin(wan)
  }

  #startActive(): void {
    const endpoints = this.#connected
    const { wan, link } = this.#dependencies
    this.#stops.push(this.trust.start())
    this.#probe.start()
    this.#stops.push(() => this.#probe.stop())
    if (wan) this.#stops.push(wan.on((event) => this.#onGossip(event)))
    this.#stops.push(link.reachability.onChange((datacenter, reachable) => this.#onReachable(datacenter, reachable)))
    if (!wan) return
    this.#startWanJoin(wan)
    this.#stops.push(() => this.#wanJoin?.stop())
    const learning = this.#dependencies.clock.every(STATUS_POLL_INTERVAL_MS, () => {
      if (!this.#primary) void this.#replicators.fetchLeaderStatus(endpoints)
    })
    this.#stops.push(() => learning.cancel())
  }

  /**
   * Clears cached state about the previous primary and joins the new one. The leader tasks must be restarted
   * separately.
   */
  followNewPrimary(): void {
    const { wan, link, state } = this.#dependencies
    link.locator.setPushed([])
    link.locator.replicationSucceeded()
    this.#replicators.forgetLeaderStatus()
    this.#primaryWasLost = false
    this.#rejoinAll(state.read((tx) => tx.federationStates.all()).value)
    if (wan && this.isActive) this.#startWanJoin(wan)
  }

  /**
   * Starts the leader tasks. Every datacenter runs federation state anti-entropy. In addition, the primary pushes its
   * mesh gateway addresses to the secondaries, and a secondary runs replication.
   *
   * @param signal - aborts as soon as this server loses leadership
   * @returns a function that stops the tasks
   */
  lead(signal: AbortSignal): () => void {
    let stop = () => {}
    const cancel = this.#dependencies.link.activation.whenActive(() => {
      if (!signal.aborted) stop = this.#startLeaderTasks(signal)
    })
    return () => {
      cancel()
      stop()
    }
  }

  #startLeaderTasks(signal: AbortSignal): () => void {
    const endpoints = this.#connected
    const stopAntiEntropy = this.#startAntiEntropy(endpoints)
    const stopRest = this.#primary ? this.#startPrimary(endpoints) : this.#startReplicators(endpoints)
    const stopTrust = this.trust.lead()
    const stop = () => {
      stopTrust()
      stopRest()
      stopAntiEntropy()
    }
    // Stop as soon as leadership is lost, without waiting for other leader tasks to shut down. The next leader may
    // already be replicating.
    signal.addEventListener('abort', stop, { once: true })
    return stop
  }

  stop(): void {
    for (const stop of this.#stops.splice(0).reverse()) stop()
    this.#dependencies.link.carrier.close()
    this.#pool.close()
  }

  #startAntiEntropy(endpoints: RpcEndpoints): () => void {
    const { state, clock, random, log, metrics, lan, wan } = this.#dependencies
    let support = this.#recordSupport()
    const antiEntropy = new FederationStateAntiEntropy(this.#options.datacenter, {
      state,
      clock,
      random,
      metrics,
      log: log.named('federation-state'),
      servers: () => this.#ownServers(),
      defaults: this.#options.defaults,
      storesRecords: () => support.storesRecords,
      apply: async (request) => {
        if (this.#primaryLacks('federationStates')) return undefined
        const Token = endpoints.acl.replicationToken()
        const args = FederationStateRequest.of({ ...request, Token })
        return await endpoints.call(federationState.apply, args, { internal: true })
      },
    })
    this.#antiEntropy = antiEntropy
    const upkeep = new AbortController()
    const checkLists = maintainInlineLists(() => support.needsLists, upkeep.signal, this.#dependencies)
    if (this.#primary) reapServiceRecords(upkeep.signal, this.#dependencies)
    const checkServers = () => {
      antiEntropy.setInstanceRouting(serversWithout(lan.members(), 'instanceRouting').length === 0)
      const before = support
      support = this.#recordSupport()
      if (support.storesRecords !== before.storesRecords) antiEntropy.recheck()
      if (support.needsLists !== before.needsLists) checkLists()
    }
    checkServers()
    const stops = [lan, wan].map((pool) => pool?.on((event) => void (isServerMemberEvent(event) && checkServers())))
    antiEntropy.start()
    return () => {
      for (const stop of stops) stop?.()
      upkeep.abort()
      antiEntropy.stop()
      if (this.#antiEntropy === antiEntropy) this.#antiEntropy = undefined
    }
  }

  /** Whether the primary stores service records, and whether an earlier Hanse release reads this datacenter's store. */
  #recordSupport(): { readonly storesRecords: boolean | undefined; readonly needsLists: boolean } {
    const { lan, wan } = this.#dependencies
    const { datacenter, primaryDatacenter } = this.#options
    const servers = serversAmong([...lan.members(), ...(wan?.members() ?? [])])
    const primary = servers.filter((server) => server.datacenter === primaryDatacenter)
    const readers = servers.filter((server) => this.#primary || server.datacenter === datacenter)
    return {
      storesRecords: primary.length === 0 ? undefined : primary.every((server) => supports(server, 'serviceRecords')),
      needsLists: readers.some((server) => server.isHanse && !supports(server, 'serviceRecords')),
    }
  }

  #ownServers(): readonly FederationStateReporter[] {
    return this.#dependencies.lan.members().flatMap((member) => {
      const server = member.status === 'alive' ? parseServerMember(member) : undefined
      if (!server) return []
      return [{ ID: server.nodeId, Name: server.node, Address: formatHostPort(server.address, server.rpcPort) }]
    })
  }

  #startPrimary(endpoints: RpcEndpoints): () => void {
    const pusher = new PrimaryGatewaysPusher(this.#options.datacenter, { ...this.#dependencies, router: this.router })
    this.#pusher = pusher
    pusher.start()
    const stopForgetting = startDatacenterReaper({
      ...this.#dependencies,
      datacenters: () => this.router.datacenters(),
      remove: async (State) => {
        await endpoints.call(federationState.apply, FederationStateRequest.of({ Op: 'delete', State }), {
          internal: true,
        })
      },
    })
    return () => {
      stopForgetting()
      pusher.stop()
      if (this.#pusher === pusher) this.#pusher = undefined
    }
  }

  #startReplicators(endpoints: RpcEndpoints): () => void {
    if (!this.#dependencies.wan) return () => {}
    return this.#replicators.start(endpoints)
  }

  #startWanJoin(wan: GossipPool): void {
    const { clock, random, log, metrics } = this.#dependencies
    const { primaryDatacenter } = this.#options
    this.#wanJoin?.stop()
    this.#wanJoin = undefined
    if (this.#primary) return
    const wanJoin = new WanJoiner(primaryDatacenter, {
      wan,
      clock,
      random,
      metrics,
      log: log.named('wan'),
      joined: () => this.#isJoined(),
      addresses: this.#dependencies.link.direct && (() => this.#primaryJoinAddresses(wan)),
    })
    this.#wanJoin = wanJoin
    wanJoin.start()
  }

  /** Whether a server of the primary is alive in the WAN pool or, in a primary, a server of any other datacenter. */
  #isJoined(): boolean {
    const { datacenter, primaryDatacenter } = this.#options
    const servers = this.router.servers(this.#primary ? undefined : primaryDatacenter)
    return servers.some((server) => server.status === 'alive' && server.datacenter !== datacenter)
  }

  /** Returns where a secondary without gateways can rejoin its primary. */
  #primaryJoinAddresses(wan: GossipPool): readonly string[] {
    const { link, random } = this.#dependencies
    const { primaryDatacenter } = this.#options
    if (link.direct?.requiresTls) return [anyServerOf(primaryDatacenter)]
    const known = wan.members().filter(({ tags, status }) => tags.dc === primaryDatacenter && status !== 'left')
    return shuffled(known, random)
      .slice(0, MAX_REJOIN_SERVERS)
      .map(({ name, address, port }) => `${name}/${formatHostPort(address, port)}`)
  }

  #startConfiguredJoin(wan: GossipPool): void {
    const { join } = this.#options
    const log = this.#dependencies.log.named('wan')
    const joined = () => this.#isJoined()
    if (join) this.#stops.push(joinConfiguredAddresses(join, { ...this.#dependencies, wan, joined, log }))
  }

  /** Waits briefly until a write made in the primary has been replicated to this datacenter. */
  async untilReplicated(method: string): Promise<void> {
    const endpoints = this.#endpoints
    if (endpoints)
      await waitUntilWriteReplicated(method, { ...this.#dependencies, endpoints, operation: this.#replicateNow })
  }

  /** Serves GET /v1/acl/replication. `enabled` is whether ACLs are enabled. */
  aclReplicationStatus(enabled: boolean): ACLReplicationStatus {
    if (!enabled || this.#primary) return ACLReplicationStatus.of()
    return this.#replicators.aclStatus
  }

  /** Forces a full resync of replication. Called after the replication token has changed. */
  retryReplication(): void {
    this.#replicators.resync()
    this.trust.wake()
  }

  /** Whether the primary's servers predate a feature. Failed servers count only if none is alive: they may be replaced. */
  #primaryLacks(feature: PeerFeature): boolean {
    const all = this.#primary ? [] : this.router.servers(this.#options.primaryDatacenter)
    const alive = all.filter(({ status }) => status === 'alive')
    return (alive.length > 0 ? alive : all).some((server) => !supports(server, feature))
  }

  /** Federation states are replicated only when every server in this datacenter and in the primary supports them. */
  #requireFederationStates(): void {
    const without = [this.#options.datacenter, this.#options.primaryDatacenter]
      .flatMap((datacenter) => this.router.servers(datacenter))
      .find((server) => server.status === 'alive' && !supports(server, 'federationStates'))
    if (without)
      throw new Error(`server "${without.node}" in "${without.datacenter}" does not support federation states`)
  }

  /**
   * Feeds store changes to the gateway locator. Local gateways come from the catalog, because the local federation
   * state is stale while the primary is unreachable.
   */
  #watchStates(): void {
    const { state, link } = this.#dependencies
    let cancel = () => {}
    const follow = () => {
      const { value, watch } = state.read((tx) => ({
        states: tx.federationStates.all(),
        own: listLocalMeshGateways(tx),
      }))
      link.locator.setStates(value.states)
      link.locator.setOwn(value.own)
      this.#rejoinAll(value.states)
      this.#onGateways()
      cancel = watch.onFire(follow)
    }
    follow()
    this.#stops.push(() => cancel())
  }

  #rejoinAll(states: readonly FederationState[]): void {
    this.#rejoin?.setDatacenters(states.flatMap((entry) => (this.#isOther(entry) ? [entry.Datacenter] : [])))
  }

  #startFlood(wan: GossipPool): void {
    const { lan, clock, log } = this.#dependencies
    const flood = new WanFloodJoiner(this.#options.datacenter, { lan, wan, clock, log: log.named('wan') })
    flood.start()
    this.#stops.push(() => flood.stop())
  }

  #startRejoin(wan: GossipPool): void {
    const { clock, random, log, metrics } = this.#dependencies
    const rejoin = new WanRejoiner({ wan, clock, random, metrics, log: log.named('wan') })
    this.#rejoin = rejoin
    this.#stops.push(() => rejoin.stop())
  }

  /**
   * Whether a federation state belongs to another secondary that has mesh gateways. The primary is excluded, because it
   * is joined to the WAN pool separately.
   */
  #isOther({ Datacenter, MeshGateways }: FederationState): boolean {
    const { datacenter, primaryDatacenter } = this.#options
    return Datacenter !== datacenter && Datacenter !== primaryDatacenter && (MeshGateways?.length ?? 0) > 0
  }

  /** After a gateway change, immediately retries the datacenters that were unreachable. */
  #onGateways(): void {
    const { reachability } = this.#dependencies.link
    this.#rejoin?.wake()
    for (const datacenter of this.router.datacenters()) {
      if (datacenter === this.#options.datacenter || reachability.path(datacenter)?.reachable) continue
      reachability.resetCircuit(datacenter)
      if (this.isActive) this.#probe.pingNow(datacenter)
    }
  }

  #onGossip(event: GossipEvent): void {
    if (event.type === 'member-failed' || event.type === 'member-leave') {
      for (const member of event.members) {
        const server = parseServerMember(member)
        if (server && server.datacenter !== this.#options.datacenter) void this.router.handleFailedServer(server)
      }
    }
    if (event.type !== 'member-join' && event.type !== 'member-update') return
    for (const member of event.members) {
      const server = parseServerMember(member)
      if (server && server.datacenter !== this.#options.datacenter) this.#probe.pingNow(server.datacenter)
    }
  }

  #onReachable(datacenter: string, reachable: boolean): void {
    const { log } = this.#dependencies
    const primary = datacenter === this.#options.primaryDatacenter
    if (reachable) log.info('datacenter reachable', { datacenter, primary })
    else {
      const path = this.#dependencies.link.reachability.path(datacenter)
      log.warn(primary ? 'degraded: primary unreachable' : 'datacenter unreachable', {
        datacenter,
        error: path?.lastError,
      })
    }
    if (!reachable) {
      this.#dependencies.link.carrier.drop(datacenter)
      this.#primaryWasLost ||= primary
      return
    }
    if (primary) {
      if (this.#primaryWasLost) this.#wanJoin?.rejoin()
      this.#primaryWasLost = false
      this.#wake()
    }
    if (this.#primary) this.#pusher?.pushTo(datacenter)
  }

  #wake(): void {
    this.#wanJoin?.wake()
    this.#antiEntropy?.wake()
    this.#replicators.wake()
    this.trust.wake()
  }
}
