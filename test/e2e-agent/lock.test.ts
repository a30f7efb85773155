/**
 * End-to-end tests of `hanse lock`: real processes compete for locks and semaphore slots on a real server.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { HANSE } from '../support/programs.ts'
import { runProgram, ServerProcess } from './server-process.ts'

let server: ServerProcess
const running = new Set<ChildProcess>()

before(async () => {
  server = await ServerProcess.start()
  // A session requires the node's serfHealth check.
  await eventually('the node has its serfHealth check', async () =>
    (await server.ask('GET', '/v1/health/node/s1')).text.includes('serfHealth'),
  )
})
after(async () => {
  for (const child of running) child.kill('SIGKILL')
  await server.stop()
})

interface Run {
  readonly child: ChildProcess
  stdout: string
  stderr: string
  readonly ended: Promise<number | null>
}

function lock(args: readonly string[], env: Readonly<Record<string, string>> = {}): Run {
  const address = `-http-addr=127.0.0.1:${server.httpPort}`
  const child = spawn(HANSE, ['lock', address, ...args], { env: { ...process.env, SHELL: '/bin/sh', ...env } })
  running.add(child)
  const run: Run = {
    child,
    stdout: '',
    stderr: '',
    ended: once(child, 'close').then(() => {
      running.delete(child)
      return child.exitCode
    }),
  }
  child.stdout.on('data', (chunk: Buffer) => {
    run.stdout += chunk.toString()
  })
  child.stderr.on('data', (chunk: Buffer) => {
    run.stderr += chunk.toString()
  })
  return run
}

async function keys(prefix: string): Promise<{ Key: string; Session?: string }[]> {
  const { status, text } = await server.ask('GET', `/v1/kv/${prefix}?recurse`)
  return status === 404 ? [] : JSON.parse(text)
}
const sessions = async (): Promise<{ ID: string; Name: string; TTL: string }[]> =>
  JSON.parse((await server.ask('GET', '/v1/session/list')).text)

/** Asserts that no key or session remains after the command has exited. */
async function nothingLeft(prefix: string): Promise<void> {
  assert.deepEqual(await keys(prefix), [])
  assert.deepEqual(await sessions(), [])
}

test('the command runs with its arguments and environment, its output is forwarded, and the lock is cleaned up', async () => {
  const run = lock(['plain', 'echo "held: $CONSUL_LOCK_HELD" && echo no >&2'])
  assert.equal(await run.ended, 0)
  assert.deepEqual([run.stdout, run.stderr], ['held: true\n', 'no\n'])
  await nothingLeft('plain')
})

test('with -shell=false the arguments go directly to the program, and -pass-stdin forwards input', async () => {
  const run = lock([
    '-shell=false',
    '-pass-stdin',
    'words',
    process.execPath,
    '-e',
    'process.stdin.pipe(process.stdout)',
    '$HOME',
  ])
  run.child.stdin?.end('typed')
  assert.equal(await run.ended, 0, run.stderr)
  assert.equal(run.stdout, 'typed')
  const none = lock(['-shell=false', 'words', '/there/is/no/such/program'])
  assert.equal(await none.ended, 0)
  assert.match(none.stderr, /^Error running handler: spawn .* ENOENT\n$/)
  await nothingLeft('words')
})

test("the command's exit status is reported only with -child-exit-code", async () => {
  assert.equal(await lock(['exits', 'exit 3']).ended, 0)
  const told = lock(['-child-exit-code', 'exits', 'exit 3'])
  assert.equal(await told.ended, 2)
  assert.equal(told.stderr, 'Error running handler: exit status 3\n')
  assert.equal(await lock(['-child-exit-code', 'exits', 'true']).ended, 0)
})

test('competing commands run one at a time, and all of them run', async () => {
  const file = join(server.directory, 'turns')
  const work = `echo in >> ${file} && sleep 0.1 && echo out >> ${file}`
  const runs = Array.from({ length: 4 }, () => lock(['one', work]))
  assert.deepEqual(await Promise.all(runs.map(({ ended }) => ended)), [0, 0, 0, 0])
  assert.equal(readFileSync(file, 'utf8'), 'in\nout\n'.repeat(4))
  await nothingLeft('one')
})

test('-n limits how many commands run at a time, and a conflicting -n is rejected', async () => {
  const file = join(server.directory, 'slots')
  appendFileSync(file, '')
  const stop = join(server.directory, 'stop')
  const work = `echo in >> ${file}; while [ ! -e ${stop} ]; do sleep 0.05; done; echo out >> ${file}`
  const runs = Array.from({ length: 3 }, () => lock(['-n', '2', 'many', work]))
  const said = () => readFileSync(file, 'utf8')
  await eventually('two commands are running', () => said() === 'in\nin\n')
  await eventually('the third has its session', async () => (await sessions()).length === 3)
  const other = lock(['-n=3', 'many', 'true'])
  assert.equal(await other.ended, 1)
  assert.match(other.stderr, /semaphore limit conflict \(lock: 2, local: 3\)/)
  assert.equal(said(), 'in\nin\n')
  appendFileSync(stop, '')
  assert.deepEqual(await Promise.all(runs.map(({ ended }) => ended)), [0, 0, 0])
  assert.equal(said().replaceAll('out\n', ''), 'in\nin\nin\n')
  await nothingLeft('many')
})

