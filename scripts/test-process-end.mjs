/**
 * Ends a process that runs tests when they are over, though something in it is left open. Loaded with `--import` into the
 * process of a test file; where several share one, test-folder.mjs says when they are over.
 *
 * `--test-force-exit` does so too, but at once: what the process has still to tell of its tests is lost then, and they
 * are missing in the count.
 */
import { after } from 'node:test'
import { isMainThread } from 'node:worker_threads'

const TEST_FILE = /\.(?:test|suite)\.\w+$/
/** A process that has nothing open ends by itself, long before. */
const QUIET_MS = 3_000
/** For one that is never quiet, because what it has left open goes on working. */
const LONGEST_MS = 60_000
const LOOK_MS = 250
/** What a process that only waits may use between two looks, in microseconds of the processor. */
const IDLE_US = 5_000

/** Ends the process once it has been quiet: on a busy machine it may take long to tell what is left to tell. */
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

function usageUs() {
  const { user, system } = process.cpuUsage()
  return user + system
}

/** Node takes a file for passed whose process ends with 0, also where tests of it have not run. */
function failUnlessThrough() {
  const fail = () => {
    process.exitCode ||= 1
  }
  process.on('exit', fail)
  after(() => void process.off('exit', fail))
}

if (process.env.NODE_TEST_CONTEXT?.startsWith('child') && process.env.HANSE_TEST_FILES === undefined) {
  // Threads and forks of a test load this file too, and may end as they like.
  if (isMainThread && TEST_FILE.test(process.argv[1] ?? '')) failUnlessThrough()
  after(endProcessSoon)
}
