/**
 * Starts a process with one millisecond of Linux timer slack, which lets the kernel coalesce its timers.
 *
 * Whenever a Go program wakes up, a runtime thread polls every 20 µs until the program is idle again. For an etcd
 * member that only sends heartbeats, these polls are half of all wake-ups. No etcd timer needs more than millisecond
 * precision.
 */
import { readFileSync, writeFileSync } from 'node:fs'

/** The main thread's timer slack, which child processes inherit. */
const TIMER_SLACK_PATH = '/proc/self/timerslack_ns'
export const TIMER_SLACK_NS = 1_000_000

/**
 * Runs `start`, which must spawn the process synchronously. If timer slack is unavailable or not writable, the process
 * starts with the default.
 */
export function withTimerSlack<T>(start: () => T): T {
  const before = swapSlack(String(TIMER_SLACK_NS))
  try {
    return start()
  } finally {
    if (before !== undefined) swapSlack(before)
  }
}

/** Sets this process's timer slack. @returns the previous slack, or undefined if it cannot be changed */
function swapSlack(slackNs: string): string | undefined {
  try {
    const before = readFileSync(TIMER_SLACK_PATH, 'latin1')
    writeFileSync(TIMER_SLACK_PATH, slackNs, { flag: 'r+' })
    return before
  } catch {
    return undefined
  }
}
