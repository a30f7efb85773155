/**
 * Tests syncing pods to a real server's catalog while pods, Services and the catalog change.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ManualClock, silentLogger, systemClock, systemRandom } from '#base'
import { HttpClient, nonNullList, serviceHealthResource } from '#client'
import { createCertificateAuthority, KubernetesService } from '#codec'
import { eventually } from '../../../test/support/eventually.ts'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { testServers } from '../../../test/support/servers.ts'
import { KubeApi, type KubeObject } from '../api/kube-api.ts'
import { serviceAccountBindingRule } from '../controller/acl/acl-objects.ts'
import { buildPodRegistrationSettings } from '../controller/pod-release.ts'
import { ControllerSettings } from '../controller/settings.ts'
import { INJECTED_METADATA_KEYS } from '../injection/annotations.ts'
import { INIT_CONTAINER_NAME } from '../injection/injected-pod.ts'
import { InjectionSettings } from '../injection/injection-settings.ts'
import { ACK_TIMEOUT_MS, CALLER_CATCH_UP_MS } from './endpoint-handover.ts'
import { NodeLocalityCache } from './node-localities.ts'
import { CATALOG_RESYNC_MS, PodRegistrationReconciler } from './pod-registrations.ts'
import { recordText, testPod, testService } from './testing/cluster-fixture.ts'

const RECORDS = { path: '/v1/internal/kubernetes-services', kind: nonNullList(KubernetesService) }
const PREFIX = 'consul.hashicorp.com/'
const limit = { timeout: 60_000 }

interface NodeServices {
  readonly Services: readonly {
    readonly ID: string
    readonly Service: string
    readonly Meta: Readonly<Record<string, string>>
  }[]
}

const MANAGEMENT = '11111111-2222-3333-4444-555555555555'
const ACL = { acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } } }
const RELEASE = ControllerSettings.fromJson(
  {
    ...{ name: 'consul', namespace: 'consul', datacenter: 'dc1' },
    gateways: [{ kind: 'ingress-gateway', name: 'edge', ports: [80] }],
    acls: { bindingRuleSelector: 'serviceaccount.name!=default and serviceaccount.namespace!=guests' },
  },
  '',
  { unknownKeys: 'refuse' },
)

interface PodExtras {
  /** The annotation `connect-service`. */
  readonly services?: string
  readonly upstreams?: string
  /** The servers that the pod was injected for. */
  readonly servers?: string
}

