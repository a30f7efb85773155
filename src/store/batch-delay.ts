/**
 * Adaptive group commit delay: how long a batch waits for more transactions.
 *
 * On etcd or a slow disk, committing one transaction takes about as long as committing many. A sequential writer sends
 * its next write as soon as it gets a response, so the writers of the previous batch are likely to write again
 * immediately. The next batch therefore waits for those writers. The batch is sent once its size equals the size of the
 * previous batch plus the number of transactions that were already queued.
 *
 * The wait is limited to a multiple of the previous batch's duration. The multiple grows (up to 2) while the expected
 * writes arrive and shrinks when they do not, so that writers with random timing are not delayed. A single writer never
 * waits.
 */
import type { Clock } from '#base'

/** Maximum wait, as a multiple of the previous batch's duration. */
const MAX_WAIT_RATIO = 2
const MIN_WAIT_RATIO = 0.25
const WAIT_RATIO_STEP = 2
const MAX_WAIT_MS = 10

export class GroupCommitDelay {
  readonly #clock: Clock
  #share = 0.5
  #enough = 0
  #onEnough = () => {}

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Records the current number of queued transactions. */
  waiting(count: number): void {
    if (count >= this.#enough) this.#onEnough()
  }

  /**
   * Resolves when the next batch should be sent.
   *
   * @param sent - the size of the previous batch
   * @param behind - the number of transactions already queued
   * @param tookMs - the duration of the previous batch
   */
  async next(sent: number, behind: number, tookMs: number): Promise<void> {
    if (sent + behind < 2) return
    const { promise, resolve } = Promise.withResolvers<boolean>()
    this.#enough = sent + behind
    this.#onEnough = () => resolve(true)
    const timer = this.#clock.after(Math.min(tookMs * this.#share, MAX_WAIT_MS), () => resolve(false))
    const came = await promise
    timer.cancel()
    this.#share = came
      ? Math.min(this.#share * WAIT_RATIO_STEP, MAX_WAIT_RATIO)
      : Math.max(this.#share / WAIT_RATIO_STEP, MIN_WAIT_RATIO)
    this.#onEnough = () => {}
  }
}
