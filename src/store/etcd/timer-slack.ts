/**
 * Starts a program whose timers may be a millisecond late, which Linux calls timer slack.
 *
 * Whenever a Go program has woken up, a thread of its runtime looks at it every 20 µs until it rests again. For a member of etcd that
 * has nothing to do but heartbeats, these looks are half of all its wake-ups. No timer of etcd's needs to be more exact.
 */
import { readFileSync, writeFileSync } from 'node:fs'

/** Of the main thread; a process that it starts inherits the value. */
const OWN_SLACK = '/proc/self/timerslack_ns'
export const TIMER_SLACK_NS = 1_000_000

/** Runs `start`, which starts a process before it returns. Where the system has no slack, or keeps it from us, all is as usual. */
export function withTimerSlack<T>(start: () => T): T {
  const before = exchanged(String(TIMER_SLACK_NS))
  try {
    return start()
  } finally {
    if (before !== undefined) exchanged(before)
  }
}

/** @returns the slack that was set until now; undefined where it cannot be changed */
function exchanged(slackNs: string): string | undefined {
  try {
    const before = readFileSync(OWN_SLACK, 'latin1')
    writeFileSync(OWN_SLACK, slackNs, { flag: 'r+' })
    return before
  } catch {
    return undefined
  }
}
