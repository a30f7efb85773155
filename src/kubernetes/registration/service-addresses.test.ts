/**
 * Tests which addresses and ports of Services and pods the controller publishes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { INJECTED_METADATA_KEYS } from '../injection/annotations.ts'
import { InjectionSettings } from '../injection/injection-settings.ts'
import { createPodRegistrationBuilder } from './pod-instances.ts'
import { TestCluster, testPod, testService, testSlice } from './testing/cluster-fixture.ts'

const RAISED = { qualifiedNames: true, defaults: '0.3' }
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
  const clusterWith = (settings: object) => new TestCluster({ ...RAISED, ...settings }).put(service, testPod('a/db-1'))
  const cluster = clusterWith({ externalIPRanges: ['10.77.0.0/24'] })
  assert.deepEqual(recordOf(cluster).ExternalIPs, ['10.77.0.1', '192.0.2.1'])
  assert.match(cluster.problem('a/db'), /external IP 198.51.100.1/)
  assert.deepEqual(recordOf(clusterWith({})).ExternalIPs, ['192.0.2.1'])
  assert.equal(recordOf(clusterWith({ defaults: '' })).ExternalIPs, null)
  cluster.put(testPod('a/db-1', { isReady: false }), testSlice('a/db', ['10.1.0.9']))
  assert.equal(recordOf(cluster).ExternalIPs, null)
})

test('internalTrafficPolicy gives only an Event with older defaults', () => {
  const service = testService('a/db', PORTS, { internalTrafficPolicy: 'Local' })
  const [now, earlier] = [RAISED, {}].map((settings) => new TestCluster(settings).put(service, testPod('a/db-1')))
  assert.deepEqual([recordOf(now!).NodeLocal, now!.problem('a/db'), recordOf(earlier!).NodeLocal], [true, '', false])
  assert.match(earlier!.problem('a/db'), /ignore internalTrafficPolicy/)
})

test('a Service port needs no intention only if every pod excludes it', () => {
  const cluster = new TestCluster(RAISED).put(testService('a/db', PORTS), testPod('a/db-1', { annotations }))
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

test('a pod that was injected with defaults 0.3 serves the container ports that no Service targets', () => {
  const pod = testPod('a/db-1', { annotations, ports: { main: 8080, metrics: 9090, debug: 6060 } })
  const cluster = new TestCluster(RAISED).put(testService('a/db'), pod)
  assert.deepEqual(cluster.sidecarTexts('a/db-1'), ['a_db:8080'])
  const raised = { ...pod.metadata.annotations, [INJECTED_METADATA_KEYS.defaultsStatus]: '0.3' }
  cluster.put({ ...pod, metadata: { ...pod.metadata, annotations: raised } })
  assert.deepEqual(cluster.sidecarTexts('a/db-1'), ['a_db:8080 pod-6060=6060'])
})

test("node ports and host ports are published, but no host port on another address than the node's", () => {
  const pod = testPod('a/db-1')
  const ports = [
    { containerPort: 8080, hostPort: 81 },
    { containerPort: 9090, hostPort: 91, hostIP: '192.0.2.1' },
  ]
  const raised = { ...pod.metadata.annotations, [INJECTED_METADATA_KEYS.defaultsStatus]: '0.3' }
  const exposed = {
    ...pod,
    metadata: { ...pod.metadata, annotations: raised },
    spec: { ...pod.spec, containers: [{ name: 'db', ports }] },
  }
  const service = testService('a/db', [{ ...PORTS[0]!, nodePort: 30_080 }], { type: 'NodePort' })
  const cluster = new TestCluster(RAISED).put(service, exposed)
  assert.deepEqual(recordOf(cluster).NodePorts, [{ Port: 80, NodePort: 30_080 }])
  const [instance] = createPodRegistrationBuilder([service], InjectionSettings.of(RAISED))(exposed)
  assert.deepEqual(instance?.Service['TaggedAddresses'], { host_port_8080: { Address: pod.status?.hostIP, Port: 81 } })
})