/** Creates a fake cluster and a controller that syncs its pods to a server's catalog. */
async function cluster(
  context: TestContext,
  { hasAcl = false, qualifiedNames = false, acls = RELEASE.acls, zoneAwareRouting = false } = {},
) {
  const kube = await KubeServer.start(context)
  const server = await (await testServers(context, { bootstrap_expect: 1, ...(hasAcl ? ACL : {}) })).start('s1')
  const client = new HttpClient({ address: server.client.address, ...(hasAcl ? { token: MANAGEMENT } : {}) })
  const api = new KubeApi(kube.optionsOf('controller'))
  const ending = new AbortController()
  context.after(() => {
    ending.abort(new Error('the test has ended'))
    api.close()
    client.close()
  })
  const clock = new ManualClock(0, systemClock.wallMs())
  const dependencies = { api, clock, random: systemRandom, log: silentLogger, signal: ending.signal }
  const start = () =>
    new PodRegistrationReconciler(
      InjectionSettings.of({
        enabled: true,
        allowNamespaces: ['*'],
        denyNamespaces: ['outside'],
        qualifiedNames,
        zoneAwareRouting,
      }),
      dependencies,
      () => {},
      buildPodRegistrationSettings({ ...RELEASE, acls: { ...acls, manage: hasAcl } }, () => client),
      zoneAwareRouting ? new NodeLocalityCache(dependencies) : undefined,
    )
  let pods = start()
  await eventually('the server is ready', () => pods.reconcile(client))
  return {
    client,
    clock,
    restart() {
      pods = start()
    },
    put: (plural: string, object: KubeObject) => kube.put(`/api/v1/${plural}/${object.metadata.uid}`, object),
    removeObject: (plural: string, object: KubeObject) => kube.delete(`/api/v1/${plural}/${object.metadata.uid}`),
    expectRecords: (...records: readonly string[]) =>
      eventually('the servers have the records', async () => {
        await pods.reconcile(client)
        assert.deepEqual((await client.get(RECORDS)).map(recordText), records)
      }),
    keep: () => pods.reconcile(client),
    namespacesOf: (service: string) => [...(pods.namespaces?.get(service) ?? [])],
    removeAccount: (namespace: string, name: string) => kube.delete(`/api/v1/serviceaccounts/${namespace}.${name}`),
    pod(namespace: string, name: string, account = name, podIP = '10.1.0.1', extras: PodExtras = {}) {
      const { services = '', upstreams = '', servers = 'consul-server.consul.svc' } = extras
      const ports = services.split(',').map((_, index) => 8080 + index)
      const named = { [`${PREFIX}connect-service`]: services, [INJECTED_METADATA_KEYS.servicePort]: ports.join() }
      const initContainers = [{ name: INIT_CONTAINER_NAME, command: ['hanse', `-http-addr=https://${servers}:8501`] }]
      kube.put(`/api/v1/pods/${namespace}.${name}`, {
        metadata: {
          ...{ name, namespace, labels: { app: account, [INJECTED_METADATA_KEYS.status]: 'injected' } },
          annotations: {
            [INJECTED_METADATA_KEYS.status]: 'injected',
            [`${PREFIX}connect-service-upstreams`]: upstreams,
            ...named,
          },
        },
        spec: { nodeName: 'n1', serviceAccountName: account, initContainers, containers: [{ name: 'main' }] },
        status: { podIP, hostIP: '10.0.0.1', conditions: [{ type: 'Ready', status: 'True' }] },
      } as never)
    },
    account(namespace: string, name: string, serviceName = '') {
      const metadata = { name, namespace, annotations: { [`${PREFIX}service-name`]: serviceName } }
      kube.put(`/api/v1/serviceaccounts/${namespace}.${name}`, { metadata })
    },
    /** Waits until the Event of a pod matches, as "type message". */
    async expectEvent(namespace: string, name: string, pattern: RegExp): Promise<void> {
      await eventually('the pod has the Event', async () => {
        await pods.reconcile(client)
        const [, event] = [...kube.objects].find(([path]) => path.includes(`/${namespace}/events/${name}.`)) ?? []
        const { type, message } = (event ?? {}) as { readonly type?: string; readonly message?: string }
        assert.match(`${type} ${message}`, pattern)
      })
    },
    remove: (namespace: string, name: string) => kube.delete(`/api/v1/pods/${namespace}.${name}`),
    service(namespace: string, name: string, app: string) {
      const spec = { selector: { app }, clusterIP: '10.2.0.1', ports: [{ port: 80 }] }
      kube.put(`/api/v1/services/${namespace}.${name}`, { metadata: { name, namespace }, spec } as never)
    },
    /** Waits until the catalog has exactly these instances, each given as ID, service and namespace. */
    async expect(...programs: readonly string[]): Promise<void> {
      await eventually('the catalog has the instances', async () => {
        await pods.reconcile(client).catch((error) => assert.equal(error.code, 'POD_REFUSED'))
        const answer = await client.expect('GET', '/v1/catalog/node-services/n1-virtual')
        const { Services } = JSON.parse(String(answer.body)) as NodeServices
        const found = Services.filter(({ ID }) => !ID.endsWith('-sidecar-proxy'))
        assert.deepEqual(
          found.map(({ ID, Service, Meta }) => `${ID} ${Service} ${Meta['k8s-namespace']}`).sort(),
          programs,
        )
      })
    },
  }
}

test(
  'same-named pods from two namespaces on one node are both registered, and keep their IDs',
  limit,
  async (context) => {
    const { pod, remove, expect } = await cluster(context)
    pod('dev', 'db-0', 'db')
    await expect('db-0-db db dev')
    pod('test', 'db-0', 'db')
    pod('test', 'web')
    const others = ['db-0.test.db db test', 'web-web web test']
    await expect('db-0-db db dev', ...others)
    remove('dev', 'db-0')
    await expect(...others)
    pod('dev', 'db-0', 'db')
    await expect('db-0-db db dev', ...others)
  },
)

