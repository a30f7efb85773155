/**
 * Tests catalog sync between a fake Kubernetes API and a real server with ACLs.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { silentLogger } from '#base'
import { clientError, HttpClient, nonNullList } from '#client'
import { CheckServiceNode } from '#codec'
import { isOutsideMesh, POD_MANAGED_BY_META_VALUE } from '#mesh'
import { eventually } from '../../../test/support/eventually.ts'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { testServers } from '../../../test/support/servers.ts'
import { ControllerSettings } from '../controller/settings.ts'
import { type CatalogSyncOptions, startCatalogSync, syncedSlice } from '../testing/catalog-sync-fixture.ts'
import { startCatalogSyncTasks } from './sync-tasks.ts'

const TIMEOUT = { timeout: 120_000 }
const RULES = 'mesh = "write" node_prefix "" { policy = "write" } service_prefix "" { policy = "write" }'
const OWN_SERVICES = '/api/v1/namespaces/mesh/services'
const TO_CATALOG = 'synced Services in the catalog'
const POD = '10.1.0.1:8080 passing'
const PORTS = [
  { name: 'http', port: 80, nodePort: 30_080 },
  { name: 'admin', port: 90, nodePort: 30_090 },
]
const injection = { enabled: true, allowNamespaces: ['*'], qualifiedNames: true }
const until = (check: () => unknown) => eventually('sync has caught up', check, { timeoutMs: 25_000, pollMs: 20 })

async function startDatacenter(context: TestContext) {
  const [management, token] = [randomUUID(), randomUUID()]
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: management } }
  const { agent } = await (await testServers(context, { bootstrap_expect: 1, acl })).start('s1')
  const address = agent.ports.http[0] ?? ''
  const client = new HttpClient({ address, token: management })
  context.after(() => client.close())
  const put = async (path: string, body: object) =>
    JSON.parse(String((await client.expect('PUT', `/v1/${path}`, { body })).body))
  let policy = ''
  await until(async () => {
    policy = (await put('acl/policy', { Name: 'controller', Rules: RULES })).ID
  })
  await put('acl/token', { SecretID: token, Policies: [{ ID: policy }] })
  const instances = (name: string) =>
    client.get({ path: `/v1/health/service/${name}`, kind: nonNullList(CheckServiceNode) })
  return {
    put,
    instances,
    setRules: (Rules: string) => put(`acl/policy/${policy}`, { Name: 'controller', Rules }),
    register: (Service: string, fields = {}, Node = 'vm') =>
      put('catalog/register', {
        Node,
        Address: '10.9.0.1',
        Service: { Service, Address: '10.9.0.1', Port: 1, ...fields },
      }),
    has: (name: string, ...expected: readonly string[]) =>
      until(async () => {
        const found = (await instances(name)).map(({ Service, Checks }) =>
          `${Service?.Address}:${Service?.Port} ${Checks?.[0]?.Status ?? ''}`.trim(),
        )
        assert.deepEqual({ [name]: found.sort() }, { [name]: expected })
      }),
    addCluster: () => startCluster(context, { address, token }),
  }
}

async function startCluster(context: TestContext, servers: CatalogSyncOptions['servers']) {
  const kube = await KubeServer.start(context)
  const put = <T extends { metadata: { name: string } }>(path: string, object: T) => kube.put(path, object)
  const role = 'consul-catalog-sync'
  put(`/apis/rbac.authorization.k8s.io/v1/namespaces/mesh/roles/${role}`, { metadata: { name: role } })
  let term = new AbortController()
  context.after(() => term.abort())
  const setPods = (name: string, pods: Record<string, boolean>, namespace = 'shop') =>
    put(`/apis/discovery.k8s.io/v1/endpointslices/${name}`, syncedSlice(namespace, name, pods))
  return {
    kube,
    put,
    setPods,
    /** Replaces the running leader. */
    start(settings: CatalogSyncOptions['settings'] = {}) {
      term.abort()
      term = new AbortController()
      return startCatalogSync(
        { kube: { ...kube.optionsOf(''), token: 'controller' }, servers, settings, pollMs: 50 },
        term.signal,
      )
    },
    addService(
      name: string,
      options: Record<string, string> = {},
      { spec = {}, status = {}, namespace = 'shop' } = {},
    ) {
      const annotations = Object.fromEntries(
        Object.entries(options).map(([key, value]) => [`consul.hashicorp.com/service-${key}`, value]),
      )
      setPods(name, { '10.1.0.1': true }, namespace)
      put(`/api/v1/services/${name}`, {
        metadata: { name, namespace, annotations },
        spec: { ports: PORTS, ipFamilies: ['IPv4'], ...spec },
        status,
      })
    },
    hasEvent: (name: string, text: RegExp) =>
      until(() =>
        assert.match(JSON.stringify([...kube.objects].filter(([path]) => path.includes(`/events/${name}.`))), text),
      ),
    hasOwnServices: (...expected: readonly string[]) =>
      until(() => {
        const found = [...kube.objects].flatMap(([path, { metadata }]) =>
          path.startsWith(OWN_SERVICES) ? metadata.name : [],
        )
        assert.deepEqual(found.sort(), expected)
      }),
  }
}

