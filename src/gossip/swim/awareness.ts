/**
 * Local health awareness: a node lengthens its probe timeouts when the node itself appears to be slow.
 *
 * Source: Lifeguard, LHA-Probe (arXiv:1707.00788).
 */

/** A node's health score, from 0 (healthy) to `maxMultiplier` - 1. */
export class LocalHealthScore {
  readonly #max: number
  #score = 0

  /** Starts with a healthy score. @param maxMultiplier - the maximum factor by which timeouts are scaled */
  constructor(maxMultiplier: number) {
    this.#max = maxMultiplier
  }

  /** The current score; 0 is healthy. */
  get score(): number {
    return this.#score
  }

  apply(delta: number): void {
    this.#score = Math.min(Math.max(this.#score + delta, 0), this.#max - 1)
  }

  scale(ms: number): number {
    return ms * (this.#score + 1)
  }
}
