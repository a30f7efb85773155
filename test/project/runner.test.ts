/**
 * Tests that the test runner loses no failure, and which files it selects.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { type TestContext, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { root } from './checkout.ts'

const script = (name: string) => pathToFileURL(join(root, 'scripts', name)).href
const { unitTests, endToEndTests } = await import(script('node-tests.mjs'))
const { reachedTests } = await import(script('changed-tests.mjs'))

const GOOD = "test('passes', () => {})"

/** Runs made-up files as one group, or with `options` each as its own. @returns the runner's conclusion, with the files' short names */
function run(t: TestContext, sources: Readonly<Record<string, string>>, options = '') {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-runner-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  const fileOf = (name: string) => relative(root, join(folder, `${name}.test.mjs`))
  for (const [name, source] of Object.entries(sources)) {
    writeFileSync(join(root, fileOf(name)), `import fs from 'node:fs'\nimport { test } from 'node:test'\n${source}\n`)
  }
  const files = Object.keys(sources).map(fileOf)
  const groups = options ? files.map((file) => [file]) : [files]
  const program = `
    const { conclude, runTests } = await import(${JSON.stringify(script('test-runs.mjs'))})
    process.exit(conclude(await runTests(${JSON.stringify(groups)}, { ${options || 'concurrency: 1'} }), 'run'))`
  const { NODE_TEST_CONTEXT: _, ...env } = process.env
  const { status, stdout } = spawnSync(process.execPath, ['--input-type=module', '-e', program], {
    encoding: 'utf8',
    env,
  })
  const lines = stdout.replace(/\S*\/(\w+)\.test\.mjs/g, '$1').split('\n')
  return [...lines.filter((line) => /^(FAILED|failed;|ended |\d+ passed)/.test(line)), `status ${status}`]
}

test('an error after its test has ended fails the file that caused it', (t) => {
  const late = (action: string) => `test('leaves a task', () => {
    const timer = setInterval(() => { if (globalThis.go) { clearInterval(timer); globalThis.go(); ${action} } }, 1) })`
  const next = "test('waits', () => new Promise((resolve) => { globalThis.go = resolve }))"
  for (const [kind, action] of [
    ['uncaughtException', "throw new Error('late')"],
    ['unhandledRejection', "Promise.reject(new Error('late'))"],
  ] as const) {
    assert.deepEqual(run(t, { a: late(action), b: next }), [
      `FAILED a: ${kind}: Error: late`,
      'failed; rerun with: run a',
      '2 passed, 1 failed',
      'status 1',
    ])
  }
})

test('a signal or an exit fails the running file, and the remaining files still run', (t) => {
  for (const [action, ending] of [
    ["process.kill(process.pid, 'SIGKILL')", 'was killed by SIGKILL'],
    ['process.exit(7)', 'exited with code 7'],
    ['process.exit(0)', 'exited with code 0'],
  ]) {
    assert.deepEqual(run(t, { a: GOOD, b: `test('ends', () => ${action})`, c: GOOD }), [
      `FAILED b: its process ${ending} while it ran`,
      'failed; rerun with: run b',
      '2 passed, 1 failed',
      'status 1',
    ])
  }
})

test('a process that fails after all its tests have passed fails the run', (t) => {
  const b = `${GOOD}\nprocess.on('exit', () => process.kill(process.pid, 'SIGKILL'))`
  for (const lines of [run(t, { a: GOOD, b }), run(t, { b })]) {
    assert.deepEqual([lines[0], lines.at(-1)], ['FAILED b: its process was killed by SIGKILL', 'status 1'])
  }
})

test('a file that sets an exit code is named', (t) => {
  const [first] = run(t, { a: "test('sets it', () => { process.exitCode = 3 })", b: GOOD })
  assert.equal(first, 'FAILED a: its process exited with code 3')
})

test('a process with open handles exits, but only after all its tests and a slow hook', (t) => {
  const a = `(await import('node:net')).createServer().listen(0, '127.0.0.1')
    for (let n = 0; n < 400; n++) ${GOOD}
    test.after(() => new Promise((_, reject) => setTimeout(reject, 4_000, new Error('in the hook'))))`
  assert.deepEqual(run(t, { a }), ['failed; rerun with: run a', '400 passed, 1 failed', 'status 1'])
})

test('a file fails if it does not load, has no test, or skips a test or a suite', (t) => {
  const sources = {
    a: "throw new Error('no')",
    b: '',
    c: "test.skip('c')",
    d: `${GOOD}\ntest.suite.skip('d')`,
    e: GOOD,
  }
  const failed = run(t, sources).flatMap((line) => /rerun with: run (.*)/.exec(line)?.[1] ?? [])
  assert.deepEqual(failed, ['a', 'b', 'c', 'd'])
})

test('the last line reaches a slow pipe after much output', () => {
  const program = `const { exitAfterOutput } = await import(${JSON.stringify(script('processes.mjs'))})
    process.stdout.write('line\\n'.repeat(200_000) + 'totals')
    await exitAfterOutput(3)`
  const pipeline = 'set -o pipefail; "$0" --input-type=module -e "$1" | (sleep 0.5; tail -n 1)'
  const { status, stdout } = spawnSync('bash', ['-c', pipeline, process.execPath, program], { encoding: 'utf8' })
  assert.deepEqual([status, stdout], [3, 'totals'])
})

test('groups that run in turn never overlap, and each result is reported', (t) => {
  const holdsLock = `test('holds a lock', async () => {
    fs.mkdirSync(import.meta.dirname + '/lock')
    await new Promise((resolve) => setTimeout(resolve, 300))
    fs.rmdirSync(import.meta.dirname + '/lock') })`
  const options = 'concurrency: 2, isInTurn: () => true, onResult: ({ file }) => console.log("ended", file)'
  assert.deepEqual(run(t, { a: holdsLock, b: holdsLock }, options), [
    'ended a',
    'ended b',
    '2 passed, 0 failed',
    'status 0',
  ])
})

test('a file that starts whole servers is an end-to-end test, also through a fixture', () => {
  for (const name of ['owned-objects', 'gateway-api/held-objects', 'acl/invited-cluster']) {
    const file = `src/kubernetes/controller/${name}.test.ts`
    assert.deepEqual([unitTests().includes(file), endToEndTests().includes(file)], [false, true], file)
  }
})

test('a change reaches tests through imports, threads, programs and named files, and any other input reaches all', () => {
  const tests = [
    'src/base/failures.test.ts',
    'src/store/sqlite-engine.test.ts',
    'src/cli/cli-reference.test.ts',
    'test/e2e-local/up.test.ts',
  ]
  const [base, store, cli, up] = tests
  assert.deepEqual(reachedTests(tests, [base]), [base])
  assert.deepEqual(reachedTests(tests, ['src/store/sqlite-thread.ts']), [store, cli, up])
  assert.deepEqual(reachedTests(tests, ['src/cli/kv/get.ts']), [cli, up])
  assert.deepEqual(reachedTests(tests, ['docs/reference/cli.md']), [cli])
  for (const [file, changed] of [
    ['src/agent/numbers.test.ts', 'docs/reference/limits.md'],
    ['src/cli/imports.test.ts', 'src/cli/kv/get.ts'],
    ['src/api/ui-files.test.ts', 'ui/main.tsx'],
    ['test/project/headers.test.ts', 'src/cli/kv/get.ts'],
  ])
    assert.deepEqual(reachedTests([file], [changed]), [file])
  assert.deepEqual(reachedTests(tests, ['SECURITY.md']), [])
  assert.deepEqual(reachedTests(tests, ['charts/hanse/values.yaml']), tests)
})
