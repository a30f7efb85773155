/**
 * Test runner: finds test files, runs them with `node --test` on the pinned Node, and totals the results.
 *
 * Files in one directory can share a process, which saves most of the startup cost. Each failed file is retried once in
 * its own process; if it then passes, it counts as passed and is reported as flaky. A skipped test counts as a failure,
 * and so does a process that exits without reporting its tests. With HANSE_LONG=1, no file is retried.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buildRelease } from './build.mjs'
import { root, runPinnedNodeInGroup } from './processes.mjs'

const IS_LONG = process.env.HANSE_LONG === '1'
/** Timeout per test. A hanging test is reported by name and retried. With HANSE_LONG=1, tests take hours. */
const TEST_TIMEOUT_MS = IS_LONG ? 14_400_000 : 300_000
/** If more files than this fail, the cause is not flakiness, and none are retried. */
const MAX_REPEATED_FILES = 40
const SLOWEST_FILES = 20

/** @typedef {{ passed: number, failed: number, ms: number }} Counts - `ms` is the total duration of the tests */
/** @typedef {{ passed: number, failed: number, flaky: string[], broken: string[], times: [string, number][] }} Totals */

/**
 * Lists the test files in a directory, sorted, as paths relative to the checkout.
 *
 * @param {string} folder - such as `src` or `test/compat`; a missing directory yields no files
 * @param {{ deep?: boolean, ending?: string }} [options] - `deep` includes subdirectories; `ending` is the file name
 *   suffix
 */
export function testFiles(folder, { deep = false, ending = '.test.ts' } = {}) {
  let entries
  try {
    entries = readdirSync(join(root, folder), { withFileTypes: true })
  } catch (error) {
    if (error.code === 'ENOENT') return []
    throw error
  }
  return entries
    .flatMap((entry) => {
      const path = `${folder}/${entry.name}`
      if (entry.isDirectory()) return deep ? testFiles(path, { deep, ending }) : []
      return entry.name.endsWith(ending) ? [path] : []
    })
    .sort()
}

/**
 * Runs each group of test files in one process, then retries each failed file in its own process.
 *
 * @param {string[][]} groups - the files of each process
 * @param {{ concurrency: number, envOf?: (place: number) => Record<string, string>, retries?: boolean,
 *   isQuiet?: boolean }} options - with `isQuiet`, a process's output is printed when it exits; `envOf` returns the
 *   environment for each concurrent slot
 * @returns {Promise<Totals>}
 */
