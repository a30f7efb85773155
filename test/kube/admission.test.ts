/**
 * Tests injection, preflight, the preview and FailedCreate against the admission of a real API server, which calls the
 * real webhook with the chart's configuration and permissions.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { silentLogger, systemClock, systemRandom } from '#base'
import { ClusterTools, listPodsWithoutSidecar } from '#k8s-commands'
import {
  checkAdmission,
  checkFailedCreates,
  checkUninjectedPods,
  dryRunPod,
  type Finding,
  previewNamespace,
  readReleaseSettings,
  renderChart,
  withInjection,
} from '../../src/k8s-commands/testing/commands-fixture.ts'
import {
  AdmissionWebhook,
  CONNECT_INJECT_KEY,
  type InjectablePod,
  inject,
  KubeApi,
  NO_SERVERS,
  PodAdmissionController,
} from '../../src/kubernetes/testing/admission-fixture.ts'
import { freePort } from '../e2e-agent/server-process.ts'
import { eventually } from '../support/eventually.ts'
import { BareApiServers } from './bare-api-servers.ts'
import { CHART, render } from './rendering.ts'

const BASELINE = { 'pod-security.kubernetes.io/enforce': 'baseline' }
const LABELED = { [CONNECT_INJECT_KEY]: 'true' }
const PATIENCE = { timeoutMs: 40_000, pollMs: 300 }
const servers = new BareApiServers()
after(() => servers.stop())
const { server, caPem, certificate } = await servers.start('dc1', 'privileged', { createsPods: true })
const toolsIn = (namespace: string, context = 'dc1') =>
  new ClusterTools({ context, namespace, signal: new AbortController().signal })
const tools = toolsIn('mesh')

const create = (namespace: string, ...items: readonly object[]) =>
  toolsIn(namespace).kubectl(['create', '--validate=false', '--filename=-'], {
    input: JSON.stringify({ apiVersion: 'v1', kind: 'List', items }),
  })
const object = (kind: string, spec: object, name = 'team', apiVersion = 'v1') => ({
  apiVersion,
  kind,
  metadata: { name },
  spec,
})
const range = (limit: object, type = 'Container') => object('LimitRange', { limits: [{ type, ...limit }] })
const quota = (fields = {}) =>
  object('ResourceQuota', { hard: { 'limits.cpu': '100', 'limits.memory': '100Gi' }, ...fields })
const lines = (findings: readonly Finding[]) =>
  findings.map(({ level, what, text, hint }) => `${level} ${what}: ${text} => ${hint}`).join('\n')

async function createNamespace(name: string, labels = {}, ...policies: readonly { readonly kind: string }[]) {
  await create(name, { apiVersion: 'v1', kind: 'Namespace', metadata: { name, labels } }, ...policies)
  // The API server enforces a quota once the quota has a status.
  if (policies.some(({ kind }) => kind === 'ResourceQuota'))
    await toolsIn(name).kubectl(['wait', 'quota/team', '--for=jsonpath={.status.used}'])
}

/** Installs what the injector needs of the chart. */
async function startInjector() {
  const port = await freePort()
  const objects = await render({ global: { name: 'consul', defaults: '0.6' } }, ['--kube-version=1.34'])
  const needed = objects.filter(({ kind }) => /^(?:ConfigMap|ServiceAccount|ClusterRole|Mutating)/.test(kind))
  const clientConfig = { url: `https://127.0.0.1:${port}/mutate`, caBundle: btoa(caPem) }
  await createNamespace('mesh')
  await create(
    'mesh',
    ...JSON.parse(JSON.stringify(needed), (key, value) => (key === 'clientConfig' ? clientConfig : value)),
  )
  const settings = await readReleaseSettings(undefined, tools)
  const token = (await tools.kubectl(['create', 'token', 'consul-controller'])).trim()
  const api = new KubeApi({ server, caPem, token: () => token })
  const ending = new AbortController()
  const dependencies = { api, clock: systemClock, random: systemRandom, log: silentLogger, signal: ending.signal }
  const injector = new PodAdmissionController({ settings: settings.injection, servers: () => NO_SERVERS }, dependencies)
  const webhook = new AdmissionWebhook({
    port,
    datacenter: 'dc1',
    log: silentLogger,
    probes: { isReady: () => true, stuck: () => [] },
    admitPod: (pod, namespace) => injector.admit(pod, namespace),
  })
  await webhook.useCertificate(certificate)
  after(() => {
    ending.abort(new Error('the tests have ended'))
    api.close()
    return webhook.close()
  })
  return settings
}
const settings = await startInjector()

const SIZE = { cpu: '200m', memory: '128Mi' }
const APP = { name: 'db', image: 'db', resources: { requests: SIZE, limits: SIZE } }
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
  'too-low': [
    [range({ max: { memory: '40Mi' } })],
    /maximum memory usage/,
    { spec: { containers: [{ name: 'db', image: 'db' }] } },
  ],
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
  guaranteed: [[range({ max: { cpu: '8' } })], '200m/200m 128Mi/128Mi'],
  annotated: [[], '10m/- 32Mi/-', annotated('cpu-request', '10m')],
}

