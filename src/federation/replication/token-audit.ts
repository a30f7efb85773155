/**
 * Token revocation while ACL replication is broken but the primary is reachable.
 *
 * Replication needs the replication token, so once that token is deleted, neither its deletion nor any later change is
 * replicated. But a token may always read itself. The leader therefore reads each replicated token from the primary,
 * authenticating with that token's secret. It deletes the tokens that the primary does not know, and updates the others
 * together with their policies and roles. The result is written to the store, so it applies on every server, even if
 * the primary becomes unreachable later.
 *
 * The audit changes nothing unless the primary is the cluster that the tokens were replicated from
 * (primary-identity.ts). The audit never uses one token's permissions to read other objects, so intentions, and
 * policies that only local tokens link to, are not updated until replication recovers.
 */
import { ANONYMOUS_ACCESSOR } from '#acl'
import { type Clock, errorMessageOf, isAclNotFound, type Logger } from '#base'
import { type ACLPolicy, type ACLRole, type ACLToken, ACLTokenGetRequest, codecError } from '#codec'
import { acl, endpointError, type RpcEndpoints } from '#endpoints'
import { netError } from '#net'
import type { State } from '#state'
import { federationError } from '../errors.ts'
import {
  type AclReplicaWriter,
  isPolicyReplicaCurrent,
  isRoleReplicaCurrent,
  isTokenReplicaCurrent,
  listStoredGlobalTokens,
  MAX_ACL_OBJECTS_PER_COMMIT,
  putTokenReplica,
  withoutPrimaryIndexes,
} from './acl-replica-writer.ts'
import { applyReplicaChanges, toReplicaChanges } from './replicated-writes.ts'
import type { ReplicationRound } from './replication.ts'
import type { ReplicationFence } from './replication-term.ts'

/** Number of tokens read concurrently, and number of tokens deleted per transaction. */
const BATCH_SIZE = 16
/**
 * Minimum pause between two audits. To bound the load on the primary, the pause also lasts at least as long as the
 * previous audit took.
 */
const MIN_PAUSE_MS = 2_000
/**
 * Each token read during an audit adds this much to the pause before the next audit, which limits a secondary to 100
 * reads a second on average. Secondaries share one replication token, so when that token is deleted, all secondaries
 * audit at the same time.
 */
const PAUSE_PER_READ_MS = 10
/**
 * Replication failures other than an ACL denial start an audit only after this time, since most are caused by a leader
 * election in the primary.
 */
const TRANSIENT_FAILURE_MS = 10_000
/** Maximum number of times that a token is read again because one of its policies or roles changed during the audit. */
const MAX_REREADS = 4

/** A consistent snapshot of a token with its policies and roles in the primary. */
interface ExpandedToken {
  readonly token: ACLToken
  readonly policies: readonly ACLPolicy[]
  readonly roles: readonly ACLRole[]
  /** IDs of deleted policies that the token's roles still link to. */
  readonly deletedPolicies: readonly string[]
}

export interface TokenVerifierDependencies {
  readonly primaryDatacenter: string
  readonly state: State
  readonly endpoints: RpcEndpoints
  readonly copies: Pick<AclReplicaWriter, 'withLock'>
  readonly term: Pick<ReplicationFence, 'begin' | 'end'>
  /** Verifies the primary's identity. @throws if the primary is not the replicated cluster, or is unreachable */
  readonly confirmPrimary: (signal: AbortSignal) => Promise<void>
  readonly clock: Clock
  readonly log: Logger
}

/** Checks the replicated tokens against the primary, one by one, for as long as ACL replication fails. */
export class ReplicatedTokenVerifier {
  readonly #dependencies: TokenVerifierDependencies
  #running: AbortController | undefined
  #notBeforeMs = Number.NEGATIVE_INFINITY
  /** Number of reads in the current audit. */
  #reads = 0

  constructor(dependencies: TokenVerifierDependencies) {
    this.#dependencies = dependencies
  }

