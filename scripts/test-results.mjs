/**
 * Decides which files of a test process have failed. If the process did not exit with 0, at least one has.
 */

/**
 * @typedef {{ file: string, passed: number, failed: number, problems: string[], ms: number, cpuMs: number }} Result -
 *   `problems` are the failures that belong to no test
 */

/** The last line may be incomplete if the process was killed. */
const parseLines = (text) =>
  text
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line))

/**
 * @param {string[]} files
 * @param {number} code - the exit code of `node --test`
 * @param {string} totals - the output of totals-reporter.mjs
 * @param {string} journal - the journal of test-process.mjs
 * @returns {Result[]} a result for the first file, and for each further one that the process started
 */
export function resultsOf(files, code, totals, journal) {
  const entries = parseLines(journal)
  const started = Math.max(1, entries.filter(({ event }) => event === 'start').length)
  const results = files.slice(0, started).map((file) => ({ file, passed: 0, failed: 0, problems: [], ms: 0, cpuMs: 0 }))
  const last = results.at(-1)
  const fail = (result, problem) => {
    result.failed ||= 1
    result.problems.push(problem)
  }

  let reported = 0
  let ending = `exited with code ${code}`
  for (const { suite, isPassed, exitCode, signal } of parseLines(totals)) {
    const result = results[reported] ?? last
    if (signal) ending = `was killed by ${signal}`
    else if (exitCode) ending = `exited with code ${exitCode}`
    else if (suite === undefined) result[isPassed ? 'passed' : 'failed']++
    else if (!isPassed) result.failed ||= 1
    if (suite === result.file) reported++
  }

  for (const { event, file, ms, cpuMs, error } of entries) {
    const result = results.find((each) => each.file === file)
    if (event === 'end') Object.assign(result, { ms, cpuMs })
    if (event === 'error') fail(result, error)
  }
  for (const result of results.slice(reported)) {
    fail(result, result === last ? `its process ${ending} while it ran` : `its results were lost when ${last.file} ran`)
  }
  if (code !== 0 && results.every(({ failed }) => failed === 0)) {
    const culprit = entries.find(({ exitCode }) => exitCode)?.file
    fail(results.find(({ file }) => file === culprit) ?? last, `its process ${ending}`)
  }
  for (const result of results) if (result.passed + result.failed === 0) fail(result, 'it ran no test')
  return results
}
