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

// The slowest tests come first, so that the parallel processes finish at about the same time.
const ofServers = ['test/e2e-local', 'test/servers', 'test/e2e-agent', 'test/simulation']
  .flatMap((folder) => testFiles(folder))
  .filter(matches)
const ofUnits = byFolder([...testFiles('src', { deep: true }), ...testFiles('test/project')].filter(matches)).sort(
  (one, other) => other.length - one.length,
)

const totals = await runTests([...ofServers.map((file) => [file]), ...ofUnits], { concurrency: CONCURRENT })
process.exit(conclude(totals, 'npm test --'))
