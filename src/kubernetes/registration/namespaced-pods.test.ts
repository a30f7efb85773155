/**
 * Tests the registrations and records of namespaced pods, and who may use which name.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MAX_SERVICES_PER_POD } from './pod-plan.ts'
import { type PodFields, TestCluster, testAccount, testPod, testService, testSlice } from './testing/cluster-fixture.ts'

const namespaced = (nameMigration = '') => new TestCluster({ qualifiedNames: true, nameMigration })
const HEADLESS = { clusterIP: 'None' }
const port = (number: number) => [{ port: number }]

test('each TCP port of a Service leads to its targetPort, by number or by name, with its protocol', () => {
  const ports = [
    { name: 'dns', port: 53, protocol: 'UDP' },
    { name: 'web', port: 80, targetPort: 'http', appProtocol: 'kubernetes.io/ws' },
    { name: 'rpc', port: 90, targetPort: 9090, appProtocol: 'kubernetes.io/h2c' },
    { name: 'tls', port: 443, appProtocol: 'https' },
  ]
  const spec = { clusterIPs: ['10.2.0.1', 'fd00::1'], sessionAffinity: 'ClientIP' }
  const cluster = namespaced().put(
    testService('shop/api', ports, spec),
    testPod('shop/api-1', { ports: { stats: 9, http: 8080 } }),
  )
  assert.deepEqual(cluster.sidecarTexts('shop/api-1'), ['shop_api:8080 web*/http=8080 rpc/http2=9090 tls=443 pod-9=9'])
  assert.deepEqual(cluster.records('shop/api'), [
    'shop_api 10.2.0.1,fd00::1 80>*/http 90>rpc/http2 443>tls SessionAffinity',
  ])
  assert.equal(cluster.sidecars('shop/api-1')[0]?.proxy.LocalServiceAddress, '10.1.0.1')

  // Kubernetes leaves out a pod that lacks a named targetPort, so the main port must not reach every instance.
  cluster.put(testPod('shop/api-2'))
  assert.deepEqual(cluster.sidecarTexts('shop/api-2'), ['shop_api:0 rpc/http2=9090 tls=443'])
  assert.match(cluster.records('shop/api').join(), / 80>web\*\/http /)

  cluster.deletePod('shop/api-1')
  cluster.deletePod('shop/api-2')
  assert.match(cluster.records('shop/api').join(), /^shop_api 10.2.0.1,fd00::1 80>\*\/http 90>rpc/)
})

test('a pod follows the Services that select it, and is client-only without one', () => {
  const owner = { kind: 'ReplicaSet', name: 'shop-5d8f' }
  const labels = { color: 'green', 'pod-template-hash': '5d8f' }
  const cluster = namespaced().put(testPod('a/shop-1', { owner, labels }), testService('a/shop-preview'))
  cluster.put(testService('a/shop', undefined, { selector: { color: 'blue' } }))
  assert.deepEqual(cluster.sidecarTexts('a/shop-1'), ['a_shop-preview:8080'])
  cluster.put(testService('a/shop', undefined, { selector: { color: 'green' } }))
  assert.deepEqual(cluster.sidecarTexts('a/shop-1'), ['a_shop:8080', 'a_shop-preview:8080'])
  const [primary, additional] = cluster.sidecars('a/shop-1')
  assert.deepEqual(primary?.proxy.Config['additional_proxy_ids'], [additional?.Service.ID])
  assert.equal(additional?.proxy.Upstreams, undefined)

  cluster.put(testPod('a/shop-1', { owner, labels, annotations: { 'kubernetes-service': 'shop-preview' } }))
  assert.deepEqual(cluster.sidecarTexts('a/shop-1'), ['a_shop-preview:8080'])
  cluster.put(testService('a/shop-preview', undefined, {}, { 'service-ignore': 'true' }))
  assert.deepEqual(cluster.sidecarTexts('a/shop-1'), ['a_shop-client:0'])
  assert.deepEqual(cluster.records('a/shop-preview'), [])
  cluster.deleteService('a/shop')
  assert.deepEqual(cluster.sidecarTexts('a/shop-1'), ['a_shop:0'])
})

test("a client-only pod is named after its ServiceAccount or its CronJob, and gets no Service's traffic", () => {
  const cluster = namespaced().put(
    testService('a/db'),
    testPod('a/job-1', { owner: { kind: 'Job', name: 'nightly.report-29345678' } }),
    testPod('a/job-2', { spec: { serviceAccountName: 'db' } }),
  )
  assert.deepEqual(cluster.sidecarTexts('a/job-1'), ['a_nightly-report:0'])
  assert.deepEqual(cluster.sidecarTexts('a/job-2'), ['a_db:0 critical'])
})

