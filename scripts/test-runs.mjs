/**
 * Test runs: finds test files, runs them with `node --test` in the pinned Node, and adds up what came out.
 *
 * Files of one folder may share a process, which saves most of the work of their start. What fails is run once more, each
 * file alone: one that passes then is counted as passed and named as flaky. Green means that all of it ran: a skipped test
 * is a failure, and so is a process that ended without telling of its tests.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { buildRelease } from './build.mjs'
import { root, runPinnedNodeInGroup } from './processes.mjs'

/** One test; one that hangs is told by name and run again. With HANSE_LONG=1 tests take hours. */
const TEST_TIMEOUT_MS = process.env.HANSE_LONG === '1' ? 14_400_000 : 300_000
/** Files that are run once more; where more have failed, chance is not the reason. */
const MAX_REPEATED_FILES = 40
const SLOWEST_FILES = 20

/** @typedef {{ passed: number, failed: number, ms: number }} Counts - `ms`: what its tests took */
/** @typedef {{ passed: number, failed: number, flaky: string[], broken: string[], times: [string, number][] }} Totals */

/**
 * The test files in a folder of the checkout, sorted, as paths from its root.
 *
 * @param {string} folder - such as `src` or `test/compat`; one that is not there has none
 * @param {{ deep?: boolean, ending?: string }} [options] - `deep`: with all folders in it; `ending`: of the names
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
 * Runs test files, some of them in one process, and once more alone those that failed.
 *
 * @param {string[][]} groups - the files of each process
 * @param {{ concurrency: number, envOf?: (place: number) => Record<string, string> }} options - how many processes at a time,
 *   whose output is shown as each ends where they are several; `envOf`: what no two of those that run together may share
 * @returns {Promise<Totals>}
 */
export async function runTests(groups, { concurrency, envOf = () => ({}) }) {
  // Tests with processes start them from the release: that is what users run, and it starts with half of the work.
  if (groups.flat().some((file) => file.startsWith('test/'))) process.env.HANSE_PROGRAM ??= await buildRelease()
  const folder = mkdtempSync(join(tmpdir(), 'hanse-test-'))
  try {
    const results = new Map()
    const waiting = groups.filter((files) => files.length > 0)
    const work = async (_, place) => {
      const options = { folder, isQuiet: concurrency > 1, env: envOf(place) }
      for (let files = waiting.shift(); files !== undefined; files = waiting.shift()) {
        for (const [file, counts] of await runProcess(files, options)) results.set(file, counts)
      }
    }
    await Promise.all(Array.from({ length: concurrency }, work))

    const failed = [...results].filter(([, counts]) => counts.failed > 0).map(([file]) => file)
    const flaky = []
    for (const file of failed.length > MAX_REPEATED_FILES ? [] : failed) {
      process.stdout.write(`\nonce more, alone: ${file}\n`)
      const counts = (await runProcess([file], { folder, isQuiet: false, env: envOf(0) })).get(file)
      results.set(file, counts)
      if (counts.failed === 0) flaky.push(file)
    }
    return totalsOf(results, flaky)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

/** @returns {Promise<Map<string, Counts>>} for each of the files */
async function runProcess(files, { folder, isQuiet, env }) {
  const run = mkdtempSync(join(folder, 'run-'))
  const totals = join(run, 'totals.jsonl')
  const together = files.length === 1 ? {} : { HANSE_TEST_FILES: JSON.stringify(files) }
  const args = [
    '--test',
    `--import=${join(root, 'scripts', 'test-process-end.mjs')}`,
    `--test-timeout=${TEST_TIMEOUT_MS}`,
    '--test-reporter=spec',
    '--test-reporter-destination=stdout',
    `--test-reporter=${join(root, 'scripts', 'totals-reporter.mjs')}`,
    `--test-reporter-destination=${totals}`,
    ...(files.length === 1 ? files : [join(root, 'scripts', 'test-folder.mjs')]),
  ]
  const outputFile = isQuiet ? join(run, 'output') : undefined
  const code = await runPinnedNodeInGroup(args, { env: { ...env, ...together }, outputFile })
  if (outputFile !== undefined) process.stdout.write(readText(outputFile))
  return countsOf(readText(totals), files, code)
}

/**
 * What became of each file of a process.
 *
 * @param {string} totals - what the totals reporter wrote; a process that was killed may have written half of its last line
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
  // Files that were not told of have not ended: all of them, or those after the one that the process ended with.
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

/** The totals of two runs. @returns {Totals} */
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
 * Prints which files were slow, flaky or failed, and the counts as the last line.
 *
 * @param {Totals} totals
 * @param {string} command - runs a file alone when its path is put behind
 * @returns {number} exit code: 1 when anything failed or nothing ran
 */
export function conclude({ passed, failed, flaky, broken, times }, command) {
  const say = (line) => process.stdout.write(`${line}\n`)
  say('\nslowest files:')
  for (const [file, ms] of times.sort(([, one], [, other]) => other - one).slice(0, SLOWEST_FILES)) {
    say(`${(ms / 1000).toFixed(1).padStart(7)} s  ${file}`)
  }
  for (const file of flaky) say(`flaky, passed when run again: ${file}`)
  for (const file of broken) say(`failed; alone: ${command} ${file}`)
  if (passed + failed === 0) {
    say('No test ran: no test file was found')
    failed = 1
  }
  say(`${passed} passed, ${failed} failed`)
  return failed === 0 ? 0 : 1
}

/** Test files by their folder: those of one folder may share a process. @returns {string[][]} */
export function byFolder(files) {
  const folders = new Map(files.map((file) => [dirname(file), []]))
  for (const file of files) folders.get(dirname(file)).push(file)
  return [...folders.values()]
}

function readText(file) {
  try {
    return readFileSync(file, 'utf8')
  } catch {
    return ''
  }
}
