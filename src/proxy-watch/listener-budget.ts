/**
 * Paces the updates that only bring addresses. Those of nodes and of audited callers are in listeners, which Envoy takes
 * as a whole, so they wait for a budget. Pod IPs are in address tables, and need none.
 */
import { type Clock, MINUTE_MS, ObjectIdentityMemo, SECOND_MS, type Timer } from '#base'
import type { ProxyWatchDependencies } from './dependencies.ts'
import type { WatchHandle } from './watches.ts'

/** About 10 MB a second. */
const FILTER_CHAINS_PER_MS = 10
const MAX_PAUSE_MS = 15 * SECOND_MS
const MAX_TABLE_PAUSE_MS = 2 * SECOND_MS
/** How many pauses an update waits at most, so that small listeners do not wait for large ones. */
const MAX_PAUSES = 20
const MAX_DEBT_MS = 5 * MINUTE_MS

/** The outbound listeners that one server has sent again recently. */
export class ListenerBudget {
  /** The longest pause between two updates while the budget is not spent. */
  readonly maxPauseMs = MAX_PAUSE_MS
  readonly #clock: Clock
  #spentUntilMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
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
export const TABLE_PACE: Pace = { isSpent: false, maxPauseMs: MAX_TABLE_PAUSE_MS }

const budgets = new ObjectIdentityMemo<ListenerBudget>()

/** Returns the server's budget. */
export const listenerBudgetOf = ({ state, clock }: Pick<ProxyWatchDependencies, 'state' | 'clock'>): ListenerBudget =>
  budgets.get([state, clock], () => new ListenerBudget(clock))

/** Runs an update at once, and further ones after a pause that grows with the listener and with the server's load. */
export class PacedUpdate implements WatchHandle {
  readonly #clock: Clock
  readonly #budget: Pace
  readonly #update: () => number
  #pause: Timer | undefined
  #isDue = false

  /** @param update - returns the number of addresses that each sidecar gets again */
  constructor(clock: Clock, budget: Pace, update: () => number) {
    this.#clock = clock
    this.#budget = budget
    this.#update = update
  }

  request(): void {
    this.#isDue = this.#pause !== undefined
    if (this.#isDue) return
    const addresses = this.#update()
    if (addresses === 0) return
    this.#wait(Math.min(addresses ** 2 / 200, this.#budget.maxPauseMs), MAX_PAUSES)
  }

  end(): void {
    this.#pause?.cancel()
  }

  #wait(pauseMs: number, pauses: number): void {
    this.#pause = this.#clock.after(pauseMs, () => {
      this.#pause = undefined
      if (this.#budget.isSpent && pauses > 1) this.#wait(pauseMs, pauses - 1)
      else if (this.#isDue) this.request()
    })
  }
}
