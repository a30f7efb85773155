/**
 * `node scripts/suite.mjs SUITE… [FILE…]`: runs suites of suites.mjs in one queue, or only the named files. It installs
 * what they need.
 *
 * `--all` also runs the files that are normally left to `.ci/long`. `--record` saves each file's result and duration.
 * `--prepare` only installs the requirements, which two processes cannot do concurrently. With `--harness`, it also
 * compiles the programs of the cluster harness.
 */
import { parseArgs } from 'node:util'
import { installHarness, installHarnessPrograms, loadImage } from './kube-clusters.mjs'
import { runInClusters } from './kube-runs.mjs'
import { LONG_TESTS } from './long-tests.mjs'
import { ensurePackages } from './packages.mjs'
import { exitAfterOutput, run } from './processes.mjs'
import { Results } from './recorded-results.mjs'
import { provide, say, stopAt } from './requirements.mjs'
import { PROCESSES, processesOf } from './shared-processes.mjs'
import { howItRuns, SUITE_OF, SUITES } from './suites.mjs'
import { added, conclude, runTests } from './test-runs.mjs'

const IS_LONG = process.env.HANSE_LONG === '1'

const flag = { type: 'boolean' }
const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: { contexts: { type: 'string' }, prepare: flag, harness: flag, all: flag, record: flag },
})
const unknown = positionals.filter((word) => !Object.hasOwn(SUITES, word) && !SUITE_OF.has(word))
if (positionals.length === 0 || unknown.length > 0) {
  stopAt({
    problem: unknown.length > 0 ? `no suite has the name or the file ${unknown.join(', ')}` : 'no suite is named',
    hint: `name files, or suites: ${Object.keys(SUITES).join(', ')}`,
  })
}

const named = positionals.filter((word) => SUITE_OF.has(word))
const ofSuites = [...SUITE_OF].flatMap(([file, name]) => (positionals.includes(name) ? file : []))
const isDeferred = (file) => !options.all && !IS_LONG && LONG_TESTS.includes(file)
const files = named.length > 0 ? [...new Set(named)] : ofSuites.filter((file) => !isDeferred(file))
if (named.length === 0 && files.length < ofSuites.length)
  say(`Skipping ${ofSuites.length - files.length} long files: run them with --all, by name or with .ci/long`)

await ensurePackages()
const names = [...new Set(files.map((file) => SUITE_OF.get(file)))]
// Each uses one core at most, so they run beside the compilers.
const preparations = names
  .flatMap((name) => (options.prepare && SUITES[name].preparation) || [])
  .map((program) => run(process.execPath, [program]))
const envs = new Map()
for (const name of names) envs.set(name, await provide(name, files))
await exitAfterOutput(options.prepare ? await prepare() : conclude(await runFiles(), 'node scripts/suite.mjs'))

async function prepare() {
  if (options.harness) stopAt(await installHarnessPrograms())
  if (envs.has('kube')) stopAt(await installHarness())
  return Math.max(envs.has('kube') ? await loadImage([]) : 0, ...(await Promise.all(preparations)))
}

async function runFiles() {
  const results = new Results(IS_LONG ? 'long' : 'short')
  const onResult = ({ file, failed, ms }) => options.record && results.record(file, failed === 0, ms / 1000)
  const envOf = (_, [file]) => envs.get(SUITE_OF.get(file))
  const thatRun = (...ways) => files.filter((file) => ways.includes(howItRuns(file)))
  // The longest go first, so that the processes end at about the same time.
  const secondsOf = (group) => group.reduce((sum, file) => sum + (results.of(file)?.seconds ?? 0), 0)
  const queue = processesOf(thatRun('freely', 'in turn')).sort((one, other) => secondsOf(other) - secondsOf(one))
  const isInTurn = ([file]) => howItRuns(file) === 'in turn'
  const concurrency = Math.min(PROCESSES, queue.length)

  let totals = await runTests(queue, { concurrency, envOf, isInTurn, onResult })
  totals = added(totals, await runTests(processesOf(thatRun('alone')), { concurrency: 1, envOf, onResult }))
  if (!envs.has('kube')) return totals
  Object.assign(process.env, envs.get('kube'))
  return added(totals, await runInClusters(thatRun('in clusters'), { contexts: options.contexts, onResult }))
}
