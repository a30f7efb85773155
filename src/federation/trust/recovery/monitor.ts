/**
 * The leader task that notices outdated trust, after a rebuild from an old backup, a full rollback or a long partition.
 *
 * It collects the members' summaries (summary.ts), compares them (divergence.ts), and stores what does not heal by itself
 * for the federation status (problems.ts). A replaced primary that can verify the promotion in a summary steps down.
 */

import { errorMessageOf, MINUTE_MS, SECOND_MS, shuffled } from '#base'
import { activeFederationMembers } from '#ca'
import type { FederationTrust, TrustSummary } from '#codec'
import { isPrimaryOutdated } from '#endpoints'
import { type Divergence, lastTrustChange, putDivergences, readDivergences } from '#state'
import type { ReachabilityTracker } from '../../gateways/reachability.ts'
import type { ReplicationManager } from '../../replication/replicators.ts'
import { datacentersOfEarlierReleases } from '../../wan/servers.ts'
import type { PromotionPropagator } from '../promotion/exchange.ts'
import type { TrustCore } from '../trust-core.ts'
import { findDivergences } from './divergence.ts'
import { REMOVED_AFTER, type TrustSummaries } from './summary.ts'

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
  lead(signal: AbortSignal): void {
    const { clock, log, state } = this.#core.dependencies
    for (const each of state.read(readDivergences).value) this.#sinceMs.set(JSON.stringify(each), -Infinity)
    const round = async () => {
      await this.#compare(signal).catch((error: unknown) =>
        log.debug('failed to compare trust with other datacenters', { error: errorMessageOf(error) }),
      )
      if (!signal.aborted) timer = clock.after(ALERT_INTERVAL_MS, round)
    }
    let timer = clock.after(ALERT_INTERVAL_MS, round)
    signal.addEventListener('abort', () => timer.cancel(), { once: true })
  }

  /** Returns the members to probe now, the most telling first. */
  #partners(trust: FederationTrust): readonly string[] {
    const core = this.#core
    const { router, state, clock, random, wan } = core.dependencies
    // Those would log each probe as a failed handshake.
    const earlier = datacentersOfEarlierReleases(wan?.members() ?? [])
    const members = activeFederationMembers(trust).filter(
      ({ Datacenter, Unsupported }) => Unsupported === '' && !earlier.has(Datacenter),
    )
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
    const hasFindings = state.read((tx) => isPrimaryOutdated(tx) || readDivergences(tx).length > 0).value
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
    await this.#store(own, this.#lasting(findDivergences(own, others)), others)
  }

  #lasting(found: readonly Divergence[]): readonly Divergence[] {
    const nowMs = this.#core.dependencies.clock.nowMs()
    const sinceMs = (each: Divergence) => this.#sinceMs.get(JSON.stringify(each)) ?? nowMs
    this.#sinceMs = new Map(found.map((each) => [JSON.stringify(each), sinceMs(each)]))
    this.#comparedMs = nowMs
    return found.filter((each) => nowMs - sinceMs(each) >= GRACE_MS[each.kind])
  }

  async #store(own: TrustSummary, divergences: readonly Divergence[], others: readonly TrustSummary[]): Promise<void> {
    const { state, log } = this.#core.dependencies
    if (JSON.stringify(divergences) === JSON.stringify(state.read(readDivergences).value)) return
    for (const { kind, datacenter, primary } of divergences)
      log.warn('trust differs between datacenters; see hanse federation status', { kind, datacenter, primary })
    const isRemoved =
      divergences[0]?.kind === 'removed' &&
      others.some(({ Datacenter, Removed }) => Datacenter === own.Primary && Removed?.includes(own.Datacenter))
    await state.write((tx) => {
      putDivergences(tx, own, divergences)
      // If the primary later forgets the removal, this datacenter must not be proposed as its successor.
      if (isRemoved) tx.putTrustSecret(REMOVED_AFTER, lastTrustChange(own.History))
    })
  }
}
