/**
 * The leader task that notices outdated trust, after a rebuild from an old backup, a full rollback or a long partition.
 *
 * It collects the members' summaries (summary.ts), compares them (divergence.ts), and stores what does not heal by itself
 * for the federation status (problems.ts). A replaced primary that can verify the promotion in a summary steps down.
 */

import { errorMessageOf, InterruptibleSleep, MINUTE_MS, SECOND_MS, shuffled } from '#base'
import { activeFederationMembers, RESTORED_TRUST, readRestoredTrust } from '#ca'
import type { FederationTrust, TrustSummary } from '#codec'
import { isPrimaryOutdated } from '#endpoints'
import { type Divergence, isPrimaryInDoubt, lastTrustChange, putDivergences, readDivergences } from '#state'
import type { ReachabilityTracker } from '../../gateways/reachability.ts'
import type { ReplicationManager } from '../../replication/replicators.ts'
import { putJsonSecret } from '../identity/stored-identity.ts'
import type { PromotionPropagator } from '../promotion/exchange.ts'
import type { TrustCore } from '../trust-core.ts'
import { findDivergences } from './divergence.ts'
import { REMOVED_AFTER, type TrustSummaries } from './summary.ts'
import { nextRestoredTrust } from './suspension.ts'

/** The time between comparisons while something is wrong. */
const ALERT_INTERVAL_MS = 5 * SECOND_MS
/** A datacenter with an outdated credential still looks reachable, so summaries are also compared without a cause. */
const QUIET_INTERVAL_MS = MINUTE_MS
/** How long a divergence must last. Summaries are not simultaneous, and a member needs time to reconnect. */
const GRACE_MS: Readonly<Record<Divergence['kind'], number>> = {
  primary: 14 * SECOND_MS,
  removed: 4 * SECOND_MS,
  rival: 9 * SECOND_MS,
  member: 19 * SECOND_MS,
}
const MAX_PROBES = 16

interface MonitorParts {
  readonly summaries: TrustSummaries
  readonly replicators: Pick<ReplicationManager, 'status'>
  readonly reachability: Pick<ReachabilityTracker, 'path'>
  readonly exchange: Pick<PromotionPropagator, 'consider'>
}

/** Compares this datacenter's trust with the other members'. */
export class DivergenceMonitor {
  readonly #core: TrustCore
  readonly #parts: MonitorParts
  /** When each current divergence was first seen. */
  #sinceMs = new Map<string, number>()
  #comparedMs = Number.NEGATIVE_INFINITY

  constructor(core: TrustCore, parts: MonitorParts) {
    this.#core = core
    this.#parts = parts
  }

