/**
 * Tests the protocols that port names give, and that a port's position decides nothing once a Service is published.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { resolvePortProtocol } from '#mesh'
import { TestCluster, testPod, testService } from './testing/cluster-fixture.ts'

const HTTP = { name: 'http', port: 80, targetPort: 8080 }
const GRPC = { name: 'grpc-api', port: 90, targetPort: 9090 }

function newCluster(): TestCluster {
  const recordsOf = (key: string) => cluster.published.get(key) ?? []
  const cluster: TestCluster = new TestCluster({ qualifiedNames: true }, { recordsOf })
  return cluster
}

test('resolvePortProtocol() prefers any appProtocol to the name, and reads only whole prefixes', () => {
  const of = (name: string, appProtocol = '') =>
    resolvePortProtocol({ name, appProtocol }, { hasQualifiedNames: true }).protocol
  const names = ['http', 'http-admin', 'http2', 'grpc-api', 'grpc-web', 'https', 'httpd', 'my-http']
  assert.deepEqual(
    names.map((name) => of(name)),
    ['http', 'http', 'http2', 'grpc', 'http', 'tcp', '', ''],
  )
  assert.deepEqual([of('http', 'https'), of('http', 'tcp'), of('tcp', 'grpc')], ['', 'tcp', 'grpc'])
})

test('a pod with frozen ports keeps its protocols, and callers follow its replacement', () => {
  const cluster = newCluster().put(
    testService('a/api', [HTTP, GRPC]),
    testPod('a/api-1', { annotations: { 'defaults-status': '' } }),
  )
  assert.deepEqual(cluster.records('a/api'), ['a_api 10.2.0.1 80>* 90>grpc-api'])
  cluster.put(testPod('a/api-2'))
  assert.deepEqual(cluster.records('a/api'), ['a_api 10.2.0.1 80>*/http 90>grpc-api/grpc'])
  assert.deepEqual(cluster.sidecarTexts('a/api-1'), ['a_api:8080 http*=8080 grpc-api=9090'])
  assert.deepEqual(cluster.sidecarTexts('a/api-2'), ['a_api:8080 http*/http=8080 grpc-api/grpc=9090'])
})

test('a new first port does not become the main port', () => {
  const cluster = newCluster()
  cluster.put(testService('a/api', [{ port: 80, targetPort: 8080 }]), testPod('a/api-1')).sync()
  cluster.put(testService('a/api', [GRPC, HTTP]))
  assert.deepEqual(cluster.records('a/api'), ['a_api 10.2.0.1 80>*/http 90>grpc-api/grpc'])
  assert.deepEqual(cluster.sidecarTexts('a/api-1'), ['a_api:8080 http*/http=8080 grpc-api/grpc=9090'])
  cluster.put(testService('a/api', [GRPC, HTTP], { selector: { app: 'other' } }))
  assert.deepEqual(cluster.sidecarTexts('a/api-1'), ['a_api-1:0'])
})

test('calls to a removed main port reach no other port until the Service has a new main port', () => {
  const cluster = newCluster()
  cluster.put(testService('a/api', [HTTP, GRPC]), testPod('a/api-1')).sync()
  for (const ports of [[GRPC], [GRPC, { name: 'admin', port: 99 }]]) {
    cluster.put(testService('a/api', ports))
    assert.match(cluster.records('a/api').join(), /^a_api 10.2.0.1 80>http\*\/http 90>grpc-api\/grpc/)
    assert.match(cluster.sidecarTexts('a/api-1').join(), /^a_api:0 grpc-api\/grpc=9090/)
  }
  cluster.put(testService('a/api', [{ name: 'web', port: 81, targetPort: 8081 }, GRPC]))
  assert.deepEqual(cluster.records('a/api'), ['a_api 10.2.0.1 81>* 90>grpc-api/grpc'])

  cluster.put(testService('a/api', [GRPC])).sync()
  cluster.deletePod('a/api-1')
  cluster.put(testPod('a/api-2', { annotations: { 'connect-service-port': '9090', 'connect-service': 'api' } }))
  assert.deepEqual(cluster.sidecarTexts('a/api-2'), ['a_api:9090 grpc-api*/grpc=9090'])
})