test('each type of Service is registered with its addresses, and follows readiness', TIMEOUT, async (context) => {
  const { has, instances, addCluster } = await startDatacenter(context)
  const { kube, put, start, addService, setPods } = await addCluster()
  const setNode = (address: string) => {
    const addresses = [
      { type: 'InternalIP', address: '10.0.0.1' },
      { type: 'ExternalIP', address },
    ]
    put('/api/v1/nodes/n1', { metadata: { name: 'n1' }, status: { addresses } })
  }
  setNode('192.0.2.1')
  const status = { loadBalancer: { ingress: [{ ip: '192.0.2.2' }, { hostname: 'lb.example' }] } }
  addService('web')
  put('/apis/discovery.k8s.io/v1/endpointslices/v6', {
    ...syncedSlice('shop', 'web', { 'fd00::1': true }),
    metadata: { ...syncedSlice('shop', 'web', {}).metadata, name: 'v6' },
    addressType: 'IPv6',
  })
  addService('node', { port: 'admin' }, { spec: { type: 'NodePort' } })
  addService('lb', { sync: 'true' }, { spec: { type: 'LoadBalancer' }, status })
  addService(
    'fixed',
    { name: 'till', port: '7', tags: 'a,b\\,c', 'meta-team': 'x', weight: '5' },
    { spec: { externalIPs: ['192.0.2.3'] } },
  )
  addService('off', { sync: 'false' })
  addService('alias', {}, { spec: { type: 'ExternalName' } })
  addService('dns', { sync: 'true' }, { namespace: 'kube-system' })
  start({ injection: { ...injection, denyNamespaces: ['shop'] } })
  await has('web-shop', POD)
  await has('node-shop', '192.0.2.1:30090 passing')
  await has('lb-shop', '192.0.2.2:80 passing', 'lb.example:80 passing')
  await has('till', '192.0.2.3:7 passing')
  const { Tags, Meta, Weights } = (await instances('till'))[0]?.Service ?? {}
  assert.deepEqual([Tags, Meta?.['team'], Meta?.['port-admin'], Weights?.Passing], [['k8s', 'a', 'b,c'], 'x', '90', 5])

  setPods('web', { '10.1.0.1': false, '10.1.0.2': true })
  setPods('node', { '10.1.0.1': true, '10.1.0.2': false })
  setPods('lb', { '10.1.0.1': false })
  setNode('192.0.2.9')
  kube.delete('/api/v1/services/fixed')
  await has('web-shop', '10.1.0.1:8080 critical', '10.1.0.2:8080 passing')
  await has('node-shop', '192.0.2.9:30090 passing')
  await has('lb-shop', '192.0.2.2:80 critical', 'lb.example:80 critical')
  for (const name of ['till', 'off-shop', 'alias-shop', 'dns-kube-system']) await has(name)

  const next = start()
  await until(() => assert.ok(next.runs.has(TO_CATALOG)))
  assert.equal(next.writes, 0, 'a new leader has nothing to write')
  start({ catalogSync: { nodePortSyncType: 'InternalOnly', syncClusterIPServices: false, consulNodeName: 'other' } })
  await has('node-shop', '10.0.0.1:30090 passing')
  await has('web-shop')
  start({
    catalogSync: { default: false, syncLoadBalancerEndpoints: true, consulPrefix: 'k-', addK8SNamespaceSuffix: false },
  })
  await has('k-lb', '10.1.0.1:8080 critical')
  for (const name of ['lb-shop', 'node-shop', 'k-node']) await has(name)
  const onAgent = start({ catalogSync: { consulNodeName: 'S1' } })
  await until(() => assert.match(String(onAgent.errors.get(TO_CATALOG)), /belongs to an agent/))
})

