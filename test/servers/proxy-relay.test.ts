/**
 * A client agent's proxy relay with real servers: which token gets what, waiting for registrations, and failover.
 */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { type TestContext, test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { NodeService, TrafficReport, TrafficSample } from '#codec'
import { findFreePorts } from '#local'
import { tunnelMeta } from '#mesh'
import { dial, RELAY_NODE, TestRelay, XdsClient } from '../../src/agent/client/proxy-relay/testing/relay-fixture.ts'
import { makeCa } from '../support/etcd-datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { type TestServer, testServers } from '../support/servers.ts'

const ROOT = '4f1c5a0e-0000-4000-8000-5ec2e75ec2e7'
const ACL = { acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: ROOT } } }
const API_ADDRESS = '203.0.113.77'
const API_CLUSTER = /api\.default\.dc1\.internal\.[\da-f-]+\.consul/
const NEVER = new AbortController().signal

const sidecar = (service: string, upstreams: readonly string[] = [], more: object = {}) =>
  NodeService.fromJson(
    {
      ID: `${service}-proxy`,
      Service: `${service}-sidecar-proxy`,
      Kind: 'connect-proxy',
      Port: 21_000,
      Proxy: {
        DestinationServiceName: service,
        LocalServicePort: 8080,
        Upstreams: upstreams.map((DestinationName, at) => ({ DestinationName, LocalBindPort: 9000 + at })),
        ...more,
      },
    },
    '',
    { unknownKeys: 'refuse' },
  )
const WEB = sidecar('web', ['api'])

async function api<T>({ client }: TestServer, method: 'GET' | 'PUT' | 'DELETE', path: string, body?: unknown) {
  return (await client.json(method, `/v1/${path}`, { token: ROOT, ...(body !== undefined && { body }) })) as T
}

const sync = (server: TestServer, service: NodeService, Node = RELAY_NODE, Address = '203.0.113.1') =>
  api(server, 'PUT', 'catalog/register', { Node, Address, Service: NodeService.toJson(service) })

async function proxiesOf(server: TestServer): Promise<readonly { ID: string; Node: string; Server: string }[]> {
  return (await api<{ Proxies: [] }>(server, 'GET', 'internal/proxies')).Proxies
}

async function world(context: TestContext, count = 1, settings: object = {}) {
  const datacenter = await testServers(context, { ...ACL, bootstrap_expect: count, ...settings })
  const server = await datacenter.start('s1')
  const servers = count === 1 ? [server] : [server, await datacenter.start('s2'), await datacenter.start('s3')]
  await eventually('the datacenter has a CA', () => api(server, 'GET', 'agent/connect/ca/leaf/web'))
  await sync(server, sidecar('api'), 'machine-2', API_ADDRESS)
  let policies = 0
  const tokenWith = async (Rules: string) => {
    const Name = `policy-${++policies}`
    await api(server, 'PUT', 'acl/policy', { Name, Rules })
    return api<{ SecretID: string; AccessorID: string }>(server, 'PUT', 'acl/token', { Policies: [{ Name }] })
  }
  const writes = (service: string) => `service "${service}" { policy = "write" }`
  const owner = await tokenWith(
    `${writes('web')} service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`,
  )
  const [grpc = 0] = await findFreePorts(1)
  const relay = await TestRelay.start(
    context,
    grpc,
    servers.map(({ agent }) => agent.core.rpcAddress),
  )
  const envoy = (await tokenWith(writes('web'))).SecretID
  return { server, servers, relay, tokenWith, owner, envoy }
}

/** Returns the responses up to the endpoints of "api". */
async function endpointsOf(client: XdsClient): Promise<string> {
  client.subscribe('endpoints', [await client.receives(API_CLUSTER)])
  await client.receives(/ClusterLoadAssignment/)
  return client.received
}

