/**
 * The primary's side of a planned promotion: stops global writes, waits until the candidate has replicated everything,
 * and steps down.
 *
 * Stepping down is one transaction in the primary's store, so a handover is atomic. The write fence is a stored marker
 * that blocks global writes. Only the leader that set the fence can commit the handover. If leadership changes, the new
 * leader removes the fence.
 */
import { sleep, uuid } from '#base'
import { compareTrustVersions, findActiveFederationMember } from '#ca'
import {
  Empty,
  type PromotionNotice,
  PromotionNoticeRequest,
  type ReplicaState,
  type ReplicaStateRequest,
} from '#codec'
import { ANY_DATACENTER, type CallOperation, WRITE_FENCE_KEY } from '#endpoints'
import type { ReadTx } from '#state'
import { readStoredPrimaryLocation } from '../effective-primary.ts'
import type { TrustCore } from '../trust-core.ts'
import { applyPromotion } from './adoption.ts'
import { callDatacenter, sanitizeForDisplay } from './calls.ts'
import { promotionError } from './errors.ts'
import { createPromotionContext } from './exchange.ts'
import { invalidPromotionReason, unauthorizedPromotionReason } from './notice.ts'
import { describeMissingHub } from './outbound-only.ts'

/** Timeout for the candidate to catch up on replication. Applies twice: before and after global writes are blocked. */
const CATCH_UP_MS = 5_000
const RETRY_MS = 100

export class PrimaryHandover {
  readonly #core: TrustCore
  readonly #replicaState: CallOperation<ReplicaStateRequest, ReplicaState>
  /** The ID of the handover that this server is running. The write fence stores the same ID. */
  #running: string | undefined
  readonly #lowerFence: () => void

