/**
 * Runs several test files in one process, so that their shared imports load only once. `node --test` runs this file,
 * and HANSE_TEST_FILES lists the test files as a JSON array of paths relative to the checkout.
 *
 * Each file becomes a suite of the same name and is loaded after the previous one finishes, which isolates its hooks
 * and working directory. A file that fails to load counts as a failed suite.
 */
import { join } from 'node:path'
import { suite } from 'node:test'
import { pathToFileURL } from 'node:url'
import { root } from './processes.mjs'
import { endProcessSoon } from './test-process-end.mjs'

/** Keeps the process alive while a test waits only for a fake clock or an unref'd timer. */
const awake = setInterval(() => {}, 60_000)
const files = JSON.parse(process.env.HANSE_TEST_FILES)
// Child processes of tests must not inherit the list.
delete process.env.HANSE_TEST_FILES
for (const file of files) {
  await suite(file, () => import(pathToFileURL(join(root, file)).href))
}
clearInterval(awake)
endProcessSoon()
