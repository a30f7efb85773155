/**
 * Tests which addresses and ports of Services and pods the controller publishes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { InjectionSettings } from '../injection/injection-settings.ts'
import { createPodRegistrationBuilder } from './pod-instances.ts'
import { TestCluster, testPod, testService, testSlice } from './testing/cluster-fixture.ts'

const SETTINGS = { qualifiedNames: true }
const PORTS = [
  { name: 'db', port: 80, targetPort: 8080 },
  { name: 'metrics', port: 90, targetPort: 9090 },
]
const annotations = { 'transparent-proxy-exclude-inbound-ports': '9090' }

function recordOf(cluster: TestCluster) {
  cluster.sync()
  return cluster.published.get('a/db')![0]!
}

test('a record has load balancer addresses that kube-proxy would bypass, and only allowed external IPs', () => {
  const service = {
    ...testService('a/db', PORTS, { type: 'LoadBalancer', externalIPs: ['10.77.0.1', '198.51.100.1'] }),
    status: { loadBalancer: { ingress: [{ ip: '192.0.2.1' }, { ip: '192.0.2.2', ipMode: 'Proxy' }, {}] } },
  }
  const clusterWith = (settings: object) =>
    new TestCluster({ ...SETTINGS, ...settings }).put(service, testPod('a/db-1'))
  const cluster = clusterWith({ externalIPRanges: ['10.77.0.0/24'] })
  assert.deepEqual(recordOf(cluster).ExternalIPs, ['10.77.0.1', '192.0.2.1'])
  assert.match(cluster.problem('a/db'), /external IP 198.51.100.1/)
  assert.deepEqual(recordOf(clusterWith({})).ExternalIPs, ['192.0.2.1'])
  cluster.put(testPod('a/db-1', { isReady: false }), testSlice('a/db', ['10.1.0.9']))
  assert.equal(recordOf(cluster).ExternalIPs, null)
})

test('a record has the internalTrafficPolicy', () => {
  const service = testService('a/db', PORTS, { internalTrafficPolicy: 'Local' })
  const cluster = new TestCluster(SETTINGS).put(service, testPod('a/db-1'))
  assert.deepEqual([recordOf(cluster).NodeLocal, cluster.problem('a/db')], [true, ''])
})

test('a Service port needs no intention only if every pod excludes it', () => {
  const cluster = new TestCluster(SETTINGS).put(testService('a/db', PORTS), testPod('a/db-1', { annotations }))
  assert.deepEqual(recordOf(cluster).ExcludedPorts, [90])
  assert.deepEqual(recordOf(cluster.put(testPod('a/db-2'))).ExcludedPorts, [])
})

test('an excluded port leaves the other ports of a headless Service in the mesh', () => {
  for (const isFlat of [true, false]) {
    const service = testService('a/db', PORTS.toReversed(), { clusterIP: 'None' })
    const cluster = new TestCluster({ qualifiedNames: !isFlat }).put(
      service,
      testPod('a/db-1', { annotations, isFlat }),
    )
    assert.ok(recordOf(cluster).DialedDirectly)
    assert.equal(cluster.sidecars('a/db-1')[0]?.proxy.Config['excluded_inbound_ports'], '9090')
  }
})

test('a pod serves the container ports that no Service targets', () => {
  const pod = testPod('a/db-1', { annotations, ports: { main: 8080, metrics: 9090, debug: 6060 } })
  const cluster = new TestCluster(SETTINGS).put(testService('a/db'), pod)
  assert.deepEqual(cluster.sidecarTexts('a/db-1'), ['a_db:8080 pod-6060=6060'])
})

test("node ports and host ports are published, but no host port on another address than the node's", () => {
  const pod = testPod('a/db-1')
  const ports = [
    { containerPort: 8080, hostPort: 81 },
    { containerPort: 9090, hostPort: 91, hostIP: '192.0.2.1' },
  ]
  const exposed = {
    ...pod,
    spec: { ...pod.spec, containers: [{ name: 'db', ports }] },
  }
  const service = testService('a/db', [{ ...PORTS[0]!, nodePort: 30_080 }], { type: 'NodePort' })
  const cluster = new TestCluster(SETTINGS).put(service, exposed)
  assert.deepEqual(recordOf(cluster).NodePorts, [{ Port: 80, NodePort: 30_080 }])
  const [instance] = createPodRegistrationBuilder([service], InjectionSettings.of(SETTINGS))(exposed)
  assert.deepEqual(instance?.Service['TaggedAddresses'], { host_port_8080: { Address: pod.status?.hostIP, Port: 81 } })
})
