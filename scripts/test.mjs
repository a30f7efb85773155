/**
 * `npm test`: runs the unit tests. `npm test -- src/gossip` runs all tests under that path that need only Node,
 * including those of `npm run test:e2e` and `npm run check`.
 */
import { buildRelease } from './build.mjs'
import { endToEndTests, unitTests } from './node-tests.mjs'
import { ensurePackages } from './packages.mjs'
import { byFolder, conclude, runTests, testFiles } from './test-runs.mjs'

/** One more than two cores can run, because many tests wait for sockets and timers. */
const CONCURRENT = 3

await ensurePackages()
const wanted = process.argv.slice(2).map((path) => path.replace(/^\.\//, '').replace(/\/$/, ''))
const isUnder = (path, file) => file === path || file.startsWith(`${path}/`)
const isWanted = (file) => wanted.some((path) => isUnder(path, file))
// Over a whole run, starting threads from the release saves more time than building it takes.
if (wanted.length === 0) process.env.HANSE_PROGRAM ??= await buildRelease()

const sharing = wanted.length === 0 ? unitTests() : [...unitTests(), ...testFiles('test/project')].filter(isWanted)
// The largest groups come first, so that the parallel processes finish at about the same time.
const groups = byFolder(sharing).sort((one, other) => other.length - one.length)
const alone = endToEndTests().filter(isWanted)
const unmatched = wanted.filter((path) => ![...sharing, ...alone].some((file) => isUnder(path, file)))
if (unmatched.length > 0) {
  process.stderr.write(`no test that needs only Node was found in: ${unmatched.join(', ')}\n`)
  process.stdout.write('0 passed, 1 failed\n')
  process.exit(1)
}

const totals = await runTests([...alone.map((file) => [file]), ...groups], { concurrency: CONCURRENT })
process.exit(conclude(totals, 'npm test --'))