  /** Starts an audit if one is due. Called after each failed round of ACL replication. */
  replicationFailed(error: unknown, failingForMs: number): void {
    if (this.#running || this.#dependencies.clock.nowMs() < this.#notBeforeMs || netError.is(error)) return
    if (!isDenial(error) && failingForMs < TRANSIENT_FAILURE_MS) return
    this.#running = new AbortController()
    void this.#run(this.#running.signal)
  }

  /** Cancels the audit in progress, so that replication does not have to wait for it. */
  cancel(): void {
    this.#running?.abort(new Error('the token audit was cancelled'))
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock, log, term, copies, confirmPrimary } = this.#dependencies
    const startedMs = clock.nowMs()
    this.#reads = 0
    let since: number | undefined
    try {
      since = await term.begin()
      const round: ReplicationRound = {
        signal,
        internal: true,
        since,
        confirmPrimary: () => confirmPrimary(signal),
        onUnreadable: (_, error) => log.debug('token audit skipped an ACL object', { error: errorMessageOf(error) }),
      }
      await copies.withLock(round, () => this.#audit(round))
    } catch (error) {
      if (federationError.is(error, 'REPLICATED_ELSEWHERE')) term.end(since)
      log.debug('token audit failed', { error: errorMessageOf(error) })
    } finally {
      const pauseMs = Math.max(MIN_PAUSE_MS, clock.nowMs() - startedMs, this.#reads * PAUSE_PER_READ_MS)
      this.#notBeforeMs = clock.nowMs() + pauseMs
      this.#running = undefined
    }
  }

  async #audit(round: ReplicationRound): Promise<void> {
    const { state, endpoints } = this.#dependencies
    // Verify the primary's identity first, because the requests carry token SecretIDs.
    await round.confirmPrimary()
    // Skip tokens that are stored only as hashes: the audit needs a token's SecretID to look it up in the primary.
    const held = listStoredGlobalTokens(state).filter(({ SecretID }) => SecretID !== '')
    if (!(await this.#wereReplicated(held, round))) return
    const replicationToken = endpoints.acl.replicationToken()
    const isReplicationToken = ({ SecretID }: ACLToken) => Number(SecretID === replicationToken)
    const ordered = held.toSorted((one, other) => isReplicationToken(other) - isReplicationToken(one))
    let valid = await this.#deleteRevoked(ordered, round)
    // Read a token again if one of its policies or roles changed during the audit. A newer policy combined with an
    // older token could grant permissions that the token never had in the primary.
    for (let rereads = 0; rereads < MAX_REREADS; rereads++) {
      const outdated = withOutdatedLinks(valid)
      if (outdated.size === 0) break
      const reread = await this.#deleteRevoked(
        [...outdated].map(({ token }) => token),
        round,
      )
      valid = [...valid.filter((each) => !outdated.has(each)), ...reread]
    }
    await this.#update(valid, round)
  }

  /**
   * Whether the local tokens were replicated from the current primary. They were if the anonymous token has the same
   * CreateTime here and in the primary. Between `follow-primary` and the first replication round, the tokens still come
   * from the old primary. The tokens must not be revoked then, because the operator needs one of them to set the new
   * replication token.
   */
  async #wereReplicated(held: readonly ACLToken[], round: ReplicationRound): Promise<boolean> {
    const ours = held.find(({ AccessorID }) => AccessorID === ANONYMOUS_ACCESSOR)
    if (ours === undefined) return false
    const theirs = await this.#read(ours, round)
    return typeof theirs === 'object' && Date.parse(theirs.token.CreateTime) === Date.parse(ours.CreateTime)
  }

  /**
   * Deletes the local replicas of tokens that the primary has revoked.
   * @returns the primary's version of the tokens that are still valid
   */
  async #deleteRevoked(tokens: readonly ACLToken[], round: ReplicationRound): Promise<ExpandedToken[]> {
    const { state, log } = this.#dependencies
    const valid: ExpandedToken[] = []
    const failures: unknown[] = []
    // A failure for one token must not prevent the revocation of later ones.
    const skip = (error: unknown) => {
      if (round.signal.aborted || netError.is(error)) throw error
      failures.push(error)
      return 'unreadable' as const
    }
    const revokedOf = async (batch: readonly ACLToken[]) => {
      const results = await Promise.all(batch.map((token) => this.#read(token, round).catch(skip)))
      valid.push(...results.filter((result) => typeof result === 'object'))
      return batch.filter(({ AccessorID }, at) => results[at] === 'revoked' && AccessorID !== ANONYMOUS_ACCESSOR)
    }
    for (let from = 0; from < tokens.length; from += BATCH_SIZE) {
      const suspects = await revokedOf(tokens.slice(from, from + BATCH_SIZE))
      if (suspects.length === 0) continue
      // An "ACL not found" response does not say which cluster sent it, and the primary may lose or restore its data at
      // any moment. So read these tokens again between two checks of the primary's identity.
      await round.confirmPrimary()
      const revoked = await revokedOf(suspects)
      await round.confirmPrimary()
      const deletions = toReplicaChanges(revoked, (tx, { AccessorID }) => {
        if (tx.aclTokens.get(AccessorID)?.Local === false) tx.deleteAclToken(AccessorID)
      })
      await applyReplicaChanges(state, deletions, BATCH_SIZE, round)
      for (const { AccessorID: accessor } of revoked) {
        log.info('ACL replication is failing, so the token audit deleted a token that the primary revoked', {
          accessor,
        })
      }
    }
    if (failures.length > 0) throw failures[0]
    return valid
  }

  async #read(own: ACLToken, round: ReplicationRound): Promise<ExpandedToken | 'revoked' | 'unreadable'> {
    const { endpoints, primaryDatacenter: Datacenter } = this.#dependencies
    round.signal.throwIfAborted()
    this.#reads++
    const bySecret = { TokenID: own.SecretID, TokenIDType: 'secret', Expanded: true }
    const args = ACLTokenGetRequest.of({ Datacenter, ...bySecret, RequireConsistent: true })
    try {
      const response = await endpoints.call(acl.tokenRead, args, { signal: round.signal, internal: true })
      const { Token: token, ExpandedPolicies, ExpandedRoles, SourceRoots } = response
      // The SecretID may belong to a new token by now. The old token's replica is then deleted, and the ACL resolver
      // looks the new token up in the primary.
      if (token === null || token.Local || token.AccessorID !== own.AccessorID) return 'revoked'
      const roles = ExpandedRoles ?? []
      // Consul also returns synthetic policies for service and node identities. Those are not stored, so take only the
      // linked policies.
      const linked = new Set([token, ...roles].flatMap(({ Policies }) => Policies ?? []).map(({ ID }) => ID))
      const policies = (ExpandedPolicies ?? []).filter(({ ID }) => linked.has(ID))
      // A linked policy that is missing from the response counts as deleted only if the primary runs Hanse, as
      // indicated by `SourceRoots`. Only Hanse is known to return every linked policy that exists.
      const deletedPolicies = SourceRoots ? [...linked].filter((id) => !policies.some(({ ID }) => ID === id)) : []
      return { token: { ...token, SecretID: own.SecretID }, policies, roles, deletedPolicies }
    } catch (error) {
      if (isAclNotFound(error)) return 'revoked'
      if (!codecError.is(error)) throw error
      round.onUnreadable(own, error)
      return 'unreadable'
    }
  }

  /**
   * Writes the tokens, policies and roles that differ from the primary's. Uses a single transaction if they all fit.
   */
  async #update(valid: readonly ExpandedToken[], round: ReplicationRound): Promise<void> {
    const { state, log } = this.#dependencies
    const differs = <T>(own: T | undefined, theirs: T, isSame: (own: T, theirs: T) => boolean) =>
      own === undefined || !isSame(own, theirs)
    const deletedIds = new Set(valid.flatMap(({ deletedPolicies }) => deletedPolicies))
    const { deleted, policies, roles, tokens } = state.read((tx) => ({
      deleted: [...deletedIds].flatMap((id) => tx.aclPolicies.get(id) ?? []),
      policies: newest(valid.flatMap((each) => each.policies)).filter(
        (policy) =>
          !deletedIds.has(policy.ID) && differs(tx.aclPolicies.get(policy.ID), policy, isPolicyReplicaCurrent),
      ),
      roles: newest(valid.flatMap((each) => each.roles)).filter((role) =>
        differs(tx.aclRoles.get(role.ID), role, isRoleReplicaCurrent),
      ),
      tokens: valid
        .map(({ token }) => token)
        .filter((token) => differs(tx.aclTokens.get(token.AccessorID), token, isTokenReplicaCurrent)),
    })).value
    const updates = [
      ...toReplicaChanges(policies, (tx, policy) => tx.putAclPolicy(withoutPrimaryIndexes(policy))),
      ...toReplicaChanges(roles, (tx, role) => tx.putAclRole(withoutPrimaryIndexes(role))),
      ...toReplicaChanges(tokens, (tx, token) => {
        if (tx.aclTokens.get(token.AccessorID)?.Local === false) putTokenReplica(tx, token)
      }),
    ].sort((one, other) => one.record.ModifyIndex - other.record.ModifyIndex)
    updates.push(...toReplicaChanges(deleted, (tx, { ID }) => tx.deleteAclPolicy(ID)))
    if (updates.length === 0) return
    await round.confirmPrimary()
    await applyReplicaChanges(state, updates, MAX_ACL_OBJECTS_PER_COMMIT, round)
    log.debug('token audit updated ACL objects', { count: updates.length })
  }
}

