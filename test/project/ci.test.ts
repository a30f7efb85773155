/**
 * Tests the stages of `.ci/run`, its budget, and how `.ci/long` chooses its jobs and keeps their results.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { projectFiles, root } from './checkout.ts'

const script = (name: string) => import(join(root, 'scripts', name))
const { OF_NO_CLUSTER } = await script('kube-clusters.mjs')
const { dueJobs, JOBS, nextBatch, oldestOf } = await script('long-jobs.mjs')
const { LONG_TESTS } = await script('long-tests.mjs')
const { Results } = await script('recorded-results.mjs')
const { SUITE_OF } = await script('suites.mjs')

/** The tests' share of the 35 minutes of a run. Three files of the queue run at once. */
const QUEUE_SECONDS = 2_400
const CLUSTER_SECONDS = 500
const UNRECORDED_SECONDS = 30

interface Job {
  readonly name: string
  readonly part: string
  readonly runs: string
  readonly command?: string
}
const namesOf = (jobs: readonly Job[]) => jobs.map(({ name }) => name)

function temporaryFolder(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-ci-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

/** Writes a fake npm and Node, which report two tests. A command that contains `failing` runs `failure` instead. */
function fakePrograms(t: TestContext, failing: string, failure: string) {
  const folder = temporaryFolder(t)
  const program = `#!/bin/sh
    case "$*" in -p*) echo 26; exit ;; *--prepare*) exit ;; esac
    echo "$*" >> '${folder}/calls'
    case "$*" in *'${failing}'*) ${failure} ;; *) echo '2 passed, 0 failed' ;; esac`
  for (const name of ['npm', 'node']) writeFileSync(join(folder, name), program, { mode: 0o700 })
  return { folder, env: { ...process.env, PATH: `${folder}:${process.env.PATH}` } }
}

const callsIn = (folder: string) => readFileSync(join(folder, 'calls'), 'utf8').trim().split('\n')

function runCi(t: TestContext, failing = 'nothing', failure = "echo '1 passed, 1 failed'") {
  const { folder, env } = fakePrograms(t, failing, failure)
  const { status, stdout } = spawnSync(join(root, '.ci/run'), { encoding: 'utf8', env })
  return { status, calls: callsIn(folder), last: stdout.trim().split('\n').at(-1) }
}

test('.ci/run starts with the checks and the unit tests, and stops if they fail', (t) => {
  const { status, calls, last } = runCi(t)
  assert.deepEqual([status, calls.slice(0, 2), last], [0, ['run check', 'test'], '12 passed, 0 failed'])
  assert.deepEqual(runCi(t, 'run check'), { status: 1, calls: ['run check'], last: '1 passed, 1 failed' })
  assert.deepEqual(runCi(t, 'test'), { status: 1, calls: ['run check', 'test'], last: '3 passed, 1 failed' })
})

test('a later stage that fails or crashes fails .ci/run, and the others still run', (t) => {
  const { calls } = runCi(t)
  assert.deepEqual(runCi(t, 'suite.mjs'), { status: 1, calls, last: '11 passed, 1 failed' })
  assert.deepEqual(runCi(t, 'suite.mjs', 'exit 3'), { status: 1, calls, last: '10 passed, 1 failed' })
})

test('Ctrl-C ends .ci/run and its stage', async (t) => {
  const { folder, env } = fakePrograms(t, 'run check', 'echo "pid $$"; exec sleep 600')
  const ci = spawn(join(root, '.ci/run'), { env, detached: true })
  let output = ''
  ci.stdout.on('data', (chunk) => (output += chunk))
  await eventually('the stage runs', () => /pid \d+\n/.test(output))
  process.kill(-Number(ci.pid), 'SIGINT')
  assert.deepEqual([await once(ci, 'exit'), callsIn(folder)], [[130, null], ['run check']])
  await eventually('the stage ends', () => assert.throws(() => process.kill(Number(/pid (\d+)/.exec(output)?.[1]), 0)))
})

test('.ci/long has a job for every test file and for every suite, and the long files exist', () => {
  const { scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const hasJob = (suite: string) =>
    JOBS.some(({ part, command }: Job) => `test:${part}` === suite || command?.split(' ').includes(suite))
  assert.deepEqual(
    Object.keys(scripts).filter((name) => name.startsWith('test:') && !hasJob(name)),
    [],
  )
  const ofCommands = /^test\/(?:project|applications|platforms|resilience)\//
  assert.deepEqual(
    projectFiles().filter((file) => /^test\/.*\.test\.ts$/.test(file) && !ofCommands.test(file) && !SUITE_OF.has(file)),
    [],
  )
  assert.deepEqual(
    LONG_TESTS.filter((file: string) => !SUITE_OF.has(file)),
    [],
  )
})

test('the recorded durations of the files in .ci/run are within its budget', () => {
  const results = new Results('short')
  const secondsOf = (isOfStage: (file: string) => boolean): number =>
    [...SUITE_OF.keys()]
      .filter((file) => !LONG_TESTS.includes(file) && isOfStage(file))
      .reduce((sum, file) => sum + (results.of(file)?.seconds ?? UNRECORDED_SECONDS), 0)
  const inQueue = /^SUITES=\((.+)\)$/m.exec(readFileSync(join(root, '.ci/run'), 'utf8'))?.[1]?.split(' ') ?? []
  const queue = secondsOf((file) => inQueue.includes(SUITE_OF.get(file)))
  const clusters = secondsOf((file) => SUITE_OF.get(file) === 'kube' && !OF_NO_CLUSTER.includes(file))
  const advice = 'record new files with "node scripts/suite.mjs --record FILE", or add one to scripts/long-tests.mjs'
  assert.ok(queue > 0 && queue <= QUEUE_SECONDS, `stage 2 has ${queue} s of files: ${advice}`)
  assert.ok(clusters > 0 && clusters <= CLUSTER_SECONDS, `stage 3 has ${clusters} s of files: ${advice}`)
})

/** A repository with one commit. */
function repository(t: TestContext) {
  const folder = temporaryFolder(t)
  const git = (...args: readonly string[]) =>
    execFileSync(
      'git',
      ['-c', 'user.name=test', '-c', 'user.email=test@example.com', '-c', 'commit.gpgSign=false', ...args],
      { cwd: folder, stdio: 'ignore' },
    )
  const commit = () => {
    git('add', '--all')
    git('commit', '--message', 'change')
  }
  const edit = () => appendFileSync(join(folder, 'code'), 'more\n')
  git('init')
  edit()
  commit()
  return { folder, git, commit, edit }
}

test('another clone goes on where .ci/long has stopped, until the code changes', (t) => {
  const { folder, git, commit, edit } = repository(t)
  const jobs = ['passes', 'new', 'fails'].map((name) => ({ name }))
  const due = (checkout: string) => namesOf(dueJobs(jobs, new Results('long', checkout)))
  new Results('long', folder).record('passes', true, 5)
  new Results('long', folder).record('fails', false, 5)
  commit()
  const clone = temporaryFolder(t)
  git('clone', '.', clone)
  assert.deepEqual(due(clone), ['fails', 'new'])

  const running = new Results('long', folder)
  edit()
  running.record('passes', true, 5)
  git('checkout', 'code')
  assert.deepEqual(due(folder), ['fails', 'new', 'passes'], 'an edit during the run')
  new Results('long', folder).record('passes', true, 5)
  edit()
  assert.deepEqual(due(folder), ['fails', 'new', 'passes'], 'uncommitted changes')
  commit()
  assert.deepEqual(due(folder), ['fails', 'new', 'passes'], 'a later commit')
  appendFileSync(join(folder, '.ci/results/long.tsv'), '<<<<<<< HEAD\n')
  assert.throws(() => due(folder), /long\.tsv:4: invalid result/)
})

test('.ci/long runs the oldest results first, as many as fit, and no job is too long for its turn', () => {
  const recorded: Record<string, readonly [runs: string, day: number, seconds: number]> = {
    newest: ['freely', 5, 60],
    cluster: ['in clusters', 3, 300],
    older: ['freely', 2, 60],
    slow: ['freely', 4, 900],
    oldest: ['command', 1, 3_000],
  }
  const results = {
    isCurrent: () => false,
    of: (name: string) => ({ isPassed: true, ended: `2027-01-0${recorded[name]?.[1]}`, seconds: recorded[name]?.[2] }),
  }
  const due = dueJobs(
    Object.entries(recorded).map(([name, [runs]]) => ({ name, runs, part: runs })),
    results,
  )
  assert.deepEqual(namesOf(due), ['oldest', 'older', 'cluster', 'slow', 'newest'])
  assert.deepEqual(namesOf(nextBatch(due, results, 600, oldestOf(due.toReversed(), results))), ['oldest'])
  assert.deepEqual(namesOf(nextBatch(due, results, 600)), ['older', 'newest'])
  assert.deepEqual(namesOf(nextBatch(due.slice(2), results, 600)), ['cluster'])
  assert.deepEqual(nextBatch(due, results, 30), [])
})

test('the shards of .ci/long add up to the whole, and a wrong argument runs nothing', () => {
  const long = (...args: readonly string[]) => spawnSync(join(root, '.ci/long'), args, { encoding: 'utf8' })
  const count = (...args: readonly string[]) =>
    Number(/ of (\d+) jobs remain/.exec(long('--list', ...args).stdout)?.[1])
  const ofEtcd = JOBS.filter(({ part }: Job) => part === 'etcd').length
  assert.equal(count('1/2', 'etcd', 'unit') + count('2/2', 'etcd', 'unit'), ofEtcd + 1)
  for (const word of ['3/2', 'kub']) assert.partialDeepStrictEqual(long(word), { status: 2, stdout: '' })
})