test('the main port keeps its calls while it is renamed, renumbered, or replaced by a port with its target', () => {
  const web = { ...HTTP, name: 'web', port: 81 }
  for (const edits of [
    [[GRPC, { ...HTTP, name: 'web' }]],
    [[GRPC, { ...HTTP, port: 81 }]],
    [[GRPC, web]],
    [[{ name: 'admin', port: 99 }, web]],
    [
      [HTTP, GRPC, web],
      [GRPC, web],
    ],
    [[GRPC], [GRPC, HTTP]],
    [[GRPC], [GRPC, web]],
  ]) {
    const cluster = newCluster()
    cluster.put(testService('a/api', [HTTP, GRPC]), testPod('a/api-1')).sync()
    for (const ports of edits) cluster.put(testService('a/api', ports)).sync()
    assert.match(cluster.sidecarTexts('a/api-1').join(), /^a_api:8080 /, JSON.stringify(edits))
    assert.match(cluster.records('a/api').join(), /^a_api 10.2.0.1 8[01]>\*/, JSON.stringify(edits))
  }
})

test('a new controller neither revives a removed main port nor loses its successor', () => {
  const web = { ...HTTP, name: 'web', port: 81 }
  for (const [ports, expected] of [
    [[GRPC], /^a_api:0 /],
    [[GRPC, web], /^a_api:8080 /],
  ] as const) {
    const old = newCluster()
    old.put(testService('a/api', [HTTP, GRPC]), testPod('a/api-1')).sync()
    old.put(testService('a/api', ports)).sync()
    for (const areRecordsLate of [false, true]) {
      const next = newCluster().put(testService('a/api', ports), testPod('a/api-1'))
      if (areRecordsLate) next.sync()
      next.published.set('a/api', old.published.get('a/api')!)
      next.model.onFirstRecords()
      assert.match(next.sidecarTexts('a/api-1').join(), expected)
      assert.deepEqual(next.sidecarTexts('a/api-1'), old.sidecarTexts('a/api-1'))
      assert.deepEqual(next.records('a/api'), old.records('a/api'))
    }
  }
})

test('sidecars keep their name for a renamed port until another port takes it', () => {
  const cluster = newCluster()
  cluster.put(testService('a/api', [HTTP, GRPC]), testPod('a/api-1')).sync()
  for (const name of ['rpc', 'calls']) {
    cluster.put(testService('a/api', [HTTP, { ...GRPC, name }]))
    assert.deepEqual(cluster.records('a/api'), ['a_api 10.2.0.1 80>*/http 90>grpc-api'])
    assert.equal(cluster.published.get('a/api')?.[0]?.Ports?.[1]?.PortName, name)
    assert.deepEqual(cluster.sidecarTexts('a/api-1'), ['a_api:8080 http*/http=8080 grpc-api=9090'])
  }
  cluster.put(testService('a/api', [HTTP, { ...GRPC, name: 'calls' }, { name: 'grpc-api', port: 91 }]))
  assert.deepEqual(cluster.records('a/api'), ['a_api 10.2.0.1 80>*/http 90>calls 91>grpc-api/grpc'])
})

test("a headless Service's port without a target does not hide the pod's port of that number", () => {
  const cluster = newCluster().put(testPod('a/api-1', { ports: { http: 8080, peer: 90 } }))
  for (const time of ['first', 'second']) {
    cluster.put(testService('a/api', [HTTP, { name: 'b', port: 90, targetPort: 'missing' }], { clusterIP: 'None' }))
    assert.deepEqual(cluster.records('a/api'), ['a_api - 8080>*/http 90>90 DialedDirectly'], time)
    assert.deepEqual(cluster.sidecarTexts('a/api-1'), ['a_api:8080 http*/http=8080 90=90'], time)
  }
})
