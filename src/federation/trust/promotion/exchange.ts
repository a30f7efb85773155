/**
 * Propagates the latest promotion between datacenters. In one RPC, two leaders send each other the latest promotion
 * that they have. A datacenter that was unreachable, including the old primary, therefore learns of a promotion from
 * the first member that it reaches.
 */
import { errorMessageOf, type Logger } from '#base'
import { activeFederationMembers } from '#ca'
import { type PromotionNotice, PromotionNoticeReply, PromotionNoticeRequest } from '#codec'
import { ANY_DATACENTER, type CallOperation } from '#endpoints'
import { rateLimitedLogger } from '#net'
import type { ReadTx } from '#state'
import type { ReachabilityTracker } from '../../gateways/reachability.ts'
import { parseServerMember } from '../../wan/servers.ts'
import { trustUnsupportedReason } from '../blocking-datacenters.ts'
import type { TrustCore } from '../trust-core.ts'
import { applyPromotion, type PromotionContext } from './adoption.ts'
import { callDatacenter, sanitizeForDisplay } from './calls.ts'
import {
  invalidPromotionReason,
  isNewerPromotion,
  latestPromotionNotice,
  unauthorizedPromotionReason,
} from './notice.ts'
import { isOutboundOnlyMember } from './outbound-only.ts'

const RETRY_MS = 1_000
/** How often an exchange is repeated, in case the peer has restored a snapshot or received a newer promotion. */
const REPEAT_MS = 30_000

export function createPromotionContext({ datacenter, dependencies }: TrustCore): PromotionContext {
  const { random, clock } = dependencies
  return { datacenter, random, wallMs: clock.wallMs() }
}

export class PromotionPropagator {
  readonly #core: TrustCore
  readonly #reachability: Pick<ReachabilityTracker, 'path' | 'onChange'>
  readonly #refusals: Logger
  /** Asks the primary whether it knows of a promotion. Set on the leader. */
  #askPrimary = () => {}

  constructor(core: TrustCore, reachability: Pick<ReachabilityTracker, 'path' | 'onChange'>) {
    this.#core = core
    this.#reachability = reachability
    this.#refusals = rateLimitedLogger(core.dependencies.log, core.dependencies.clock)
  }

