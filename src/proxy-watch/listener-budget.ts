/**
 * Paces the updates that only bring pod IPs. Envoy takes a listener as a whole, so under allow-all one new pod costs a
 * server its sidecars times its services. The sidecars that dial pod IPs (pod-dialers.ts) have a budget of their own.
 * With address tables, pod IPs need no budget, and only the addresses of nodes and of audited callers wait for it.
 */
import { type Clock, MINUTE_MS, ObjectIdentityMemo, SECOND_MS, type Timer } from '#base'
import type { ProxyWatchDependencies } from './dependencies.ts'
import type { WatchHandle } from './watches.ts'

/** About 10 MB a second. */
const FILTER_CHAINS_PER_MS = 10
const MAX_PAUSE_MS = 15 * SECOND_MS
const MAX_DIALER_PAUSE_MS = 2 * SECOND_MS
/** How many pauses an update waits at most, so that small listeners do not wait for large ones. */
const MAX_PAUSES = 20
const MAX_DEBT_MS = 5 * MINUTE_MS

/** The outbound listeners that one server has sent again recently. */
export class ListenerBudget {
  /** The longest pause between two updates while the budget is not spent. */
  readonly maxPauseMs: number
  readonly #clock: Clock
  readonly #dialsPods: boolean
  #spentUntilMs = Number.NEGATIVE_INFINITY
  #connectedChains = 0

  constructor(clock: Clock, dialsPods = false) {
    this.maxPauseMs = dialsPods ? MAX_DIALER_PAUSE_MS : MAX_PAUSE_MS
    this.#clock = clock
    this.#dialsPods = dialsPods
  }

  /** Whether one update of all sidecars would spend the budget for more than a pause, and none of them dials pod IPs. */
  get isScarce(): boolean {
    return !this.#dialsPods && this.#connectedChains / FILTER_CHAINS_PER_MS > MAX_PAUSE_MS
  }

  /** Counts a connected sidecar's listener, until the handle ends. */
  track(filterChains: number): WatchHandle {
    let counted = filterChains
    this.#connectedChains += counted
    return {
      end: () => {
        this.#connectedChains -= counted
        counted = 0
      },
    }
  }

  get isSpent(): boolean {
    return this.#clock.nowMs() < this.#spentUntilMs
  }

  /** Records that one sidecar gets a new listener. */
  charge(filterChains: number): void {
    const nowMs = this.#clock.nowMs()
    const costMs = filterChains / FILTER_CHAINS_PER_MS
    this.#spentUntilMs = Math.min(Math.max(this.#spentUntilMs, nowMs) + costMs, nowMs + MAX_DEBT_MS)
  }
}

/** What an update needs to know of a budget. */
export type Pace = Pick<ListenerBudget, 'isSpent' | 'maxPauseMs'>

/** The pace of address tables. */
export const TABLE_PACE: Pace = { isSpent: false, maxPauseMs: MAX_DIALER_PAUSE_MS }

const budgets = new ObjectIdentityMemo<readonly [ListenerBudget, ListenerBudget]>()

/** Returns the server's budget for the sidecars that dial pod IPs, or for the others. */
export const listenerBudgetOf = (
  { state, clock }: Pick<ProxyWatchDependencies, 'state' | 'clock'>,
  dialsPods = false,
): ListenerBudget =>
  budgets.get([state, clock], () => [new ListenerBudget(clock), new ListenerBudget(clock, true)])[dialsPods ? 1 : 0]

const fullPauseMsOf = (addresses: number): number => Math.min(addresses ** 2 / 200, MAX_PAUSE_MS)

/** Runs an update at once, and further ones after a pause that grows with the listener and with the server's load. */
export class PacedUpdate implements WatchHandle {
  readonly #clock: Clock
  readonly #budget: Pace
  readonly #update: () => number
  #pause: Timer | undefined
  #isDue = false
  /** Runs while an update waits for the end of a rollout. */
  #quiet: Timer | undefined
  #latestMs: number | undefined

  /** @param update - returns the number of addresses that each sidecar gets again */
  constructor(clock: Clock, budget: Pace, update: () => number) {
    this.#clock = clock
    this.#budget = budget
    this.#update = update
  }

  request(): void {
    this.#isDue = this.#pause !== undefined
    if (this.#isDue) return
    this.#quiet?.cancel()
    this.#latestMs = undefined
    const addresses = this.#update()
    if (addresses === 0) return
    const fullPauseMs = fullPauseMsOf(addresses)
    const pauseMs = Math.min(fullPauseMs, this.#budget.maxPauseMs)
    // The longest wait is the same for both budgets, so the cost stays bounded even if every sidecar dials pod IPs.
    this.#wait(pauseMs, MAX_PAUSES * (fullPauseMs / pauseMs))
  }

  /**
   * Like request(), but also waits for a pause without changes, within the same limit. Otherwise the first pods of a
   * rollout would spend a scarce budget, and the others would stay unknown for minutes.
   *
   * @param addresses - the number that each sidecar has
   */
  requestAfterRollout(addresses: number): void {
    const [nowMs, pauseMs] = [this.#clock.nowMs(), fullPauseMsOf(addresses)]
    this.#latestMs ??= nowMs + MAX_PAUSES * pauseMs
    this.#quiet?.cancel()
    this.#quiet = this.#clock.after(Math.max(0, Math.min(pauseMs, this.#latestMs - nowMs)), () => this.request())
  }

  end(): void {
    this.#pause?.cancel()
    this.#quiet?.cancel()
  }

  #wait(pauseMs: number, pauses: number): void {
    this.#pause = this.#clock.after(pauseMs, () => {
      this.#pause = undefined
      if (this.#budget.isSpent && pauses > 1) this.#wait(pauseMs, pauses - 1)
      else if (this.#isDue) this.request()
    })
  }
}
