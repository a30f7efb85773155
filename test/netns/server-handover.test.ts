/**
 * Two servers share an etcd, and one loses it. Real Envoys, a built-in sidecar and a client agent, with ACLs and default
 * timings, must move to the other, never go back, and keep working when both have lost it.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { type TestContext, test } from 'node:test'
import type { HttpClient } from '#client'
import { AgentMesh } from '../support/agent-mesh.ts'
import { ConsulDatacenter, type DatacenterNode } from '../support/consul.ts'
import { EtcdCluster } from '../support/etcd.ts'
import { eventually, seconds } from '../support/eventually.ts'
import { HeldConnection, worksOnce } from '../support/held-connection.ts'
import { HANSE } from '../support/programs.ts'

const LOOPBACK = '127.0.0.1'
const CALLEES = ['relayed', 'direct', 'built-in']

/** A TCP proxy. While it is cut, it passes no bytes. */
async function tcpProxy(t: TestContext, target: () => { host: string; port: number }) {
  const sockets = new Set<Socket>()
  let isCut = false
  const server = createServer((near) => {
    const far = connect(target())
    for (const [from, to] of [[near, far] as const, [far, near] as const]) {
      sockets.add(from)
      from.on('data', (chunk) => isCut || to.write(chunk))
      from.on('error', () => {}).on('close', () => to.destroy())
    }
  })
  await once(server.listen(0, LOOPBACK), 'listening')
  const reset = () => {
    for (const socket of sockets) socket.destroy()
  }
  t.after(() => server.close() && reset())
  const setCut = (cut: boolean) => {
    isCut = cut
    if (!cut) reset()
  }
  return { address: `${LOOPBACK}:${(server.address() as AddressInfo).port}`, setCut }
}

async function failedStreamsOf(admin: HttpClient): Promise<string> {
  return String((await admin.expect('GET', '/stats', { query: { filter: 'cds.update_failure' } })).body)
}