test('a relayed stream gets what the token of its registration may read', async (t) => {
  const { server, relay, owner, envoy, tokenWith } = await world(t)

  await t.test('it waits for the registration, and then for the catalog', async () => {
    const client = await relay.connect(WEB.ID, envoy)
    await eventually('the agent waits', () => relay.log.some((line) => line.includes('waits for its proxy')))
    relay.register(WEB, owner.SecretID)
    await eventually('the server has the stream', () => /hanse\.xds\.streams\b.*\b1/.test(server.agent.metrics()))
    assert.equal(client.received, '')
    await sync(server, WEB)
    assert.ok((await endpointsOf(client)).includes(API_ADDRESS))
    assert.deepEqual(
      (await proxiesOf(server)).map(({ ID, Node }) => [ID, Node]),
      [[WEB.ID, RELAY_NODE]],
    )
    client.call.cancel()
  })

  await t.test('a caller without service:write gets nothing, whatever the registration may', async () => {
    const other = await tokenWith('service "api" { policy = "write" } service "web" { policy = "read" }')
    for (const [token, status] of [
      [other.SecretID, /^7 .*service:write/],
      ['', /^7 .*service:write/],
      ['00000000-0000-4000-8000-00000000dead', /^16 .*ACL not found/],
    ] as const) {
      const client = await relay.connect(WEB.ID, token)
      assert.match(await client.end(), status)
      assert.equal(client.received, '')
    }
  })

  await t.test('a proxy of another node gets only what its own token may read', async () => {
    await sync(server, WEB, 'virtual')
    const client = await relay.connect(WEB.ID, envoy, 'virtual')
    assert.ok(!(await endpointsOf(client)).includes(API_ADDRESS))
    client.call.cancel()
  })

  await t.test('a registration that was rewritten in the catalog is not served until the agent syncs', async () => {
    await sync(server, sidecar('web', ['payroll']))
    const client = await relay.connect(WEB.ID, envoy)
    await eventually('the server has the stream', async () =>
      (await proxiesOf(server)).some(({ Node }) => Node === RELAY_NODE),
    )
    await sync(server, WEB)
    await client.receives(API_CLUSTER)
    assert.doesNotMatch(client.received, /payroll/)
    client.call.cancel()
  })

  await t.test("an additional service needs both tokens' permission", async () => {
    const shared = sidecar('web', ['api'], { Config: { additional_proxy_ids: ['payroll-proxy'] } })
    await sync(server, sidecar('payroll'))
    await sync(server, shared)
    relay.register(shared, ROOT)
    const both = await tokenWith('service "web" { policy = "write" } service "payroll" { policy = "write" }')
    for (const [token, isServed] of [
      [both.SecretID, true],
      [envoy, false],
    ] as const) {
      const client = await relay.connect(WEB.ID, token)
      await client.receives(API_CLUSTER)
      assert.equal(client.received.includes('payroll'), isServed)
      client.call.cancel()
    }
  })

  await t.test('reading a mesh gateway does not give the token of its registration', async () => {
    const gateway = NodeService.of({ ID: 'gateway', Service: 'gateway', Kind: 'mesh-gateway', Port: 8443 })
    await sync(server, gateway)
    relay.register(gateway, ROOT)
    const reader = await tokenWith('service "gateway" { policy = "read" }')
    assert.match(await (await relay.connect('gateway', reader.SecretID)).end(), /^7 .*service:write/)
  })

  await t.test(
    'the stream ends when its registration gets another token, and outlives the loss of that token',
    async () => {
      const first = await relay.connect(WEB.ID, envoy)
      await first.receives(API_CLUSTER)
      relay.register(WEB, owner.SecretID)
      assert.match(await first.end(), /^14 the registration of this proxy has changed/)
      const second = await relay.connect(WEB.ID, envoy)
      await second.receives(API_CLUSTER)
      await api(server, 'DELETE', `acl/token/${owner.AccessorID}`)
      await eventually('the server uses the token of the stream', () =>
        server.log.some((line) => line.includes("the token of a proxy's registration is denied")),
      )
      second.subscribe('listeners', [])
      await api(server, 'PUT', 'config', {
        Kind: 'service-intentions',
        Name: 'web',
        Sources: [{ Name: 'billing', Action: 'allow' }],
      })
      await second.receives(/billing/)
      second.call.cancel()
      assert.ok(![...relay.log, ...server.log].some((line) => line.includes(owner.SecretID) || line.includes(envoy)))
    },
  )

  await t.test('ports.grpc also accepts TLS if the agent has a certificate', async () => {
    const { certPem, keyPem } = makeCa()
    relay.tls = { identity: { certPem, keyPem, caPem: certPem }, verifyIncoming: true }
    relay.register(WEB, ROOT)
    const secure = connectTls({ socket: await dial(relay.address), rejectUnauthorized: false })
    await once(secure, 'secureConnect')
    for (const client of [await XdsClient.over(secure, WEB.ID, envoy), await relay.connect(WEB.ID, envoy)]) {
      await client.receives(API_CLUSTER)
      client.call.cancel()
    }
  })
})

