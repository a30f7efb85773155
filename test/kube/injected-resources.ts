/**
 * Pods and namespace policies that the injected containers' resources must fit, on every tested API server.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ControllerSettings } from '#kubernetes'
import { dryRunPod, withInjection } from '../../src/k8s-commands/testing/commands-fixture.ts'
import { type InjectablePod, inject, NO_SERVERS } from '../../src/kubernetes/testing/admission-fixture.ts'
import { createNamespace, LABELED, quota, range, tools } from './injector.ts'

const SIZE = { cpu: '200m', memory: '128Mi' }
export const APP = { name: 'db', image: 'db', resources: { requests: SIZE, limits: SIZE } }
const sidecarOf = ({ spec }: InjectablePod) => {
  const { requests, limits } = spec.initContainers?.[1]?.resources ?? {}
  return `${requests?.cpu}/${limits?.cpu ?? '-'} ${requests?.memory}/${limits?.memory ?? '-'}`
}
const annotated = (name: string, value: string) => ({
  annotations: { [`consul.hashicorp.com/sidecar-proxy-${name}`]: value },
})
const BURSTABLE = {
  spec: { containers: [{ ...APP, resources: { requests: { ...SIZE, cpu: '100m' }, limits: SIZE } }] },
}
const BARE = { name: 'db', image: 'db' }
const UNCHANGED = '100m/- 32Mi/-'

/** By namespace: its policies, the sidecar's requests and limits or the rejection, and the pod's fields. */
const CASES: Record<
  string,
  [{ kind: string }[], string | RegExp, { annotations?: Record<string, string>; spec?: object }?]
> = {
  none: [[], UNCHANGED, BURSTABLE],
  quota: [[quota()], '100m/200m 32Mi/128Mi', BURSTABLE],
  'other-scope': [[quota({ scopes: ['Terminating'] })], UNCHANGED, BURSTABLE],
  defaults: [[quota(), range({ default: { cpu: '300m', memory: '100Mi' } })], '100m/300m 32Mi/100Mi', BURSTABLE],
  'low-default': [[range({ default: { cpu: '20m' } })], '100m/200m 32Mi/-', BURSTABLE],
  min: [
    [range({ min: { cpu: '150m', memory: '64Mi' } })],
    '150m/- 64Mi/-',
    { spec: { containers: [{ ...APP, resources: { requests: SIZE } }] } },
  ],
  max: [[range({ max: { memory: '128Mi' } })], '100m/- 32Mi/128Mi', BURSTABLE],
  'too-low': [[range({ max: { memory: '40Mi' } })], /maximum memory usage/, { spec: { containers: [BARE] } }],
  ratio: [
    [range({ max: { memory: '8Gi' }, maxLimitRequestRatio: { cpu: '3', memory: '2' } })],
    '100m/200m 64Mi/128Mi',
    BURSTABLE,
  ],
  'pod-max': [[quota(), range({ max: { cpu: '350m', memory: '220Mi' } }, 'Pod')], '100m/150m 32Mi/92Mi', BURSTABLE],
  'pod-ratio': [
    [quota(), range({ maxLimitRequestRatio: { memory: '1.28' } }, 'Pod')],
    '100m/200m 100Mi/128Mi',
    BURSTABLE,
  ],
  'memory-limit': [[quota()], '100m/200m 32Mi/1Gi', { ...BURSTABLE, ...annotated('memory-limit', '1Gi') }],
  contradicted: [[range({ min: { memory: '64Mi' } })], /minimum memory usage/, annotated('memory-request', '40Mi')],
  'pod-level': [[quota()], UNCHANGED, { spec: { resources: APP.resources } }],
  'pod-limits': [[], UNCHANGED, { spec: { resources: { limits: { cpu: '1', memory: '170Mi' } } } }],
  'pod-level-limits': [[], UNCHANGED, { spec: { resources: { limits: SIZE }, containers: [BARE] } }],
  'pod-level-quota': [[quota()], UNCHANGED, { spec: { resources: { limits: SIZE }, containers: [BARE] } }],
  'pod-default': [
    [range({ default: { memory: '1Gi' }, defaultRequest: { memory: '64Mi' } })],
    '100m/- 32Mi/170Mi',
    { spec: { ...BURSTABLE.spec, resources: { limits: { memory: '170Mi' } } } },
  ],
  'pod-annotated': [
    [],
    '100m/- 32Mi/512Mi',
    { spec: { ...BURSTABLE.spec, resources: { limits: { memory: '512Mi' } } }, ...annotated('memory-limit', '1Gi') },
  ],
  'pod-memory': [
    [quota()],
    '100m/200m 32Mi/-',
    { spec: { ...BURSTABLE.spec, resources: { limits: { memory: '512Mi' } } } },
  ],
  'pod-requests': [[quota()], '100m/200m 32Mi/128Mi', { spec: { ...BURSTABLE.spec, resources: { requests: SIZE } } }],
  guaranteed: [[range({ max: { cpu: '8' } })], '200m/200m 128Mi/128Mi'],
  annotated: [[], '10m/- 32Mi/-', annotated('cpu-request', '10m')],
}

/** Declares a test for each case. */
export function testInjectedResources(settings: ControllerSettings): void {
  for (const [namespace, [policies, expected, { annotations = {}, spec = {} } = {}]] of Object.entries(CASES)) {
    test(`the injected containers' resources in the namespace "${namespace}"`, async () => {
      await createNamespace(namespace, LABELED, ...policies)
      const pod = { metadata: { name: 'db', namespace, annotations }, spec: { containers: [APP], ...spec } }
      const result = await dryRunPod(pod, tools)
      const outcome = result.is === 'admitted' ? sidecarOf(result.pod) : result.message
      if (typeof expected !== 'string') return assert.match(outcome, expected)
      assert.equal(outcome, expected)
      assert.ok(result.is === 'admitted')
      if (/^(?:guaranteed|pod-level)/.test(namespace))
        return assert.match(JSON.stringify(result.pod.status), /Guaranteed/)
      // Older API servers would admit more of the pods that have `spec.resources`.
      if ('resources' in spec) return
      // A pod that is admitted without any fitting must not change.
      const context = { settings: settings.injection, servers: () => NO_SERVERS, labelsOf: () => ({}) }
      const unfitted = await dryRunPod(withInjection(inject(pod, context).injected, false), tools)
      const resourcesOf = (each: InjectablePod) => each.spec.initContainers?.map(({ resources }) => resources)
      if (unfitted.is === 'admitted') assert.deepEqual(resourcesOf(result.pod), resourcesOf(unfitted.pod))
    })
  }
}
