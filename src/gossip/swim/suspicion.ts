/**
 * The suspicion timeout: how long an unresponsive node stays suspect before it is declared dead.
 *
 * The timeout starts at its maximum, and each independent confirmation shortens it. So one slow observer cannot kill a
 * healthy node, and a real failure is still detected quickly. No I/O: membership.ts owns the timer.
 *
 * Source: Lifeguard, LHA-Suspicion (arXiv:1707.00788); docs/protocol/gossip.md §8.
 */
import type { GossipTiming } from '../pool/timing.ts'

/**
 * The minimum and maximum suspicion timeout, and the number of confirmations that reduces the timeout to the minimum.
 */
export interface SuspicionLimits {
  /** The expected number of confirmations. If `wanted` is 0, the timeout is `minMs` from the start. */
  readonly wanted: number
  readonly minMs: number
  readonly maxMs: number
}

/** The limits for a pool of `nodes` known nodes. */
export function suspicionLimits(timing: GossipTiming, nodes: number): SuspicionLimits {
  const wanted = timing.suspicionMult - 2
  const nodeScale = Math.trunc(Math.max(1, Math.log10(Math.max(1, nodes))) * 1000) / 1000
  const minMs = timing.suspicionMult * nodeScale * timing.probeIntervalMs
  return { wanted: nodes - 2 < wanted ? 0 : wanted, minMs, maxMs: minMs * timing.suspicionMaxTimeoutMult }
}

/**
 * The total suspicion timeout, measured from the first accusation.
 *
 * @param confirmations - the number of accusers after the first, ≥ 0
 */
export function suspicionTimeoutMs({ wanted, minMs, maxMs }: SuspicionLimits, confirmations: number): number {
  if (wanted < 1) return minMs
  const share = Math.log(confirmations + 1) / Math.log(wanted + 1)
  return Math.max(minMs, Math.floor(maxMs - (maxMs - minMs) * share))
}

export class Suspicion {
  readonly startedMs: number
  readonly limits: SuspicionLimits
  readonly #accusers: Set<string>
  #confirmations = 0

  constructor(limits: SuspicionLimits, firstAccuser: string, nowMs: number) {
    this.limits = limits
    this.startedMs = nowMs
    this.#accusers = new Set([firstAccuser])
  }

  /**
   * Records a confirmation of the suspicion. Returns false if the accuser has already confirmed, or if there are
   * already enough confirmations.
   */
  confirm(accuser: string): boolean {
    if (this.#confirmations >= this.limits.wanted || this.#accusers.has(accuser)) return false
    this.#accusers.add(accuser)
    this.#confirmations++
    return true
  }

  /** The time at which the suspect node will be declared dead. */
  get dueMs(): number {
    return this.startedMs + suspicionTimeoutMs(this.limits, this.#confirmations)
  }
}
