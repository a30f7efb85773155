/**
 * `npm test`: runs the unit tests. `npm test -- src/gossip` runs all tests under that path that need only Node,
 * including those of `npm run test:e2e` and `npm run check`. `--changed` narrows either to the files that uncommitted
 * changes can reach, and `--changed=COMMIT` to those that the changes since that commit can reach.
 */
import { buildRelease } from './build.mjs'
import { changedFiles, reachedTests } from './changed-tests.mjs'
import { endToEndTests, unitTests } from './node-tests.mjs'
import { ensurePackages } from './packages.mjs'
import { exitAfterOutput } from './processes.mjs'
import { balanced, processesOf } from './shared-processes.mjs'
import { conclude, runTests, testFiles } from './test-runs.mjs'

/** More than two cores can run, because many tests wait for sockets and timers. */
const PROCESSES = 4
/** Each process loads the source again, which takes as long as running this many files. */
const MIN_FILES_PER_PROCESS = 10

await ensurePackages()
const args = process.argv.slice(2)
const changedFlag = args.find((arg) => /^--changed(?:=|$)/.test(arg))
const paths = args.filter((arg) => arg !== changedFlag).map((path) => path.replace(/^\.\//, '').replace(/\/$/, ''))
const endToEnd = endToEndTests()
const wanted = paths.length === 0 ? unitTests() : testsUnder(paths)
const files = changedFlag === undefined ? wanted : narrowToChanges(changedFlag.slice('--changed='.length) || 'HEAD')

const sharing = files.filter((file) => !endToEnd.includes(file))
const processes = Math.min(PROCESSES, Math.ceil(sharing.length / MIN_FILES_PER_PROCESS))
// With many files, starting threads from the release saves more time than building it takes.
if (processes === PROCESSES) process.env.HANSE_PROGRAM ??= await buildRelease()
const groups = [...balanced(sharing, processes), ...processesOf(files.filter((file) => endToEnd.includes(file)))]
await exitAfterOutput(conclude(await runTests(groups, { concurrency: PROCESSES }), 'npm test --'))

function testsUnder(paths) {
  const all = [...unitTests(), ...testFiles('test/project'), ...endToEnd]
  const isUnder = (path, file) => file === path || file.startsWith(`${path}/`)
  const unmatched = paths.filter((path) => !all.some((file) => isUnder(path, file)))
  if (unmatched.length > 0) stop(`no test that needs only Node was found in: ${unmatched.join(', ')}`)
  return all.filter((file) => paths.some((path) => isUnder(path, file)))
}

function narrowToChanges(commit) {
  let changed
  try {
    changed = changedFiles(commit)
  } catch (error) {
    stop(`cannot list the changes since "${commit}": ${error.stderr?.trim() || error.message}`)
  }
  const reached = reachedTests(wanted, changed)
  const others = reachedTests(endToEnd, changed).filter((file) => !wanted.includes(file))
  say(`The changes since ${commit} reach ${reached.length} of ${wanted.length} test files`)
  if (others.length > 0) say(`They also reach ${others.length} end-to-end files: npm test -- ${changedFlag} src test`)
  if (reached.length > 0) return reached
  say('0 passed, 0 failed')
  process.exit(0)
}

function say(line) {
  process.stdout.write(`${line}\n`)
}

function stop(message) {
  process.stderr.write(`${message}\n`)
  say('0 passed, 1 failed')
  process.exit(1)
}