test('a headless Service has the host names of its pods, and the pod ports that no other Service targets', () => {
  const spec = { hostname: 'etcd-0', subdomain: 'etcd-peers' }
  const annotations = { 'service-meta-k8s-hostname': 'etcd-1', 'transparent-proxy-exclude-inbound-ports': '9100' }
  const cluster = namespaced().put(
    testService('a/etcd-peers', [], { ...HEADLESS, publishNotReadyAddresses: true }),
    testService('a/etcd-v3', port(2379)),
    testPod('a/etcd-0', {
      spec,
      annotations,
      isReady: false,
      ports: { client: 2379, peer: 2380, gossip: 7946, stats: 9100 },
    }),
  )
  assert.deepEqual(cluster.sidecarTexts('a/etcd-0'), [
    'a_etcd-v3:2379 critical',
    'a_etcd-peers:2380 2380*=2380 7946=7946',
  ])
  assert.deepEqual(
    cluster
      .sidecars('a/etcd-0')
      .map(({ Service }) => JSON.stringify(Service['Proxy']).includes('"headless_service":true')),
    [false, true],
  )
  assert.deepEqual(cluster.records('a/etcd-peers'), ['a_etcd-peers - 2380>* 7946>7946 DialedDirectly etcd-0'])
  assert.deepEqual(cluster.records('a/etcd-v3'), ['a_etcd-v3 10.2.0.1 2379>* DialedDirectly etcd-0'])
  assert.deepEqual(
    cluster.sidecars('a/etcd-0').map(({ Service }) => Service.Meta['k8s-hostname']),
    ['etcd-0', 'etcd-0'],
  )
})

test('a Service without a selector leads to the injected pods that its EndpointSlices list', () => {
  const cluster = namespaced().put(
    testService('a/leader', port(5432), { selector: {} }),
    testSlice('a/leader', ['192.0.2.1'], 6432),
    testPod('a/pg-0'),
    testPod('a/pg-1', { podIP: '10.1.0.2' }),
    testPod('b/pg-0'),
    testService('a/pg', port(5432)),
  )
  assert.deepEqual(cluster.records('a/leader'), [])
  cluster.put(testSlice('a/leader', ['10.1.0.1'], 6432))
  assert.deepEqual(cluster.sidecarTexts('a/pg-0'), ['a_pg:5432', 'a_leader:6432'])
  assert.deepEqual(cluster.sidecarTexts('b/pg-0'), ['b_pg-0:0'])
  assert.deepEqual(cluster.records('a/leader'), ['a_leader 10.2.0.1 5432>*'])
  cluster.put(testSlice('a/leader', ['10.1.0.2'], 6432))
  assert.deepEqual(
    ['a/pg-0', 'a/pg-1'].map((pod) => cluster.sidecars(pod).length),
    [1, 2],
  )
})

test('the ClusterIP joins the mesh once an injected pod is ready', () => {
  const cluster = namespaced().put(
    testService('a/db'),
    testSlice('a/db', ['10.1.0.9']),
    testPod('a/db-1', { isReady: false }),
  )
  assert.deepEqual(cluster.records('a/db'), ['a_db - 80>*'])
  cluster.put(testPod('a/db-1'), testSlice('a/db', ['10.1.0.1']))
  assert.deepEqual(cluster.records('a/db'), ['a_db 10.2.0.1 80>*'])
  // The EndpointSlice lags behind the pod.
  cluster.put(testPod('a/db-1', { isReady: false }))
  assert.deepEqual(cluster.records('a/db'), ['a_db 10.2.0.1 80>*'])
})

test('annotations name services and ports as in Consul, and upstreams default to the namespace of the pod', () => {
  const annotations = {
    'connect-service': 'web,admin',
    'connect-service-port': '8081,9091',
    'connect-service-upstreams': 'db:1,db.b:2',
  }
  const cluster = namespaced().put(
    testService('a/web', port(80)),
    testPod('a/web-1', { annotations: { ...annotations, 'transparent-proxy-status': '' } }),
  )
  assert.deepEqual(cluster.sidecarTexts('a/web-1'), ['a_web:8081', 'a_admin:9091'])
  const { LocalServiceAddress, Config, Upstreams } = cluster.sidecars('a/web-1')[0]?.proxy ?? {}
  assert.deepEqual([LocalServiceAddress, Config?.['local_fallback_address']], ['127.0.0.1', '10.1.0.1'])
  assert.deepEqual(
    Upstreams?.map(({ DestinationName }) => DestinationName),
    ['a_db', 'b_db'],
  )
})