test('a built-in sidecar gets its config, reports traffic and stops through the relay', async (t) => {
  const { server, relay, owner } = await world(t)
  const { proxyConfig, trafficRecorder, reportProxyStopping } = relay.relay
  const query = { token: owner.SecretID, signal: NEVER, knownHash: '', waitMs: 60_000, checksIssuers: true }
  await assert.rejects(proxyConfig({ id: WEB.ID }, query), { status: 404, message: new RegExp(RELAY_NODE) })
  relay.register(WEB, owner.SecretID)
  const waiting = proxyConfig({ id: WEB.ID }, query)
  await sync(server, WEB)
  const first = await waiting
  assert.match(JSON.stringify(first.json), /PRIVATE KEY/)
  for (const token of ['', 'a\0b', ' a'])
    await assert.rejects(proxyConfig({ id: WEB.ID }, { ...query, token }), { status: 403 })

  const blocked = proxyConfig({ id: WEB.ID }, { ...query, knownHash: first.hash })
  await eventually('the sidecar is listed', async () => (await proxiesOf(server)).length === 1)
  await sync(server, sidecar('api'), 'machine-3', '203.0.113.78')
  assert.match(JSON.stringify((await blocked).json), /203\.0\.113\.78/)

  await assert.rejects(trafficRecorder(WEB.ID, ''), { status: 403 })
  const record = await trafficRecorder(WEB.ID, owner.SecretID)
  record?.(TrafficReport.of({ Samples: [TrafficSample.of({ Peer: 'api', PeerDatacenter: 'dc1', Requests: 3 })] }))
  await eventually('the server has the report', async () =>
    assert.match(JSON.stringify(await api(server, 'GET', 'internal/traffic')), /"api"/),
  )

  await assert.rejects(reportProxyStopping(WEB.ID, ''), { status: 403 })
  assert.equal(relay.checks.size, 0)
  await reportProxyStopping(WEB.ID, owner.SecretID)
  assert.deepEqual(
    [...relay.checks.values()].map(({ Status }) => Status),
    ['critical'],
  )
  relay.servers = []
  await assert.rejects(proxyConfig({ id: WEB.ID }, query), { status: 503, message: /no server is known/ })
})

test('a tunnel agent gets its config and key through the relay', async (t) => {
  const { server, relay, owner, tokenWith } = await world(t)
  await sync(server, NodeService.of({ Kind: 'mesh-gateway', Service: 'gw', Port: 443, Meta: tunnelMeta('accept') }))
  const name = { meshGateway: 'gw', address: '203.0.113.1:443', isTunnelAgent: true }
  const get = (token: string) =>
    relay.relay.proxyConfig(name, { token, signal: NEVER, knownHash: '', waitMs: 0, checksIssuers: false })
  await assert.rejects(get(owner.SecretID), { status: 403 })
  const { SecretID } = await tokenWith('service "gw" { policy = "write" }')
  await eventually('the agent has a key', async () =>
    assert.match(JSON.stringify((await get(SecretID)).json), /"Role":"accept".*PRIVATE KEY/),
  )
})

test('streams move to another server when one is full or stops, and wait while there is none', async (t) => {
  const { server, servers, relay, owner, envoy } = await world(t, 3, { limits: { xds_max_streams: 1 } })
  await sync(server, WEB)
  relay.register(WEB, owner.SecretID)
  const addresses = relay.servers
  relay.servers = []
  const first = await relay.connect(WEB.ID, envoy)
  relay.servers = addresses
  await first.receives(API_CLUSTER)
  const [held] = await proxiesOf(server)

  assert.match(await (await relay.connect(WEB.ID, envoy)).end(), /^8 .*at its capacity/)
  const second = await relay.connect(WEB.ID, envoy)
  await second.receives(API_CLUSTER)
  assert.ok(first.isOpen, 'the refusal ends only its own stream')

  await servers.find(({ name }) => name === held?.Server)?.agent.shutdown()
  assert.match(await first.end(), /^14 .*shutting down/)
  assert.ok(second.isOpen)
})

test('a stream ends when its server hangs, and the next one reaches another server', async (t) => {
  const { server, relay, owner, envoy } = await world(t)
  await sync(server, WEB)
  relay.register(WEB, owner.SecretID)
  const sockets: Socket[] = []
  const link = createServer(async (socket) => {
    const upstream = await dial(server.agent.core.rpcAddress)
    sockets.push(
      socket.on('error', () => {}),
      upstream,
    )
    socket.pipe(upstream).pipe(socket)
  }).listen(0, '127.0.0.1')
  await once(link, 'listening')
  t.after(() => {
    link.close()
    for (const socket of sockets) socket.destroy()
  })
  const direct = relay.servers
  relay.servers = [`127.0.0.1:${(link.address() as AddressInfo).port}`]
  const first = await relay.connect(WEB.ID, envoy)
  await first.receives(API_CLUSTER)
  relay.servers = [...relay.servers, ...direct]
  for (const socket of sockets) socket.unpipe()
  assert.match(await first.end(), /^14 .*does not respond to pings/)
  await (await relay.connect(WEB.ID, envoy)).receives(API_CLUSTER)
})
