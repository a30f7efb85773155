/**
 * How a real server handles signals, and how servers and other commands handle unwritable output.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { HANSE } from '../support/programs.ts'
import { ask, freePort, ServerProcess, serverSettings, temporaryDirectory } from './server-process.ts'

const PORTS = { dns: 0, server: 0, serf_lan: 0, serf_wan: -1, grpc_tls: -1 }

test('SIGUSR1 makes a server write its metrics, and opens no debugger', async (context) => {
  const server = await ServerProcess.start()
  context.after(() => server.stop())
  process.kill(server.pid, 'SIGUSR1')
  await eventually('the metrics are written', () => /\[S\] 'consul\.raft\.commitTime': Count: /.test(server.output))
  assert.match(server.output, /^\[\d{4}-\S+ \S+ \+0000 UTC\]\[G\] 'consul\.runtime\.sys_bytes': \d+\.000$/m)
  assert.match(server.output, /^\[.*\]\[C\] 'consul\.raft\.apply': Count: \d+ Sum: \d+\.000$/m)
  assert.doesNotMatch(server.output, /Debugger listening/)
})

test('a server that is already leaving after `hanse leave` finishes on SIGTERM and exits with status 0', async (context) => {
  const performance = { leave_drain_time: '1s' }
  const server = await ServerProcess.start({ leave_on_terminate: true, performance })
  context.after(() => server.stop())
  assert.equal((await server.ask('PUT', '/v1/agent/leave')).status, 200)
  await eventually('the server is leaving', () => /agent: leaving/.test(server.output))
  process.kill(server.pid, 'SIGTERM')
  assert.equal(await server.ended(), 0, server.output)
  assert.equal(server.output.match(/agent: leaving/g)?.length, 1, server.output)
  assert.match(server.output, /agent: stopped/)
})

/** Starts a server with its standard output on a file descriptor or a pipe. */
async function serverWritingTo(output: number | 'pipe') {
  const folder = temporaryDirectory()
  const port = await freePort()
  const file = join(folder, 'server.json')
  writeFileSync(file, JSON.stringify(serverSettings(folder, { ports: { ...PORTS, http: port } })))
  const child = spawn(HANSE, ['agent', '-log-level=trace', '-config-file', file], {
    stdio: ['pipe', output, 'pipe'],
    env: { ...process.env, HANSE_STOP_WITH_STDIN: '1' },
  })
  const ended = once(child, 'close')
  const stop = async () => {
    child.kill('SIGTERM')
    const [code, signal] = await ended
    rmSync(folder, { recursive: true, force: true })
    return code ?? signal
  }
  const serves = () =>
    eventually('the server is serving', async () => (await ask(port, 'GET', '/v1/status/leader')).text.includes(':'))
  return { child, port, serves, stop }
}

test('SIGHUP never stops a server: the reload is deferred during startup and skipped during shutdown', async () => {
  const server = await serverWritingTo('pipe')
  let output = ''
  server.child.stdout?.on('data', (chunk: Buffer) => {
    output += chunk.toString()
    // Send it on every line of startup output.
    server.child.kill('SIGHUP')
  })
  await server.serves()
  await eventually('the reload is done', () => /\[INFO\] .*reloaded/.test(output))
  assert.equal(await server.stop(), 0, output)
  assert.match(output, /configuration reload deferred until startup completes/)
})

test('a server keeps running when its output is on a full disk or a closed pipe', async () => {
  const full = openSync('/dev/full', 'w')
  for (const output of [full, 'pipe'] as const) {
    const server = await serverWritingTo(output)
    server.child.stdout?.destroy()
    server.child.stderr?.destroy()
    await server.serves()
    // Reloads are logged.
    for (let at = 0; at < 3; at++) assert.equal((await ask(server.port, 'PUT', '/v1/agent/reload')).status, 200)
    assert.equal(await server.stop(), 0)
  }
  closeSync(full)
})

test('a command that cannot write its output exits with status 1, but completes its work if the pipe is closed', async (context) => {
  const full = openSync('/dev/full', 'w')
  context.after(() => closeSync(full))
  const version = spawn(HANSE, ['version'], { stdio: ['ignore', full, 'pipe'] })
  const [said, ending] = await Promise.all([version.stderr?.toArray(), once(version, 'close')])
  assert.match(String(said?.join('')), /^Failed to write "standard output": ENOSPC/)
  assert.deepEqual(ending, [1, null])

  const server = await ServerProcess.start()
  context.after(() => server.stop())
  const file = join(server.directory, 'keys.json')
  const keys = Array.from({ length: 200 }, (_, at) => ({ key: `k/${at}`, flags: 0, value: 'eA==' }))
  writeFileSync(file, JSON.stringify(keys))
  const address = `-http-addr=127.0.0.1:${server.httpPort}`
  const importing = spawn(HANSE, ['kv', 'import', address, `@${file}`], { stdio: ['ignore', 'pipe', 'inherit'] })
  importing.stdout?.destroy()
  assert.deepEqual(await once(importing, 'close'), [0, null])
  assert.equal(JSON.parse((await server.ask('GET', '/v1/kv/k/?keys')).text).length, keys.length)
})