  constructor(core: TrustCore, replicaState: CallOperation<ReplicaStateRequest, ReplicaState>) {
    this.#core = core
    this.#replicaState = replicaState
    this.#lowerFence = core.addReconciler('primary', 'resume writes after a promotion', () =>
      this.#lowerAbandonedFence(),
    )
  }

  readonly operation: CallOperation<PromotionNoticeRequest, Empty> = {
    name: 'Federation.Handover',
    access: 'write',
    args: PromotionNoticeRequest,
    reply: Empty,
    scope: 'here',
    onLeader: true,
    callers: () => ANY_DATACENTER,
    publicReason: "the promotion notice is signed with the operator's token",
    run: async (_, { Notice }) => {
      if (Notice === null) throw promotionError('PROMOTION_INVALID', { candidate: '', reason: 'the request is empty' })
      await this.#handOver(Notice)
      return Empty.of()
    },
  }

  async #handOver(notice: PromotionNotice): Promise<void> {
    const { state, random, log } = this.#core.dependencies
    const candidate = sanitizeForDisplay(notice.Primary)
    const begun = state.read((tx) => this.#requireValid(tx, notice)).value
    requireMembersSupportPromotion(this.#core, candidate)
    const reason = describeMissingHub(this.#core, notice.Primary)
    if (reason !== undefined) throw promotionError('PROMOTION_INVALID', { candidate, reason })
    if (this.#running !== undefined) {
      throw promotionError('PROMOTION_CONFLICT', { candidate, reason: 'another promotion is in progress' })
    }
    const id = uuid(random)
    this.#running = id
    try {
      // Verify that the candidate's replication works before blocking writes.
      await this.#untilCaughtUp(candidate, async (replica) => compareTrustVersions(replica, begun) >= 0)
      await state.write((tx) => {
        this.#requireValid(tx, notice)
        tx.putTrustSecret(WRITE_FENCE_KEY, id)
      })
      await this.#untilCaughtUp(candidate, (replica) => this.#stepDown(notice, id, replica))
      log.info('handed over the primary role', { primary: candidate, epoch: notice.Epoch })
    } finally {
      this.#running = undefined
      await this.#lowerAbandonedFence().catch(this.#lowerFence)
    }
  }

  /**
   * Validates a promotion request and its signature.
   * @returns the trust record
   * @throws PROMOTION_INVALID, PROMOTION_UNAUTHORIZED, PROMOTION_CONFLICT
   */
  #requireValid(tx: ReadTx, notice: PromotionNotice) {
    const { datacenter, endpoints, dependencies } = this.#core
    const { From, MemberID, PrimaryLost } = notice.Promotion
    const candidate = sanitizeForDisplay(notice.Primary)
    const trust = tx.federationTrust()
    if (trust?.Primary !== datacenter || From !== datacenter || notice.Epoch !== trust.Epoch + 1) {
      throw promotionError('PROMOTION_CONFLICT', { candidate, reason: 'the primary has changed in the meantime' })
    }
    const isMember = findActiveFederationMember(trust, notice.Primary)?.ID === MemberID
    const invalid =
      invalidPromotionReason(trust, notice) ?? (isMember && !PrimaryLost ? undefined : 'it is not a secondary')
    if (invalid !== undefined) throw promotionError('PROMOTION_INVALID', { candidate, reason: invalid })
    const reason = unauthorizedPromotionReason(tx, notice, { acl: endpoints.acl, wallMs: dependencies.clock.wallMs() })
    if (reason !== undefined) throw promotionError('PROMOTION_UNAUTHORIZED', { candidate, reason })
    return trust
  }

  /**
   * Triggers replication in the candidate until it has no lag and `accept` returns true.
   * @throws PROMOTION_LAGS, PROMOTION_NO_TOKENS
   */
  async #untilCaughtUp(candidate: string, accept: (replica: ReplicaState) => Promise<boolean>): Promise<void> {
    const { clock } = this.#core.dependencies
    const deadlineMs = clock.nowMs() + CATCH_UP_MS
    for (;;) {
      const call = callDatacenter(
        this.#core,
        candidate,
        this.#replicaState,
        { CatchUp: true, ReadVault: false },
        CATCH_UP_MS,
      )
      const replica = await call.catch((error: unknown) => {
        throw promotionError(
          'PROMOTION_LAGS',
          { candidate, reason: `it did not respond: ${sanitizeForDisplay(error)}` },
          error,
        )
      })
      if (replica.LacksTokens) throw promotionError('PROMOTION_NO_TOKENS', { candidate })
      if (replica.Lag === '' && (await accept(replica))) return
      if (clock.nowMs() >= deadlineMs) {
        const reason = sanitizeForDisplay(replica.Lag) || 'it has not replicated the list of member datacenters'
        throw promotionError('PROMOTION_LAGS', { candidate, reason })
      }
      await sleep(clock, RETRY_MS)
    }
  }

  /**
   * Commits the handover.
   * @returns false if the candidate lacks the latest trust record, which can change even while writes are fenced
   */
  async #stepDown(notice: PromotionNotice, id: string, replica: ReplicaState): Promise<boolean> {
    const { value } = await this.#core.dependencies.state.write((tx) => {
      const trust = this.#requireValid(tx, notice)
      if (tx.trustSecrets.get(WRITE_FENCE_KEY) !== id) {
        const reason =
          'the primary elected a new leader during the handover, and that leader has resumed accepting writes'
        throw promotionError('PROMOTION_CONFLICT', { candidate: notice.Primary, reason })
      }
      if (compareTrustVersions(replica, trust) !== 0) return false
      applyPromotion(tx, trust, notice, createPromotionContext(this.#core))
      return true
    })
    return value
  }

  async #lowerAbandonedFence(): Promise<void> {
    const { datacenter, dependencies } = this.#core
    const isAbandoned = (tx: ReadTx) => {
      const fence = tx.trustSecrets.get(WRITE_FENCE_KEY)
      const primary = readStoredPrimaryLocation(tx)?.Datacenter ?? this.#core.primary
      return fence !== undefined && fence !== this.#running && primary === datacenter
    }
    if (!dependencies.state.read(isAbandoned).value) return
    await dependencies.state.write((tx) => isAbandoned(tx) && tx.deleteTrustSecret(WRITE_FENCE_KEY))
  }
}

/**
 * Rejects a promotion if any member runs Consul, and so could not switch to the new primary.
 *
 * @param isExcused - whether a member may be ignored
 * @throws PROMOTION_UNSUPPORTED
 */
export function requireMembersSupportPromotion(
  core: TrustCore,
  candidate: string,
  isExcused = (_: string) => false,
): void {
  const unsupported = core.unsupportedMembers().filter(({ Datacenter }) => !isExcused(Datacenter))
  if (unsupported.length === 0) return
  const reasons = unsupported.map(
    ({ Datacenter, Reason }) => `"${Datacenter}" would not switch to the new primary, because ${Reason}`,
  )
  throw promotionError('PROMOTION_UNSUPPORTED', { candidate, reason: reasons.join('; ') })
}