export async function runTests(
  groups,
  { concurrency, envOf = () => ({}), retries = !IS_LONG, isQuiet = concurrency > 1 },
) {
  // Tests start servers from the built release, because users run it and it starts twice as fast as the source.
  if (groups.flat().some((file) => file.startsWith('test/'))) process.env.HANSE_PROGRAM ??= await buildRelease()
  const folder = mkdtempSync(join(tmpdir(), 'hanse-test-'))
  try {
    const results = new Map()
    const waiting = groups.filter((files) => files.length > 0)
    const work = async (_, place) => {
      const options = { folder, isQuiet, env: envOf(place) }
      for (let files = waiting.shift(); files !== undefined; files = waiting.shift()) {
        for (const [file, counts] of await runProcess(files, options)) results.set(file, counts)
      }
    }
    await Promise.all(Array.from({ length: concurrency }, work))

    const failed = [...results].filter(([, counts]) => counts.failed > 0).map(([file]) => file)
    const flaky = []
    for (const file of !retries || failed.length > MAX_REPEATED_FILES ? [] : failed) {
      process.stdout.write(`\nretrying in its own process: ${file}\n`)
      const counts = (await runProcess([file], { folder, isQuiet: false, env: envOf(0) })).get(file)
      results.set(file, counts)
      if (counts.failed === 0) flaky.push(file)
    }
    return totalsOf(results, flaky)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

/** @returns {Promise<Map<string, Counts>>} the counts for each file */
async function runProcess(files, { folder, isQuiet, env }) {
  const run = mkdtempSync(join(folder, 'run-'))
  const totals = join(run, 'totals.jsonl')
  const together = files.length === 1 ? {} : { HANSE_TEST_FILES: JSON.stringify(files) }
  const args = [
    '--test',
    `--import=${join(root, 'scripts', 'test-process-end.mjs')}`,
    `--import=${join(root, 'scripts', 'test-built-threads.mjs')}`,
    `--test-timeout=${TEST_TIMEOUT_MS}`,
    '--test-reporter=spec',
    '--test-reporter-destination=stdout',
    `--test-reporter=${join(root, 'scripts', 'totals-reporter.mjs')}`,
    `--test-reporter-destination=${totals}`,
    ...(files.length === 1 ? files : [join(root, 'scripts', 'test-folder.mjs')]),
  ]
  const outputFile = isQuiet ? join(run, 'output') : undefined
  const startedMs = performance.now()
  const code = await runPinnedNodeInGroup(args, { env: { ...env, ...together }, outputFile })
  if (outputFile !== undefined) process.stdout.write(readText(outputFile))
  const counts = countsOf(readText(totals), files, code)
  // The durations of the tests leave out loading and much of the set-up.
  if (files.length === 1) counts.get(files[0]).ms = performance.now() - startedMs
  return counts
}

/**
 * Computes the counts for each file that ran in one process.
 *
 * @param {string} totals - output of the totals reporter; the last line may be incomplete if the process was killed
 * @param {string[]} files
 * @param {number} code - exit code of the process
 * @returns {Map<string, Counts>}
 */
export function countsOf(totals, files, code) {
  const results = new Map()
  let counts = { passed: 0, failed: 0, ms: 0 }
  const endOf = (file, isPassed) => {
    if (!isPassed && counts.failed === 0) counts.failed = 1
    results.set(file, counts)
    counts = { passed: 0, failed: 0, ms: 0 }
  }
  for (const line of totals.split('\n').slice(0, -1)) {
    const { suite, isPassed, ms } = JSON.parse(line)
    counts.ms += ms
    if (suite === undefined) counts[isPassed ? 'passed' : 'failed']++
    else if (files.length > 1) endOf(suite, isPassed)
  }
  // A file without a suite result either ran alone, so the exit code decides, or did not finish before the process
  // exited.
  for (const file of files) if (!results.has(file)) endOf(file, files.length === 1 && code === 0)
  return results
}

/** @returns {Totals} */
function totalsOf(results, flaky) {
  const all = [...results]
  const sum = (key) => all.reduce((total, [, counts]) => total + counts[key], 0)
  return {
    passed: sum('passed'),
    failed: sum('failed'),
    flaky,
    broken: all.filter(([, counts]) => counts.failed > 0).map(([file]) => file),
    times: all.map(([file, { ms }]) => [file, ms]),
  }
}

/** Combines the totals of two runs. @returns {Totals} */
export function added(one, other) {
  return {
    passed: one.passed + other.passed,
    failed: one.failed + other.failed,
    flaky: [...one.flaky, ...other.flaky],
    broken: [...one.broken, ...other.broken],
    times: [...one.times, ...other.times],
  }
}

/**
 * Prints the slow, flaky and failed files, with the counts on the last line.
 *
 * @param {Totals} totals
 * @param {string} command - the command prefix for running a single file
 * @returns {number} the exit code: 1 if a test failed or no test ran
 */
export function conclude({ passed, failed, flaky, broken, times }, command) {
  const say = (line) => process.stdout.write(`${line}\n`)
  say('\nslowest files:')
  for (const [file, ms] of times.sort(([, one], [, other]) => other - one).slice(0, SLOWEST_FILES)) {
    say(`${(ms / 1000).toFixed(1).padStart(7)} s  ${file}`)
  }
  for (const file of flaky) say(`flaky, passed on retry: ${file}`)
  for (const file of broken) say(`failed; rerun with: ${command} ${file}`)
  if (passed + failed === 0) {
    say('No test ran: no test file was found')
    failed = 1
  }
  say(`${passed} passed, ${failed} failed`)
  return failed === 0 ? 0 : 1
}

/** Groups test files by their top-level folder, such as `src/xds`. Each group can share a process. @returns {string[][]} */
export function byFolder(files) {
  const folderOf = (file) => file.split('/', 2).join('/')
  const folders = new Map(files.map((file) => [folderOf(file), []]))
  for (const file of files) folders.get(folderOf(file)).push(file)
  return [...folders.values()]
}

function readText(file) {
  try {
    return readFileSync(file, 'utf8')
  } catch {
    return ''
  }
}
