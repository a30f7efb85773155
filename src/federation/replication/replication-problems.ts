/**
 * Replication status and problems for the federation status report.
 */
import type { Clock } from '#base'
import type { FollowedPrimary } from '#codec'
import { hasReplicatedFromPrimary, MEMBER_CREDENTIAL_SECRET_NAME, summarizeLocallyCreatedData } from '#endpoints'
import type { State } from '#state'
import { isInvitedMember } from '../status/member-hints.ts'
import {
  type DiagnosisContext,
  diagnoseLocalDataConflict,
  diagnoseReplacedPrimary,
  diagnoseReplicationFailure,
  diagnoseUnreadableRecords,
  wasPrimaryReinitialized,
} from '../status/problem-texts.ts'
import type { FederationProblem, ReplicationTypeStatus } from '../status/status.ts'
import type { PrimaryIdentityGuard } from './primary-identity.ts'
import type { ReplicationStatus } from './replication.ts'

/** Replication failures shorter than this are not reported, because the primary may just be electing a leader. */
const FAILING_AFTER_MS = 3_000

export interface ReplicationDiagnosticsDependencies {
  readonly state: State
  /** Returns the status of each replicated type; empty in the primary. */
  readonly replication: () => Readonly<Record<string, ReplicationStatus>>
  readonly identity: Pick<PrimaryIdentityGuard, 'unacceptedPrimary'>
  readonly clock: Clock
}

export class ReplicationDiagnostics {
  readonly #options: DiagnosisContext
  readonly #dependencies: ReplicationDiagnosticsDependencies
  /** When this server noticed the operator's decision for a primary; infinite while it waits for one. */
  #decidedWallMs = 0

  constructor(options: DiagnosisContext, dependencies: ReplicationDiagnosticsDependencies) {
    this.#options = options
    this.#dependencies = dependencies
  }

  /** Returns the replication status of each record type. @param isReachable - whether the primary is reachable */
  status(isReachable: boolean): Readonly<Record<string, ReplicationTypeStatus>> {
    const now = this.#dependencies.clock.wallMs()
    const types = Object.entries(this.#dependencies.replication()).map(([name, type]) => {
      const works = isReachable && type.lastSuccessWallMs !== undefined && type.failingSinceWallMs === undefined
      const behindMs = works ? 0 : now - (type.lastSuccessWallMs ?? type.failingSinceWallMs ?? now)
      const status: ReplicationTypeStatus = {
        Running: type.running,
        Index: type.index,
        LastSuccess: type.lastSuccessWallMs === undefined ? '' : new Date(type.lastSuccessWallMs).toISOString(),
        LastError: type.lastError,
        Unreadable: type.unreadable,
        LagSeconds: Math.max(0, Math.round(behindMs / 1000)),
        Unknown: type.lastSuccessWallMs === undefined ? ['Index', 'LastSuccess', 'LagSeconds', 'Unreadable'] : [],
      }
      return [name, status] as const
    })
    return Object.fromEntries(types)
  }

  /** Briefly explains why replication from a reachable primary is stalled; undefined while replication works. */
  summary(): string | undefined {
    const { primaryDatacenter } = this.#options
    const unacceptedPrimary = this.#unacceptedPrimary()
    if (unacceptedPrimary && !hasReplicatedFromPrimary(unacceptedPrimary))
      return `replication from primary "${primaryDatacenter}" has not started, because it would delete local data`
    if (unacceptedPrimary) {
      const by = wasPrimaryReinitialized(unacceptedPrimary) ? 'a cluster with different data' : 'another cluster'
      return `primary "${primaryDatacenter}" replaced by ${by}, seen ${unacceptedPrimary.OfferedAt}`
    }
    const failing = Object.keys(this.#failing())
    if (failing.length === 0) return undefined
    return `primary "${primaryDatacenter}" is reachable, but replication is failing: ${failing.join(', ')}`
  }

  /**
   * Lists the problems of replication itself.
   * @param isReachable - whether the primary is reachable; if not, failures are expected and not listed
   */
  list(isReachable: boolean): readonly FederationProblem[] {
    const unacceptedPrimary = this.#unacceptedPrimary()
    const failing = unacceptedPrimary || !isReachable ? {} : this.#failing()
    const unreadable = Object.entries(this.#dependencies.replication()).flatMap(([type, status]) =>
      status.unreadable.map((record) => `${type} ${record}`),
    )
    return [
      ...(unacceptedPrimary ? [this.#notFollowed(unacceptedPrimary)] : []),
      ...(Object.keys(failing).length > 0 ? [diagnoseReplicationFailure(failing, this.#options, this.#isInvited)] : []),
      ...(unreadable.length > 0 ? [diagnoseUnreadableRecords(unreadable, this.#options)] : []),
    ]
  }

  /** Explains that replication is paused until an operator accepts the primary. */
  #notFollowed(unacceptedPrimary: FollowedPrimary): FederationProblem {
    if (hasReplicatedFromPrimary(unacceptedPrimary))
      return diagnoseReplacedPrimary(unacceptedPrimary, this.#options, this.#isInvited)
    return diagnoseLocalDataConflict(
      unacceptedPrimary,
      this.#dependencies.state.read((tx) => summarizeLocallyCreatedData(tx, unacceptedPrimary.Offered)).value,
      this.#options,
      this.#isInvited,
    )
  }

  /** The credential arrives before the trust record, which waits for `follow-primary`. */
  get #isInvited(): boolean {
    return this.#dependencies.state.read(
      (tx) =>
        isInvitedMember(tx.federationTrust(), this.#options.datacenter) ||
        tx.trustSecrets.get(MEMBER_CREDENTIAL_SECRET_NAME) !== undefined,
    ).value
  }

  /** Also notes the decision, because the rounds that failed while waiting for it are no fault. */
  #unacceptedPrimary(): FollowedPrimary | undefined {
    const { identity, clock } = this.#dependencies
    const { unacceptedPrimary } = identity
    this.#decidedWallMs = unacceptedPrimary ? Infinity : Math.min(this.#decidedWallMs, clock.wallMs())
    return unacceptedPrimary
  }

  /** Maps each failing type to its last error. */
  #failing(): Readonly<Record<string, string>> {
    const now = this.#dependencies.clock.wallMs()
    const failing = Object.entries(this.#dependencies.replication()).filter(
      ([, { failingSinceWallMs = now }]) => now - Math.max(failingSinceWallMs, this.#decidedWallMs) >= FAILING_AFTER_MS,
    )
    return Object.fromEntries(failing.map(([type, { lastError }]) => [type, lastError]))
  }
}
