/**
 * Tests injection, preflight, the preview and FailedCreate against the admission of a real API server, which calls the
 * real webhook with the chart's configuration and permissions.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { listPodsWithoutSidecar } from '#k8s-commands'
import {
  checkAdmission,
  checkFailedCreates,
  checkUninjectedPods,
  type Finding,
  previewNamespace,
  renderChart,
} from '../../src/k8s-commands/testing/commands-fixture.ts'
import { CONNECT_INJECT_KEY } from '../../src/kubernetes/testing/admission-fixture.ts'
import { eventually } from '../support/eventually.ts'
import { APP, testInjectedResources } from './injected-resources.ts'
import { create, createNamespace, LABELED, object, quota, range, startInjector, tools, toolsIn } from './injector.ts'
import { CHART, render } from './rendering.ts'

const BASELINE = { 'pod-security.kubernetes.io/enforce': 'baseline' }
const PATIENCE = { timeoutMs: 40_000, pollMs: 300 }
const lines = (findings: readonly Finding[]) =>
  findings.map(({ level, what, text, hint }) => `${level} ${what}: ${text} => ${hint}`).join('\n')

const { settings } = await startInjector('1.34')

testInjectedResources(settings)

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