test('a pod keeps its ID when its Service is created later, also for a new controller', limit, async (context) => {
  const { pod, service, clock, expect } = await cluster(context)
  pod('shop', 'api-1', 'default')
  await expect('api-1-main main shop')
  clock.advance(CATALOG_RESYNC_MS)
  service('shop', 'api', 'default')
  await expect('api-1-main api shop')
})

test('a pod that the servers reject does not block registering or deregistering other pods', limit, async (context) => {
  const { pod, remove, keep, expect } = await cluster(context)
  pod('shop', 'old')
  await expect('old-old old shop')
  // Envoy cannot listen on one port for two upstreams. There are more bad pods than concurrent writes.
  for (let count = 0; count < 20; count++) pod('shop', `bad-${count}`, 'bad', '10.1.0.1', { upstreams: 'a:1,b:1' })
  pod('shop', 'new')
  remove('shop', 'old')
  await expect('new-new new shop')
  await assert.rejects(keep(), { code: 'POD_REFUSED' })
})

test('a service without pods stays with the namespace that has its Service', limit, async (context) => {
  const { pod, service, remove, expect, namespacesOf } = await cluster(context)
  service('shop', 'web', 'web')
  pod('shop', 'web')
  pod('shop', 'job')
  await expect('job-job job shop', 'web-web web shop')
  remove('shop', 'web')
  remove('shop', 'job')
  pod('shop', 'other')
  await expect('other-other other shop')
  assert.deepEqual([namespacesOf('web'), namespacesOf('job')], [['shop'], []])
})

test('registrations that the servers lost are restored by the next resync', limit, async (context) => {
  const { pod, client, clock, expect } = await cluster(context)
  pod('shop', 'web')
  await expect('web-web web shop')
  await client.expect('PUT', '/v1/catalog/deregister', { body: { Node: 'n1-virtual' } })
  clock.advance(CATALOG_RESYNC_MS)
  await expect('web-web web shop')
})

test('a node whose pods are gone leaves the catalog, and one with a gateway stays', limit, async (context) => {
  const { pod, remove, client, clock, keep, expect } = await cluster(context)
  const gateway = { Node: 'n2-virtual', Address: '10.0.0.2', NodeMeta: { 'synthetic-node': 'true' } }
  await client.expect('PUT', '/v1/catalog/register', { body: { ...gateway, Service: { Service: 'mesh-gateway' } } })
  pod('shop', 'web')
  await expect('web-web web shop')
  remove('shop', 'web')
  await expect()
  const nodes = async () => {
    clock.advance(CATALOG_RESYNC_MS)
    await keep()
    const { body } = await client.expect('GET', '/v1/catalog/nodes')
    return (JSON.parse(String(body)) as { Node: string }[]).map(({ Node }) => Node).sort()
  }
  assert.deepEqual(await nodes(), ['n1-virtual', 'n2-virtual', 's1'])
  assert.deepEqual(await nodes(), ['n2-virtual', 's1'])
})

test(
  'a pod is not registered from a denied namespace, for another release, or under a reserved name',
  limit,
  async (context) => {
    const { pod, service, client, expect, expectEvent } = await cluster(context)
    service('outside', 'worker', 'none')
    pod('outside', 'spy', 'payments')
    pod('shop', 'other', 'other', '10.1.0.1', { servers: 'second-server.consul.svc' })
    const reserved = ['consul', 'Mesh-Gateway', 'edge', 'worker-sidecar-proxy']
    for (const [index, services] of reserved.entries()) pod('shop', `bad-${index}`, 'bad', '10.1.0.1', { services })
    pod('shop', 'worker')
    await expect('worker-worker worker shop')
    await expectEvent('outside', 'spy', /^Warning .*namespace "outside" is excluded from the mesh/)
    for (const index of reserved.keys()) await expectEvent('shop', `bad-${index}`, /^Warning .* reserved for /)
    // The Service in the denied namespace does not make the pod client-only.
    const [worker] = await client.get(serviceHealthResource('worker'))
    assert.deepEqual(
      worker?.Checks?.map(({ Status }) => Status),
      ['passing'],
    )
  },
)

