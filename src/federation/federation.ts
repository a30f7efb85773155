/**
 * Wires up WAN federation: the RPC router, WAN gossip joins, trust, replication, leader tasks and status. Starts them
 * in order, and stops them in reverse order.
 */

import type { PrimaryCAClient } from '#ca'
import { ACLReplicationStatus } from '#codec'
import type { AnyOperation, ConsulMemberDirectory, RpcEndpoints } from '#endpoints'
import { RpcConnectionPool } from '#net'
import { type FederationDependencies, type FederationOptions, isPrimary } from './dependencies.ts'
import { AddressMonitor } from './gateways/address-monitor.ts'
import { ConnectivityMonitor } from './gateways/connectivity.ts'
import type { GatewayTrafficOperation } from './gateways/gateway-traffic.ts'
import { createGatewayPushOperation } from './gateways/primary-gateways.ts'
import { probedDestinations } from './gateways/probed-destinations.ts'
import { FederationLeaderTasks } from './leader-tasks.ts'
import { createStatePushOperation } from './peers/push-operation.ts'
import { isCutOffFromPrimary, PushedStates } from './peers/pushed-states.ts'
import { createPrimaryCaClient } from './primary-ca.ts'
import { BLOCK_REPLICATION } from './replication/intention-blocks.ts'
import { PrimaryIdentityGuard } from './replication/primary-identity.ts'
import { createReplicateNowOperation, waitUntilWriteReplicated } from './replication/read-your-writes.ts'
import { ReplicationManager } from './replication/replicators.ts'
import { readExpectedDatacenters } from './status/expected-datacenters.ts'
import {
  createFederationStatusOperation,
  type FederationStatusOperation,
  requireHanseServers,
} from './status/status-call.ts'
import { FederationStatusReporter } from './status/status-reporter.ts'
import { PLACEHOLDER_PRIMARY_NAME } from './trust/join/invitation.ts'
import { setUpStaleSecretsCheck } from './trust/kubernetes/secrets-check.ts'
import { setUpMemberManagement } from './trust/members/membership.ts'
import { setUpPromotion } from './trust/promotion/promotions.ts'
import { requireCurrentPrimary } from './trust/recovery/outdated-primary.ts'
import { TrustSummaries } from './trust/recovery/summary.ts'
import { TrustRuntime } from './trust/trust-runtime.ts'
import { markDirectFederation } from './wan/activation.ts'
import { authenticatesDatacenters } from './wan/direct-servers.ts'
import { primaryLacks, requireFederationStates } from './wan/feature-gates.ts'
import { WanRouter } from './wan/router.ts'
import { WanMembership } from './wan/wan-membership.ts'

/** Runs everything that connects this server to other datacenters. */
export class Federation {
  readonly router: WanRouter
  readonly #options: FederationOptions
  readonly #dependencies: FederationDependencies
  readonly #pool: RpcConnectionPool
  readonly #membership: WanMembership
  readonly #connectivity: ConnectivityMonitor
  readonly #addresses: AddressMonitor
  readonly #replicators: ReplicationManager
  readonly #pushedStates: PushedStates
  readonly #leaderTasks: FederationLeaderTasks
  readonly #status: FederationStatusReporter
  readonly consulMembers: ConsulMemberDirectory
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

