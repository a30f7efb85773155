/**
 * Tests what sidecars with different tokens share, what they must not share, and which of them a change wakes.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { seededRandom, shuffled } from '#base'
import {
  ACLPolicy,
  ACLToken,
  ConnectProxyConfig,
  GatewayBackend,
  GatewayRule,
  GatewayTarget,
  KubernetesRoute,
  KubernetesService,
  KubernetesServicePort,
  Node,
  NodeService,
  PlaintextBackend,
  ServiceParentRef,
} from '#codec'
import { configEntrySourceForReads } from '#endpoints'
import {
  allowedDestinationPredicate,
  decodeEntryValue,
  POD_MANAGED_BY_META_VALUE,
  type ProxyConfig,
  type SidecarConfig,
} from '#mesh'
import { StoredRoots, type WriteTx } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import { assignVirtualIps, federation } from '../endpoints/testing/datacenters-fixture.ts'
import { NODE, proxyWatcherFor, watchOptions } from './testing/watcher-fixture.ts'

const READ_ALL = 'service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }'
const SERVICES = ['a_api', 'a_web', 'b_db', 'b_job']
const tokenOf = (service: string) => `aaaaaaaa-0000-4000-8000-00000000000${SERVICES.indexOf(service)}`

function putToken(tx: WriteTx, service: string, rules = READ_ALL): void {
  const ID = tokenOf(service)
  tx.putAclPolicy(ACLPolicy.of({ ID, Name: ID, Rules: `${rules} service "${service}" { policy = "write" }` }))
  tx.putAclToken(ACLToken.of({ AccessorID: ID, SecretID: ID, Policies: [{ ID, Name: ID }] }))
}

function putSidecar(tx: WriteTx, ID: string, more: Partial<NodeService> = {}, LocalServicePort = 80): void {
  const proxy = ConnectProxyConfig.of({ DestinationServiceName: ID, Mode: 'transparent', LocalServicePort })
  tx.putService(
    NODE,
    NodeService.of({ Kind: 'connect-proxy', ID, Service: `${ID}-proxy`, Port: 20_000, Proxy: proxy, ...more }),
  )
}

function putIntentions(tx: WriteTx, Name: string, actions: Readonly<Record<string, string>>): void {
  const Sources = Object.entries(actions).map(([source, Action]) => ({ Name: source, Action }))
  tx.putConfigEntry(decodeEntryValue({ Kind: 'service-intentions', Name, Sources }))
}

function putApiService(tx: WriteTx): void {
  const Ports = [KubernetesServicePort.of({ Port: 80, PortName: 'http', Protocol: 'http', Default: true })]
  tx.putKubernetesService(
    KubernetesService.of({ ID: 'api', Service: 'a_api', ClusterIPs: ['10.96.0.1'], Ports, AppliesToVirtualIPs: true }),
  )
}

const called = ({ Transparent }: SidecarConfig) => Transparent.Upstreams.map(({ Upstream }) => Upstream.Name)
const portsOf = ({ Clusters }: SidecarConfig) =>
  Clusters.flatMap(({ Targets }) => Targets).flatMap(({ Endpoints }) => Endpoints.map(({ Port }) => Port))

/** Four services, each with its own token, that may all call each other. */
async function mesh(t: TestContext) {
  const all = await federation(['dc1', 'dc2'], { acl: { enabled: true, defaultPolicy: 'deny' } })
  const dc1 = all.of('dc1')
  const { proxies } = proxyWatcherFor(dc1, undefined, false)
  t.after(() => {
    proxies.close()
    return all.close()
  })
  const write = async (change: (tx: WriteTx) => unknown) => {
    await dc1.state.write((tx) => void change(tx))
    while (await assignVirtualIps(dc1.state)) {}
  }
  const configOf = async (id: string) => {
    const { proxyConfig } = await proxies.get({ id }, watchOptions(tokenOf(id)))
    assert.ok(proxyConfig.Kind === 'connect-proxy')
    return proxyConfig
  }
  /** Returns the services whose config a change rebuilds. */
  const wokenBy = async (change: (tx: WriteTx) => unknown) => {
    const before = await Promise.all(SERVICES.map(configOf))
    await write(change)
    const after = await Promise.all(SERVICES.map(configOf))
    return SERVICES.filter((_, at) => before[at] !== after[at])
  }
  await write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'c' }))
    tx.putNode(Node.of({ Node: NODE, Address: '10.0.0.1' }))
    putIntentions(tx, '*', { '*': 'allow' })
    for (const service of SERVICES) {
      putToken(tx, service)
      putSidecar(tx, service)
    }
  })
  return { state: dc1.state, remote: all.of('dc2').state, proxies, write, configOf, wokenBy }
}

