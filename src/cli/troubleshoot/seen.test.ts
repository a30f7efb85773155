/**
 * Tests `hanse troubleshoot call` when ACLs hide data from the user or from the sidecar, and when a denial is not
 * among the destination's own intentions.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findFreePorts } from '#local'
import { eventually } from '../../../test/support/eventually.ts'
import { testServers } from '../../../test/support/servers.ts'
import { runSidecar, terminalOf } from './testing/mesh-fixture.ts'

const MANAGEMENT = '11111111-2222-4333-8444-555555555555'

test('data hidden from the token is reported as unknown, and a sidecar token with too few permissions is detected', async (context) => {
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } }
  const server = await (await testServers(context, { bootstrap_expect: 1, acl })).start('s1')
  const run = terminalOf(server, MANAGEMENT)
  const [webPort, apiPort, bindPort] = await findFreePorts(3)
  const register = (Name: string, SidecarService: object) =>
    server.client.expect('PUT', '/v1/agent/service/register', {
      token: MANAGEMENT,
      body: { Name, Port: 80, Connect: { SidecarService } },
    })
  const Upstreams = [{ DestinationName: 'api', LocalBindPort: bindPort }]
  await register('web', { Port: webPort, Proxy: { Upstreams } })
  await register('api', { Port: apiPort })

  for (const token of ['', undefined]) {
    const nobody = await terminalOf(server, token)('troubleshoot call web api')
    assert.equal(nobody.status, 2, nobody.both)
    assert.match(
      nobody.stdout,
      /^cannot determine whether web can call api: no instance of web in dc1 is visible with this token/,
    )
  }
  const stranger = await terminalOf(server, 'ffffffff-0000-4000-8000-00000000000f')('troubleshoot call web api')
  assert.match(stranger.both, /ACL not found/)

  const tokenWith = async (words: string): Promise<string> => {
    const { stdout, both } = await run(`acl token create -format=json ${words}`)
    assert.match(stdout, /SecretID/, both)
    return JSON.parse(stdout).SecretID
  }
  const rules = 'service "web" { policy = "write" }'
  await server.client.expect('PUT', '/v1/acl/policy', { token: MANAGEMENT, body: { Name: 'narrow', Rules: rules } })
  runSidecar(context, server, 'web-sidecar-proxy', await tokenWith('-policy-name narrow'))
  runSidecar(context, server, 'api-sidecar-proxy', await tokenWith('-service-identity api'))

  const says = (wanted: RegExp, status: number) =>
    eventually(`the output matches ${wanted}`, async () => {
      const ran = await run('troubleshoot call web api')
      assert.match(ran.stdout, wanted, ran.both)
      assert.equal(ran.status, status)
    })
  await says(
    /^web cannot call api: no intention allows web to call api\n {2}\$ hanse intention create -allow web api\n/,
    1,
  )
  await run('intention create -allow web api')
  await says(
    /^web cannot call api: the sidecar "web-sidecar-proxy" has received no healthy endpoint of api.*\n.*service identity of web/,
    1,
  )

  await context.test('routes that the token may not read are unknown, if the service can have routes', async () => {
    const reader = terminalOf(server, await tokenWith('-service-identity web'))
    const unreadable = /cannot read the Gateway API routes of api: .*mesh:read/
    const outputs = async () => [await reader('troubleshoot call pod api'), await reader('config explain api')]
    for (const { both } of await outputs()) assert.doesNotMatch(both, /Gateway API/)
    const record = { ID: 'default/api', Namespace: 'default', Name: 'api', Service: 'api', AppliesToVirtualIPs: true }
    const body = { Put: [{ ...record, Ports: [{ Port: 80, Default: true }] }] }
    await server.client.expect('PUT', '/v1/internal/kubernetes-services', { token: MANAGEMENT, body })
    for (const { both } of await outputs()) assert.match(both, unreadable)
    assert.doesNotMatch((await run('troubleshoot call pod api')).both, unreadable)
  })

  await context.test('a denial that a headless Service inherits is reported', async () => {
    const configs = { db: { additional_proxy_ids: ['peers'] }, peers: { headless_service: true } }
    for (const [name, Config] of Object.entries(configs)) {
      const proxy = { DestinationServiceName: name, LocalServicePort: 5432, Config }
      const Service = { Kind: 'connect-proxy', ID: name, Service: `${name}-sidecar-proxy`, Port: 20_000, Proxy: proxy }
      const body = { Node: 'pod', Address: '127.0.0.1', Service }
      await server.client.expect('PUT', '/v1/catalog/register', { token: MANAGEMENT, body })
    }
    const checkAfter = async (intention: string) => {
      await run(`intention create ${intention}`)
      return (await run('intention check web peers')).stdout
    }
    assert.equal(await checkAfter('-allow web *'), 'Allowed\n')
    assert.equal(await checkAfter('-deny web db'), 'Denied\n')
    assert.match((await run('troubleshoot call web peers')).stdout, /the headless Service peers denies web/)
    assert.equal(await checkAfter('-allow web peers'), 'Allowed\n')
  })

  await context.test('what a canary Service inherits from its identity is reported', async () => {
    const configs = {
      shop: { additional_proxy_ids: ['next'], fixed_identity: true },
      next: { shared_intentions: true },
    }
    for (const [name, Config] of Object.entries(configs)) {
      const proxy = { DestinationServiceName: name, LocalServicePort: 80, Config }
      const Service = { Kind: 'connect-proxy', ID: name, Service: `${name}-sidecar-proxy`, Port: 20_001, Proxy: proxy }
      const body = { Node: 'pod', Address: '127.0.0.1', Service: { ...Service, Meta: { 'pod-uid': 'u' } } }
      await server.client.expect('PUT', '/v1/catalog/register', { token: MANAGEMENT, body })
    }
    await run('intention create -allow api shop')
    await run('intention create -deny web shop')
    assert.equal((await run('intention check api next')).stdout, 'Allowed\n')
    assert.equal((await run('intention check web next')).stdout, 'Denied\n')
    assert.match((await run('troubleshoot call api next')).stdout, /inherits an allow/)
    assert.match((await run('troubleshoot call web next')).stdout, /an intention denies the call: one for the identity/)
  })

  await context.test('only the registration that Envoy runs as gives a pod a fixed identity', async () => {
    const configs = { cart: { additional_proxy_ids: ['extra'] }, extra: { fixed_identity: true } }
    for (const [name, Config] of Object.entries(configs)) {
      const proxy = { DestinationServiceName: name, LocalServicePort: 80, Config }
      const Service = { Kind: 'connect-proxy', ID: name, Service: `${name}-sidecar-proxy`, Port: 20_002, Proxy: proxy }
      const body = { Node: 'pod', Address: '127.0.0.1', Service: { ...Service, Meta: { 'pod-uid': 'v' } } }
      await server.client.expect('PUT', '/v1/catalog/register', { token: MANAGEMENT, body })
    }
    await run('intention create -allow api extra')
    assert.equal((await run('intention check api cart')).stdout, 'Denied\n')
  })
})