test('a Service cannot take a name of the mesh, and a bad one blocks no other', TIMEOUT, async (context) => {
  const { has, put, register, instances, addCluster } = await startDatacenter(context)
  const { start, addService, setPods, hasEvent } = await addCluster()
  const addProxy = (name: string) =>
    register(`envoy-${name}`, { Kind: 'connect-proxy', Proxy: { DestinationServiceName: name } })
  await addProxy('pay')
  await register('db-shop')
  const Services = ['db-shop', 'legacy', 'web-shop'].map((Name) => ({ Name }))
  await put('config', { Kind: 'terminating-gateway', Name: 'egress', Services })
  await put('internal/kubernetes-services?cluster=', {
    Put: [{ ID: 'default/idle', Namespace: 'default', Name: 'idle', Service: 'idle' }],
  })
  const denied = ['Consul', 'mesh-gateway', 'x-sidecar-proxy', 'PAY', 'db-shop', 'legacy', 'egress', 'idle', 'bank_api']
  for (const [at, name] of denied.entries()) addService(`denied${at}`, { name })
  addService('web')
  addService('typo', { port: 'htp' })
  addService('forged', { 'meta-managed-by': 'x', 'meta-pod-uid': 'x', 'meta-hanse-cluster': 'x', weight: '0' })
  addService('wordy', { tags: 'x'.repeat(100_000) })
  addService('nowhere', {}, { spec: { externalIPs: ['0.0.0.0'] } })
  addService('huge')
  setPods(
    'huge',
    Object.fromEntries(Array.from({ length: 1_010 }, (_, at) => [`10.2.${at >> 8}.${at & 255}`, at >= 10])),
  )
  const { runs } = start({ injection: { qualifiedNames: true } })
  for (const at of denied.keys()) await hasEvent(`denied${at}`, /SyncNameDenied/)
  await hasEvent('typo', /AnnotationInvalid/)
  for (const name of ['forged', 'wordy', 'nowhere', 'huge']) await hasEvent(name, /SyncIncomplete/)
  for (const name of ['web-shop', 'forged-shop', 'wordy-shop']) await has(name, POD)
  for (const name of ['pay', 'legacy', 'idle', 'bank_api']) await has(name)
  assert.ok(!Object.values((await instances('forged-shop'))[0]?.Service?.Meta ?? {}).includes('x'))

  await put('catalog/deregister', { Node: 'vm', ServiceID: 'envoy-pay' })
  await has('pay', POD)
  await hasEvent('denied3', /reconciled/)
  await until(async () => assert.equal(runs.has(TO_CATALOG) && (await instances('huge-shop?passing')).length, 1_000))
})

