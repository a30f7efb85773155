/**
 * Tests rejecting pods that run as Envoy's user, and exempting pods in the release's namespace.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { adaptAddedContainers } from './added-containers.ts'
import { admitEphemeralContainers, admitPod, type InjectionContext, isSelectedForInjection } from './admission.ts'
import { injectSidecar } from './injected-pod.ts'
import { InjectionSettings } from './injection-settings.ts'
import { resolvePodMeshOptions } from './pod-options.ts'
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
  injectSidecar(pod, resolvePodMeshOptions(pod, {}, CONTEXT.settings), CONTEXT.settings, CONTEXT.servers())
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
  const grown = changed({ containers: [...pod.spec.containers, first] })
  assert.match(admitEphemeralContainers(grown, pod).status?.message ?? '', /"debug" runs as/)
})

function isSelected(pod: Partial<InjectablePod['metadata']>, label: string, settings = {}, namespace = 'shop') {
  const context = {
    ...{ settings: { ...CONTEXT.settings, ...settings }, releaseNamespace: 'mesh' },
    labelsOf: () => ({ [INJECT]: label }),
  }
  return isSelectedForInjection({ ...podWith({}), metadata: { name: 'web', ...pod } }, namespace, context)
}

test("in the release's namespace only pods that opt in are injected, and never the release's own", () => {
  const settings = { byDefault: true, namespaceLabel: true }
  const annotations = { [INJECT]: 'true' }
  assert.equal(isSelected({ annotations }, '', settings, 'mesh'), true)
  assert.equal(isSelected({}, 'true', settings, 'mesh'), true)
  assert.equal(isSelected({}, '', settings, 'mesh'), false)
  assert.equal(isSelected({ annotations, labels: { app: 'consul' } }, 'true', settings, 'mesh'), false)
})

test("a namespace's label overrides the default if a setting enables it, and a pod's annotation overrides both", () => {
  assert.equal(isSelected({}, 'true'), false)
  assert.equal(isSelected({}, 'false', { byDefault: true }), true)
  for (const settings of [{ namespaceLabel: true }, { qualifiedNames: true }]) {
    assert.equal(isSelected({}, 'true', settings), true)
    assert.equal(isSelected({}, 'true', settings, 'kube-system'), false)
    assert.equal(isSelected({ annotations: { [INJECT]: 'false' } }, 'true', settings), false)
    assert.equal(isSelected({}, 'false', { ...settings, byDefault: true }), false)
    assert.equal(isSelected({ annotations: { [INJECT]: 'true' } }, 'false', settings), true)
  }
})

const NAMESPACED = { ...CONTEXT.settings, qualifiedNames: true }
const injectedWith = (pod: InjectablePod, settings: InjectionSettings) =>
  injectSidecar(pod, resolvePodMeshOptions(pod, {}, settings), settings, CONTEXT.servers())

test('a pod stays namespaced or flat as it was injected, whatever its manifest claims', () => {
  const pod = podWith({ containers: [{ name: 'main', ports: [{ containerPort: 80 }] }] })
  const namespaced = injectedWith(pod, NAMESPACED)
  assert.equal(resolvePodMeshOptions(namespaced, {}, CONTEXT.settings).hasQualifiedNames, true)
  assert.equal(namespaced.metadata.annotations?.['consul.hashicorp.com/connect-service-port'], undefined)
  const flat = injected(podWith({}, { 'consul.hashicorp.com/namespaces-status': 'enabled' }))
  assert.equal(resolvePodMeshOptions(flat, {}, NAMESPACED).hasQualifiedNames, false)
})

test('a new pod has no frozen ports, whatever its manifest claims', () => {
  const copied = injected(podWith({}, { 'consul.hashicorp.com/defaults-status': '' }))
  assert.equal(resolvePodMeshOptions(copied, {}, CONTEXT.settings).hasFrozenPorts, false)
})

test("Envoy starts before a pod's init containers if the pod is namespaced or asks for it", () => {
  const positionOf = (settings: InjectionSettings, first = '') => {
    const annotations = { 'consul.hashicorp.com/sidecar-proxy-before-init-containers': first }
    const { spec } = injectedWith(podWith({ initContainers: [{ name: 'migrate' }] }, annotations), settings)
    return spec.initContainers?.findIndex(({ name }) => name === 'migrate')
  }
  assert.equal(positionOf(NAMESPACED), 2)
  assert.equal(positionOf(NAMESPACED, 'false'), 0)
  assert.equal(positionOf({ ...NAMESPACED, nativeSidecars: false }), 0)
  assert.equal(positionOf(CONTEXT.settings), 0)
  assert.equal(positionOf(CONTEXT.settings, 'true'), 2)
  assert.equal(positionOf({ ...CONTEXT.settings, sidecarFirst: true }), 2)
})

test("a namespaced pod's upstreams have qualified names, by default in the pod's namespace", () => {
  const upstreamsOf = (text: string, settings = NAMESPACED) => {
    const { metadata, spec } = podWith({}, { 'consul.hashicorp.com/connect-service-upstreams': text })
    const { upstreams } = resolvePodMeshOptions({ metadata: { ...metadata, namespace: 'shop' }, spec }, {}, settings)
    return upstreams.map(({ name, datacenter }) => `${name}@${datacenter}`).join(' ')
  }
  assert.equal(upstreamsOf('db:1, db.prod:2, db.prod:3:dc2, db.default:4'), 'shop_db@ prod_db@ prod_db@dc2 db@')
  assert.equal(upstreamsOf('db.svc:1, db.svc.dc2.dc:2, db.svc.prod.ns.dc2.dc:3'), 'shop_db@ shop_db@dc2 prod_db@dc2')
  assert.equal(upstreamsOf('prepared_query:near:1'), 'near@')
  assert.equal(upstreamsOf('db.prod:1', { ...NAMESPACED, nameMigration: 'prepare' }), 'db@')
  for (const text of ['db.a_b:1', 'db.:1', 'db.prod.part:1', 'db.svc.prod.ns.other.ap:1', 'db.svc.prod.ns:1:dc2'])
    assert.throws(() => upstreamsOf(text), /expected NAME\[\.NAMESPACE\]/, text)
  assert.throws(() => upstreamsOf('db.prod:1', CONTEXT.settings), /requires global\.enableConsulNamespaces/)
})

test('a container that a later webhook adds gets a working probe and a shutdown delay, once', () => {
  const settings = { ...CONTEXT.settings, overwriteProbes: true, drainSeconds: 2 }
  const probed = (name: string, port: number) => ({ name, readinessProbe: { httpGet: { path: '/up', port } } })
  const written = podWith({ containers: [probed('main', 80)] })
  const first = injectSidecar(written, resolvePodMeshOptions(written, {}, settings, 'key'), settings, CONTEXT.servers())
  const extended = { ...first, spec: { ...first.spec, containers: [probed('added', 81), ...first.spec.containers] } }
  const pod = adaptAddedContainers(extended, settings)
  const [added, main] = pod.spec.containers
  const port = added?.readinessProbe?.httpGet?.port
  assert.deepEqual(main, first.spec.containers[0])
  assert.deepEqual(added?.lifecycle, main?.lifecycle)
  const { listeners } = resolvePodMeshOptions(pod, {}, settings)
  assert.deepEqual(
    listeners.flatMap((each) => (each.listenerPort === port ? each.port : [])),
    [81],
  )
  assert.ok(String(pod.spec.initContainers?.[0]?.['command']).includes(`-exclude-inbound-port=${port}`))
  const isPatched = (each: InjectablePod) => 'patch' in admitPod(each, 'default', { ...CONTEXT, settings })
  assert.deepEqual([first, extended, pod].map(isPatched), [false, true, false])
})

test("the patch adds the pull secrets for the injected images to the pod's own", () => {
  const context = { ...CONTEXT, settings: { ...CONTEXT.settings, imagePullSecrets: ['mesh', 'shared'] } }
  const { patch = '' } = admitPod(podWith({ imagePullSecrets: [{ name: 'shared' }] }), 'default', context)
  assert.partialDeepStrictEqual(JSON.parse(Buffer.from(patch, 'base64').toString()), [
    { path: '/spec/imagePullSecrets', value: [{ name: 'shared' }, { name: 'mesh' }] },
  ])
})

test("metrics that nobody asked for replace a pod's Prometheus annotations only if its endpoint is merged", () => {
  const metrics = { enabled: true, isImplied: true, merged: false, scrapePort: 20_200, scrapePath: '/metrics' }
  const portAfter = (own: object) => {
    const settings = { ...CONTEXT.settings, metrics }
    const pod = podWith({}, own)
    const after = injectSidecar(pod, resolvePodMeshOptions(pod, {}, settings), settings, CONTEXT.servers())
    return after.metadata.annotations?.['prometheus.io/port']
  }
  const scraped = { 'prometheus.io/scrape': 'true', 'prometheus.io/port': '9100' }
  assert.deepEqual([portAfter({}), portAfter(scraped)], ['20200', '20200'])
  assert.equal(portAfter({ ...scraped, 'consul.hashicorp.com/transparent-proxy-expose-metrics': 'false' }), '9100')
  assert.equal(portAfter({ ...scraped, 'prometheus.io/scheme': 'https' }), '9100')
  assert.equal(portAfter({ 'prometheus.io/scrape': 'false' }), undefined)
})