test('acquiring a lock times out, and a key that is not a lock is not modified', async () => {
  const holder = lock(['-name', 'the holder', 'busy', 'echo up; sleep 60'])
  await eventually('the command runs', () => holder.stdout === 'up\n')
  assert.deepEqual(
    (await sessions()).map(({ Name, TTL }) => [Name, TTL]),
    [['the holder', '15s']],
  )
  for (const flag of ['-timeout=300ms', '-try=300ms']) {
    const late = lock([flag, 'busy', 'echo never'])
    assert.equal(await late.ended, 1)
    assert.deepEqual([late.stdout, late.stderr], ['', 'Shutdown triggered or timeout during lock acquisition\n'])
  }
  holder.child.kill('SIGTERM')
  assert.equal(await holder.ended, 1)
  await nothingLeft('busy')
  await server.ask('PUT', '/v1/kv/mine/.lock', { body: 'precious' })
  const conflict = lock(['mine', 'echo never'])
  assert.equal(await conflict.ended, 1)
  assert.match(conflict.stderr, /in use, but not as a lock/)
  assert.equal((await server.ask('GET', '/v1/kv/mine/.lock?raw')).text, 'precious')
})

/** A command that reports SIGTERM and has a child process. */
const LISTENING = 'trap "echo told; exit 0" TERM; echo up; while true; do sleep 0.05; done'

test('losing the lock terminates the command', async () => {
  const run = lock(['lost', LISTENING])
  await eventually('the command runs', () => run.stdout === 'up\n')
  const [session] = await sessions()
  await server.ask('PUT', `/v1/session/destroy/${session?.ID}`)
  assert.equal(await run.ended, 1)
  assert.equal(run.stdout, 'up\ntold\n')
  assert.match(run.stderr, /^Lock lost, killing child/)
})

test('losing a semaphore slot terminates the command', async () => {
  const run = lock(['-n=2', 'lost-slot', LISTENING])
  await eventually('the command runs', () => run.stdout === 'up\n')
  await server.ask('DELETE', '/v1/kv/lost-slot/.lock')
  assert.equal(await run.ended, 1)
  assert.equal(run.stdout, 'up\ntold\n')
})

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'] as const) {
  test(`${signal} terminates the command and its children, and releases the lock`, () => endedBy(signal))
}

async function endedBy(signal: NodeJS.Signals): Promise<void> {
  const run = lock(['signal', `(${LISTENING}) & wait`])
  await eventually('the command runs', () => run.stdout === 'up\n')
  run.child.kill(signal)
  // A closing terminal sends its signal more than once.
  run.child.kill(signal)
  assert.equal(await run.ended, 1)
  assert.equal(run.stdout, 'up\ntold\n')
  assert.match(run.stderr, /^Shutdown triggered, killing child\n/)
  await nothingLeft('signal')
}

test('the command is terminated when the server goes away', async () => {
  const other = await ServerProcess.start()
  await eventually('the node has its serfHealth check', async () =>
    (await other.ask('GET', '/v1/health/node/s1')).text.includes('serfHealth'),
  )
  const run = lock([`-http-addr=127.0.0.1:${other.httpPort}`, '-monitor-retry=0', 'silence', LISTENING])
  await eventually('the command runs', () => run.stdout === 'up\n')
  await other.stop()
  assert.equal(await run.ended, 1)
  assert.equal(run.stdout, 'up\ntold\n')
})

test('kv put acquires and releases a lock for a session', async () => {
  const { ID } = JSON.parse((await server.ask('PUT', '/v1/session/create', { body: '{"LockDelay": "0s"}' })).text)
  const put = async (...args: string[]) => {
    const { code, stdout, stderr } = await runProgram(['kv', 'put', `-http-addr=127.0.0.1:${server.httpPort}`, ...args])
    return [code, stdout + stderr]
  }
  assert.deepEqual(await put('-acquire', `-session=${ID}`, 'mine/k', 'v'), [0, 'Success! Lock acquired on: mine/k\n'])
  assert.equal((await keys('mine/k'))[0]?.Session, ID)
  assert.deepEqual(await put('-release', `-session=${ID}`, 'mine/k', 'v'), [0, 'Success! Lock released on: mine/k\n'])
  assert.deepEqual(await put('-release', `-session=${ID}`, 'mine/k', 'v'), [1, 'Error! Did not release lock\n'])
  await server.ask('PUT', `/v1/session/destroy/${ID}`)
})

test('invalid arguments are rejected before anything is locked', async () => {
  const cases: readonly (readonly [readonly string[], RegExp])[] = [
    [['only-a-prefix'], /takes 2 or more arguments, but got 1/],
    [['/', 'true'], /lock prefix must not be empty/],
    [['-n=0', 'x', 'true'], /"0" is not a number from 1 to 1024/],
    [['-timeout=soon', 'x', 'true'], /"soon" is not a duration/],
    [['-monitor-retry=-1', 'x', 'true'], /"-1" is not a non-negative integer/],
  ]
  for (const [args, message] of cases) {
    const run = lock(args)
    assert.equal(await run.ended, 1)
    assert.match(run.stderr, message)
  }
  await nothingLeft('x')
})