  readonly operation: CallOperation<PromotionNoticeRequest, PromotionNoticeReply> = {
    name: 'Federation.ExchangePromotion',
    access: 'call',
    args: PromotionNoticeRequest,
    reply: PromotionNoticeReply,
    scope: 'here',
    onLeader: true,
    callers: () => ANY_DATACENTER,
    publicReason: "a promotion notice is signed with the operator's token, and contains no secret",
    run: async ({ callerDatacenter = '' }, { Notice }) => {
      const Refusal = (Notice && (await this.consider(Notice, callerDatacenter, false))) ?? ''
      if (Refusal !== '') this.#askPrimary()
      return PromotionNoticeReply.of({ Notice: latestPromotionNotice(this.#core.record()), Refusal })
    },
  }

  /** Exchanges promotions with one datacenter. @param Notice - by default, the latest one known here */
  async with(datacenter: string, Notice = latestPromotionNotice(this.#core.record())): Promise<PromotionNoticeReply> {
    const reply = await callDatacenter(this.#core, datacenter, this.operation, { Notice })
    if (reply.Notice) await this.consider(reply.Notice, datacenter, true)
    return reply
  }

  /**
   * Accepts a promotion if it is newer and genuine.
   *
   * @param isReply - whether the promotion arrived in a response to this datacenter's call. A response from the current
   *   primary is trusted without a signature check, like all replicated data. This lets a datacenter accept the
   *   promotion even if it has no replica of the signing token.
   * @returns why a newer promotion was refused
   */
  async consider(notice: PromotionNotice, sender: string, isReply: boolean): Promise<string | undefined> {
    const core = this.#core
    const { state, log, clock } = core.dependencies
    const judge = (tx: ReadTx) => {
      const trust = tx.federationTrust()
      if (trust === undefined) return { refusal: 'it has no list of member datacenters yet' }
      if (!isNewerPromotion(notice, trust)) return {}
      const isEndorsed = isReply && sender === trust.Primary && sender === core.primary
      const verifier = { acl: core.endpoints.acl, wallMs: clock.wallMs() }
      const refusal =
        invalidPromotionReason(trust, notice) ??
        (isEndorsed ? undefined : unauthorizedPromotionReason(tx, notice, verifier))
      return refusal === undefined ? { trust } : { refusal }
    }
    const first = state.read(judge).value
    const { trust, refusal } =
      first.trust === undefined
        ? first
        : await state
            .write((tx) => {
              const verdict = judge(tx)
              if (verdict.trust) applyPromotion(tx, verdict.trust, notice, createPromotionContext(core))
              return verdict
            })
            .then(({ value }) => value)
    if (refusal !== undefined) this.#refusals.warn('refused a promotion', { sender, reason: refusal })
    if (trust === undefined) return refusal
    const facts = { primary: notice.Primary, epoch: notice.Epoch, accessor: notice.Promotion.AccessorID, sender }
    if (trust.Primary !== core.datacenter) log.info('accepted a promotion', facts)
    else log.warn('this datacenter was replaced as the primary; changes that were not replicated are dropped', facts)
    return undefined
  }

  /** The leader's task: keeps exchanging promotions until the signal aborts. */
  lead(signal: AbortSignal): void {
    const core = this.#core
    const { clock, log, wan } = core.dependencies
    /** The last promotion sent to each datacenter. */
    const offered = new Map<string, string>()
    const busy = new Set<string>()
    const exchange = async (datacenter: string) => {
      busy.add(datacenter)
      const isSettled = await this.with(datacenter).then(
        ({ Refusal }) => {
          if (Refusal !== '')
            log.debug('a datacenter refused the promotion', { datacenter, reason: sanitizeForDisplay(Refusal) })
          return true
        },
        (error: unknown) => {
          log.trace('failed to exchange promotion notices with a datacenter', {
            datacenter,
            error: errorMessageOf(error),
          })
          return false
        },
      )
      if (!isSettled) offered.delete(datacenter)
      clock.after(isSettled ? 0 : RETRY_MS, () => {
        busy.delete(datacenter)
        run()
      })
    }
    const run = () => {
      if (signal.aborted) return
      const { Epoch, Primary } = core.record() ?? {}
      const known = `${Epoch} ${Primary}`
      for (const datacenter of this.#partners()) {
        if (busy.has(datacenter) || offered.get(datacenter) === known) continue
        offered.set(datacenter, known)
        void exchange(datacenter)
      }
    }
    const again = (datacenters: readonly (string | undefined)[]) => {
      for (const datacenter of datacenters) offered.delete(datacenter ?? '')
      run()
    }
    this.#askPrimary = () => again([core.primary])
    const timer = clock.every(REPEAT_MS, () => again(this.#shouldPollAllMembers ? [...offered.keys()] : [core.primary]))
    const stops = [
      () => timer.cancel(),
      core.onChange(run),
      this.#reachability.onChange((datacenter) => again([datacenter])),
      wan?.on((event) => {
        if (event.type !== 'member-join' && event.type !== 'member-update') return
        again(event.members.map((member) => parseServerMember(member)?.datacenter))
      }),
    ]
    signal.addEventListener('abort', () => stops.map((stop) => stop?.()), { once: true })
    run()
  }

  /**
   * Whether to poll all members for missed promotions: true if this datacenter is the primary, or if the primary is
   * unreachable.
   */
  get #shouldPollAllMembers(): boolean {
    return this.#core.isPrimary || this.#reachability.path(this.#core.primary)?.reachable !== true
  }

  /**
   * The datacenters to exchange promotions with. A secondary contacts only its primary, unless the primary is
   * unreachable or there has been a promotion.
   */
  #partners(): readonly string[] {
    const core = this.#core
    const trust = core.record()
    const names =
      this.#shouldPollAllMembers || trust?.Promotion
        ? activeFederationMembers(trust).map(({ Datacenter }) => Datacenter)
        : [core.primary]
    // Without a hub, gossip gets no replies and shows every server as failed, but outbound calls still work.
    const mayBeCutOff = this.#shouldPollAllMembers && isOutboundOnlyMember(core, core.datacenter)
    return names.filter((name) => {
      const ignoresGossip = mayBeCutOff && !isOutboundOnlyMember(core, name)
      const alive = core.dependencies.router.servers(name).filter(({ status }) => status === 'alive' || ignoresGossip)
      return trust !== undefined && name !== core.datacenter && alive.length > 0 && !trustUnsupportedReason(alive)
    })
  }
}
