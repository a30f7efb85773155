/**
 * Tests how a pod's annotations select its packet rules and the addresses that its sidecar uses, and what
 * `hanse k8s check` says about the result.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { POD_RULE_FAILURES } from '#base'
import { ProxyStatus } from '#codec'
import { checkTransparency } from '../../k8s-commands/testing/commands-fixture.ts'
import { TestCluster, testPod, testService, testSlice } from '../registration/testing/cluster-fixture.ts'
import type { MeshPod } from '../registration/trimmed-objects.ts'
import { ANNOTATION_PREFIX } from './annotations.ts'
import { INIT_CONTAINER_NAME, injectSidecar } from './injected-pod.ts'
import { InjectionSettings } from './injection-settings.ts'
import { resolvePodMeshOptions } from './pod-options.ts'

type Annotations = Readonly<Record<string, string>>
const [CALLER_IP, REFUSE] = ['transparent-proxy-preserve-caller-ip', 'transparent-proxy-refuse-unavailable']
const LOOPBACK = 'sidecar-proxy-loopback-source'
const PORT = { 'connect-service-port': '8080' }

const SETTINGS = InjectionSettings.of({
  enabled: true,
  allowNamespaces: ['*'],
  transparentProxy: true,
  qualifiedNames: true,
})
const runningPod = (annotations: Annotations = {}, name = 'db-0') => testPod(`a/${name}`, { annotations })

test('a pod gets both rules, and an annotation overrides each', () => {
  const rules = (own: Annotations = {}) => {
    const annotations = Object.fromEntries(Object.entries(own).map(([key, value]) => [ANNOTATION_PREFIX + key, value]))
    const pod = { metadata: { name: 'db', annotations }, spec: { containers: [{ name: 'db' }] } }
    const servers = { httpAddress: '', grpcAddress: '', caPem: '', authMethod: '' }
    const { spec } = injectSidecar(pod, resolvePodMeshOptions(pod, {}, SETTINGS), SETTINGS, servers)
    return JSON.stringify(spec).match(/preserve-caller-ip|refuse-unavailable|status\.podIPs/g)
  }
  assert.deepEqual(rules(), ['preserve-caller-ip', 'refuse-unavailable', 'status.podIPs'])
  assert.equal(rules({ 'transparent-proxy': 'false' }), null)
  assert.equal(rules({ [CALLER_IP]: 'false', [REFUSE]: 'false' }), null)
  for (const name of [CALLER_IP, REFUSE, LOOPBACK]) assert.throws(() => rules({ [name]: 'yes' }), /true or false/)
})

test('annotations choose the source address, and one that became invalid is ignored', () => {
  const dialed = (pod: MeshPod) => {
    const { proxy } = new TestCluster(SETTINGS).put(pod, testService('a/db')).sidecars('a/db-0')[0]!
    return [proxy.LocalServiceAddress, proxy.Config['local_source_address']]
  }
  assert.deepEqual(dialed(runningPod(PORT)), ['127.0.0.1', 'auto'])
  assert.deepEqual(dialed(runningPod({ ...PORT, [LOOPBACK]: 'yes' })), ['127.0.0.1', 'auto'])
  assert.deepEqual(dialed(runningPod({ ...PORT, [LOOPBACK]: 'true' })), ['127.0.0.1', undefined])
  assert.deepEqual(dialed(runningPod({ ...PORT, [CALLER_IP]: 'true' })), ['10.1.0.1', undefined])
})

test('a Service is vacant until its first pod is ready, but never with an endpoint outside the mesh', () => {
  const cluster = new TestCluster(SETTINGS).put(testService('a/db'))
  const isVacant = (own: TestCluster) => own.records('a/db').length > 0 && own.published.get('a/db')?.[0]?.IsVacant
  const unready = { ...testSlice('a/db', []), endpoints: [{ addresses: ['10.1.0.1'], conditions: { ready: false } }] }
  assert.equal(isVacant(cluster), true)
  assert.equal(isVacant(cluster.put(testPod('a/db-0', { isReady: false }), unready)), true)
  assert.equal(isVacant(cluster.put(testPod('a/db-0'))), false)
  cluster.deletePod('a/db-0')
  assert.equal(isVacant(cluster), false)
  assert.equal(isVacant(cluster.put(testSlice('a/db', []))), true)
  assert.equal(isVacant(cluster.put(unready)), false)
})

test('the check names missing rules and old Envoys, once for each cause', () => {
  const check = (pods: readonly MeshPod[], Version = '1.40.0') =>
    checkTransparency(pods, () => [ProxyStatus.of({ Version })], SETTINGS)
      .map(({ text }) => text)
      .join('\n')
  const safe = [runningPod(PORT), runningPod(), runningPod({ ...PORT, [LOOPBACK]: 'true' })]
  assert.equal(check(safe), '')
  assert.match(check([runningPod()], '1.36.4'), /^Envoy is older than 1\.38/)
  const failure = POD_RULE_FAILURES['preserve-caller-ip']
  const init = { name: INIT_CONTAINER_NAME, state: { terminated: { message: `${failure}: any text` } } }
  assert.equal(check([{ ...runningPod(), status: { initContainerStatuses: [init] } }]), `${failure} (a/db-0)`)
})
