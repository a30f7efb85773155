/**
 * Tests how pods and Services with flat names are reached, and when they are healthy.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type PodFields, TestCluster, testPod, testService } from './testing/cluster-fixture.ts'

const pod = (key: string, fields: PodFields = {}) => testPod(key, { isFlat: true, ports: { http: 8080 }, ...fields })

test('a sidecar tries loopback first, unless the pod asks for the IPs of its callers', () => {
  const dialed = (annotations = {}) => {
    const cluster = new TestCluster({}).put(testService('shop/api'), pod('shop/api-1', { annotations }))
    const { LocalServiceAddress, Config } = cluster.sidecars('shop/api-1')[0]!.proxy
    return [LocalServiceAddress, Config]
  }
  assert.partialDeepStrictEqual(dialed(), ['127.0.0.1', { additional_proxy_ids: [], local_source_address: 'auto' }])
  assert.match(JSON.stringify(dialed()), /"10\.1\.0\.1"/, 'the pod IP is the fallback')
  assert.deepEqual(dialed({ 'transparent-proxy-preserve-caller-ip': 'true' }), [
    '10.1.0.1',
    { additional_proxy_ids: [] },
  ])
})

test('a pod that is not ready is published only if all of its Services ask for it', () => {
  const cluster = new TestCluster({}).put(
    testService('shop/db', undefined, { publishNotReadyAddresses: true }),
    pod('shop/db-0', { isReady: false }),
  )
  const status = () => cluster.sidecars('shop/db-0')[0]?.Check.Status
  assert.equal(status(), 'passing')
  cluster.put(testService('shop/db-clients'))
  assert.equal(status(), 'critical')
})

test('a ClusterIP rejects unknown ports, unless several of its ports share the main target', () => {
  const cluster = new TestCluster({}).put(testService('shop/api'), pod('shop/api-1'))
  assert.deepEqual(cluster.records('shop/api'), ['api 10.2.0.1 80>*'])
  cluster.put(
    testService(
      'shop/api',
      [80, 81].map((port) => ({ port, targetPort: 8080 })),
    ),
  )
  assert.deepEqual(cluster.records('shop/api'), ['api 10.2.0.1 80>* AnyPort'])
})

test('a terminating pod is marked as a fallback only while it is ready, and stays healthy if it is published', () => {
  const stateOf = (isReady: boolean, publishNotReadyAddresses: boolean) => {
    const running = pod('shop/db-0', { isReady })
    const evicted = { ...running, metadata: { ...running.metadata, deletionTimestamp: '2030-01-01T00:00:00Z' } }
    const cluster = new TestCluster({}).put(testService('shop/db', undefined, { publishNotReadyAddresses }), evicted)
    const { Check, proxy } = cluster.sidecars('shop/db-0')[0]!
    assert.partialDeepStrictEqual(proxy.Config, { pod_terminating: true })
    return [Check.Status, Check['Notes']]
  }
  assert.deepEqual(stateOf(true, false), ['critical', 'terminating'])
  assert.deepEqual(stateOf(false, false), ['critical', undefined])
  assert.deepEqual(stateOf(false, true), ['passing', undefined])
})
