/**
 * Tests the archive that `hanse debug` writes, also when interrupted, and `hanse troubleshoot ports`.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { eventually } from '../../test/support/eventually.ts'
import { runCommand } from './testing/run-command.ts'

const folder = mkdtempSync(join(tmpdir(), 'hanse-debug-'))
after(() => rmSync(folder, { recursive: true }))

const Config = { Datacenter: 'dc1', PrimaryDatacenter: 'dc1', NodeName: 's1', Version: '1.21.0' }
const answers = {
  'GET /v1/agent/self': { body: { Config, Stats: {} } },
  'GET /v1/agent/host': { body: { CPU: [] } },
  'GET /v1/agent/members': { body: [{ Name: 's1' }] },
  'GET /v1/agent/members?wan=1': { body: [{ Name: 's1.dc1' }] },
  'GET /v1/internal/federation-status': { status: 404, body: 'Invalid URL path' },
  'GET /v1/agent/metrics': { body: { Counters: [] } },
  'GET /v1/agent/monitor?loglevel=debug': { body: 'the line of the log\n' },
}

test('debug: after Ctrl-C it archives everything captured so far, and lists the failed captures', async () => {
  const output = join(folder, 'all')
  const stop = new AbortController()
  const running = runCommand(['debug', '-duration=1h', `-output=${output}`], { answers, signal: stop.signal })
  const textOf = (name: string) => readFileSync(join(output, name), 'utf8')
  await eventually('metrics and log are there', () => {
    assert.match(textOf('metrics.json'), /Counters/)
    assert.match(textOf('agent.log'), /the line/)
  })
  stop.abort()
  const { status, stdout, stderr } = await running
  assert.equal(status, 0, stderr)
  assert.match(stdout, /Agent Version: '1\.21\.0'\n {10}Interval: '30s'\n {10}Duration: '1h0m0s'/)
  assert.ok(stdout.endsWith(`Saved debug archive: ${output}.tar.gz\n`))
  assert.match(stderr, /^Error capturing federation: .*404/)

  assert.ok(!existsSync(output), 'the directory is gone')
  assert.equal(statSync(`${output}.tar.gz`).mode & 0o777, 0o600)
  execFileSync('tar', ['-xzf', 'all.tar.gz'], { cwd: folder })
  const names = ['agent.json', 'agent.log', 'federation.json', 'host.json', 'index.json', 'members-wan.json']
  assert.deepEqual(readdirSync(output).sort(), [...names, 'members.json', 'metrics.json'])
  assert.deepEqual(JSON.parse(textOf('members-wan.json')), [{ Name: 's1.dc1' }])
  assert.match(JSON.parse(textOf('index.json')).Problems['federation.json'], /404/)
})

test('debug: captures only the selected targets, into a directory that must not exist yet', async () => {
  const output = join(folder, 'some')
  const words = ['debug', '-capture=host,metrics', '-duration=1ms', '-archive=false', `-output=${output}`]
  const { status, both } = await runCommand(words, { answers })
  assert.equal(status, 0, both)
  assert.deepEqual(readdirSync(output).sort(), ['host.json', 'index.json', 'metrics.json'])
  assert.match((await runCommand(words, { answers })).stderr, /already exists/)
  assert.match((await runCommand(['debug', '-capture=pprof'], { answers })).stderr, /"pprof" is not one of agent, host/)
  assert.match((await runCommand(['debug'], {})).stderr, /^Error querying target agent: /)
})

test("troubleshoot ports reports whether each port is open, in Consul's recorded wording", async (context) => {
  const server = createServer().listen(0, '127.0.0.1')
  context.after(() => server.close())
  await eventually('it listens', () => server.listening)
  const address = server.address()
  const port = typeof address === 'object' && address ? address.port : 0
  const ask = (ports: string) => runCommand(['troubleshoot', 'ports', '-host', '127.0.0.1', '-ports', ports])
  const open = await ask(String(port))
  assert.deepEqual([open.status, open.both], [0, `TCP: Port ${port} on 127.0.0.1 is open.\n`])
  const one = await ask(`1,${port}`)
  assert.equal(one.status, 1)
  assert.match(one.both, /^TCP: Port 1 on 127\.0\.0\.1 is closed, unreachable.*\nTCP: Port \d+ on .* is open\.\n$/)
  assert.match((await ask('none')).stderr, /"none" is not a port from 1 to 65535/)
})
