/**
 * ACL enforcement when a workload registers services and checks with an agent, which then writes to the catalog with
 * its own permissions. A denied request changes nothing.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { guardedServer, MANAGEMENT, on, putTeam, recordsIn, SERVER, send, Tokens } from '../support/rights-world.ts'

/** The minimum permissions for a service and its sidecar. */
const EVIL = [on('service', 'evil')('write'), on('service', 'evil-sidecar-proxy')('write')].join('\n')

const TTL = '1h'
const proxyOf = (DestinationServiceName: string) => ({ Proxy: { DestinationServiceName } })
const withSidecar = (SidecarService: object) => ({ Name: 'evil', Port: 80, Connect: { SidecarService } })

type Case = readonly [what: string, body: object, permission?: string]

const SERVICES: readonly Case[] = [
  ["another team's service", { Name: 'payroll' }, `'service:write' on "payroll"`],
  ["the ID of another team's service", { ID: 'payroll-2', Name: 'evil' }, `'service:write' on "payroll"`],
  ['the ID of the server’s own service', { ID: 'consul', Name: 'evil' }, 'this ID is reserved for the server'],
  ["a sidecar named like another team's service", withSidecar({ Name: 'payroll' }), `'service:write' on "payroll"`],
  ["a sidecar for another team's service", withSidecar(proxyOf('payroll')), `'service:write' on "payroll"`],
  [
    "a proxy for another team's service",
    { Name: 'evil', Port: 80, Kind: 'connect-proxy', ...proxyOf('payroll') },
    'payroll',
  ],
  ['a mesh gateway', { Name: 'evil', Port: 80, Kind: 'mesh-gateway' }, `'mesh:write'`],
  ["another team's check", { Name: 'evil', Check: { CheckID: 'payroll-ttl', TTL } }, `'service:write' on "payroll"`],
  [
    "the server's serfHealth check",
    { Name: 'evil', Check: { CheckID: 'serfHealth', TTL } },
    'this ID is reserved for the server',
  ],
  [
    "an alias of another team's checks",
    { Name: 'evil', Check: { Name: 'a', AliasService: 'payroll-2' } },
    `'service:read' on "payroll"`,
  ],
  // Nothing listens on port 1. A successful probe would change a record.
  ['its own service with its sidecar', withSidecar({ Port: 1 })],
]

const CHECKS: readonly Case[] = [
  ["another team's check", { Name: 'payroll-ttl', ServiceID: 'evil', TTL }, `'service:write' on "payroll"`],
  ["a check on another team's service", { Name: 'c', ServiceID: 'payroll-2', TTL }, `'service:write' on "payroll"`],
  [
    "the server's serfHealth check",
    { Name: 'serfHealth', ServiceID: 'evil', TTL },
    'this ID is reserved for the server',
  ],
  ['a node check', { Name: 'c', TTL }, `'node:write' on "${SERVER}"`],
  [
    "an alias of another team's checks on another node",
    { Name: 'c', ServiceID: 'evil', AliasNode: 'ledger', AliasService: 'payroll-1' },
    `'service:read' on "payroll"`,
  ],
  ["an alias of a node's checks", { Name: 'c', ServiceID: 'evil', AliasNode: 'ledger' }, `'node:read' on "ledger"`],
  ['a check of its own service', { Name: 'c', ServiceID: 'evil', TTL }],
]

test("an agent's recovery token grants access to that agent's endpoints only, not to server RPCs", async (context) => {
  const { agent } = await guardedServer(context)
  const ask = (method: string, path: string, token: string, body?: object) =>
    send(agent.ports.http[0] ?? '', { method, path, token, ...(body && { body }) })
  const secret = 'only-this-agent-knows'
  assert.equal((await ask('GET', '/v1/agent/self', secret)).status, 403)
  assert.equal((await ask('PUT', '/v1/agent/token/agent_recovery', MANAGEMENT, { Token: secret })).status, 200)
  for (const path of ['/v1/agent/self', '/v1/agent/members', '/v1/agent/metrics']) {
    assert.equal((await ask('GET', path, secret)).status, 200, path)
  }
  assert.match((await ask('GET', '/v1/agent/members', secret)).body, /"Name":"s1"/)
  const refused = [
    ['PUT', '/v1/agent/maintenance?enable=true', /Permission denied/],
    ['PUT', '/v1/agent/service/register', /Permission denied/],
    ['GET', '/v1/catalog/nodes', /ACL not found/],
    ['GET', '/v1/kv/a', /ACL not found/],
    ['GET', '/v1/acl/token/self', /ACL not found/],
  ] as const
  for (const [method, path, text] of refused) {
    const answer = await ask(method, path, secret, method === 'PUT' ? { Name: 'x' } : undefined)
    assert.equal(answer.status, 403, path)
    assert.match(answer.body, text, path)
  }
  assert.equal((await ask('PUT', '/v1/agent/token/agent_recovery', MANAGEMENT, { Token: '' })).status, 200)
  assert.equal((await ask('GET', '/v1/agent/self', secret)).status, 403)
})

test('a workload can register only its own services and checks with an agent', async (context) => {
  const { agent } = await guardedServer(context)
  const { state } = agent.core
  const token = await new Tokens(state).with(EVIL)
  await putTeam(state)
  const put = (path: string, by: string, body: object) =>
    send(agent.ports.http[0] ?? '', { method: 'PUT', path, token: by, body })
  const ours = { ID: 'payroll-2', Name: 'payroll', Port: 82, Check: { CheckID: 'payroll-ttl', TTL } }
  assert.equal((await put('/v1/agent/service/register', MANAGEMENT, ours)).status, 200)

  for (const [path, cases] of [
    ['/v1/agent/service/register', SERVICES],
    ['/v1/agent/check/register', CHECKS],
  ] as const) {
    for (const [what, body, permission] of cases) {
      await context.test(`${path}: ${what}`, async () => {
        const before = recordsIn(state)
        const said = await put(path, token, body)
        if (permission === undefined) {
          assert.deepEqual(said, { status: 200, body: '' })
          assert.notDeepEqual(recordsIn(state), before)
          return
        }
        assert.ok(said.status === 403 || said.status === 400, said.body)
        assert.ok(said.body.includes(permission), said.body)
        assert.deepEqual(recordsIn(state), before)
      })
    }
  }
})
