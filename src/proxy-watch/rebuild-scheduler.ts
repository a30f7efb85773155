/**
 * Decides when each proxy's config is rebuilt after a change. Rendering and sending follow in the same event-loop tick.
 *
 * A proxy is queued at most once, so a busy server merges more changes into one rebuild instead of falling behind.
 * Changes that may deny a caller go first.
 */
import type { Clock, Timer } from '#base'

/** Debounce interval: changes that arrive together cause one rebuild. */
const DEBOUNCE_MS = 10
/** After this time, rebuilds yield to I/O. It is short because libuv accepts only one connection per tick. */
const SLICE_MS = 4
const MAX_REBUILDS_PER_TICK = 64
/** After this many urgent rebuilds in a row, an ordinary one runs, so that endpoints still reach the proxies. */
const MAX_URGENT_STREAK = 8

/** Queued rebuilds in FIFO order, with the time from which each may run. */
type Queue = Map<() => void, number>

const firstDueMs = (queue: Queue): number => queue.values().next().value ?? Number.POSITIVE_INFINITY

/** The queue of rebuilds that all proxies of a server share. */
export class RebuildScheduler {
  readonly #clock: Clock
  readonly #urgent: Queue = new Map()
  readonly #ordinary: Queue = new Map()
  #urgentStreak = 0
  #timer: Timer | undefined
  #stepsLeft = 0
  #sliceEndMs: number | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Queues a rebuild, or raises the priority of a queued one. */
  add(rebuild: () => void, isUrgent: boolean): void {
    if (this.#urgent.has(rebuild) || (!isUrgent && this.#ordinary.has(rebuild))) return
    const dueMs = this.#ordinary.get(rebuild) ?? this.#clock.nowMs() + DEBOUNCE_MS
    if (isUrgent) this.#ordinary.delete(rebuild)
    const queue = isUrgent ? this.#urgent : this.#ordinary
    queue.set(rebuild, dueMs)
    if (this.#timer === undefined && this.#stepsLeft === 0) this.#planSlice()
  }

  #planSlice(): void {
    this.#timer = undefined
    const queued = this.#urgent.size + this.#ordinary.size
    if (queued === 0) return
    const waitMs = Math.min(firstDueMs(this.#urgent), firstDueMs(this.#ordinary)) - this.#clock.nowMs()
    if (waitMs > 0) {
      this.#timer = this.#clock.after(waitMs, () => this.#planSlice())
      return
    }
    this.#sliceEndMs = undefined
    this.#stepsLeft = Math.min(queued, MAX_REBUILDS_PER_TICK)
    // A rebuild runs in promise callbacks. Node.js runs those between two immediates, so each step sees their time.
    for (let step = 0; step < this.#stepsLeft; step++) setImmediate(this.#step)
  }

  readonly #step = (): void => {
    const nowMs = this.#clock.nowMs()
    this.#sliceEndMs ??= nowMs + SLICE_MS
    if (nowMs < this.#sliceEndMs) this.#takeNext(nowMs)?.()
    if (--this.#stepsLeft === 0) this.#planSlice()
  }

  #takeNext(nowMs: number): (() => void) | undefined {
    const hasOrdinary = firstDueMs(this.#ordinary) <= nowMs
    const isUrgent = firstDueMs(this.#urgent) <= nowMs && !(hasOrdinary && this.#urgentStreak >= MAX_URGENT_STREAK)
    if (!isUrgent && !hasOrdinary) return undefined
    this.#urgentStreak = isUrgent && hasOrdinary ? this.#urgentStreak + 1 : 0
    const queue = isUrgent ? this.#urgent : this.#ordinary
    const [rebuild] = queue.keys()
    if (rebuild) queue.delete(rebuild)
    return rebuild
  }
}

/** Collects the changes that concern one proxy, including those that arrive during a build. */
export class PendingChanges {
  readonly #scheduler: RebuildScheduler
  #hasChange = false
  #isUrgent = false
  #resume: (() => void) | undefined

  constructor(scheduler: RebuildScheduler) {
    this.#scheduler = scheduler
  }

  /** Records a change. @param isUrgent - whether the change may deny a caller */
  readonly add = (isUrgent = false): void => {
    this.#hasChange = true
    this.#isUrgent ||= isUrgent
    if (this.#resume) this.#scheduler.add(this.#resume, this.#isUrgent)
  }

  /**
   * Resolves once there is a change, and the scheduler lets this proxy rebuild.
   *
   * @param shortcut - runs first. If it returns true, it has dealt with the changes, and the wait continues
   */
  next(shortcut?: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      const resume = () => {
        this.#resume = undefined
        this.#hasChange = false
        this.#isUrgent = false
        try {
          if (shortcut?.()) wait()
          else resolve()
        } catch (error) {
          reject(error)
        }
      }
      const wait = () => {
        this.#resume = resume
        if (this.#hasChange) this.add()
      }
      wait()
    })
  }
}
