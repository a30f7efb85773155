/**
 * Tests how the generation of defaults and a pod's annotations select its packet rules and the addresses that its
 * sidecar uses, and what `hanse k8s check` says about the result.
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

const settingsOf = (defaults: string) =>
  InjectionSettings.of({
    enabled: true,
    allowNamespaces: ['*'],
    transparentProxy: true,
    qualifiedNames: true,
    defaults,
  })
const runningPod = (defaults: string, annotations: Annotations = {}, name = 'db-0') =>
  testPod(`a/${name}`, { annotations: { 'defaults-status': defaults, ...annotations } })

test('defaults 0.4 install both rules, and an annotation overrides each', () => {
  const rules = (defaults: string, own: Annotations = {}) => {
    const annotations = Object.fromEntries(Object.entries(own).map(([key, value]) => [ANNOTATION_PREFIX + key, value]))
    const pod = { metadata: { name: 'db', annotations }, spec: { containers: [{ name: 'db' }] } }
    const settings = settingsOf(defaults)
    const servers = { httpAddress: '', grpcAddress: '', caPem: '', authMethod: '' }
    const { spec } = injectSidecar(pod, resolvePodMeshOptions(pod, {}, settings), settings, servers)
    return JSON.stringify(spec).match(/preserve-caller-ip|refuse-unavailable|status\.podIPs/g)
  }
  assert.deepEqual(rules('0.4'), ['preserve-caller-ip', 'refuse-unavailable', 'status.podIPs'])
  assert.equal(rules('0.3'), null)
  assert.equal(rules('0.4', { 'transparent-proxy': 'false' }), null)
  assert.equal(rules('0.4', { [CALLER_IP]: 'false', [REFUSE]: 'false' }), null)
  assert.deepEqual(rules('0.3', { [CALLER_IP]: 'true', [REFUSE]: 'true' }), rules('0.4'))
  for (const name of [CALLER_IP, REFUSE, LOOPBACK])
    assert.throws(() => rules('0.4', { [name]: 'yes' }), /true or false/)
})

test('a pod keeps the source address of its injection, also with an annotation that became invalid', () => {
  const dialed = (pod: MeshPod) => {
    const { proxy } = new TestCluster(settingsOf('0.4')).put(pod, testService('a/db')).sidecars('a/db-0')[0]!
    return [proxy.LocalServiceAddress, proxy.Config['local_source_address']]
  }
  assert.deepEqual(dialed(runningPod('0.4', PORT)), ['127.0.0.1', 'auto'])
  assert.deepEqual(dialed(runningPod('0.4', { ...PORT, [LOOPBACK]: 'yes' })), ['127.0.0.1', 'auto'])
  assert.deepEqual(dialed(runningPod('0.4', { ...PORT, [LOOPBACK]: 'true' })), ['127.0.0.1', undefined])
  assert.deepEqual(dialed(runningPod('0.4', { ...PORT, [CALLER_IP]: 'true' })), ['10.1.0.1', undefined])
  assert.deepEqual(dialed(runningPod('0.3', PORT)), ['127.0.0.1', undefined])
  assert.deepEqual(dialed(runningPod('0.3', { ...PORT, [LOOPBACK]: 'false' })), ['127.0.0.1', 'auto'])
})

test('a Service is vacant until its first pod is ready, but never with an endpoint outside the mesh', () => {
  const cluster = new TestCluster(settingsOf('0.4')).put(testService('a/db'))
  const isVacant = (own: TestCluster) => own.records('a/db').length > 0 && own.published.get('a/db')?.[0]?.IsVacant
  const unready = { ...testSlice('a/db', []), endpoints: [{ addresses: ['10.1.0.1'], conditions: { ready: false } }] }
  assert.equal(isVacant(cluster), true)
  assert.equal(isVacant(cluster.put(testPod('a/db-0', { isReady: false }), unready)), true)
  assert.equal(isVacant(cluster.put(testPod('a/db-0'))), false)
  cluster.deletePod('a/db-0')
  assert.equal(isVacant(cluster), false)
  assert.equal(isVacant(cluster.put(testSlice('a/db', []))), true)
  assert.equal(isVacant(cluster.put(unready)), false)
  assert.equal(isVacant(new TestCluster(settingsOf('0.3')).put(testService('a/db'))), false)
})

test('the check names callers that look local, missing rules and old Envoys, once for each cause', () => {
  const check = (pods: readonly MeshPod[], Version = '1.40.0') =>
    checkTransparency(pods, () => [ProxyStatus.of({ Version })], settingsOf('0.4'))
      .map(({ text }) => text)
      .join('\n')
  const safe = [runningPod('0.4', PORT), runningPod('0.3'), runningPod('0.4', { ...PORT, [LOOPBACK]: 'true' })]
  assert.equal(check(safe), '')
  const local = [1, 2, 3, 4].map((at) => runningPod('0.3', PORT, `db-${at}`))
  assert.match(check(local), /^callers arrive from 127\.0\.0\.1.* \(a\/db-1, a\/db-2, a\/db-3 and 1 more\)$/)
  assert.match(check([runningPod('0.4')], '1.36.4'), /^Envoy is older than 1\.38/)
  const failure = POD_RULE_FAILURES['preserve-caller-ip']
  const init = { name: INIT_CONTAINER_NAME, state: { terminated: { message: `${failure}: any text` } } }
  assert.equal(check([{ ...runningPod('0.4'), status: { initContainerStatuses: [init] } }]), `${failure} (a/db-0)`)
})
