/**
 * A secondary's account of the federation states that other secondaries push to it: who is pushing, and when the
 * primary's copy may replace a pushed state again. See docs/decisions/0045-secondaries-push-their-states.md.
 */
import { BoundedMap, type Clock } from '#base'
import { isFormerFederationMember } from '#ca'
import type { FederationChanges, FederationState, PushStateRequest } from '#codec'
import { hashSumOfRecords } from '#endpoints'
import type { ReadTx, State } from '#state'
import type { FederationOptions } from '../dependencies.ts'
import { haveSameContent } from '../gateways/federation-states.ts'
import type { ReachabilityTracker } from '../gateways/reachability.ts'
import type { ReplicationStatus } from '../replication/replication.ts'
import { MAX_MEMBER_DATACENTERS } from '../trust/registration.ts'
import type { WanRouter } from '../wan/router.ts'

/** How often a secondary repeats an unchanged push, and compares the states that were pushed to it with the primary's. */
export const PUSH_INTERVAL_MS = 5_000
/** A datacenter that has not pushed for this long has stopped pushing. */
export const PUSH_TIMEOUT_MS = 3 * PUSH_INTERVAL_MS
/** The time that a running datacenter gets to publish to a primary that has returned. */
export const CATCH_UP_MS = 60_000
/** How often a pushed state is compared while its datacenter cannot publish. */
export const IDLE_COMPARISON_MS = 60_000

/** The name under which federation states are replicated. */
export const STATE_REPLICATION = 'federation-state'

/** Whether a stored state is a member's push. A former member's push gets no protection from replication. */
export const isPushed = (tx: ReadTx, state: FederationState | undefined): boolean =>
  state !== undefined && state.Pushes > 0 && !isFormerFederationMember(tx.federationTrust(), state.Datacenter)

/** Whether a secondary has observed that the primary's federation states do not reach it. */
export function isCutOffFromPrimary(
  { primaryDatacenter }: FederationOptions,
  sources: {
    readonly link: { readonly reachability: Pick<ReachabilityTracker, 'path'> }
    readonly replicators: { readonly status: Readonly<Record<string, ReplicationStatus>> }
  },
): boolean {
  return (
    sources.link.reachability.path(primaryDatacenter)?.reachable === false ||
    sources.replicators.status[STATE_REPLICATION]?.failingSinceWallMs !== undefined
  )
}

interface Dependencies {
  readonly state: Pick<State, 'read'>
  readonly router: Pick<WanRouter, 'aliveServers'>
  readonly clock: Clock
}

type SenderStatus = Pick<PushStateRequest, 'IsCutOff' | 'WantsPushes'>

/** Only the leader receives pushes, so a follower's instance knows of none. */
export class PushedStates {
  readonly #dependencies: Dependencies
  readonly #lastPushes = new BoundedMap<string, SenderStatus & { readonly atMs: number }>({
    maxEntries: MAX_MEMBER_DATACENTERS,
  })
  /** The previous leader may have received pushes until this time. */
  #leadingSinceMs: number
  /** Since when each datacenter has been alive and silent, while the primary had a different copy of its state. */
  #silentSinceMs: ReadonlyMap<string, number> = new Map()
  #comparedAtMs = -Infinity

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies
    this.#leadingSinceMs = dependencies.clock.nowMs()
  }

  beginLeadership(): void {
    this.#leadingSinceMs = this.#dependencies.clock.nowMs()
  }

  recordPush(datacenter: string, { IsCutOff, WantsPushes }: SenderStatus): void {
    this.#lastPushes.set(datacenter, { atMs: this.#dependencies.clock.nowMs(), IsCutOff, WantsPushes })
  }

  wantsPushes(datacenter: string): boolean {
    return this.#recentPush(datacenter)?.WantsPushes ?? false
  }

  /** Whether a change of another secondary's state would arrive here. */
  isCurrent(datacenter: string, isCutOff: boolean): boolean {
    if (this.#recentPush(datacenter)) return true
    return !isCutOff && !this.#dependencies.state.read((tx) => isPushed(tx, tx.federationStates.get(datacenter))).value
  }

  /** Returns the stored states that are pushes. */
  list(): readonly FederationState[] {
    return this.#dependencies.state.read((tx) => tx.federationStates.all().filter((each) => isPushed(tx, each))).value
  }

  /** Whether a comparison may end a push. It lists all states, which every secondary would do for one lost member. */
  isComparisonDue(): boolean {
    const { state, router, clock } = this.#dependencies
    const isOverdue = clock.nowMs() - this.#comparedAtMs >= IDLE_COMPARISON_MS
    const mayPublish = (name: string) => {
      const last = this.#recentPush(name)
      return last ? !last.IsCutOff : router.aliveServers(name).length > 0
    }
    return state.read((tx) =>
      tx.federationStates
        .all()
        .some((each) => each.Pushes > 0 && (isOverdue || !isPushed(tx, each) || mayPublish(each.Datacenter))),
    ).value
  }

  /**
   * Compares the pushed states with all states and digests of the primary.
   * @returns the `ModifyIndex` of each pushed state that the primary's may replace, by datacenter
   */
  findSuperseded(states: readonly FederationState[], changes: FederationChanges | null): ReadonlyMap<string, number> {
    const { state, router, clock } = this.#dependencies
    const nowMs = clock.nowMs()
    // After a gap, the primary may have only just returned.
    const before = nowMs - this.#comparedAtMs < PUSH_TIMEOUT_MS ? this.#silentSinceMs : undefined
    const silentSinceMs = new Map<string, number>()
    const primary = state.read((tx) => tx.federationTrust()?.Primary).value
    const sums = new Map(Object.entries({ ...changes?.Digests, ...changes?.HashSums }))
    const isSuperseded = (pushed: FederationState) => {
      const { Datacenter: name } = pushed
      const theirs = states.find(({ Datacenter }) => Datacenter === name)
      const records = state.read((tx) => tx.federatedServices.publishedBy(name)).value
      if (theirs && haveSameContent(theirs, pushed) && (sums.get(name) ?? 0) === hashSumOfRecords(records)) return true
      if (this.#recentPush(name) || nowMs - this.#leadingSinceMs < PUSH_TIMEOUT_MS) return false
      // A promoted datacenter has had that time to publish to itself.
      if (name === primary) return true
      if (theirs === undefined || Date.parse(theirs.UpdatedAt) > Date.parse(pushed.UpdatedAt)) return true
      // A change of records alone leaves `UpdatedAt` as it is, and the datacenter's clock may have gone back.
      if (router.aliveServers(name).length === 0) return false
      const sinceMs = before?.get(name) ?? nowMs
      silentSinceMs.set(name, sinceMs)
      return nowMs - sinceMs >= CATCH_UP_MS
    }
    const superseded = this.list().filter(isSuperseded)
    this.#silentSinceMs = silentSinceMs
    this.#comparedAtMs = nowMs
    return new Map(superseded.map(({ Datacenter, ModifyIndex }) => [Datacenter, ModifyIndex]))
  }

  #recentPush(datacenter: string) {
    const last = this.#lastPushes.get(datacenter)
    return last && this.#dependencies.clock.nowMs() - last.atMs < PUSH_TIMEOUT_MS ? last : undefined
  }
}