  /** Runs until the signal aborts. */
  async lead(signal: AbortSignal): Promise<void> {
    const { clock, log, state } = this.#core.dependencies
    for (const each of state.read(readDivergences).value) this.#sinceMs.set(JSON.stringify(each), -Infinity)
    const pause = new InterruptibleSleep(clock)
    const stop = state.onRestored(() => pause.end())
    if (!state.read(readRestoredTrust).value) await pause.wait(ALERT_INTERVAL_MS, signal)
    while (!signal.aborted) {
      await this.#compare(signal).catch((error: unknown) =>
        log.debug('failed to compare trust with other datacenters', { error: errorMessageOf(error) }),
      )
      await pause.wait(ALERT_INTERVAL_MS, signal)
    }
    stop()
  }

  /** Returns the members to probe now, the most telling first. */
  #partners(trust: FederationTrust): readonly string[] {
    const core = this.#core
    const { router, state, clock, random } = core.dependencies
    // Consul would log each probe as a failed handshake.
    const members = activeFederationMembers(trust).filter(({ Datacenter, Unsupported }) => {
      const servers = router.servers(Datacenter)
      return servers.length === 0 ? Unsupported === '' : servers.every(({ isHanse }) => isHanse)
    })
    const names = members.map(({ Datacenter }) => Datacenter).filter((name) => name !== core.datacenter)
    const watched = core.isPrimary ? names : [core.primary]
    const lagging = new Set(core.isPrimary ? core.waitingForVersion(trust).map(({ Datacenter }) => Datacenter) : [])
    const replications = core.isPrimary ? [] : Object.values(this.#parts.replicators.status)
    const suspects = watched.filter(
      (name) =>
        lagging.has(name) ||
        replications.some(({ failingSinceWallMs }) => failingSinceWallMs !== undefined) ||
        !this.#parts.reachability.path(name)?.reachable ||
        !router.servers(name).some(({ status }) => status === 'alive'),
    )
    const hasFindings = state.read(
      (tx) => isPrimaryOutdated(tx) || readRestoredTrust(tx) || isPrimaryInDoubt(tx) || readDivergences(tx).length > 0,
    ).value
    if (suspects.length > 0 || hasFindings || this.#sinceMs.size > 0)
      return [...new Set([...shuffled(suspects, random), ...watched, ...names])]
    return trust.ServerCAs?.length && clock.nowMs() - this.#comparedMs >= QUIET_INTERVAL_MS ? watched : []
  }

  async #compare(signal: AbortSignal): Promise<void> {
    const core = this.#core
    const { summaries, exchange } = this.#parts
    const trust = core.record()
    const partners = trust?.Lineage && core.primarySupportsTrust ? this.#partners(trust).slice(0, MAX_PROBES) : []
    if (partners.length === 0 && this.#sinceMs.size === 0) return
    const others = (await Promise.all(partners.map((name) => summaries.probe(name, signal)))).flatMap(
      (each) => each ?? [],
    )
    signal.throwIfAborted()
    for (const { Notice, Datacenter } of others) {
      // A datacenter that has forgotten its own promotion lacks the keys that it has created since.
      if (Notice && Notice.Primary !== core.datacenter) await exchange.consider(Notice, Datacenter, false)
    }
    const own = await summaries.own()
    signal.throwIfAborted()
    const { state } = core.dependencies
    if (state.read(readRestoredTrust).value) {
      await state.write((tx) => {
        if (lastTrustChange(tx.federationTrust()?.History) !== lastTrustChange(trust?.History)) return
        const next = nextRestoredTrust(tx, own, others, others.length === partners.length)
        if (next) putJsonSecret(tx, RESTORED_TRUST, next)
        else tx.deleteTrustSecret(RESTORED_TRUST)
      })
    }
    await this.#store(own, findDivergences(own, others), others)
  }

  #lasting(found: readonly Divergence[]): readonly Divergence[] {
    const nowMs = this.#core.dependencies.clock.nowMs()
    const sinceMs = (each: Divergence) => this.#sinceMs.get(JSON.stringify(each)) ?? nowMs
    this.#sinceMs = new Map(found.map((each) => [JSON.stringify(each), sinceMs(each)]))
    this.#comparedMs = nowMs
    return found.filter((each) => nowMs - sinceMs(each) >= GRACE_MS[each.kind])
  }

  async #store(own: TrustSummary, found: readonly Divergence[], others: readonly TrustSummary[]): Promise<void> {
    const { state, log } = this.#core.dependencies
    const divergences = this.#lasting(found)
    const isInDoubt = found.some(
      ({ kind, datacenter }) => kind === 'primary' || (kind === 'rival' && datacenter === own.Datacenter),
    )
    const before = state.read((tx) => [readDivergences(tx), isPrimaryInDoubt(tx)]).value
    if (JSON.stringify([divergences, isInDoubt]) === JSON.stringify(before)) return
    for (const { kind, datacenter, primary } of divergences)
      log.warn('trust differs between datacenters; see hanse federation status', { kind, datacenter, primary })
    const isRemoved =
      divergences[0]?.kind === 'removed' &&
      others.some(({ Datacenter, Removed }) => Datacenter === own.Primary && Removed?.includes(own.Datacenter))
    await state.write((tx) => {
      putDivergences(tx, own, divergences, isInDoubt)
      // If the primary later forgets the removal, this datacenter must not be proposed as its successor.
      if (isRemoved) tx.putTrustSecret(REMOVED_AFTER, lastTrustChange(own.History))
    })
  }
}