test('a pod cannot take a name of another namespace, a reserved name, or a Service that does not select it', () => {
  const rights = {
    allows: () => true,
    allowsPodLogin: ({ metadata }: ReturnType<typeof testAccount>) => metadata.name !== 'guest',
  }
  const flatNamesOf = (uid: string) => (uid === 'uid-a-old' ? ['pay'] : [])
  const cluster = new TestCluster({ qualifiedNames: true }, { rights, flatNamesOf }).put(testService('a/pay'))
  cluster.model.onAccount(testAccount('default/forged', 'bank_pay'), undefined)
  const as = (name: string) => ({ annotations: { 'connect-service': name } })
  const on = (serviceAccountName: string) => ({ spec: { serviceAccountName } })
  const cases: readonly (readonly [string, PodFields, RegExp])[] = [
    ['default/p1', as('bank_pay'), /"bank_pay" is not a valid service name/],
    ['default/p2', on('forged'), /"bank_pay" is not a valid service name/],
    ['default/p3', as('*'), /"\*" is not a valid service name/],
    ['default/p4', as('Mesh-Gateway'), /reserved for the servers or a gateway/],
    ['default/p5', { ...as('bank_pay'), isFlat: true }, /"bank_pay" belongs to another namespace/],
    ['a/p6', { ...as('pay'), isFlat: true }, /"pay" belongs to another namespace/],
    ['a/p7', as('PAY'), /the Service "pay" does not select the pod/],
    ['a/p8', on('guest'), /ServiceAccount "guest" is not allowed to log in/],
    ['a/p9', as('pay-sidecar-proxy'), /reserved for sidecars/],
    ['a/old', { ...as('billing'), isFlat: true }, /"billing" belongs to another namespace/],
  ]
  for (const [key, fields, problem] of cases) {
    assert.match(cluster.put(testPod(key, fields)).problem(key), problem)
    assert.deepEqual(cluster.sidecars(key), [])
  }
  // A flat pod that was running when the setting was switched on keeps its name and its ClusterIP.
  cluster.put(testPod('a/old', { isFlat: true, labels: { app: 'pay' } }), testPod('a/pay-1', { isReady: false }))
  assert.deepEqual(cluster.records('a/pay'), ['a_pay - 80>*', 'pay 10.2.0.1 80>*'])
  assert.deepEqual(cluster.put(testPod('a/pay-1')).records('a/pay'), ['a_pay 10.2.0.1 80>*'])
})

test('without the setting, the annotation of a namespaced pod grants nothing', () => {
  assert.deepEqual(new TestCluster().put(testService('a/web'), testPod('a/web-1')).sidecarTexts('a/web-1'), [
    'web:8080',
  ])
})

test('a Service with a reserved name or beyond a limit is reported, and the pod keeps its other Services', () => {
  const cluster = namespaced().put(testPod('default/web-1'), testService('default/web'))
  cluster.put(testService('default/consul', undefined, { selector: { app: 'web' } }))
  assert.deepEqual([cluster.sidecarTexts('default/web-1'), cluster.records('default/consul')], [['web:8080'], []])
  assert.match(cluster.problem('default/web-1'), /\(consul\), because the name is reserved$/)
  cluster.deleteService('default/consul')
  for (let count = 0; count < MAX_SERVICES_PER_POD; count++) cluster.put(testService(`default/web-${100 + count}`))
  assert.equal(cluster.sidecars('default/web-1').length, MAX_SERVICES_PER_POD)
  assert.match(cluster.problem('default/web-1'), /\(web-115\), because a pod can belong to at most 16 Services$/)
  cluster.put(
    testService(
      'default/web',
      Array.from({ length: 40 }, (_, at) => ({ name: `p${at}`, port: 1 + at })),
    ),
  )
  assert.equal(cluster.sidecars('default/web-1')[0]?.proxy.LocalServicePorts?.length, 31)
  assert.match(cluster.problem('default/web'), /only its first 31 TCP ports/)
})

test('during a migration a restarted pod has both names, and the step decides which one callers use', () => {
  const objects = [testService('a/api'), testPod('a/api-new'), testService('default/web'), testPod('default/web-1')]
  const prepare = namespaced('prepare').put(...objects, testPod('a/api-old', { isFlat: true }))
  assert.deepEqual(prepare.sidecarTexts('a/api-old'), ['api:8080'])
  assert.deepEqual(prepare.sidecarTexts('a/api-new'), ['api:8080', 'a_api:8080'])
  assert.deepEqual(prepare.records('a/api'), ['a_api - 80>*', 'api 10.2.0.1 80>*'])
  const switched = namespaced('switch').put(...objects)
  assert.deepEqual(switched.sidecarTexts('a/api-new'), ['a_api:8080', 'api:8080'])
  assert.deepEqual(switched.records('a/api'), ['a_api 10.2.0.1 80>*'])
  for (const cluster of [prepare, switched]) assert.deepEqual(cluster.sidecarTexts('default/web-1'), ['web:8080'])

  // The flat name `web` of another namespace is also the qualified name of `default/web`.
  switched.put(testService('b/web'), testPod('b/web-1'))
  assert.deepEqual(switched.sidecarTexts('default/web-1'), ['web:8080 ns-default*=8080'])
  assert.deepEqual(switched.records('default/web'), ['web 10.2.0.1 80>ns-default*'])

  const rights = { allows: () => false, allowsPodLogin: () => true }
  const unauthorized = new TestCluster({ qualifiedNames: true, nameMigration: 'prepare' }, { rights }).put(...objects)
  assert.deepEqual(unauthorized.sidecarTexts('a/api-new'), ['a_api:8080'])
  assert.deepEqual(unauthorized.records('a/api'), ['a_api 10.2.0.1 80>*'])
})
