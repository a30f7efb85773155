/**
 * Exits a test process after its tests finish, even if a test leaked an open handle. It is preloaded with `--import`.
 * When several files share a process, test-folder.mjs triggers the exit.
 *
 * `--test-force-exit` exits immediately instead, which loses test results that have not been reported yet.
 */
import { after } from 'node:test'
import { isMainThread } from 'node:worker_threads'

const TEST_FILE = /\.(?:test|suite)\.\w+$/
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

/** Fails the file if the process exits early. Node counts exit code 0 as a pass even if some tests did not run. */
function failUnlessThrough() {
  const fail = () => {
    process.exitCode ||= 1
  }
  process.on('exit', fail)
  after(() => void process.off('exit', fail))
}

if (process.env.NODE_TEST_CONTEXT?.startsWith('child') && process.env.HANSE_TEST_FILES === undefined) {
  // Worker threads and forks of a test load this file too, and may exit at any time.
  if (isMainThread && TEST_FILE.test(process.argv[1] ?? '')) failUnlessThrough()
  after(endProcessSoon)
}
