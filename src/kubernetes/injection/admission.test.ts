/**
 * Tests rejecting pods that run as Envoy's user, and exempting pods in the release's namespace.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { admitEphemeralContainers, admitPod, type InjectionContext, isExemptInReleaseNamespace } from './admission.ts'
import { injectedPod } from './injected-pod.ts'
import { InjectionSettings } from './injection-settings.ts'
import { podOptions } from './pod-options.ts'
import type { InjectablePod } from './pods.ts'

const INJECT = 'consul.hashicorp.com/connect-inject'
const CONTEXT: InjectionContext = {
  settings: InjectionSettings.of({
    enabled: true,
    allowNamespaces: ['*'],
    transparentProxy: true,
    nativeSidecars: true,
  }),
  servers: () => ({
    httpAddress: 'http://servers:8500',
    grpcAddress: 'http://servers:8502',
    caPem: '',
    authMethod: '',
  }),
  labelsOf: () => ({}),
}
const AS_ENVOY = { securityContext: { runAsUser: 5995 } }

const podWith = (spec: Partial<InjectablePod['spec']>, annotations = {}): InjectablePod => ({
  metadata: { name: 'web', annotations: { [INJECT]: 'true', ...annotations } },
  spec: { containers: [{ name: 'main' }], ...spec },
})
const injected = (pod: InjectablePod) =>
  injectedPod(pod, podOptions(pod, {}, CONTEXT.settings), CONTEXT.settings, CONTEXT.servers())
const rejectionOf = (pod: InjectablePod) => admitPod(pod, 'default', CONTEXT).status?.message

test("a container that runs as Envoy's user is rejected, with the field to change", () => {
  const container = podWith({ containers: [{ name: 'main' }, { name: 'side', ...AS_ENVOY }] })
  assert.match(rejectionOf(container) ?? '', /"side" runs as user 5995.* set its securityContext\.runAsUser to another/)
  assert.match(rejectionOf(podWith({ initContainers: [{ name: 'setup', ...AS_ENVOY }] })) ?? '', /"setup" runs as/)
  assert.match(rejectionOf(podWith(AS_ENVOY)) ?? '', /"main" runs as .* set the pod's securityContext\.runAsUser/)
})

test("Envoy's user is allowed if it does not bypass the proxy", () => {
  const overridden = podWith({ ...AS_ENVOY, containers: [{ name: 'main', securityContext: { runAsUser: 0 } }] })
  assert.equal(rejectionOf(overridden), undefined)
  assert.equal(rejectionOf(podWith(AS_ENVOY, { 'consul.hashicorp.com/transparent-proxy': 'false' })), undefined)
  assert.equal(rejectionOf(podWith(AS_ENVOY, { [INJECT]: 'false' })), undefined)
})

test('containers that are added after injection are checked too', () => {
  const pod = injected(podWith({}))
  const changed = (spec: Partial<InjectablePod['spec']>) => ({ ...pod, spec: { ...pod.spec, ...spec } })
  assert.deepEqual(admitPod(pod, 'default', CONTEXT), { allowed: true })
  assert.match(rejectionOf(changed({ containers: [{ name: 'late', ...AS_ENVOY }] })) ?? '', /"late" runs as/)
  const first = { name: 'debug', ...AS_ENVOY }
  const debugged = changed({ ephemeralContainers: [first] })
  assert.match(admitEphemeralContainers(debugged, pod).status?.message ?? '', /"debug" runs as/)
  assert.ok(admitEphemeralContainers(changed({ ephemeralContainers: [first, { name: 'next' }] }), debugged).allowed)
})

test("in the release's namespace only pods that opt in are injected, and never the release's own", () => {
  const { metadata, spec } = podWith({})
  assert.equal(isExemptInReleaseNamespace({ metadata, spec }), false)
  assert.equal(isExemptInReleaseNamespace({ metadata: { name: 'web' }, spec }), true)
  assert.equal(isExemptInReleaseNamespace({ metadata: { ...metadata, labels: { app: 'consul' } }, spec }), true)
})
