/**
 * Installs Hanse, runs the conformance suites, and writes their reports, their logs and `summary.txt` to a directory.
 * `scripts/conformance.mjs` provides the clusters, the images and the test binaries.
 *
 *   run.ts DIRECTORY [--short | --tests A,B] [--usable-address IP] [SUITE…]
 */
import { spawnSync } from 'node:child_process'
import { closeSync, copyFileSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { Clusters } from '../kube/clusters.ts'
import { install } from './installation.ts'
import { type Result, SUITES, type Suite } from './suites.ts'

/** How much of a failed suite's log is printed. In CI, the directory is gone after the run. */
const MAX_LOG_LINES = 150
const MAX_LINE_LENGTH = 400

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: { short: { type: 'boolean' }, tests: { type: 'string' }, 'usable-address': { type: 'string' } },
})
const [reports = '', ...names] = positionals
const unknown = names.filter((name) => !SUITES.some((suite) => suite.name === name))
if (unknown.length > 0) throw new Error(`unknown suite "${unknown}": use ${SUITES.map(({ name }) => name).join(', ')}`)

const say = (line: string) => process.stdout.write(`${line}\n`)
const countsOf = (results: readonly Result[]): string => {
  const passed = results.filter(({ isPassed }) => isPassed).length
  return `${passed} passed, ${results.length - passed} failed`
}

function run(clusters: Clusters, suite: Suite): readonly Result[] {
  const folder = join(reports, suite.name)
  const logFile = join(folder, 'log.txt')
  const kubeconfig = join(clusters.folder, `kubeconfig-of-${suite.name}`)
  mkdirSync(folder, { recursive: true })
  copyFileSync(join(clusters.folder, 'kubeconfig'), kubeconfig)
  clusters.sh(`kubectl --kubeconfig ${kubeconfig} config use-context ${suite.context}`)
  say(`Running the suite "${suite.name}", with its log in ${logFile}`)

  const tests = options.tests?.split(',') ?? (options.short ? suite.short : [])
  const number = clusters.harnessNumberOf(suite.context)
  const usableAddress = options['usable-address'] ?? (number && `172.30.${number}.200`)
  const output = openSync(logFile, 'w')
  const { status, error } = spawnSync(
    process.env[suite.program] ?? '',
    ['-test.v', ...suite.args(tests, usableAddress)],
    {
      cwd: folder,
      env: { ...process.env, KUBECONFIG: kubeconfig },
      stdio: ['ignore', output, output],
    },
  )
  closeSync(output)
  if (error) throw error

  const log = readFileSync(logFile, 'utf8')
  const results = [...suite.results(log, folder)]
  for (const test of tests) {
    if (!results.some(({ name }) => name.includes(test))) results.push({ name: `${test} (not run)`, isPassed: false })
  }
  if (results.every(({ isPassed }) => isPassed) && (status !== 0 || results.length === 0)) {
    results.push({ name: `the suite itself (exit code ${status})`, isPassed: false })
  }
  if (status !== 0) {
    const lines = log.split('\n').filter((line) => /Error|FAIL|not ready yet|imeout/.test(line))
    for (const line of lines.slice(-MAX_LOG_LINES)) say(line.slice(0, MAX_LINE_LENGTH))
  }
  for (const { name, isPassed } of results) say(`${isPassed ? '✔' : '✖'} ${name}`)
  return results
}

const clusters = new Clusters()
try {
  say('Installing Hanse in dc1 and dc2')
  await install(clusters)
  const runs = SUITES.filter(({ name }) => names.length === 0 || names.includes(name)).map((suite) => ({
    name: suite.name,
    results: run(clusters, suite),
  }))
  const lines = runs.flatMap(({ name, results }) => [
    `${name}: ${countsOf(results)}`,
    ...results.filter(({ isPassed }) => !isPassed).map((result) => `  failed: ${result.name}`),
  ])
  const all = runs.flatMap(({ results }) => results)
  writeFileSync(join(reports, 'summary.txt'), `${[...lines, countsOf(all)].join('\n')}\n`)
  process.exitCode = all.every(({ isPassed }) => isPassed) ? 0 : 1
} finally {
  clusters.end()
}
