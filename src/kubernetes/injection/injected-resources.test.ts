/**
 * Tests the resources of injected containers. test/kube/admission.test.ts puts more cases to a real API server.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inject, NO_SERVERS } from './admission.ts'
import { InjectionSettings } from './injection-settings.ts'
import type { Resources } from './quantities.ts'

const requests = { cpu: '100m', memory: '32Mi' }
const metadata = { name: 'db' }

test("the init container learns the sidecar's memory limit, if it has one", () => {
  const limitOf = (limits: Record<string, string>) => {
    const settings = InjectionSettings.of({ nativeSidecars: true, sidecarResources: { requests, limits } })
    const pod = { metadata, spec: { containers: [{ name: 'db' }] } }
    const { injected } = inject(pod, { settings, servers: () => NO_SERVERS, labelsOf: () => ({}) })
    const { initContainers = [] } = injected.spec
    const reference = /"HANSE_ENVOY_MEMORY_LIMIT","valueFrom":\{"resourceFieldRef":\{"containerName":"([^"]+)"/
    const source = reference.exec(JSON.stringify(initContainers[0]))?.[1]
    return source && (initContainers.find(({ name }) => name === source)?.resources?.limits?.memory ?? 'of the node')
  }
  const limits = { memory: '256Mi' }
  assert.deepEqual([limitOf(limits), limitOf({})], ['256Mi', undefined])
})

function injectGuaranteedPod() {
  const settings = InjectionSettings.of({ nativeSidecars: true, sidecarResources: { requests } })
  const resources = { requests: { cpu: '1.1', memory: '0.5Gi' }, limits: { cpu: '1100m', memory: '512Mi' } }
  const pod = { metadata, spec: { containers: [{ name: 'db', resources }] } }
  const { injected, warnings } = inject(pod, {
    settings,
    servers: () => NO_SERVERS,
    labelsOf: () => ({}),
  })
  return { sidecar: injected.spec.initContainers?.[1]?.resources, warnings }
}

test('a Guaranteed pod keeps its class', () => {
  const size = { cpu: '500m', memory: '256Mi' }
  assert.deepEqual(injectGuaranteedPod(), { sidecar: { requests: size, limits: size }, warnings: [] })
})

test('the sidecar gets only the limits that a quota requires and no LimitRange supplies', () => {
  const { sidecar } = injectUnder(
    { 'limits.cpu': '10', 'limits.memory': '10Gi' },
    { limits: { memory: '1Gi' } },
    { default: { cpu: '1' } },
  )
  assert.deepEqual(sidecar, { requests, limits: { memory: '256Mi' } })
})

const SMALL = { cpu: '200m', memory: '64Mi' }
const GUARANTEED = { requests: SMALL, limits: SMALL }

/** `cpu` has the request and the limit of the init container, and then of the sidecar. */
function injectUnder(
  hard: Record<string, string>,
  resources: Resources,
  range = {},
  annotations = {},
  own?: Resources,
) {
  const initResources = { requests: { cpu: '50m', memory: '25Mi' }, limits: { memory: '200Mi' } }
  const { injected, warnings } = inject(
    {
      metadata: { ...metadata, annotations },
      spec: { containers: [{ name: 'db', resources }], ...(own && { resources: own }) },
    },
    {
      settings: InjectionSettings.of({
        nativeSidecars: true,
        sidecarResources: { requests },
        initResources,
      }),
      resourcePolicies: {
        quotas: [{ metadata, spec: { hard } }],
        limitRanges: [{ metadata, spec: { limits: [{ type: 'Container', ...range }] } }],
      },
      servers: () => NO_SERVERS,
      labelsOf: () => ({}),
    },
  )
  const all = injected.spec.initContainers?.map((container) => container.resources) ?? []
  const cpu = all.map((each) => `${each?.requests?.cpu}/${each?.limits?.cpu ?? '-'}`).join(' ')
  return { cpu, init: all[0], sidecar: all[1], own: injected.spec.resources, warnings: warnings.join() }
}

