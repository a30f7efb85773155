/**
 * `npm test`: runs all tests that need no external programs. `npm test -- src/gossip` runs only the tests under that
 * path.
 *
 * Each test file that starts whole datacenters gets its own process. Unit tests in the same directory of `src/` share a
 * process.
 */
import { ensurePackages } from './packages.mjs'
import { byFolder, conclude, runTests, testFiles } from './test-runs.mjs'

const CONCURRENT = 2

await ensurePackages()
const wanted = process.argv.slice(2).map((path) => path.replace(/^\.\//, '').replace(/\/$/, ''))
const matches = (file) => wanted.length === 0 || wanted.some((path) => file === path || file.startsWith(`${path}/`))

const files = ['src', 'test/project', 'test/simulation', 'test/servers'].flatMap((folder) =>
  testFiles(folder, { deep: true }),
)
// The largest groups come first, so that the parallel processes finish at about the same time.
const groups = byFolder(files.filter(matches)).sort((one, other) => other.length - one.length)

const totals = await runTests(groups, { concurrency: CONCURRENT })
process.exit(conclude(totals, 'npm test --'))