for (const [namespace, [policies, expected, { annotations = {}, spec = {} } = {}]] of Object.entries(CASES)) {
  test(`the injected containers' resources in the namespace "${namespace}"`, async () => {
    await createNamespace(namespace, LABELED, ...policies)
    const pod = { metadata: { name: 'db', namespace, annotations }, spec: { containers: [APP], ...spec } }
    const result = await dryRunPod(pod, tools)
    const outcome = result.is === 'admitted' ? sidecarOf(result.pod) : result.message
    if (typeof expected !== 'string') return assert.match(outcome, expected)
    assert.equal(outcome, expected)
    assert.ok(result.is === 'admitted')
    if (['guaranteed', 'pod-level'].includes(namespace))
      return assert.match(JSON.stringify(result.pod.status), /Guaranteed/)
    // A pod that is admitted without any fitting must not change.
    const context = { settings: settings.injection, servers: () => NO_SERVERS, labelsOf: () => ({}) }
    const unfitted = await dryRunPod(withInjection(inject(pod, context).injected, false), tools)
    const resourcesOf = (each: InjectablePod) => each.spec.initContainers?.map(({ resources }) => resources)
    if (unfitted.is === 'admitted') assert.deepEqual(resourcesOf(result.pod), resourcesOf(unfitted.pod))
  })
}

test('Windows pods are admitted without a sidecar, and are not reported as lacking one', async () => {
  await createNamespace('windows', LABELED)
  const nodeSelectorTerms = [{ matchExpressions: [{ key: 'kubernetes.io/os', operator: 'In', values: ['windows'] }] }]
  const specs = [
    { os: { name: 'windows' } },
    { nodeSelector: { 'kubernetes.io/os': 'windows' } },
    { affinity: { nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } } } },
  ]
  await create('windows', ...specs.map((spec, index) => object('Pod', { containers: [APP], ...spec }, `iis-${index}`)))
  assert.doesNotMatch(JSON.stringify(await toolsIn('windows').get(['pods'])), /envoy/)
  assert.deepEqual(await checkUninjectedPods(settings, tools), [])
})

test('-wait names a pod that lacks its sidecar, unless it opts out or is in another namespace', async () => {
  await createNamespace('late')
  await create('late', object('Pod', { containers: [APP] }, 'db'))
  const list = async (service = '') => (await listPodsWithoutSidecar(tools, settings, service)).obstacles.join('\n')
  assert.equal(await list(), '')
  await tools.kubectl(['label', 'namespace', 'late', `${CONNECT_INJECT_KEY}=true`])
  for (const service of ['', 'late_db']) assert.match(await list(service), /^pod late\/db: has no sidecar/)
  assert.equal(await list('shop_db'), '')
  await toolsIn('late').kubectl(['annotate', 'pod', 'db', `${CONNECT_INJECT_KEY}=false`])
  assert.equal(await list(), '')
})

const workload = (kind: string, name: string, spec = {}, fields = {}) => {
  const template = { metadata: { labels: { app: name } }, spec: { containers: [APP], ...spec } }
  return object(kind, { selector: { matchLabels: { app: name } }, template, ...fields }, name, 'apps/v1')
}

test('the preview tells what the sidecar causes from what is rejected anyway, or says that it could not ask', async () => {
  await createNamespace('shop', { ...BASELINE, 'pod-security.kubernetes.io/warn': 'restricted' })
  const claim = {
    metadata: { name: 'data' },
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
  }
  const containers = [{ ...APP, volumeMounts: [{ name: 'data', mountPath: '/data' }] }]
  await create(
    'shop',
    workload('StatefulSet', 'db', { containers }, { volumeClaimTemplates: [claim] }),
    workload('Deployment', 'broken', { serviceAccountName: 'missing' }),
    object('Pod', { containers: [APP] }, 'bare'),
  )
  const preview = async (user = tools) => lines(await previewNamespace('shop', undefined, user))
  const found = await preview()
  assert.match(
    found,
    /^problem StatefulSet shop\/db: .*: violates PodSecurity "baseline.* => set connectInject.cni.enabled=true/m,
  )
  assert.match(found, /^problem Pod shop\/bare: .*NET_ADMIN/m)
  assert.match(found, /^warning Deployment shop\/broken: .*even without a sidecar: error looking up service account/m)
  assert.doesNotMatch(found, /problem Deployment|db: .*even without/)

  await tools.kubectl(['create', 'clusterrole', 'viewer', '--verb=get,list', '--resource=*.*'])
  await tools.kubectl(['create', 'clusterrolebinding', 'viewer', '--clusterrole=viewer', '--user=viewer'])
  const limited = await preview(toolsIn('mesh', 'dc1-viewer'))
  assert.equal(limited.match(/^warning not checked: whether the API server admits/gm)?.length, 1, limited)
  assert.doesNotMatch(limited, /^problem/m)

  await tools.kubectl(['label', 'namespace', 'shop', 'pod-security.kubernetes.io/enforce-'])
  assert.doesNotMatch(await preview(), /^problem|not checked|did not inject/m)
})