test('new endpoints skip the rebuild, unless intentions or the token change with them', async (t) => {
  const { proxies, write, configOf } = await mesh(t)
  const offered: SidecarConfig[] = []
  const onClusters = (config: ProxyConfig) => config.Kind === 'connect-proxy' && offered.push(config) > 0
  const client = { signal: t.signal, token: tokenOf('a_web'), isEnvoy: true, onClusters }
  const configs = proxies.follow({ id: 'a_web' }, client, () => 60_000)
  const moveDb = async (Port: number, also?: (tx: WriteTx) => unknown) => {
    await write((tx) => [putSidecar(tx, 'b_db', { Port }), also?.(tx)])
    // The first proxy that asks builds the set.
    await configOf('a_api')
  }
  // If this proxy's turn comes before the set is built, it gets the endpoints as a snapshot with the same structure.
  const structures = new Set<object>()
  const refused = assert.rejects(async () => {
    for await (const { structure } of configs) structures.add(structure)
  }, /ACL not found/)
  const current = () => proxies.subscribers().find(({ id }) => id === 'a_web')?.proxyConfig as SidecarConfig
  await eventually('the proxy has a config', () => current() !== undefined)
  let port = 0
  await eventually('endpoints are offered twice', async () => {
    await moveDb(++port)
    await eventually('the proxy has the endpoints', () => portsOf(current()).includes(port))
    return offered.length >= 2
  })
  assert.equal(structures.size, 1)

  await moveDb(port + 1, (tx) => putIntentions(tx, 'a_web', { b_job: 'deny' }))
  await eventually('the config is rebuilt', () => structures.size > 1)
  await moveDb(port + 2, (tx) => tx.deleteAclToken(tokenOf('a_web')))
  await refused
  assert.ok(!offered.flatMap(portsOf).includes(port + 2))
})

test('services with different tokens share one set, which outlives the first token', async (t) => {
  const { write, configOf } = await mesh(t)
  await write((tx) => putIntentions(tx, 'b_db', { a_web: 'allow', b_job: 'deny' }))
  const [api, web, job] = [await configOf('a_api'), await configOf('a_web'), await configOf('b_job')]
  assert.equal(web.Transparent, api.Transparent)
  assert.equal(web.Clusters, api.Clusters)
  assert.deepEqual(called(job), ['a_api', 'a_web', 'b_job'])
  assert.ok(job.Transparent.Upstreams.every((each) => api.Transparent.Upstreams.includes(each)))
  assert.ok(job.Clusters.every((each) => api.Clusters.includes(each)))

  await write((tx) => tx.deleteAclToken(tokenOf('a_api')))
  await write((tx) => putSidecar(tx, 'b_db', { Port: 7 }))
  await assert.rejects(configOf('a_api'), { code: 'ACL_NOT_FOUND' })
  assert.deepEqual(portsOf(await configOf('a_web')), [20_000, 20_000, 7, 20_000])
  assert.equal((await configOf('a_web')).Transparent, web.Transparent)
})

test('a token sees only the services and nodes that its current rules allow', async (t) => {
  const { write, configOf } = await mesh(t)
  const seenWith = async (rules: string) => {
    await write((tx) => putToken(tx, 'a_web', `${READ_ALL} ${rules}`))
    const config = await configOf('a_web')
    assert.equal(portsOf(await configOf('a_api')).length, 4)
    return [called(config), portsOf(config).length]
  }
  assert.deepEqual(await seenWith('service_prefix "b_" { policy = "deny" }'), [['a_api', 'a_web'], 2])
  assert.deepEqual(await seenWith('service "b_db-proxy" { policy = "deny" }'), [SERVICES, 3])
  assert.deepEqual(await seenWith(`node "${NODE}" { policy = "deny" }`), [SERVICES, 0])
  assert.deepEqual(await seenWith(''), [SERVICES, 4])
})