test('a Service that is moving keeps its instances when the mesh starts to use its name', TIMEOUT, async (context) => {
  const { has, put, register, instances, addCluster } = await startDatacenter(context)
  const { start, addService, setPods, hasEvent } = await addCluster()
  const MACHINE = '10.9.0.1:1'
  const isOutside = (name: string, expected: boolean) =>
    until(async () => {
      const synced = await instances(`${name}?tag=k8s`)
      assert.deepEqual(
        synced.map(({ Service }) => isOutsideMesh(Service)),
        [expected],
      )
    })
  const link = (...names: string[]) =>
    put('config', { Kind: 'terminating-gateway', Name: 'egress', Services: names.map((Name) => ({ Name })) })
  const addProxy = (name: string) =>
    register(`envoy-${name}`, { Kind: 'connect-proxy', Proxy: { DestinationServiceName: name } })
  for (const name of ['billing', 'orders']) await register(name)
  await put('config', { Kind: 'service-defaults', Name: 'orders', Protocol: 'http' })
  await link('legacy')
  for (const name of ['billing', 'orders', 'legacy', 'cart']) addService(name, { name })
  start()
  await has('orders', POD, MACHINE)
  await isOutside('billing', false)
  await hasEvent('legacy', /shop\/legacy.+allowedNames/)

  await addProxy('billing')
  await link('legacy', 'orders')
  for (const name of ['billing', 'orders']) await isOutside(name, true)
  await hasEvent('billing', /SyncNameShared/)
  addService('other', { name: 'billing' }, { namespace: 'bank' })
  await hasEvent('other', /SyncNameDenied/)
  setPods('billing', {})
  await has('billing', MACHINE)
  setPods('billing', { '10.1.0.1': true })
  await has('billing', POD, MACHINE)

  // The gateway's service has no instance for a while, and the leader changes.
  await put('catalog/deregister', { Node: 'vm', ServiceID: 'orders' })
  const next = start()
  setPods('cart', { '10.1.0.1': true, '10.1.0.2': true })
  await has('cart', POD, '10.1.0.2:8080 passing')
  await until(() => assert.ok((next.runs.get('service names for catalog sync') ?? 0) > 2))
  for (const name of ['billing', 'orders']) await isOutside(name, true)

  // With flat names, the pods join the mesh under the synced name.
  await addProxy('cart')
  const inject = (Address: string) =>
    register('cart', { ID: Address, Address, Meta: { 'managed-by': POD_MANAGED_BY_META_VALUE } }, 'n1-virtual')
  await inject('10.1.0.1')
  await has('cart', '10.1.0.1:1', '10.1.0.2:8080 passing')
  await inject('10.1.0.2')
  await has('cart', '10.1.0.1:1', '10.1.0.2:1')
  await hasEvent('cart', /SyncNameDenied/)
  await has('cart', '10.1.0.1:1', '10.1.0.2:1')

  start({ catalogSync: { allowedNames: ['shop/Legacy', 'shop/orders', 'shop/billing'] } })
  for (const name of ['legacy', 'orders', 'billing']) await isOutside(name, false)
})

test('a rejected address is reported, and holds up no other change of its Service', TIMEOUT, async (context) => {
  const { has, addCluster } = await startDatacenter(context)
  const { start, addService, setPods, hasEvent } = await addCluster()
  addService('orders', { name: 'orders' })
  setPods('orders', { '10.1.0.1': true, '10.1.0.2': true })
  start()
  await has('orders', POD, '10.1.0.2:8080 passing')
  // They need several transactions.
  const added = Array.from({ length: 30 }, (_, at) => `10.2.0.${at + 10}`)
  setPods('orders', { '0.0.0.0': true, '10.1.0.1': false, ...Object.fromEntries(added.map((each) => [each, true])) })
  await has('orders', '10.1.0.1:8080 critical', ...added.map((each) => `${each}:8080 passing`))
  await hasEvent('orders', /not fully synced: the servers reject 0\.0\.0\.0: Invalid service address/)
  setPods('orders', { '10.1.0.1': true })
  await has('orders', POD)
  await hasEvent('orders', /"type":"Normal"/)
})

test(
  'a rejected address leaves no instance unmarked when the mesh starts to use the name',
  TIMEOUT,
  async (context) => {
    const { has, instances, put, register, addCluster } = await startDatacenter(context)
    const { start, addService, setPods, hasEvent } = await addCluster()
    await register('orders')
    addService('orders', { name: 'orders' })
    start()
    await has('orders', POD, '10.9.0.1:1')
    setPods('orders', { '10.1.0.1': true, '0.0.0.0': true })
    await hasEvent('orders', /Invalid service address/)
    await put('config', { Kind: 'terminating-gateway', Name: 'egress', Services: [{ Name: 'orders' }] })
    await until(async () =>
      assert.deepEqual(
        (await instances('orders?tag=k8s')).map(({ Service }) => isOutsideMesh(Service)),
        [true],
      ),
    )
  },
)

test('a Service leaves its earlier name even if the servers reject its instances', TIMEOUT, async (context) => {
  const { has, addCluster } = await startDatacenter(context)
  const { put, start, addService, setPods, hasEvent } = await addCluster()
  addService('orders', { name: 'orders' })
  start()
  await has('orders', POD)
  setPods('orders', { '10.1.0.1': true, '0.0.0.0': true })
  await hasEvent('orders', /Invalid service address/)
  await has('orders', POD)
  put('/api/v1/services/orders', {
    metadata: { name: 'orders', namespace: 'shop' },
    spec: { ports: PORTS, ipFamilies: ['IPv4'] },
  })
  await has('orders')
  await has('orders-shop', POD)
})