test('a pod never gets the instance ID of a sidecar, a gateway or any other instance', limit, async (context) => {
  const { pod, client, clock, expect } = await cluster(context)
  const node = { Node: 'n1-virtual', Address: '10.0.0.1', NodeMeta: { 'synthetic-node': 'true' } }
  const Service = { ID: 'old-db', Service: 'legacy', Meta: { 'k8s-namespace': 'none' } }
  await client.expect('PUT', '/v1/catalog/register', { body: { ...node, Service } })
  clock.advance(CATALOG_RESYNC_MS)
  pod('bank', 'pay-0', 'pay')
  await expect('old-db legacy none', 'pay-0-pay pay bank')
  pod('blog', 'pay-0-pay-sidecar', 'proxy')
  pod('blog', 'old', 'db')
  pod('blog', 'consul-mesh-gateway-5d8f', 'x7k2p')
  await expect(
    'consul-mesh-gateway-5d8f.blog.x7k2p x7k2p blog',
    'old-db legacy none',
    'old.blog.db db blog',
    'pay-0-pay pay bank',
    'pay-0-pay-sidecar.blog.proxy proxy blog',
  )
})

test('with ACLs a pod is registered only as a service that its login may write', limit, async (context) => {
  const { pod, account, removeAccount, client, clock, expect, expectEvent } = await cluster(context, { hasAcl: true })
  const as = (namespace: string, name: string, of: string, services: string) =>
    pod(namespace, name, of, '10.1.0.1', { services })
  account('shop', 'renamed', 'cart')
  account('bank', 'admin')
  as('shop', 'a', 'web', 'web')
  as('shop', 'b', 'renamed', 'cart')
  as('shop', 'c', 'web', 'payments')
  as('shop', 'd', 'default', 'default')
  as('guests', 'e', 'web', 'web')
  as('shop', 'f', 'web', 'web,admin')
  const allowed = ['a-web web shop', 'b-cart cart shop']
  await expectEvent('shop', 'c', /^Warning .*ServiceAccount "web" has no write permission for the service "payments"/)
  await expectEvent('shop', 'f', /^Warning .*no ServiceAccount of its namespace has .* "admin"/)
  await expect(...allowed)

  // A running pod outlives its ServiceAccount.
  removeAccount('shop', 'renamed')
  account('shop', 'admin')
  const further = ['f-admin admin shop', 'f-web web shop']
  await expect(...allowed, ...further)
  await expectEvent('shop', 'f', /^Normal /)

  // An operator's own binding rule counts too.
  const put = (path: string, body: object) => client.expect('PUT', `/v1/acl/${path}`, { body })
  const { AuthMethod } = serviceAccountBindingRule(RELEASE)
  const CACert = createCertificateAuthority({}, { clock: systemClock }).certPem
  const Config = { Host: 'https://127.0.0.1:1', CACert, ServiceAccountJWT: 'e30.e30.x' }
  await put('auth-method', { Name: AuthMethod, Type: 'kubernetes', Config })
  await put('policy', { Name: 'pay', Rules: 'service_prefix "pay" { policy = "write" }' })
  await put('role', { Name: 'pay', Policies: [{ Name: 'pay' }] })
  await put('binding-rule', { AuthMethod, Selector: 'serviceaccount.name==web', BindType: 'role', BindName: 'pay' })
  clock.advance(CATALOG_RESYNC_MS)
  await expect(...allowed, 'c-payments payments shop', ...further)
})

