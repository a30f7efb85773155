/**
 * Test runner: finds test files, runs them with `node --test` on the pinned Node, and totals the results.
 *
 * Files can share a process, which saves most of the startup cost. test-results.mjs decides what has failed. Nothing is retried.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buildRelease } from './build.mjs'
import { LONG_TESTS } from './long-tests.mjs'
import { exitAfterOutput, exitCode, receivedSignal, root, runPinnedNodeInGroup } from './processes.mjs'
import { resultsOf } from './test-results.mjs'

const IS_LONG = process.env.HANSE_LONG === '1'
const SLOWEST_FILES = 20

/** Timeout per test. A hanging test is reported by name. With HANSE_LONG=1, tests take hours. */
function testTimeoutMs(files) {
  if (IS_LONG) return 14_400_000
  return files.some((file) => LONG_TESTS.includes(file)) ? 1_200_000 : 300_000
}

/** @typedef {import('./test-results.mjs').Result} Result */
/** @typedef {{ passed: number, failed: number, results: Result[] }} Totals */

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
 * Runs each group of test files in one process. If that process dies, a new one runs the files that it did not start.
 *
 * @param {string[][]} groups - the files of each process
 * @param {{ concurrency: number, envOf?: (place: number, files: string[]) => Record<string, string>,
 *   isInTurn?: (files: string[]) => boolean, onResult?: (result: Result) => void,
 *   isQuiet?: boolean }} options - `envOf` returns the environment of a process in one of the concurrent slots; the
 *   groups that are `isInTurn` never run beside each other; with `isQuiet`, a process's output is printed when it exits
 * @returns {Promise<Totals>}
 */
export async function runTests(
  groups,
  { concurrency, envOf = () => ({}), isInTurn = () => false, onResult = () => {}, isQuiet = concurrency > 1 },
) {
  // Tests start servers from the built release, because users run it and it starts twice as fast as the source.
  if (groups.flat().some((file) => file.startsWith('test/'))) process.env.HANSE_PROGRAM ??= await buildRelease()
  const folder = mkdtempSync(join(tmpdir(), 'hanse-test-'))
  try {
    const results = []
    const { true: inTurn = [], false: free = [] } = Object.groupBy(groups, isInTurn)
    const work = async (_, place) => {
      for (const queue of place === 0 ? [inTurn, free] : [free]) {
        for (let files = queue.shift(); files !== undefined; files = queue.shift()) {
          const ended = await runProcess(files, { folder, isQuiet, env: envOf(place, files) })
          if (receivedSignal !== undefined) return
          results.push(...ended)
          for (const result of ended) onResult(result)
          if (ended.length < files.length) queue.unshift(files.slice(ended.length))
        }
      }
    }
    await Promise.all(Array.from({ length: concurrency }, work))
    return totalsOf(results)
  } finally {
    rmSync(folder, { recursive: true, force: true })
    if (receivedSignal !== undefined) await exitAfterOutput(exitCode(null, receivedSignal))
  }
}

/** @returns {Promise<Result[]>} the results of the files that the process started */
async function runProcess(files, { folder, isQuiet, env }) {
  const run = mkdtempSync(join(folder, 'run-'))
  const totals = join(run, 'totals.jsonl')
  const journal = join(run, 'journal.jsonl')
  const variables = { ...env, HANSE_TEST_FILES: JSON.stringify(files), HANSE_TEST_JOURNAL: journal }
  const args = [
    '--test',
    `--import=${join(root, 'scripts', 'test-built-threads.mjs')}`,
    `--test-timeout=${testTimeoutMs(files)}`,
    '--test-reporter=spec',
    '--test-reporter-destination=stdout',
    `--test-reporter=${join(root, 'scripts', 'totals-reporter.mjs')}`,
    `--test-reporter-destination=${totals}`,
    join(root, 'scripts', 'test-process.mjs'),
  ]
  const outputFile = isQuiet ? join(run, 'output') : undefined
  const code = await runPinnedNodeInGroup(args, { env: variables, outputFile })
  if (outputFile !== undefined) process.stdout.write(readText(outputFile))
  const results = resultsOf(files, code, readText(totals), readText(journal))
  for (const { file, problems } of results)
    for (const problem of problems) process.stdout.write(`FAILED ${file}: ${problem}\n`)
  return results
}

/** @returns {Totals} */
function totalsOf(results) {
  const sum = (key) => results.reduce((total, result) => total + result[key], 0)
  return { passed: sum('passed'), failed: sum('failed'), results }
}

/** Combines the totals of two runs. @returns {Totals} */
export const added = (one, other) => totalsOf([...one.results, ...other.results])

/**
 * Prints the slow and the failed files, with the counts on the last line.
 *
 * @param {Totals} totals
 * @param {string} command - the command prefix for running a single file
 * @returns {number} the exit code: 1 if a test failed or no test ran
 */
export function conclude({ passed, failed, results }, command) {
  const say = (line) => process.stdout.write(`${line}\n`)
  say('\nslowest files, and their CPU time without child processes:')
  const seconds = (ms) => `${(ms / 1000).toFixed(1).padStart(7)} s`
  for (const { file, ms, cpuMs } of results.toSorted((one, other) => other.ms - one.ms).slice(0, SLOWEST_FILES)) {
    say(`${seconds(ms)}${seconds(cpuMs)}  ${file}`)
  }
  for (const { file, failed } of results) if (failed > 0) say(`failed; rerun with: ${command} ${file}`)
  if (passed + failed === 0) {
    say('No test ran: no test file was found')
    failed = 1
  }
  say(`${passed} passed, ${failed} failed`)
  return failed === 0 ? 0 : 1
}

function readText(file) {
  try {
    return readFileSync(file, 'utf8')
  } catch {
    return ''
  }
}