test('each global token queries another datacenter itself, and shares its other upstreams', async (t) => {
  const { write, remote, configOf } = await mesh(t)
  const ID = 'bbbbbbbb-0000-4000-8000-000000000000'
  const restrictRemotely = (tx: WriteTx) => {
    const Rules = 'service "b_db" { policy = "deny" }'
    tx.putAclPolicy(ACLPolicy.of({ ID, Name: ID, Rules, Datacenters: ['dc2'] }))
    const token = tx.aclTokens.bySecret(tokenOf('a_web'))!
    tx.putAclToken({ ...token, Policies: [...token.Policies!, { ID, Name: ID }] })
  }
  await write(restrictRemotely)
  await remote.write((tx) => {
    tx.putNode(Node.of({ Node: NODE, Address: '10.0.0.2' }))
    putSidecar(tx, 'b_db', { Port: 7 })
  })
  await write((tx) =>
    tx.putConfigEntry(decodeEntryValue({ Kind: 'service-resolver', Name: 'b_db', Redirect: { Datacenter: 'dc2' } })),
  )
  const settled = async (id: string) => {
    const hasEndpoints = async () => (await configOf(id)).Clusters.every(({ Targets }) => !Targets[0]?.Pending)
    await eventually(`${id} has its endpoints`, hasEndpoints)
    return configOf(id)
  }
  const [api, web] = [await settled('a_api'), await settled('a_web')]
  assert.deepEqual([portsOf(api).includes(7), portsOf(web).includes(7)], [true, false])
  assert.equal(api.Clusters[0], web.Clusters[0])
})

test("one caller's upstream settings and plaintext backends do not reach another", async (t) => {
  const { write, configOf } = await mesh(t)
  const UpstreamConfig = { Overrides: [{ Name: 'b_db', Limits: { MaxConnections: 5 } }] }
  const Target = GatewayTarget.of({ Service: 'a_old', Record: 'old', Port: 80 })
  const route = KubernetesRoute.of({
    ID: 'HTTPRoute/a/old',
    Kind: 'HTTPRoute',
    Services: [ServiceParentRef.of({ Service: 'a_api', Record: 'api', Port: 80 })],
    Rules: [GatewayRule.of({ Backends: [GatewayBackend.of({ Weight: 1, Target })] })],
    Plaintext: [PlaintextBackend.of({ Record: 'old', Port: 80, Endpoints: [{ Address: '10.1.0.9', Port: 7 }] })],
  })
  const having = async (has: (config: SidecarConfig) => boolean) =>
    (await Promise.all(SERVICES.map(configOf))).filter(has).map(({ Service }) => Service)
  await write((tx) => tx.putConfigEntry(decodeEntryValue({ Kind: 'service-defaults', Name: 'a_web', UpstreamConfig })))
  assert.deepEqual(
    await having(({ Transparent }) =>
      Transparent.Upstreams.some(({ Upstream }) => Upstream.Limits.MaxConnections === 5),
    ),
    ['a_web'],
  )
  await write(putApiService)
  await write((tx) => tx.putKubernetesRoute(route))
  assert.deepEqual(await having((config) => portsOf(config).includes(7)), SERVICES)
  await write((tx) => putIntentions(tx, 'a_old', { 'b_*': 'deny' }))
  assert.deepEqual(await having((config) => portsOf(config).includes(7)), ['a_api', 'a_web'])
})