test(
  "clusters share a node, and each removes only its own instances and those of Consul's sync",
  TIMEOUT,
  async (context) => {
    const { has, register, addCluster } = await startDatacenter(context)
    const [east, home] = [await addCluster(), await addCluster()]
    const byConsul = { Tags: ['k8s'], Meta: { 'external-source': 'kubernetes', 'external-k8s-ns': 'shop' } }
    await register('web-shop', { ...byConsul, Address: '10.1.0.1' }, 'k8s-sync')
    await register('old-shop', byConsul, 'k8s-sync')
    await register('manual', {}, 'k8s-sync')
    for (const cluster of [east, home]) cluster.addService('web')
    east.start({ cluster: 'east' })
    await has('web-shop', POD)
    await has('old-shop', '10.9.0.1:1')
    await east.hasOwnServices('consul', 'manual')
    home.start()
    await has('old-shop')
    await has('web-shop', POD, POD)
    await east.hasOwnServices('consul', 'manual', 'web-shop')
    const { runs } = home.start({ catalogSync: { toConsul: false } })
    await until(() => assert.ok(runs.has('the removal of synced Services')))
    await has('web-shop', POD)
    await has('manual', '10.9.0.1:1')
  },
)

test('ExternalName Services follow the catalog, and an incomplete list deletes nothing', TIMEOUT, async (context) => {
  const { has, put, register, setRules, addCluster } = await startDatacenter(context)
  const { kube, start, addService, setPods, hasOwnServices, ...cluster } = await addCluster()
  const addAlias = (name: string, labels: object) =>
    cluster.put(`${OWN_SERVICES}/${name}`, {
      metadata: { name, namespace: 'mesh', labels },
      spec: { type: 'ExternalName', externalName: `${name}.service.consul` },
    })
  const users = addAlias('mine', {})
  addAlias('old', { consul: 'true' })
  for (const name of ['DB', 'mine', 'old', 'bank_api', 'consul-ui', 'consul-edge']) await register(name)
  addService('web')
  const { errors } = start({ injection })
  await has('web-shop', POD)
  await hasOwnServices('consul', 'db', 'mine', 'old')
  assert.match(JSON.stringify(kube.objects.get(`${OWN_SERVICES}/db`)), /"externalName":"db.service.consul"/)

  await setRules(`${RULES} service "DB" { policy = "deny" }`)
  await until(() => assert.match(String(errors.get('service names for catalog sync')), /Permission denied/))
  addService('new')
  setPods('web', { '10.1.0.1': false })
  await has('web-shop', '10.1.0.1:8080 critical')
  await has('new-shop')
  await setRules(RULES)
  await has('new-shop', POD)
  assert.ok(!kube.requests.some((request) => request.startsWith('DELETE')))

  kube.setUnserved(['/apis/discovery.k8s.io'])
  const next = start()
  await put('catalog/deregister', { Node: 'vm' })
  await hasOwnServices('consul', 'mine')
  assert.equal(kube.objects.get(`${OWN_SERVICES}/mine`), users)
  assert.equal(next.writes, 0)
})

test('a release without sync reports no failure, and repeats only a request that can succeed later', async () => {
  const requestsInTwoRuns = async (manage: boolean, statusCode: number) => {
    let requests = 0
    const get = async () => {
      requests++
      throw clientError('API_STATUS', { statusCode, body: '', method: 'GET', path: '' })
    }
    const runs: (() => Promise<void>)[] = []
    const tasks = {
      settings: ControllerSettings.fromJson({ acls: { manage } }, '', { unknownKeys: 'skip' }),
      dependencies: { log: silentLogger },
      localAclReady: { promise: Promise.resolve() },
      servers: { as: () => ({ get }) },
      start: (_name: string, _everyMs: number, run: () => Promise<void>) => runs.push(run, run),
    }
    startCatalogSyncTasks(tasks as unknown as Parameters<typeof startCatalogSyncTasks>[0], undefined)
    for (const run of runs) await run()
    return requests
  }
  assert.equal(await requestsInTwoRuns(false, 500), 2)
  assert.equal(await requestsInTwoRuns(true, 403), 2)
  assert.equal(await requestsInTwoRuns(false, 403), 1)
})
