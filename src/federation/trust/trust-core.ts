/**
 * The shared interface of the federation trust components: the trust record (the federation's members and CAs), the
 * members' reports, background tasks and RPCs. This file contains only types; trust-runtime.ts implements them.
 */
import type { Clock, Logger, Metrics, Random } from '#base'
import type { BlockingDatacenter, FederationTrust, MemberTrustReport, ServerTrustReport } from '#codec'
import type { AnyOperation, CallOperation, RpcEndpoints } from '#endpoints'
import type { GossipPool } from '#gossip'
import type { State } from '#state'
import type { PrimaryIdentityGuard } from '../replication/primary-identity.ts'
import type { DirectServers } from '../wan/direct-servers.ts'
import type { LocalServerRpcClient } from '../wan/local-servers.ts'
import type { WanRouter } from '../wan/router.ts'
import type { FederationMembersView, MemberWaitOptions, ServerReportCheck } from './blocking-datacenters.ts'
import type { MemberAuthArgs } from './member-authorization.ts'
import type { trustRecordOperation } from './record-operations.ts'
import type { RotationDriver } from './rotation/rotation-driver.ts'

export interface TrustCoreDependencies {
  readonly state: State
  readonly lan: GossipPool
  readonly wan: GossipPool | undefined
  readonly router: WanRouter
  /** Set in a federation without gateways. */
  readonly direct?: DirectServers | undefined
  /** Whether a datacenter has answered a call since this server started. */
  readonly hasResponded?: (datacenter: string) => boolean
  readonly calls: LocalServerRpcClient
  readonly identity: PrimaryIdentityGuard
  readonly endpoints: () => RpcEndpoints
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly metrics: Metrics
}

/** Where a task runs: on every server, on every leader, or on the leader of the primary or of a secondary. */
export type TrustTaskRole = 'server' | 'leader' | 'primary' | 'secondary'

/** Starts background work, which must end when the signal aborts. */
export type TrustTask = (signal: AbortSignal) => void

/** Supplies some fields of the trust report that this server contributes for the primary. */
export type TrustReportSource = () => Partial<ServerTrustReport>

/** The per-server state and services that all federation trust components use. */
export interface TrustCore {
  readonly datacenter: string
  readonly nodeName: string
  readonly dependencies: TrustCoreDependencies
  readonly recordOperation: ReturnType<typeof trustRecordOperation>
  /** The rotation registry. Each component registers the steps that rotate its keys, CAs or tokens. */
  readonly rotations: RotationDriver
  readonly primary: string
  readonly isPrimary: boolean
  readonly endpoints: RpcEndpoints
  /** Whether the primary's servers are known, and at least one of them serves the trust RPCs. */
  readonly primarySupportsTrust: boolean
  /** The Vault in this server's settings. `readRootId()` returns '' if it cannot read a root. */
  vault: { isConfigured(): boolean; readRootId(): Promise<string> } | undefined
  record(): FederationTrust | undefined
  /**
   * Returns the trust record, or throws an error that tells the operator why there is none.
   * @throws TRUST_NOT_FEDERATED, TRUST_PRIMARY_UNSUPPORTED, TRUST_NOT_READY
   */
  requireRecord(): FederationTrust
  /**
   * Checks that this server and the primary support federation trust. Operations call this from `checkSent`, before a
   * request is forwarded to the primary.
   * @throws TRUST_NOT_FEDERATED, TRUST_PRIMARY_UNSUPPORTED
   */
  requireSupport(): void
  /**
   * Updates the trust record. Works only in the primary. `change` may run several times.
   * @returns the record after the change
   */
  update(change: (trust: FederationTrust) => FederationTrust): Promise<FederationTrust>
  /** Returns a member's latest report. Only the primary has reports. */
  reportOf(datacenter: string): MemberTrustReport | undefined
  readonly view: FederationMembersView
  /**
   * Returns the members (including the primary) that have a server which fails `check` or has not reported. Works only
   * in the primary.
   */
  waitingFor(check: ServerReportCheck, options?: MemberWaitOptions): readonly BlockingDatacenter[]
  /** In the primary, returns the members that have not reported this version of the record, or a later one. */
  waitingForVersion(
    version: Pick<FederationTrust, 'Epoch' | 'Version'>,
    options?: MemberWaitOptions,
  ): readonly BlockingDatacenter[]
  /** Returns the members that run Consul, and so do not support federation trust. */
  unsupportedMembers(): readonly BlockingDatacenter[]
  /** Adds fields to this server's report. Call reportChanged() whenever the result of `source` changes. */
  contribute(source: TrustReportSource): void
  /** Sets the source of the report's `StaleSecrets`. The leader reads it again when the record or a secret changes. */
  contributeStaleSecrets(source: () => readonly string[]): void
  /** Returns this server's current report. */
  ownReport(): ServerTrustReport
  /** Collects the reports of this datacenter's running servers. A server that does not respond gives undefined. */
  localReports(): Promise<readonly (ServerTrustReport | undefined)[]>
  reportChanged(): void
  /** Returns the member credential or replication token for calls to the primary; empty if there is neither. */
  credential(): string
  /**
   * Sends the primary an RPC that was declared with defineMemberOperation(), and fills in the fields that authenticate
   * this datacenter.
   */
  callPrimary<A extends MemberAuthArgs, R>(
    operation: CallOperation<A, R>,
    args: A,
    options?: { readonly signal?: AbortSignal; readonly timeoutMs?: number; readonly waitsWhileBusy?: boolean },
  ): Promise<R>
  /** Registers RPC operations. Call it before the endpoints are created. */
  addOperations(...operations: readonly AnyOperation[]): void
  /** Registers a task for a server role (`place`), and starts it immediately if this server already has that role. */
  addTask(place: TrustTaskRole, start: TrustTask): void
  /**
   * Registers work that runs at the start, after each onChange() event and every 30 seconds. Failures are retried.
   *
   * @param action - completes the log message "failed to …"
   * @returns a function that triggers another run
   */
  addReconciler(place: TrustTaskRole, action: string, work: (signal: AbortSignal) => Promise<void>): () => void
  /** Calls back when the record, a report, a trust secret, a federation state or a server's gossip status changes. */
  onChange(listener: () => void): () => void
}