test('a change wakes only the callers and destinations that it concerns', async (t) => {
  const { write, wokenBy } = await mesh(t)
  await write((tx) => putIntentions(tx, '*', { '*': 'deny' }))
  assert.deepEqual(await wokenBy((tx) => putSidecar(tx, 'c_new')), [])
  assert.deepEqual(await wokenBy(putApiService), [])
  assert.deepEqual(await wokenBy((tx) => putIntentions(tx, 'c_new', { 'a_*': 'allow' })), ['a_api', 'a_web'])
  assert.deepEqual(await wokenBy((tx) => putIntentions(tx, 'c_new', { 'a_*': 'allow', b_db: 'allow' })), ['b_db'])
  assert.deepEqual(await wokenBy((tx) => putSidecar(tx, 'c_new', { Port: 7 })), ['a_api', 'a_web', 'b_db'])
})

test('a pod becomes an upstream only when it has a port', async (t) => {
  const Meta = { 'managed-by': POD_MANAGED_BY_META_VALUE }
  const { write, configOf } = await mesh(t)
  await write((tx) => putSidecar(tx, 'c_ci', { Meta }, 0))
  assert.ok(!called(await configOf('a_web')).includes('c_ci'))
  await write((tx) => putSidecar(tx, 'c_ci', { Meta }))
  assert.ok(called(await configOf('a_web')).includes('c_ci'))
})

test("the virtual IP of the main port's name leads to the main port's upstream", async (t) => {
  const { state, write, configOf } = await mesh(t)
  await write(putApiService)
  const config = await configOf('a_web')
  assert.deepEqual(called(config), SERVICES)
  const { value } = state.read((tx) => tx.virtualAddresses.get('a_api?port=http'))
  assert.deepEqual(config.Transparent.Upstreams[0]?.Addresses, [value?.Address])
})

test('a deleted Service or port gets no other upstream while its virtual IP awaits release', async (t) => {
  const { state, write, configOf } = await mesh(t)
  const main = KubernetesServicePort.of({ Port: 80, PortName: 'http', Protocol: 'http', Default: true })
  const admin = KubernetesServicePort.of({ Port: 81, Name: 'admin', PortName: 'admin', Protocol: 'http' })
  const putRecord = (tx: WriteTx, Ports: readonly KubernetesServicePort[]) =>
    tx.putKubernetesService(KubernetesService.of({ ID: 'v2', Service: 'c_v2', Ports, AppliesToVirtualIPs: true }))
  const upstreamsAfter = async (change: (tx: WriteTx) => unknown) => {
    await state.write((tx) => void change(tx))
    const { Upstreams } = (await configOf('a_web')).Transparent
    return Upstreams.flatMap(({ Upstream }) => (Upstream.Name === 'c_v2' ? Upstream.ID : []))
  }
  await write((tx) => [putRecord(tx, [main, admin]), putSidecar(tx, 'c_v2')])
  assert.equal((await upstreamsAfter((tx) => tx.deleteService(NODE, 'c_v2'))).length, 2)
  assert.deepEqual(await upstreamsAfter((tx) => putRecord(tx, [main])), ['c_v2?protocol=http'])
  assert.deepEqual(await upstreamsAfter((tx) => tx.deleteKubernetesService('v2', '')), [])
  assert.deepEqual(await upstreamsAfter((tx) => putSidecar(tx, 'c_v2')), ['c_v2'])
  assert.deepEqual(await upstreamsAfter((tx) => tx.deleteService(NODE, 'c_v2')), ['c_v2'])
})

test('after random changes of intentions, each caller has the upstreams that a full scan finds', async (t) => {
  const { state, write, configOf } = await mesh(t)
  const random = seededRandom(51)
  const names = [...SERVICES, 'a_*', 'b_*', '*']
  for (let round = 0; round < 60; round++) {
    const sources = shuffled(names, random).slice(0, round % 4)
    const actions = Object.fromEntries(sources.map((name) => [name, shuffled(['allow', 'deny'], random)[0]!]))
    const destination = shuffled(names, random)[0]!
    await write((tx) => putIntentions(tx, destination, actions))
    for (const source of SERVICES) {
      const query = { source, datacenter: 'dc1', defaultAllow: false }
      const scan = state.read((tx) =>
        SERVICES.filter(allowedDestinationPredicate(configEntrySourceForReads(tx), query)),
      )
      assert.deepEqual(called(await configOf(source)), scan.value, `${source} in round ${round}`)
    }
  }
})