/** Whether replication failed because of the replication token. */
function isDenial(error: unknown): boolean {
  return (
    endpointError.is(error, 'REMOTE_REFUSED') ||
    federationError.is(error, 'REPLICATION_TOKEN_MISSING') ||
    federationError.is(error, 'REPLICATION_TOKEN_TOO_WEAK')
  )
}

/** Returns the newest version of each object. */
function newest<T extends { readonly ID: string; readonly ModifyIndex: number }>(objects: readonly T[]): T[] {
  const byId = new Map<string, T>()
  for (const object of objects) {
    if (object.ModifyIndex >= (byId.get(object.ID)?.ModifyIndex ?? 0)) byId.set(object.ID, object)
  }
  return [...byId.values()]
}

/**
 * Returns the tokens that were read with an outdated policy or role. A policy or role is outdated if the response for
 * another token held a newer version of it.
 */
function withOutdatedLinks(tokens: readonly ExpandedToken[]): ReadonlySet<ExpandedToken> {
  const linksOf = ({ policies, roles }: ExpandedToken) => [...policies, ...roles]
  const versions = new Map(newest(tokens.flatMap(linksOf)).map(({ ID, ModifyIndex }) => [ID, ModifyIndex]))
  return new Set(tokens.filter((each) => linksOf(each).some(({ ID, ModifyIndex }) => ModifyIndex !== versions.get(ID))))
}