test(
  'a namespaced pod keeps the ID of its Envoy while its Services change and the controller restarts',
  limit,
  async (context) => {
    const { put, removeObject, restart, client, clock, expect, expectRecords, expectEvent } = await cluster(context, {
      qualifiedNames: true,
      hasAcl: true,
      acls: { ...RELEASE.acls, bindingRuleSelector: 'serviceaccount.namespace!=guests' },
    })
    const ports = [
      { name: 'web', port: 80, appProtocol: 'http' },
      { name: 'rpc', port: 90 },
    ]
    const [preview, shop] = [testService('a/shop-preview'), testService('a/shop', ports, { clusterIP: '10.2.0.2' })]
    put('services', preview)
    await expectRecords('a_shop-preview 10.2.0.1 80>*')
    put('pods', testPod('a/shop-1', { owner: { kind: 'StatefulSet', name: 'shop' } }))
    await expect('shop-1-shop-preview a_shop-preview a')
    put('services', shop)
    const both = ['shop-1-shop-preview a_shop a', 'shop-1.a.shop-preview a_shop-preview a']
    await expect(...both)
    // No Envoy acknowledges the new Service.
    const [waiting] = await client.get(serviceHealthResource('a_shop-sidecar-proxy'))
    assert.match(waiting?.Checks?.[0]?.Output ?? '', /is waiting for its sidecar/)
    await expectRecords('a_shop - 80>*/http 90>rpc', 'a_shop-preview 10.2.0.1 80>*')
    clock.advance(ACK_TIMEOUT_MS)
    await expect(...both)
    const [sidecar] = await client.get(serviceHealthResource('a_shop-sidecar-proxy'))
    assert.deepEqual(sidecar?.Service?.Proxy.Config?.['additional_proxy_ids'], ['shop-1.a.shop-preview-sidecar-proxy'])
    assert.ok(sidecar?.Service?.TaggedAddresses?.['consul-virtual'])
    assert.deepEqual(
      sidecar?.Checks?.map(({ Status, ServiceName }) => [Status, ServiceName]),
      [['passing', 'a_shop-sidecar-proxy']],
    )

    restart()
    await expect(...both)
    removeObject('services', preview)
    await expect('shop-1-shop-preview a_shop a')
    const record = 'a_shop 10.2.0.2 80>*/http 90>rpc'
    await expectRecords(record)
    await client.expect('PUT', RECORDS.path, { body: { Delete: ['a/shop'] } })
    clock.advance(CATALOG_RESYNC_MS)
    await expectRecords(record)

    put('pods', testPod('guests/web-1'))
    await expectEvent('guests', 'web-1', /^Warning .*ServiceAccount "default" is not allowed to log in/)
  },
)

for (const zoneAwareRouting of [true, false]) {
  test(`localities and trafficDistribution follow the cluster: ${zoneAwareRouting}`, limit, async (context) => {
    const { put, keep, client } = await cluster(context, { qualifiedNames: true, zoneAwareRouting })
    put('pods', testPod('shop/api-1'))
    put('services', testService('shop/api', undefined, { trafficDistribution: 'PreferSameZone' }))
    for (const Zone of ['a', 'b']) {
      const labels = { 'topology.kubernetes.io/region': 'eu', 'topology.kubernetes.io/zone': Zone }
      put('nodes', { metadata: { name: 'n1', uid: 'n1', labels } })
      await eventually('the servers have them', async () => {
        await keep()
        const [sidecar] = await client.get(serviceHealthResource('shop_api-sidecar-proxy'))
        const [record] = await client.get(RECORDS)
        const expected = zoneAwareRouting ? [{ Region: 'eu', Zone }, 'PreferSameZone'] : [null, '']
        assert.deepEqual([sidecar?.Service?.Locality, record?.TrafficDistribution], expected)
      })
    }
  })
}

test('a new leader makes before it breaks, however far a selector switch has come', limit, async (context) => {
  const { put, restart, keep, client, clock } = await cluster(context, { qualifiedNames: true })
  async function run(): Promise<string> {
    await keep()
    const found = await client.get(serviceHealthResource('a_api-sidecar-proxy'))
    return found
      .map(({ Service, Checks }) => `${Service?.Meta?.['pod-name']} ${Checks?.[0]?.Status}`)
      .sort()
      .join()
  }
  put('pods', testPod('a/blue'))
  put('pods', testPod('a/green', { podIP: '10.1.0.2' }))
  put('services', testService('a/api', undefined, { selector: { app: 'blue' } }))
  restart()
  assert.equal(await run(), 'blue passing')
  put('services', testService('a/api', undefined, { selector: { app: 'green' } }))
  restart()
  assert.equal(await run(), 'blue passing,green critical')
  restart()
  assert.equal(await run(), 'blue passing,green passing')
  assert.equal(await run(), 'blue critical,green passing')
  clock.advance(CALLER_CATCH_UP_MS)
  assert.equal(await run(), 'green passing')

  put('pods', testPod('a/job', { podIP: '10.1.0.3', spec: { serviceAccountName: 'api' } }))
  for (const leader of ['first', 'second']) {
    restart()
    assert.equal(await run(), 'green passing,job critical', leader)
  }
})

