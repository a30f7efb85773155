/**
 * Exits a test process after its tests finish, even if a test leaked an open handle.
 *
 * `--test-force-exit` exits immediately instead, which loses test results that have not been reported yet.
 */

/** Idle time before a forced exit. A process without open handles exits much earlier on its own. */
const QUIET_MS = 3_000
/** Upper limit for a process that never becomes idle because a leaked handle keeps it busy. */
const LONGEST_MS = 60_000
const LOOK_MS = 250
/** A process counts as idle if it uses at most this much CPU time between two polls, in microseconds. */
const IDLE_US = 5_000

/**
 * Exits once the process has been idle for a while. On a busy machine, reporting the remaining results can take a long
 * time.
 */
export function endProcessSoon() {
  const begunMs = performance.now()
  let quietSinceMs = begunMs
  let usedUs = usageUs()
  const look = () => {
    const nowMs = performance.now()
    const nowUs = usageUs()
    if (nowUs - usedUs > IDLE_US) quietSinceMs = nowMs
    usedUs = nowUs
    if (nowMs - quietSinceMs >= QUIET_MS || nowMs - begunMs >= LONGEST_MS) process.exit()
  }
  setInterval(look, LOOK_MS).unref()
}

/** The CPU time of this process and its threads, in microseconds. */
export function usageUs() {
  const { user, system } = process.cpuUsage()
  return user + system
}
