/**
 * Tests `hanse watch` and `hanse event`: recorded output without a handler, and one handler run per changed result.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { eventually } from '../../test/support/eventually.ts'
import { type CannedResponse, runCommand } from './testing/run-command.ts'

const folder = mkdtempSync(join(tmpdir(), 'hanse-watch-'))
after(() => rmSync(folder, { recursive: true }))

const indexed = (body: unknown, index: string): CannedResponse => ({ body, headers: { 'X-Consul-Index': index } })

test('event fires and prints the ID, as recorded', async () => {
  const ID = '208df370-11da-c217-2849-6821a24d73eb'
  const answers = { 'PUT /v1/event/fire/deploy?node=s1&service=web&tag=v1': { body: { ID, Name: 'deploy' } } }
  const words = ['event', '-name', 'deploy', '-node', 's1', '-service', 'web', '-tag', 'v1', 'hello']
  const { status, both, asked } = await runCommand(words, { answers })
  assert.deepEqual([status, both, asked[0]?.body], [0, `Event ID: ${ID}\n`, 'hello'])
  assert.match((await runCommand(['event', 'hello'])).stderr, /^Event name must be specified/)
  const denied = { 'PUT /v1/event/fire/x': { status: 403, body: 'Permission denied' } }
  const refused = await runCommand(['event', '-name', 'x'], { answers: denied })
  assert.match(refused.stderr, /^Error firing event: Unexpected response code: 403 \(Permission denied\)/)
})

test('watch without a handler prints the current result once, as recorded', async () => {
  const answers = { 'GET /v1/catalog/services': indexed({ consul: [] }, '5') }
  const { status, both } = await runCommand(['watch', '-type', 'services'], { answers })
  assert.deepEqual([status, both], [0, '{\n    "consul": []\n}\n'])
})

test('watch queries the right endpoint for each type', async () => {
  const pair = { Key: 'a/b', Value: 'MQ==' }
  const cases: [words: string[], line: string, body: unknown, shown: unknown][] = [
    [['key', '-key', 'a/b'], '/v1/kv/a/b', [pair], pair],
    [['keyprefix', '-prefix', 'a/'], '/v1/kv/a/?recurse', [pair], [pair]],
    [['services', '-filter', 'x'], '/v1/catalog/services?filter=x', {}, {}],
    [['nodes'], '/v1/catalog/nodes', [], []],
    [['service', '-service', 'web', '-tag', 't', '-passingonly'], '/v1/health/service/web?tag=t&passing', [], []],
    [['checks'], '/v1/health/state/any', [], []],
    [['checks', '-state', 'critical'], '/v1/health/state/critical', [], []],
    [['checks', '-service', 'web'], '/v1/health/checks/web', [], []],
    [['event', '-name', 'deploy'], '/v1/event/list?name=deploy', [], []],
    [['connect_roots'], '/v1/agent/connect/ca/roots', {}, {}],
    [['connect_leaf', '-service', 'web'], '/v1/agent/connect/ca/leaf/web', {}, {}],
    [['agent_service', '-service', 'web1'], '/v1/agent/service/web1', {}, {}],
  ]
  for (const [words, line, body, shown] of cases) {
    const { status, stdout, stderr } = await runCommand(['watch', '-type', ...words], {
      answers: { [`GET ${line}`]: indexed(body, '5') },
    })
    assert.equal(status, 0, `${words}: ${stderr}`)
    assert.deepEqual(JSON.parse(stdout), shown)
  }
  const missing = await runCommand(['watch', '-type', 'key', '-key', 'no'], {
    answers: { 'GET /v1/kv/no': { status: 404 } },
  })
  assert.deepEqual([missing.status, missing.stdout], [0, 'null\n'])
})

test('watch reports missing or invalid flags', async () => {
  const cases: [string[], RegExp][] = [
    [[], /Watch type must be specified/],
    [['-type', 'color'], /Unknown watch type "color"; supported types: key, keyprefix, services/],
    [['-type', 'toString'], /Unknown watch type "toString"/],
    [['-type', 'key'], /A watch of type "key" requires "key"/],
    [['-type', 'service'], /requires "service"/],
  ]
  for (const [words, message] of cases) {
    const { status, stderr } = await runCommand(['watch', ...words])
    assert.equal(status, 1)
    assert.match(stderr, message)
  }
  const answers = { 'GET /v1/catalog/nodes': { status: 500, body: 'No cluster leader' } }
  const failed = await runCommand(['watch', '-type', 'nodes'], { answers })
  assert.match(failed.stderr, /^Error querying Consul agent: Unexpected response code: 500 \(No cluster leader\)/)
})

test('a handler runs for each changed result, with its JSON and index, until interrupted', async () => {
  const out = join(folder, 'runs')
  const stop = new AbortController()
  const big = '7412515306198788971'
  const answers = {
    'GET /v1/catalog/nodes': indexed([{ Node: 'one' }], big),
    [`GET /v1/catalog/nodes?index=${big}&wait=300s`]: indexed([{ Node: 'one' }], '3'),
    'GET /v1/catalog/nodes?index=3&wait=300s': indexed([{ Node: 'two' }], '9'),
    'GET /v1/catalog/nodes?index=9&wait=300s': indexed([{ Node: 'end' }], '10'),
    'GET /v1/catalog/nodes?index=10&wait=300s': { status: 500, body: 'No cluster leader' },
  }
  const handler = `(echo "$CONSUL_INDEX"; cat) >> ${out}; if grep -q end ${out}; then touch ${out}.end; fi`
  const running = runCommand(['watch', '-type', 'nodes', handler], {
    answers,
    env: { PATH: process.env.PATH },
    signal: stop.signal,
  })
  await eventually('the handler has seen the last result', () => existsSync(`${out}.end`))
  setTimeout(() => stop.abort(), 1_500)
  const { status, stderr } = await running
  assert.equal(status, 0)
  assert.equal(readFileSync(out, 'utf8'), `${big}\n[{"Node":"one"}]\n9\n[{"Node":"two"}]\n10\n[{"Node":"end"}]\n`)
  assert.match(stderr, /No cluster leader.*retry in [45]s/)
})

test('a watch follows its token file once the servers no longer know the first token', async () => {
  const file = join(folder, 'token')
  writeFileSync(file, 'first\n')
  const answers = {
    'GET /v1/catalog/nodes': indexed([], '1'),
    'GET /v1/catalog/nodes?index=1&wait=300s': [{ status: 403, body: 'ACL not found' }, indexed([{ Node: 'a' }], '2')],
  }
  const handler = `echo second > ${file}; [ "$CONSUL_INDEX" = 1 ]`
  const { asked } = await runCommand(['watch', '-type', 'nodes', '-token-file', file, handler], { answers })
  assert.deepEqual(
    asked.slice(0, 3).map(({ headers }) => headers['x-consul-token']),
    ['first', 'first', 'second'],
  )
})

test('a handler gets each new event once; when it fails, the command exits with status 1', async () => {
  const out = join(folder, 'events')
  const event = (ID: string) => ({ ID, Name: 'deploy' })
  const answers = {
    'GET /v1/event/list': indexed([event('old')], '1'),
    'GET /v1/event/list?index=1&wait=300s': indexed([event('old'), event('v1')], '2'),
    'GET /v1/event/list?index=2&wait=300s': indexed([event('v1')], '3'),
    // The agent has restarted.
    'GET /v1/event/list?index=3&wait=300s': indexed([], '4'),
    'GET /v1/event/list?index=4&wait=300s': indexed([event('v1'), event('v2'), event('v3')], '5'),
  }
  const handler = `cat >> ${out}; if grep -q v3 ${out}; then exit 3; fi`
  const { status, stderr } = await runCommand(['watch', '-type', 'event', handler], {
    answers,
    env: { PATH: process.env.PATH },
  })
  assert.deepEqual([status, stderr], [1, 'Error executing handler: exit status 3\n'])
  const runs = readFileSync(out, 'utf8').trimEnd().split('\n')
  assert.deepEqual(
    runs.map((run) => JSON.parse(run)),
    [[], [event('v1')], [event('v2'), event('v3')]],
  )
})

test('a failing handler stops the command even while the next blocking query is pending', async () => {
  const server = createServer((request, response) => {
    if (!request.url?.includes('index=')) response.writeHead(200, { 'X-Consul-Index': '5' }).end('[]')
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const words = ['watch', `-http-addr=127.0.0.1:${port}`, '-type', 'nodes', 'exit 2']
  const { status, stderr } = await runCommand(words, { env: { PATH: process.env.PATH } })
  server.closeAllConnections()
  server.close()
  assert.deepEqual([status, stderr], [1, 'Error executing handler: exit status 2\n'])
})

test('with -shell=false a handler gets its arguments verbatim, and a signal terminates it', async () => {
  const stop = new AbortController()
  const answers = {
    'GET /v1/catalog/nodes': indexed([], '5'),
    'GET /v1/catalog/nodes?index=5&wait=300s': indexed([], '5'),
  }
  const script = 'process.stdout.write(process.argv[1] + "\\n"); setInterval(() => {}, 1000)'
  const words = ['watch', '-type', 'nodes', '-shell=false', process.execPath, '-e', script, 'a  b;c']
  const running = runCommand(words, { answers, env: { PATH: process.env.PATH }, signal: stop.signal })
  setTimeout(() => stop.abort(), 1_500)
  const { status, stdout } = await running
  assert.deepEqual([status, stdout], [0, 'a  b;c\n'])
  const missing = await runCommand(['watch', '-type', 'nodes', '-shell=false', '/no/such/program'], {
    answers,
  })
  assert.equal(missing.status, 1)
  assert.match(missing.stderr, /Error executing handler: spawn \/no\/such\/program ENOENT/)
})
