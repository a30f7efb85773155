/**
 * The jobs of `.ci/long`, and the order in which they run.
 */
import { PROCESSES } from './shared-processes.mjs'
import { howItRuns, SUITE_OF } from './suites.mjs'

/** The jobs that are not a suite's file. */
const COMMANDS = {
  check: 'npm run check',
  unit: 'npm test',
  start: 'npm start -- --check',
  'start-envoy': 'npm start -- --check --envoy',
  bench: 'npm run test:bench',
  'bench-kube-smoke': 'HANSE_BENCH_SMOKE=1 npm run bench:kube',
  applications: 'npm run test:applications',
  conformance: 'npm run test:conformance',
  harness: 'npm run test:harness',
  'platforms-networks': 'npm run test:platforms -- networks',
  'platforms-restrictions': 'npm run test:platforms -- restrictions',
  resilience: 'npm run test:resilience',
  'resilience-outbound': 'npm run test:resilience -- --outbound-only',
  'resilience-secret': 'npm run test:resilience -- --secret',
  'resilience-upgrade': 'npm run test:resilience -- --previous-release',
}
/** For a job that has never run. */
const GUESSED_SECONDS = { command: 1_200, 'in clusters': 300, alone: 120, 'in turn': 90, freely: 60 }
/** Files are run in batches, which share their setup. A longer batch would delay the older results of other suites. */
const BATCH_SECONDS = 1_800
/** Creating the clusters and a release. */
const CLUSTER_SETUP_SECONDS = 120

/**
 * @typedef {{ name: string, part: string, runs: keyof GUESSED_SECONDS, command?: string }} Job
 * @typedef {Pick<import('./recorded-results.mjs').Results, 'of' | 'isCurrent'>} Results
 */

/** @type {Job[]} */
export const JOBS = [
  ...[...SUITE_OF].map(([name, part]) => ({ name, part, runs: howItRuns(name) })),
  ...Object.entries(COMMANDS).map(([name, command]) => ({ name, part: name, runs: 'command', command })),
]

/**
 * Lists the jobs that have not passed with this code: first those that failed, and then those with the oldest result.
 *
 * @param {Job[]} jobs @param {Results} results
 */
export function dueJobs(jobs, results) {
  const rankOf = ({ name }) => {
    const { isPassed = true, ended = '' } = results.of(name) ?? {}
    return `${Number(isPassed)} ${ended}`
  }
  return jobs
    .filter(({ name }) => !results.isCurrent(name))
    .sort((one, other) => rankOf(one).localeCompare(rankOf(other)))
}

/**
 * Returns the job that has waited longest. Each run includes it, because otherwise a long job might never have its turn.
 *
 * @param {Job[]} jobs @param {Results} results
 */
export function oldestOf(jobs, results) {
  const endOf = ({ name }) => results.of(name)?.ended ?? ''
  return jobs.toSorted((one, other) => endOf(one).localeCompare(endOf(other)))[0]
}

/** Estimates how long jobs take together. @param {Job[]} jobs @param {Results} results */
export function secondsOf(jobs, results) {
  const secondsOfEach = (...ways) =>
    jobs
      .filter(({ runs }) => ways.includes(runs))
      .map(({ name, runs }) => results.of(name)?.seconds || GUESSED_SECONDS[runs])
  const sum = (...ways) => secondsOfEach(...ways).reduce((total, seconds) => total + seconds, 0)
  const queue = Math.max(sum('freely', 'in turn') / PROCESSES, sum('in turn'), ...secondsOfEach('freely'))
  const setup = jobs.some(({ runs }) => runs === 'in clusters') ? CLUSTER_SETUP_SECONDS : 0
  return queue + sum('alone', 'in clusters', 'command') + setup
}

/**
 * Chooses what runs next: the first job that fits in the time, with other files of its suite.
 *
 * @param {Job[]} due @param {Results} results @param {number} secondsLeft
 * @param {Job} [forced] - runs even if it does not fit
 */
export function nextBatch(due, results, secondsLeft, forced) {
  const first = due.find((job) => job === forced || secondsOf([job], results) <= secondsLeft)
  if (first === undefined) return []
  const batch = [first]
  const limit = Math.min(secondsLeft, Math.max(BATCH_SECONDS, secondsOf(batch, results)))
  for (const job of due) {
    if (job !== first && job.part === first.part && secondsOf([...batch, job], results) <= limit) batch.push(job)
  }
  return batch
}