test("FailedCreate is reported for the mesh's and the release's workloads, until their pods exist", async () => {
  await createNamespace('bank', { ...BASELINE, ...LABELED })
  const job = object('Job', { template: { spec: { restartPolicy: 'Never', containers: [APP] } } }, 'once', 'batch/v1')
  await create('bank', workload('StatefulSet', 'db', {}, { replicas: 2 }), workload('Deployment', 'web'), job)
  const check = async (everywhere = true) => lines(await checkFailedCreates(settings, tools, everywhere))
  const rejected = /^problem (?:StatefulSet bank\/db|Deployment bank\/web|Job bank\/once): .*cni.enabled=true/gm
  await eventually('all are reported', async () => assert.equal((await check()).match(rejected)?.length, 3), PATIENCE)
  await tools.kubectl(['label', 'namespace', 'bank', 'pod-security.kubernetes.io/enforce-'])
  await eventually('none is reported', async () => assert.equal(await check(), ''), PATIENCE)

  await create('mesh', quota())
  const objects = await render({ global: { name: 'consul', defaults: '0.6' } })
  await create('mesh', ...objects.filter(({ kind }) => kind === 'PriorityClass' || kind === 'Deployment'))
  const own = /^problem Deployment mesh\/consul-controller: .* => set controller.resources.limits.cpu=1000m$/m
  await eventually('the controller is reported', async () => assert.match(await check(false), own), PATIENCE)
})

async function preflight(namespace: string, ...values: readonly string[]) {
  const gateways = ['meshGateway', 'ingressGateways', 'terminatingGateways'].map((name) => `${name}.enabled=true`)
  const set = ['global.name=fresh', 'global.defaults=0.6', ...gateways, ...values]
  const rendered = await renderChart(
    { release: 'fresh', chart: fileURLToPath(CHART), valuesFiles: [], set },
    toolsIn(namespace),
  )
  assert.ok('objects' in rendered, JSON.stringify(rendered))
  return lines(await checkAdmission(rendered, toolsIn(namespace)))
}
const WITH_REDIRECTOR = 'connectInject.cni.enabled=true'

test("preflight names the values with which all of the chart's pods fit a quota and a LimitRange", async () => {
  await createNamespace('limited', {}, quota(), range({ min: { memory: '64Mi' } }))
  const found = await preflight('limited', WITH_REDIRECTOR)
  assert.match(found, /^problem .*StatefulSet fresh-server.* => set server.resources.limits.cpu=1000m$/m)
  assert.match(await preflight('limited', WITH_REDIRECTOR, ...(found.match(/(?<==> set )\S+/g) ?? [])), /^ok/)
})

test('preflight works before the namespace exists, and only warns of what may yet work', async () => {
  assert.match(await preflight('absent'), /^ok/)
  await tools.kubectl(['label', 'namespace', 'default', 'pod-security.kubernetes.io/enforce=restricted'])
  assert.match(await preflight('absent'), /^warning admission: an injected pod.*cni.enabled=true.*$/)
  assert.match(
    await preflight('absent', WITH_REDIRECTOR),
    /^warning .*does not exist yet.*redirector.*cni.namespace.*$/,
  )
  assert.match(await preflight('default', WITH_REDIRECTOR), /^problem .*redirector.*cni.namespace.*$/)
  assert.equal(await tools.get(['namespace', 'absent']), undefined)
})

test('-wait names the pods that were created without the webhook, until they have finished', async (context) => {
  const webhooks = await tools.kubectl(['get', 'mutatingwebhookconfigurations', '--output', 'json'])
  await tools.kubectl(['delete', '--filename', '-'], { input: webhooks })
  context.after(() => tools.kubectl(['create', '--filename', '-'], { input: webhooks }))
  await createNamespace('unhooked', LABELED)
  const pod = object('Pod', { containers: [APP], nodeName: 'n1' }, 'db')
  const invalid = { ...pod, metadata: { name: 'typo', annotations: { [CONNECT_INJECT_KEY]: 'maybe' } } }
  await eventually('the API server has dropped the webhook', () => create('unhooked', invalid), PATIENCE)
  await create('unhooked', pod)
  const here = toolsIn('unhooked')
  await here.kubectl(['delete', 'pod', 'db', '--wait=false'])
  const list = async () => (await listPodsWithoutSidecar(tools, settings, 'unhooked_db')).obstacles.join('\n')
  assert.match(await list(), /^pod unhooked\/db \(terminating\): has no sidecar.*\n.*typo: .* would be rejected/)
  await here.kubectl(['patch', 'pod', 'db', '--subresource=status', '--patch', '{"status":{"phase":"Succeeded"}}'])
  assert.match(await list(), /^pod unhooked\/typo/)
})
