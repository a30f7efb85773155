/**
 * Assembles this server's federation status from the diagnostics, the history, replication and the trust record.
 */

import type { AnyOperation, ConsulMemberDirectory, RpcEndpoints } from '#endpoints'
import { type FederationDependencies, type FederationOptions, isPrimary } from '../dependencies.ts'
import type { AddressMonitor } from '../gateways/address-monitor.ts'
import { createGatewayTrafficOperation, type GatewayTrafficOperation } from '../gateways/gateway-traffic.ts'
import { isCutOffFromPrimary, type PushedStates, STATE_REPLICATION } from '../peers/pushed-states.ts'
import type { PrimaryIdentityGuard } from '../replication/primary-identity.ts'
import type { ReplicationManager } from '../replication/replicators.ts'
import { findMissingEvictionProblems, readSecurityFeatureStatus } from '../trust/members/status.ts'
import { readPromotionReadiness } from '../trust/promotion/prepared.ts'
import { withDivergences } from '../trust/recovery/problems.ts'
import type { TrustRuntime } from '../trust/trust-runtime.ts'
import { ConsulMembers } from '../wan/consul-members.ts'
import type { WanRouter } from '../wan/router.ts'
import { withConsequencesMarked } from './consequences.ts'
import { ConsulReplicationMonitor } from './consul-replication.ts'
import { FederationDiagnostics } from './diagnostics.ts'
import { FederationHistory } from './history.ts'
import type { FederationStatus } from './status.ts'
import { TunnelMonitor } from './tunnel-monitor.ts'
import { readTunnelPlan } from './tunnel-plan.ts'

/** How often followers poll the leader for the replication status. */
const STATUS_POLL_INTERVAL_MS = 10_000

interface StatusReporterDependencies extends FederationDependencies {
  readonly router: WanRouter
  readonly replicators: ReplicationManager
  readonly pushedStates: PushedStates
  readonly identity: PrimaryIdentityGuard
  readonly trust: TrustRuntime
  readonly addresses: AddressMonitor
}

export class FederationStatusReporter {
  readonly #options: FederationOptions
  readonly #dependencies: StatusReporterDependencies
  readonly #diagnostics: FederationDiagnostics
  readonly #consulReplication: ConsulReplicationMonitor
  readonly #history: FederationHistory
  readonly #tunnels: TunnelMonitor
  readonly consulMembers: ConsulMemberDirectory
  readonly trafficOperation: GatewayTrafficOperation

  constructor(options: FederationOptions, dependencies: StatusReporterDependencies) {
    this.#options = options
    this.#dependencies = dependencies
    const { link, wan, router, replicators, identity } = dependencies
    const others = () => router.datacenters().filter((name) => name !== options.datacenter)
    const tunnelPlan = () => readTunnelPlan(options, dependencies)
    this.#tunnels = new TunnelMonitor(dependencies.clock, tunnelPlan)
    const observeTunnels = () => this.#tunnels.observe()
    this.#history = new FederationHistory({ ...dependencies, datacenters: others }, observeTunnels)
    this.trafficOperation = createGatewayTrafficOperation(this.#history.traffic, this.#tunnels)
    const members = new ConsulMembers(dependencies)
    this.#consulReplication = new ConsulReplicationMonitor(options, { ...dependencies, members })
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
      router,
      replication: () => replicators.status,
      identity,
      isStateCurrent: (datacenter) => this.#isStateCurrent(datacenter),
      consulMembers: members,
      tunnelPlan,
      observeTunnels,
      onCheck: (view) => {
        this.#history.record(view)
        this.#consulReplication.refresh()
      },
    })
  }

  #isStateCurrent(datacenter: string): boolean {
    const { replicators, pushedStates } = this.#dependencies
    if (isPrimary(this.#options) || datacenter === this.#options.primaryDatacenter) return true
    const hasReplicated = replicators.status[STATE_REPLICATION]?.lastSuccessWallMs !== undefined
    return pushedStates.isCurrent(datacenter, !hasReplicated || isCutOffFromPrimary(this.#options, this.#dependencies))
  }

  get operations(): readonly AnyOperation[] {
    return [this.trafficOperation, this.#history.operation, this.#consulReplication.operation]
  }

  /** Starts the periodic diagnostics. @returns a function that stops them */
  start(): () => void {
    this.#diagnostics.start()
    return () => this.#diagnostics.stop()
  }

  /** Expects the reports of tunnel agents until the signal aborts. */
  lead(signal: AbortSignal): void {
    this.#tunnels.lead(signal)
  }

  /** In a secondary, polls the leader for the replication status. @returns a function that stops it */
  pollLeader(endpoints: RpcEndpoints): () => void {
    const { clock, replicators } = this.#dependencies
    const timer = clock.every(STATUS_POLL_INTERVAL_MS, () => {
      if (!isPrimary(this.#options)) void replicators.fetchLeaderStatus(endpoints)
    })
    return () => timer.cancel()
  }

  degraded(): string | undefined {
    return this.#diagnostics.degraded()
  }

  /** Returns this server's federation status. In a secondary, first fetches the replication status from the leader. */
  async read(endpoints: RpcEndpoints | undefined): Promise<FederationStatus> {
    const { link, replicators, trust } = this.#dependencies
    await Promise.all([this.#dependencies.refreshServerProblems?.(), this.#dependencies.addresses.probeNew()])
    if (!isPrimary(this.#options) && link.activation.isActive && endpoints)
      await replicators.fetchLeaderStatus(endpoints)
    const { Tunnels, ...history } = endpoints ? await this.#history.fetchFromLeader(endpoints) : this.#history.own
    const view = withDivergences(this.#diagnostics.status(await this.#consulReplication.problems(), Tunnels), trust)
    const Problems = [...view.Problems, ...findMissingEvictionProblems(trust)]
    return {
      ...withConsequencesMarked({ ...view, Problems }),
      ...history,
      Runway: await this.#dependencies.runway(),
      Promotion: readPromotionReadiness(trust),
      Protections: readSecurityFeatureStatus(trust),
    }
  }
}
