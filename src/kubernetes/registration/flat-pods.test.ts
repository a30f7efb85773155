/**
 * Tests the registrations and records of flat pods: what worked before keeps working, and a ClusterIP leads only to
 * its own pods and ports.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type PodFields, TestCluster, testPod, testService, testSlice } from './testing/cluster-fixture.ts'

const flatPod = (key: string, fields: PodFields = {}) =>
  testPod(key, { isFlat: true, ports: { http: 8080 }, ...fields })

test('a pod keeps its default port, and a port of the Service with another target gets a name', () => {
  const outcome = (ports: Parameters<typeof testService>[1], fields: PodFields) => {
    const cluster = new TestCluster().put(testService('a/api', ports), flatPod('a/api-1', fields))
    return [...cluster.sidecarTexts('a/api-1'), ...cluster.records('a/api')]
  }
  const plain = ['api:8080', 'api 10.2.0.1 80>*']
  assert.deepEqual(outcome([{ port: 80, targetPort: 'http', appProtocol: 'http' }], {}), plain)
  assert.deepEqual(outcome([{ port: 80, targetPort: 8080 }], { ports: {} }), plain)
  assert.deepEqual(
    outcome(
      [
        { port: 80, targetPort: 8080 },
        { port: 443, targetPort: 8080 },
      ],
      {},
    ),
    ['api:8080', 'api 10.2.0.1 80>* AnyPort'],
  )
  // Consul ignores targetPort, so manifests written for it may have a wrong one.
  assert.deepEqual(outcome([{ port: 80 }, { port: 443 }], {}), ['api:8080', 'api 10.2.0.1 80>* AnyPort'])
  assert.deepEqual(
    outcome([{ port: 80 }], { ports: { old: 80, http: 8080 }, annotations: { 'connect-service-port': 'http' } }),
    plain,
  )

  assert.deepEqual(outcome([{ port: 9090 }, { port: 80, targetPort: 8080 }], {}), [
    'api:8080 9090#=9090',
    'api 10.2.0.1 80>* 9090>9090#',
  ])
  assert.deepEqual(outcome([{ port: 80, targetPort: 'http' }], { ports: { metrics: 9090, http: 8080 } }), [
    'api:9090 80#*=8080',
    'api 10.2.0.1 80>80#*',
  ])
})

test('a second Service leads only to the pods that it selects, and keeps its mesh service without pods', () => {
  const cluster = new TestCluster().put(
    testService('a/web'),
    testService('a/web-canary', undefined, { selector: { track: 'canary' } }),
    testService('a/web-metrics', [{ port: 9090 }]),
    flatPod('a/web-1', { labels: { track: 'canary' } }),
  )
  assert.deepEqual(cluster.sidecarTexts('a/web-1'), ['web:8080 80#*=8080 9090#=9090'])
  const records = () => [...cluster.records('a/web-canary'), ...cluster.records('a/web-metrics')]
  const expected = ['web 10.2.0.1 80>80#*', 'web 10.2.0.1 9090>9090#']
  assert.deepEqual(records(), expected)
  cluster.deletePod('a/web-1')
  assert.deepEqual(records(), expected)
})

test('a headless Service beside the usual one does not take the ClusterIP away', () => {
  const cluster = new TestCluster().put(
    testService('a/cache-headless', undefined, { clusterIP: 'None' }),
    testService('a/cache-main'),
    flatPod('a/cache-0', { annotations: { 'connect-service': 'cache' } }),
  )
  assert.deepEqual(cluster.records('a/cache-main'), ['cache 10.2.0.1 80>80#* DialedDirectly'])
  assert.deepEqual(cluster.records('a/cache-headless'), ['cache - 8080>* AnyPort DialedDirectly'])
})

test('a name that several namespaces use is reported, and each ClusterIP stays within its namespace', () => {
  const cluster = new TestCluster().put(
    testService('prod/orders'),
    testService('test/orders'),
    flatPod('prod/orders-1'),
  )
  assert.deepEqual(cluster.records('test/orders'), ['orders 10.2.0.1 80>ns-test*'])
  cluster.put(flatPod('test/orders-1'))
  assert.deepEqual(cluster.sidecarTexts('prod/orders-1'), ['orders:8080 ns-prod*=8080'])
  assert.deepEqual(cluster.records('prod/orders'), ['orders 10.2.0.1 80>ns-prod*'])
  assert.match(cluster.problem('prod/orders'), /"orders" is also used in namespace test\./)
  cluster.deletePod('test/orders-1')
  assert.deepEqual(cluster.sidecarTexts('prod/orders-1'), ['orders:8080'])
  assert.deepEqual([cluster.records('prod/orders'), cluster.problem('prod/orders')], [['orders 10.2.0.1 80>*'], ''])
})

test('a ClusterIP that callers reach through kube-proxy stays outside the mesh', () => {
  const cluster = new TestCluster().put(
    ...[testService('a/plain'), testSlice('a/plain', ['10.1.0.1'])],
    flatPod('a/plain-1', { annotations: { 'transparent-proxy-status': '' } }),
    ...[testService('a/web'), testService('a/web-metrics', [{ port: 9090 }]), testSlice('a/web-metrics', ['10.1.0.1'])],
    flatPod('a/web-1', { annotations: { 'transparent-proxy-exclude-inbound-ports': '9090' } }),
    ...[testService('a/db'), testSlice('a/db', ['10.1.0.9']), flatPod('a/db-1', { isReady: false })],
  )
  assert.deepEqual(
    ['a/plain', 'a/web-metrics', 'a/db'].flatMap((key) => cluster.records(key)),
    [],
  )
  const tagged = () => cluster.sidecars('a/db-1')[0]?.Service['TaggedAddresses']
  assert.deepEqual(tagged(), {})
  cluster.put(testSlice('a/db', []))
  assert.deepEqual(tagged(), { virtual: { Address: '10.2.0.1', Port: 80 } })
})

test('a flat pod with excluded inbound ports keeps calling its own service outside the mesh', () => {
  const annotations = { 'transparent-proxy-exclude-inbound-ports': '7000' }
  const cluster = new TestCluster().put(
    testService('a/db'),
    flatPod('a/db-1', { annotations }),
    flatPod('a/db-2'),
    testPod('a/db-3', { annotations }),
  )
  const bypasses = (key: string) => cluster.sidecars(key)[0]?.proxy.Config['bypass_own_service']
  assert.deepEqual(['a/db-1', 'a/db-2', 'a/db-3'].map(bypasses), [true, undefined, undefined])
})