  constructor(options: FederationOptions, dependencies: FederationDependencies) {
    this.#options = options
    this.#dependencies = dependencies
    const { link, clock, metrics, wan } = dependencies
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
    this.#membership = new WanMembership(options, { ...dependencies, router: this.router })
    this.#connectivity = new ConnectivityMonitor(options, {
      ...dependencies,
      router: this.router,
      membership: this.#membership,
      onReachable: (datacenter) => {
        if (datacenter === options.primaryDatacenter) this.#wake()
        this.#leaderTasks.pushGatewaysTo(datacenter)
      },
    })
    const requireCurrent = () => requireCurrentPrimary(this.trust, summaries)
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
      restrictWan: (restrictions) => this.#membership.restrict(restrictions),
    })
    const { direct } = link
    if (direct) {
      this.trust.addReconciler('leader', 'record the federation', () => markDirectFederation(dependencies.state))
      this.trust.contribute(() => ({ AuthenticatesDatacenters: authenticatesDatacenters(direct.tls()) }))
    }
    setUpStaleSecretsCheck(this.trust)
    const pushedStates = new PushedStates({ ...dependencies, router: this.router })
    this.#pushedStates = pushedStates
    this.#replicators = new ReplicationManager(options, {
      ...dependencies,
      pushedStates,
      identity: this.identity,
      ...link,
      requireFederationStates: () => requireFederationStates(options, this.router),
      primaryLacks: (feature) => primaryLacks(options, this.router, feature),
    })
    setUpPromotion(this.trust, { replicators: this.#replicators, reachability: link.reachability, summaries })
    const destinations = probedDestinations(options, { ...dependencies, router: this.router })
    const addresses = new AddressMonitor({ destinations, clock, random: dependencies.random })
    this.#addresses = addresses
    const readStatus = () => this.#status.read(this.#endpoints)
    this.statusOperation = createFederationStatusOperation(options.nodeName, readStatus, addresses)
    const components = {
      ...dependencies,
      router: this.router,
      replicators: this.#replicators,
      trust: this.trust,
      pushedStates,
    }
    this.#leaderTasks = new FederationLeaderTasks(options, components)
    this.#status = new FederationStatusReporter(options, { ...components, identity: this.identity, addresses })
    this.trafficOperation = this.#status.trafficOperation
    this.consulMembers = this.#status.consulMembers
  }

  /** Whether the federation tasks run. Without mesh gateways, they start only once there is a federation. */
  get isActive(): boolean {
    return this.#dependencies.link.activation.isActive
  }

  /** Starts the federation tasks, also in a datacenter that runs alone or has no WAN pool. */
  activate(): void {
    this.#dependencies.link.activation.activate()
  }

  /** Whether the servers of other datacenters must present a certificate. Through mesh gateways, they always must. */
  get identifiesCallers(): boolean {
    return this.#dependencies.link.direct?.tls().verifyIncoming ?? true
  }

  /** The federation RPC operations, to be registered with the endpoints. */
  get operations(): readonly AnyOperation[] {
    return [
      createGatewayPushOperation(this.#dependencies.link.locator, () => {
        this.#connectivity.retryUnreachable()
        this.#wake()
      }),
      createStatePushOperation(this.#pushedStates, () =>
        isCutOffFromPrimary(this.#options, { link: this.#dependencies.link, replicators: this.#replicators }),
      ),
      this.#replicators.operation,
      this.#replicateNow,
      this.statusOperation,
      ...this.#status.operations,
      ...this.trust.operations,
    ]
  }

  /** Replaces the configured primary gateways, and immediately retries everything that is waiting for the primary. */
  usePrimaryGateways(gateways: readonly { readonly host: string; readonly port: number }[]): void {
    this.#dependencies.link.locator.setConfigured(gateways)
    this.#connectivity.retryUnreachable()
    this.#wake()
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
    return this.#status.degraded()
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
    if (wan && !link.direct) this.#stops.push(this.#membership.joinSecondaries(wan))
    if (wan) this.#stops.push(this.#membership.joinLocalServers(wan))
    this.#stops.push(this.#connectivity.watchGateways())
    this.#stops.push(this.#addresses.start())
    this.#stops.push(this.#status.start())
    if (!this.isActive) this.#membership.restrict({ excluded: [], limited: [] })
    this.#stops.push(link.activation.whenActive(() => this.#startActive()))
    if (wan && link.direct) this.#stops.push(this.#membership.joinConfigured(wan))
  }

  #startActive(): void {
    const endpoints = this.#connected
    const { wan } = this.#dependencies
    this.#stops.push(this.trust.start())
    this.#stops.push(this.#connectivity.start())
    if (!wan) return
    this.#membership.joinPrimary(wan)
    this.#stops.push(() => this.#membership.stopPrimaryJoin())
    this.#stops.push(this.#status.pollLeader(endpoints))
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
    this.#connectivity.forgetPrimaryOutage()
    this.#membership.setSecondaries(state.read((tx) => tx.federationStates.all()).value)
    if (wan && this.isActive) this.#membership.joinPrimary(wan)
  }

  /**
   * Starts the leader tasks, once federation is active.
   *
   * @param signal - aborts as soon as this server loses leadership
   * @returns a function that stops the tasks
   */
  lead(signal: AbortSignal): () => void {
    this.#status.lead(signal)
    let stop = () => {}
    const cancel = this.#dependencies.link.activation.whenActive(() => {
      if (!signal.aborted) stop = this.#leaderTasks.start(this.#connected, signal)
    })
    return () => {
      cancel()
      stop()
    }
  }

  stop(): void {
    for (const stop of this.#stops.splice(0).reverse()) stop()
    this.#dependencies.link.carrier.close()
    this.#pool.close()
  }

  /** Waits briefly until a write made in the primary has been replicated to this datacenter. */
  async untilReplicated(method: string): Promise<void> {
    const endpoints = this.#endpoints
    if (endpoints)
      await waitUntilWriteReplicated(method, { ...this.#dependencies, endpoints, operation: this.#replicateNow })
  }

  /** Replicates the config entries and blocks that the primary has now. Returns the skipped entries; undefined on failure. */
  async replicateConfigEntries(): Promise<readonly string[] | undefined> {
    const Type = 'config-entries'
    const rounds = [Type, BLOCK_REPLICATION].map((each) =>
      this.#connected.call(this.#replicateNow, { Type: each }, { internal: true }),
    )
    if ((await Promise.all(rounds)).includes(false)) return undefined
    await this.#replicators.fetchLeaderStatus(this.#connected)
    return this.#replicators.status[Type]?.unreadable
  }

  /** Lists the datacenters of the federation, including this one and those that are unreachable. */
  expectedDatacenters(): readonly string[] {
    const expected = this.isActive ? this.#dependencies.state.read(readExpectedDatacenters).value : []
    const names = [this.#options.datacenter, this.#options.primaryDatacenter, ...expected, ...this.router.datacenters()]
    return [...new Set(names)].filter((name) => name !== PLACEHOLDER_PRIMARY_NAME).sort()
  }

  /** Serves GET /v1/acl/replication. `enabled` is whether ACLs are enabled. */
  aclReplicationStatus(enabled: boolean): ACLReplicationStatus {
    if (!enabled || isPrimary(this.#options)) return ACLReplicationStatus.of()
    return this.#replicators.aclStatus
  }

  /** Forces a full resync of replication. Called after the replication token has changed. */
  retryReplication(): void {
    this.#replicators.resync()
    this.trust.wake()
  }

  #wake(): void {
    this.#membership.wakePrimaryJoin()
    this.#leaderTasks.wakeAntiEntropy()
    this.#replicators.wake()
    this.trust.wake()
  }
}
