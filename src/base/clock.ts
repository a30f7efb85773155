/**
 * An injectable clock: wall time, monotonic time and timers.
 *
 * No code outside base/ reads the process clock. Pure protocol state machines take `now` as an argument, and the code
 * that drives them takes a Clock. Simulations and tests can therefore run the same code on a clock that they control.
 */
import { DeadlineQueue } from './deadlines.ts'

/** A pending timer. `cancel()` may be called at any time and more than once. */
export interface Timer {
  cancel(): void
}

/** The source of time and timers for everything outside base/: `systemClock` in a process, `ManualClock` in a test. */
export interface Clock {
  /** Returns the Unix time in milliseconds, for timestamps that people and other machines read. */
  wallMs(): number
  /** Monotonic time in milliseconds, for deadlines and ages. Its zero is arbitrary. */
  nowMs(): number
  /**
   * Runs `task` once after `delayMs`, or on the next tick if `delayMs` is not positive. The timer does not keep the
   * process alive.
   */
  after(delayMs: number, task: () => void): Timer
  /** Runs `task` every `periodMs`. The timer does not keep the process alive. */
  every(periodMs: number, task: () => void): Timer
}

/**
 * Handler for errors thrown by timer tasks. While it is unset, such an error crashes the process like any uncaught
 * error.
 */
let onFailure: ((thrown: unknown) => void) | undefined

/** Reports errors thrown by `systemClock` tasks instead of letting them crash the process; undefined ends that. */
export function setTimerErrorHandler(report: typeof onFailure): void {
  onFailure = report
}

function failed(thrown: unknown): void {
  if (onFailure === undefined) throw thrown
  onFailure(thrown)
}

function runTask(task: () => unknown): void {
  try {
    const result = task()
    if (result instanceof Promise) result.catch(failed)
  } catch (thrown) {
    failed(thrown)
  }
}

/** The longest timer that Node.js supports, 24 days. Node.js fires longer timers immediately. */
const MAX_TIMER_MS = 2 ** 31 - 1

/** The process clock. */
export const systemClock: Clock = {
  wallMs: () => Date.now(),
  nowMs: () => performance.now(),
  after(delayMs, task) {
    const arm = (leftMs: number): NodeJS.Timeout =>
      leftMs > MAX_TIMER_MS
        ? setTimeout(() => (handle = arm(leftMs - MAX_TIMER_MS)), MAX_TIMER_MS).unref()
        : setTimeout(runTask, leftMs, task).unref()
    // Clamp the delay to 0, because Node.js warns about a negative delay.
    let handle = arm(Math.max(0, delayMs))
    return { cancel: () => clearTimeout(handle) }
  },
  every(periodMs, task) {
    if (periodMs > MAX_TIMER_MS) {
      const again = (): Timer =>
        systemClock.after(periodMs, () => {
          next = again()
          runTask(task)
        })
      let next = again()
      return { cancel: () => next.cancel() }
    }
    const handle = setInterval(runTask, periodMs, task)
    handle.unref()
    return { cancel: () => clearInterval(handle) }
  },
}

/** Waits `delayMs`, or rejects with the signal's reason as soon as it is aborted. Does not keep the process alive. */
export function sleep(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) {
      reject(signal.reason)
      return
    }
    const onAbort = () => {
      timer.cancel()
      reject(signal?.reason)
    }
    const timer = clock.after(delayMs, () => {
      signal?.removeEventListener('abort', onAbort)
      resolve()
    })
    signal?.addEventListener('abort', onAbort, { once: true })
  })
}

/** Resolves when the signal is aborted, or immediately if it already is. */
export function waitForAbort(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve()
    else signal.addEventListener('abort', () => resolve(), { once: true })
  })
}

/** Settles like the promise, or rejects with the signal's reason as soon as it is aborted. */
export function raceWithAbort<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const onAbort = () => reject(signal.reason)
    promise.then(resolve, reject).finally(() => signal.removeEventListener('abort', onAbort))
    if (signal.aborted) onAbort()
    else signal.addEventListener('abort', onAbort, { once: true })
  })
}

/** A fake clock that moves only through `advance()`. Due timers run in deadline order. */
export class ManualClock implements Clock {
  #now: number
  readonly #deadlines = new DeadlineQueue()
  readonly #wallOffsetMs: number

  constructor(startMs = 0, wallMs = 1_700_000_000_000) {
    this.#now = startMs
    this.#wallOffsetMs = wallMs - startMs
  }

  wallMs(): number {
    return this.#now + this.#wallOffsetMs
  }

  nowMs(): number {
    return this.#now
  }

  after(delayMs: number, task: () => void): Timer {
    return this.#deadlines.schedule(this.#now + Math.max(0, delayMs), task)
  }

  every(periodMs: number, task: () => void): Timer {
    const again = () => {
      next = this.after(periodMs, again)
      task()
    }
    let next = this.after(periodMs, again)
    return { cancel: () => next.cancel() }
  }

  /** Advances time by `ms`, running the timers that become due. */
  advance(ms: number): void {
    const end = this.#now + ms
    for (let dueMs = this.#deadlines.nextMs(); dueMs <= end; dueMs = this.#deadlines.nextMs()) {
      this.#now = Math.max(this.#now, dueMs)
      this.#deadlines.runDue(this.#now)
    }
    this.#now = end
  }
}
