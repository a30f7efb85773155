/**
 * Runs test files in one process, so that their shared imports load only once. `node --test` runs this file,
 * and HANSE_TEST_FILES lists the test files as a JSON array of paths relative to the checkout.
 *
 * Each file becomes a suite of the same name and is loaded after the previous one finishes, which isolates its hooks
 * and working directory. A file that fails to load counts as a failed suite. The journal in HANSE_TEST_JOURNAL is
 * written synchronously, so that it names the running file even after a crash.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'node:test'
import { pathToFileURL } from 'node:url'
import { inspect } from 'node:util'
import { root } from './processes.mjs'
import { endProcessSoon, usageUs } from './test-process-end.mjs'

/** A leaked interval can throw without end. */
const MAX_ERRORS = 20

const files = JSON.parse(process.env.HANSE_TEST_FILES)
const journal = process.env.HANSE_TEST_JOURNAL
// Child processes of tests must not inherit these.
delete process.env.HANSE_TEST_FILES
delete process.env.HANSE_TEST_JOURNAL
const record = (entry) => appendFileSync(journal, `${JSON.stringify(entry)}\n`)

/** The file that started an asynchronous task, which can fail while a later file runs. */
const origin = new AsyncLocalStorage()
let running
let errors = 0
for (const kind of ['uncaughtException', 'unhandledRejection']) {
  process.on(kind, (thrown) => {
    if (errors++ < MAX_ERRORS)
      record({ event: 'error', file: origin.getStore() ?? running, error: `${kind}: ${inspect(thrown)}` })
  })
}

/** Keeps the process alive while a test waits only for a fake clock or an unref'd timer. */
const awake = setInterval(() => {}, 60_000)
for (const file of files) {
  running = file
  const [startedMs, usedUs] = [performance.now(), usageUs()]
  record({ event: 'start', file })
  await origin.run(file, () => suite(file, () => import(pathToFileURL(join(root, file)).href)))
  record({
    event: 'end',
    file,
    exitCode: process.exitCode,
    ms: performance.now() - startedMs,
    cpuMs: (usageUs() - usedUs) / 1_000,
  })
  // Sends this file's results before the next file can crash the process.
  await new Promise((resolve) => setImmediate(() => process.stdout.write('', resolve)))
}
// A test that was declared outside its file's suite is queued before this one.
await suite('end of the process')
clearInterval(awake)
endProcessSoon()
