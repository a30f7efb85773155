/**
 * Requests as the Go client of Consul 1.17 sends them, and the responses that it expects, from a server and through a
 * client agent.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { after, before, test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { freePort, ServerProcess } from './server-process.ts'

const MAX_UINT64 = '18446744073709551615'
const LEFT = 3
const PORTS = { http: 0, dns: 0, server: 0, serf_wan: -1, grpc_tls: -1 }
const JWT_PROVIDER = {
  Kind: 'jwt-provider',
  Name: 'issuer',
  JSONWebKeySet: { Remote: { URI: 'http://127.0.0.1:1/keys', JWKSCluster: { ConnectTimeout: 5e9 } } },
}
let server: ServerProcess
let agent: ServerProcess
let gossipPort: number

async function json(to: ServerProcess, method: string, path: string, body?: unknown, token = '') {
  const options = { headers: { 'X-Consul-Token': token }, ...(body !== undefined && { body: JSON.stringify(body) }) }
  const { status, text } = await to.ask(method, `/v1/${path}`, options)
  assert.equal(status, 200, text)
  return text === '' ? undefined : JSON.parse(text)
}

async function readConnectTimeout(from: ServerProcess, token = ''): Promise<unknown> {
  await json(from, 'PUT', 'config', JWT_PROVIDER, token)
  const entry = await json(from, 'GET', 'config/jwt-provider/issuer', undefined, token)
  assert.deepEqual(await json(from, 'GET', 'config/jwt-provider', undefined, token), [entry])
  return entry.JSONWebKeySet.Remote.JWKSCluster.ConnectTimeout
}

before(async () => {
  gossipPort = await freePort()
  server = await ServerProcess.start({
    connect: { enabled: false },
    ports: { ...PORTS, serf_lan: gossipPort },
  })
  agent = await ServerProcess.startClientAgent('c1', [server])
})
after(() => Promise.all([agent?.stop(), server?.stop()]))

test('a deregistration may have an Address', async () => {
  const node = { Node: 'gone', Address: '10.0.0.1' }
  await json(agent, 'PUT', 'catalog/register', node)
  await json(agent, 'PUT', 'catalog/deregister', node)
  assert.equal(await json(agent, 'GET', 'catalog/node/gone'), null)
})

test('a check takes its type from its definition', async () => {
  const Checks = [
    { CheckID: 'a', Definition: { HTTP: 'http://x', Interval: '1s' } },
    { CheckID: 'b', Definition: { HTTP: 'http://x' } },
    { CheckID: 'c' },
  ]
  await json(agent, 'PUT', 'catalog/register', { Node: 'n', Address: '10.0.0.1', Checks })
  const Check = { Node: 'n', CheckID: 'd', Definition: { TCP: 'x:1', Interval: '1s' } }
  assert.equal((await json(agent, 'PUT', 'txn', [{ Check: { Verb: 'set', Check } }])).Results[0].Check.Type, 'tcp')
  const checks: { Type: string }[] = await json(agent, 'GET', 'health/node/n')
  assert.deepEqual(
    checks.map(({ Type }) => Type),
    ['http', '', '', 'tcp'],
  )
})

test("an ingress gateway's defaults have all limits", async () => {
  await json(agent, 'PUT', 'config', { Kind: 'ingress-gateway', Name: 'in', Defaults: { MaxConnections: 7 } })
  const { Defaults } = await json(agent, 'GET', 'config/ingress-gateway/in')
  assert.deepEqual(Defaults, { MaxConnections: 7, MaxPendingRequests: 0, MaxConcurrentRequests: 0 })
})

test('a JWKS timeout is a number, and there are no roots without Connect', async () => {
  for (const each of [server, agent]) {
    assert.equal(await readConnectTimeout(each), 5e9)
    for (const path of ['/v1/connect/ca/roots', '/v1/agent/connect/ca/roots']) {
      const { status, text } = await each.ask('GET', path)
      assert.match(`${status} ${text}`, /^500 Connect must be enabled/)
    }
  }
})

test('the second request with ?cached is a hit', async () => {
  for (const each of [agent, server]) {
    const read = async () => (await each.ask('GET', '/v1/catalog/service/consul?cached')).headers
    const [first, second] = [await read(), await read()]
    assert.deepEqual([first['x-cache'], second['x-cache'], second.age], ['MISS', 'HIT', '0'])
  }
})

test('DebugConfig has the gossip address', async () => {
  const { DebugConfig } = await json(server, 'GET', 'agent/self')
  assert.equal(DebugConfig.SerfAdvertiseAddrLAN, `tcp://127.0.0.1:${gossipPort}`)
})

test('the Autopilot configuration has an index before its first write, and ?cas takes any 64-bit value', async () => {
  const path = 'operator/autopilot/configuration'
  const config = await json(agent, 'GET', path)
  assert.ok(config.ModifyIndex > 0)
  for (const [route, body] of Object.entries({ [path]: config, 'kv/key': 1, config: JWT_PROVIDER })) {
    assert.equal(await json(agent, 'PUT', `${route}?cas=${MAX_UINT64}`, body), false, route)
  }
  const write = (ModifyIndex: number) => json(agent, 'PUT', `${path}?cas=${ModifyIndex}`, config)
  const index = config.ModifyIndex
  assert.deepEqual([await write(index - 1), await write(index), await write(index)], [false, true, false])
})

test('a prepared query that is no template may set RemoveEmptyTags', async () => {
  const query = { Name: 'q', Service: { Service: 'consul' } }
  const { ID } = await json(agent, 'POST', 'query', query)
  await json(agent, 'PUT', `query/${ID}`, { ...query, Template: { RemoveEmptyTags: true } })
  assert.equal((await json(agent, 'GET', 'query/q/execute')).Service, 'consul')
})

test('a debug monitor shows requests', async () => {
  for (const each of [server, agent]) {
    // Keep the response: fetch cancels the unread body of one that is garbage-collected.
    const response = await fetch(`http://127.0.0.1:${each.httpPort}/v1/agent/monitor?loglevel=debug`)
    await json(each, 'GET', 'agent/version')
    let lines = ''
    for await (const chunk of response.body ?? []) {
      lines += Buffer.from(chunk).toString()
      if (lines.includes('/v1/agent/version')) break
    }
    assert.match(lines, /DEBUG.*\/v1\/agent\/version/)
  }
})

test('when a leave returns, the server lists the agent as left', async () => {
  await json(agent, 'PUT', 'agent/leave')
  const members: { Name: string; Status: number }[] = await json(server, 'GET', 'agent/members')
  assert.equal(members.find(({ Name }) => Name === 'c1')?.Status, LEFT)
  assert.equal(await agent.ended(), 0)
})

test('an unknown token is told of the missing bootstrap', async (t) => {
  const serf_lan = await freePort()
  const guarded = await ServerProcess.start({
    ports: { ...PORTS, serf_lan },
    acl: { enabled: true, default_policy: 'deny' },
    connect: { enabled: false },
  })
  t.after(() => guarded.stop())
  const client = await ServerProcess.start({
    server: false,
    node_name: 'c2',
    retry_join: [`127.0.0.1:${serf_lan}`],
    ports: { http: 0, dns: 0, serf_lan: 0 },
  })
  t.after(() => client.stop())
  const refusal = async (from = guarded) => {
    const { status, text } = await from.ask('GET', '/v1/agent/self', { headers: { 'X-Consul-Token': randomUUID() } })
    return `${status} ${text.split('\n')[0]}`
  }
  assert.match(await refusal(), /^403 ACL system must be bootstrapped .*: ACL not found$/)
  await eventually('the client agent says the same', async () => assert.equal(await refusal(client), await refusal()))
  await eventually('the ACLs are bootstrapped', () => json(guarded, 'PUT', 'acl/bootstrap'))
  assert.equal(await refusal(), '403 ACL not found')
})