test(
  'a new leader that cannot read the records registers no pod, because they name the main ports',
  limit,
  async (context) => {
    const { put, restart, keep, client } = await cluster(context, { qualifiedNames: true })
    const count = async () => (await client.get(serviceHealthResource('a_api'))).length
    put('services', testService('a/api'))
    put('pods', testPod('a/api-1'))
    const get = client.get.bind(client)
    const fault = context.mock.method(client, 'get', (...request: Parameters<typeof get>) =>
      request[0].path === RECORDS.path ? Promise.reject(new Error('unreadable records')) : get(...request),
    )
    restart()
    await assert.rejects(keep(), /unreadable records/)
    assert.equal(await count(), 0)
    fault.mock.restore()
    await keep()
    assert.equal(await count(), 1)
  },
)

for (const hasUid of [true, false]) {
  const title = `a pod that Consul registered ${hasUid ? 'with' : 'without'} its UID keeps that registration until it ends`
  test(title, limit, async (context) => {
    const { client, put, removeObject, restart, keep, expect } = await cluster(context)
    const register = (name: string, Address: string, ID = `${name}-consul`, extra = {}) => {
      const Meta = { 'managed-by': 'consul-k8s-endpoints-controller', 'k8s-namespace': 'shop', 'pod-name': name }
      const uid = hasUid ? { 'pod-uid': `uid-shop-${name}${Address === '10.1.0.1' ? '' : '-old'}` } : {}
      const Service = { ID, Service: 'api', Address, Port: 1234, Meta: { ...Meta, ...uid, ...extra } }
      const Check = { CheckID: ID, Name: 'Readiness', Status: 'passing', ServiceID: ID }
      const body = { Node: 'n1-virtual', Address: '10.0.0.1', NodeMeta: { 'synthetic-node': 'true' }, Service, Check }
      return client.expect('PUT', '/v1/catalog/register', { body })
    }
    const expectStatus = (status: string, run = keep) =>
      eventually(`the check is ${status}`, async () => {
        await run()
        const found = (await client.get(serviceHealthResource('api'))).find(({ Service }) => Service?.Port === 1234)
        assert.deepEqual(
          found?.Checks?.map((check) => check?.Status),
          [status],
        )
      })
    const pod = testPod('shop/api-1', { isFlat: true })
    put('pods', pod)
    put('pods', testPod('shop/api-2', { isFlat: true }))
    put('services', testService('shop/api'))
    await register('api-1', '10.1.0.1')
    // An earlier pod of the same name, and a pod that was deleted after the snapshot.
    await register('api-2', '10.1.0.2')
    await register('api-3', '10.1.0.3')
    restart()
    await expect('api-1-consul api shop', 'api-2-api api shop')
    await expectStatus('passing')
    put('pods', testPod('shop/api-1', { isFlat: true, isReady: false }))
    await expectStatus('critical')
    // Any service can register an instance that names the pod. Neither its hash nor its checks affect the pod's own.
    await register('api-1', '10.1.0.1', 'forged', { 'hanse-content': 'x' })
    await register('api-1', '10.1.0.1', 'fleeting')
    restart()
    await expect('api-1-consul api shop', 'api-2-api api shop', 'fleeting api shop')
    await client.expect('PUT', '/v1/catalog/deregister', { body: { Node: 'n1-virtual', ServiceID: 'fleeting' } })
    put('pods', pod)
    await expectStatus('passing', () => keep().catch(() => {}))
    restart()
    await expectStatus('passing')
    removeObject('pods', pod)
    await expect('api-2-api api shop')
  })
}