test("an added limit follows the application's and the quota, and the init container's follows their total", () => {
  const cpuFor = (cpu: string, range = {}) => injectUnder({ 'limits.cpu': '1' }, { limits: { cpu } }, range).cpu
  assert.equal(cpuFor('200m'), '50m/400m 100m/200m')
  assert.equal(cpuFor('10m'), '50m/110m 100m/100m')
  assert.equal(cpuFor('700m'), '50m/1000m 100m/300m')
  assert.equal(cpuFor('200m', { default: { cpu: '1' } }), '50m/400m 100m/200m')
})

test("the init container's limit does not exceed a whole quota", () => {
  assert.equal(injectUnder({ 'limits.memory': '192Mi' }, { limits: { memory: '64Mi' } }).init?.limits?.memory, '192Mi')
})

test('a small Guaranteed pod reserves little, and becomes Burstable if even that can never fit', () => {
  const { cpu, init } = injectUnder({}, GUARANTEED)
  assert.deepEqual([cpu, init?.requests?.memory], ['400m/400m 200m/200m', '192Mi'])
  const tight = injectUnder({ cpu: '350m' }, GUARANTEED)
  assert.equal(tight.cpu, '50m/- 100m/-')
  assert.match(tight.warnings, /Burstable.*ResourceQuota/)
})

test("nothing is reserved for a pod or template that only a LimitRange's defaults make Guaranteed", () => {
  const range = { default: SMALL, defaultRequest: SMALL }
  const set = (what: string) => ({
    'kubernetes.io/limit-ranger': `LimitRanger plugin set: ${what} limit for container db`,
  })
  assert.equal(injectUnder({}, {}, range).cpu, '50m/- 100m/-')
  assert.equal(injectUnder({}, GUARANTEED, range, set('cpu, memory')).cpu, '50m/- 100m/-')
  assert.equal(injectUnder({}, GUARANTEED, range, set('ephemeral-storage')).cpu, '400m/400m 200m/200m')
})

test("no injected limit exceeds the pod's, be it from the values, a LimitRange or an annotation", () => {
  const own = { limits: { memory: '128Mi' } }
  const { init, sidecar, warnings } = injectUnder({}, {}, {}, {}, own)
  assert.deepEqual([init?.limits, sidecar?.limits, warnings], [own.limits, {}, ''])
  const small = { requests: { memory: '8Mi' }, ...own }
  assert.deepEqual(injectUnder({}, small, { default: { memory: '1Gi' } }, {}, own).sidecar, { requests, ...own })
  const annotated = injectUnder({}, {}, {}, { 'consul.hashicorp.com/sidecar-proxy-memory-limit': '1Gi' }, own)
  assert.deepEqual(annotated.sidecar?.limits, own.limits)
  assert.match(annotated.warnings, /memory-limit exceeds .* gets 128Mi/)
})

test("a pod's omitted request still defaults to its limit, or to what its containers request", () => {
  const limits = { memory: '128Mi' }
  const ownFor = (resources: Resources) => injectUnder({}, resources, {}, {}, { limits }).own
  assert.deepEqual(ownFor({}), { requests: limits, limits })
  assert.deepEqual(ownFor({ requests: { memory: '64Mi' } }), { limits })
  assert.deepEqual(ownFor({ limits }), { requests: { memory: '384Mi' }, limits: { memory: '384Mi' } })
})

test("a quota requires of the injected containers what the pod's spec.resources omit", () => {
  const hard = { 'limits.cpu': '10', 'limits.memory': '10Gi' }
  const cpu = { requests: { cpu: '100m' }, limits: { cpu: '500m' } }
  const { sidecar } = injectUnder(hard, cpu, {}, {}, { limits: { memory: '512Mi' } })
  assert.deepEqual(sidecar, { requests, limits: { cpu: '500m' } })
})