test('a server that loses its store hands over its clients', { timeout: 300_000 }, async (t) => {
  const etcd = await EtcdCluster.start(1)
  t.after(() => etcd.stop())
  const toEtcd = () => tcpProxy(t, () => ({ host: LOOPBACK, port: Number(new URL(etcd.endpoints[0] ?? '').port) }))
  const [firstLink, secondLink] = [await toEtcd(), await toEtcd()]
  const dc = await ConsulDatacenter.make(t)
  const [first, second = assert.fail()] = dc.addServers('hanse', 2, { bootstrap_expect: undefined })
  const start = async (server: DatacenterNode, { address }: { address: string }) => {
    server.settings = { ...server.settings, store: { engine: 'etcd', etcd: { endpoints: [`http://${address}`] } } }
    await server.start('hanse').serves()
  }
  // All clients start on the first server, because the second does not run yet.
  await start(first, firstLink)
  const mesh = await AgentMesh.of(t, dc, first)
  const acl = { ...dc.aclSettings({ agent: dc.agentToken }), token_ttl: '1s', down_policy: 'deny' }
  const agent = await mesh.startAgent('machine', { acl })
  const app = await mesh.application()
  const upstreams = CALLEES.map((DestinationName) => ({ DestinationName, LocalBindPort: mesh.freePort() }))
  const sidecarOf = async (Name: string, Upstreams: readonly object[] = []) => {
    const SidecarService = { Port: mesh.freePort(), Checks: [{ TTL: '1h', Status: 'passing' }], Proxy: { Upstreams } }
    await mesh.register(agent, { Name, Port: app.port, Connect: { SidecarService } })
    return mesh.identity(Name)
  }
  const proxy = { DestinationServiceName: 'direct', LocalServicePort: app.port }
  const Service = { Service: 'direct-proxy', Kind: 'connect-proxy', Port: mesh.freePort(), Proxy: proxy }
  await first.api('PUT', 'catalog/register', { Node: 'pod', Address: LOOPBACK, Service })
  // Like the servers' Service, this address also leads to a server that has lost its store.
  let [choices, turn] = [[first], 0]
  const service = await tcpProxy(t, () => ({
    host: choices[turn++ % choices.length]?.address ?? '',
    port: dc.ports.grpc,
  }))
  const agentless = ['-proxy-id', 'direct-proxy', '-node-name', 'pod', '-grpc-addr', service.address]
  mesh.connect(agent, await sidecarOf('built-in'), 'proxy', '-sidecar-for', 'built-in')
  const admins = await Promise.all([
    mesh.connectEnvoy(agent, await sidecarOf('relayed'), '-sidecar-for', 'relayed'),
    mesh.connectEnvoy(agent, await sidecarOf('web', upstreams), '-sidecar-for', 'web'),
    mesh.connectEnvoy(first, await mesh.identity('direct'), ...agentless),
  ])
  const setIntentions = async (server: DatacenterNode, Action: string) => {
    for (const Name of CALLEES) {
      await server.api('PUT', 'config', { Kind: 'service-intentions', Name, Sources: [{ Name: 'web', Action }] })
    }
  }
  const assertCalls = async (work: boolean) => {
    for (const { DestinationName, LocalBindPort } of upstreams) {
      assert.equal(await worksOnce(new HeldConnection(connect(LocalBindPort, LOOPBACK), 'tcp')), work, DestinationName)
    }
  }
  const outdatedAt = async (server: DatacenterNode) => {
    const { Problems } = await server.api<{ Problems: Record<string, string>[] }>('GET', 'internal/federation-status')
    return Problems.filter(({ Code }) => Code === 'SERVER_OUTDATED').map(({ Message }) => Message?.split('"')[1])
  }
  await setIntentions(first, 'allow')
  await eventually('calls work', () => assertCalls(true))
  await start(second, secondLink)
  await agent.program.says('adding a server: node=hanse-2')
  choices = [first, first, second]
  await first.api('PUT', 'kv/flag', '"old"')
  const deleted = await mesh.identity('relayed')
  const { AccessorID } = await agent.api<{ AccessorID: string }>('GET', 'acl/token/self', undefined, deleted)
  const leafFor = async (node: DatacenterNode, token: string) =>
    (await node.request('GET', 'agent/connect/ca/leaf/relayed', undefined, token)).status

  await t.test('proxies, reads and tokens follow the server that has the store', async (t) => {
    const index = (await agent.request('GET', 'kv/flag')).headers.get('x-consul-index')
    const blocked = async (): Promise<unknown> => {
      const value = await agent.api('GET', `kv/flag?raw&index=${index}&wait=5m`)
      return value === 'old' ? blocked() : value
    }
    const watched = blocked()
    await agent.api('GET', 'catalog/services?cached')
    firstLink.setCut(true)
    await setIntentions(second, 'deny')
    await second.api('PUT', 'kv/flag', '"new"')
    await second.api('PUT', 'catalog/register', { Node: 'other', Address: LOOPBACK, Service: { Service: 'added' } })
    await second.api('DELETE', `acl/token/${AccessorID}`)
    t.diagnostic(`all calls are denied after ${seconds(await eventually('calls fail', () => assertCalls(false)))}`)
    assert.equal(await watched, 'new')
    assert.equal(await agent.api('GET', 'kv/flag?raw'), 'new')
    await eventually(
      'the cache follows',
      async () => 'added' in (await agent.api<object>('GET', 'catalog/services?cached')),
    )
    assert.deepEqual([await leafFor(agent, deleted), await leafFor(first, deleted)], [403, 503])
    assert.match(agent.program.output, /a server has lost its store, switching to another: node=hanse-1/)
  })

  await t.test('the outdated server serves reads, but no gateway, and every server names it', async () => {
    const { text, headers } = await first.request('GET', 'kv/flag?raw')
    assert.deepEqual([text, headers.get('x-hanse-outdated'), headers.get('connection')], ['"old"', 'true', 'close'])
    assert.equal((await first.request('GET', 'internal/proxy-snapshot/gateway?kind=mesh-gateway')).status, 503)
    assert.deepEqual([await outdatedAt(first), await outdatedAt(second)], [['hanse-1'], ['hanse-1']])
    const status = dc.programs.start('status', [HANSE, 'federation', 'status'], { env: first.env })
    assert.notEqual((await status.ended).code, 0)
    assert.match(status.output, /Server "hanse-1" has lost its store/)
  })

  await t.test('without any store, the newest server keeps its proxies, and the down policy decides', async () => {
    const before = await Promise.all(admins.map(failedStreamsOf))
    secondLink.setCut(true)
    await second.program.says('keeps serving its clients from memory')
    assert.equal(await agent.api('GET', 'kv/flag?raw'), 'new')
    assert.equal(await leafFor(agent, dc.token), 403)
    assert.equal(await leafFor(second, dc.token), 200)
    assert.deepEqual(await Promise.all(admins.map(failedStreamsOf)), before)
    await assertCalls(false)
  })

  await t.test('nothing goes back to the outdated server when it is the only one', async () => {
    const refusals = async () => {
      const { Counters } = await first.api<{ Counters: { Name: string; Sum: number }[] }>('GET', 'agent/metrics')
      return Counters.find(({ Name }) => Name.endsWith('xds.streams_refused'))?.Sum ?? 0
    }
    await second.stop('SIGKILL')
    await first.program.says('reaches too few servers')
    const before = await refusals()
    await eventually('the proxies have tried it', async () => (await refusals()) >= before + 8)
    await assertCalls(false)
  })

  await t.test('the server takes clients again once it has the store', async () => {
    firstLink.setCut(false)
    await first.program.says('this server has its store again')
    await setIntentions(first, 'allow')
    await eventually('calls work', () => assertCalls(true))
    assert.deepEqual(await outdatedAt(first), [])
  })
})
