/**
 * One team cannot read or overwrite the state that an agent holds for another team, through any route: cached
 * certificates and health check status.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { guardedServer, MANAGEMENT, on, putTeam, SERVER, send, Tokens } from '../support/rights-world.ts'

const EVIL = [on('service', 'evil')('write'), on('node', 'evil')('write'), 'service_prefix "" { policy = "read" }']
const CHECK = 'payroll-ttl'

async function world(context: Parameters<typeof guardedServer>[0]) {
  const { agent } = await guardedServer(context)
  const { state } = agent.core
  await putTeam(state)
  const evil = await new Tokens(state).with(EVIL.join('\n'))
  const ask = (method: string, path: string, token: string, body?: object) =>
    send(agent.ports.http[0] ?? '', { method, path, token, ...(body && { body }) })
  return { state, evil, ask }
}

test('a cached leaf certificate is denied to tokens without service:write', async (context) => {
  const { evil, ask } = await world(context)
  const leaf = '/v1/agent/connect/ca/leaf'
  const held = await ask('GET', `${leaf}/payroll`, MANAGEMENT)
  assert.match(held.body, /PRIVATE KEY/)
  const names = ['payroll', 'PAYROLL', '%70ayroll', 'payroll?index=1&wait=1s', 'payroll?cached']
  for (const name of names) {
    for (const token of [evil, '']) {
      const said = await ask('GET', `${leaf}/${name}`, token)
      assert.equal(said.status, 403, name)
      assert.doesNotMatch(said.body, /KEY|CERTIFICATE/)
    }
  }
  assert.match((await ask('GET', `${leaf}/evil`, evil)).body, /PRIVATE KEY/)
})

test("a token cannot change the health check status of another team's service", async (context) => {
  const { state, evil, ask } = await world(context)
  const ours = { ID: 'payroll-9', Name: 'payroll', Port: 82, Check: { CheckID: CHECK, TTL: '1h', Status: 'passing' } }
  assert.equal((await ask('PUT', '/v1/agent/service/register', MANAGEMENT, ours)).status, 200)
  assert.equal((await ask('PUT', '/v1/agent/service/register', evil, { Name: 'evil', Port: 81 })).status, 200)
  const check = () => state.read((tx) => tx.checks.get(SERVER, CHECK)).value
  const before = check()
  assert.equal(before?.Status, 'passing')

  const wrong = { Node: SERVER, CheckID: CHECK, Name: CHECK, Status: 'critical' }
  const node = { Node: SERVER, SkipNodeUpdate: true }
  const txn = (Verb: string, more: object) => [{ Check: { Verb, Check: { ...wrong, ...more } } }]
  const attempts: readonly (readonly [path: string, body?: object])[] = [
    ...['pass', 'warn', 'fail', 'update', 'deregister'].map(
      (verb) => [`/v1/agent/check/${verb}/${CHECK}`, { Status: 'critical' }] as const,
    ),
    ['/v1/agent/service/maintenance/payroll-9?enable=true'],
    ['/v1/agent/service/deregister/payroll-9'],
    ['/v1/agent/check/register', { ID: CHECK, Name: 'mine', ServiceID: 'evil', TTL: '1h' }],
    ['/v1/catalog/register', { ...node, Check: { ...wrong, ServiceID: 'evil' } }],
    ['/v1/catalog/register', { ...node, Check: { ...wrong, CheckID: '', ServiceID: 'evil' } }],
    ['/v1/catalog/register', { ...node, Check: { ...wrong, ServiceID: 'payroll-9', ServiceName: 'evil' } }],
    ['/v1/catalog/register', { Node: 'evil', Address: '10.0.0.66', Check: { ...wrong, ServiceID: 'payroll-9' } }],
    ['/v1/catalog/register', { Node: 'evil', Address: '10.0.0.66', Checks: [wrong] }],
    ['/v1/catalog/deregister', { Node: SERVER, CheckID: CHECK }],
    ['/v1/txn', txn('set', { ServiceID: 'evil' })],
    ['/v1/txn', txn('set', { ServiceID: 'payroll-9', ServiceName: 'evil' })],
    ['/v1/txn', txn('cas', { ServiceID: 'evil', ModifyIndex: before?.ModifyIndex })],
    ['/v1/txn', txn('delete', {})],
  ]
  for (const [path, body] of attempts) {
    const said = await ask('PUT', path, evil, body)
    assert.deepEqual(check(), before, `${path} ${JSON.stringify(body)}`)
    assert.ok(said.status >= 400, `${path} ${JSON.stringify(body)}: ${said.status} ${said.body}`)
  }
  assert.equal((await ask('PUT', `/v1/agent/check/fail/${CHECK}`, MANAGEMENT)).status, 200)
  assert.equal(check()?.Status, 'critical')
})
