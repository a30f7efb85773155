/**
 * Tests which differences between a cluster and its release are reported, and the advice that follows from them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testService, testSlice } from '../../kubernetes/registration/testing/cluster-fixture.ts'
import { readReleaseSettings } from '../cluster/releases.ts'
import { FakeCluster } from '../testing/fake-cluster.ts'
import { checkClusterStatus } from './cluster-status.ts'
import { findDifferences } from './object-differences.ts'
import { checkReleaseObjects } from './release-objects.ts'

const excluding = (key: string, ...values: readonly string[]) => ({ key, operator: 'NotIn', values })
const byName = (...names: readonly string[]) => excluding('kubernetes.io/metadata.name', ...names)
const selecting = (...matchExpressions: readonly object[]) => ({ namespaceSelector: { matchExpressions } })
const RULE = { apiGroups: [''], resources: ['pods'] }
const WEBHOOK = {
  name: 'a',
  failurePolicy: 'Fail',
  clientConfig: { service: {} },
  rules: [RULE],
  ...selecting(byName('own')),
}
const differences = (change: object) =>
  findDifferences({ webhooks: [WEBHOOK] }, { webhooks: [{ ...WEBHOOK, ...change }] })

test('the fields of the API server, the controller and platforms are no difference', () => {
  for (const change of [
    { objectSelector: {}, matchPolicy: 'Equivalent', rules: [{ ...RULE, scope: '*' }] },
    { clientConfig: { caBundle: 'Y2E=', service: { port: 443 } } },
    selecting(excluding('control-plane', 'true'), byName('own'), excluding('kubernetes.azure.com/managedby', 'aks')),
    selecting(byName('own', 'kube-system'), byName('gke-gmp-system')),
  ])
    assert.deepEqual(differences(change), [])
})

test('a changed field, and an added one that restricts, are differences', () => {
  for (const [path, change] of Object.entries({
    failurePolicy: { failurePolicy: 'Ignore' },
    rules: { rules: [{ ...RULE, scope: 'Cluster' }] },
    'namespaceSelector.matchExpressions': selecting(byName('own', 'shop')),
    'objectSelector.matchLabels': { objectSelector: { matchLabels: { never: '' } } },
    'matchConditions[off]': { matchConditions: [{ name: 'off', expression: 'false' }] },
  }))
    assert.deepEqual(differences(change), [`webhooks[a].${path}`])
  for (const rules of [null, [{ ...RULE, resourceNames: ['one'] }], [RULE, { ...RULE, resources: ['secrets'] }]])
    assert.deepEqual(findDifferences({ rules: [RULE] }, { rules }), ['rules'])
  assert.deepEqual(findDifferences({ subresources: { status: {} } }, { subresources: {} }), ['subresources.status'])
})

test('a missing object is named beside an unreadable one, unless the operator exempts it', async () => {
  const cluster = new FakeCluster()
  cluster.failures['Secret.v1./a'] = 'Forbidden'
  const settings = await readReleaseSettings(undefined, cluster)
  const check = async (unchecked = '', kinds = ['Secret', 'Service']) => {
    const objects = kinds.map((kind) => JSON.stringify({ apiVersion: 'v1', kind, metadata: { name: 'a' } })).join('\n')
    const record = {
      metadata: { name: 'record', annotations: { 'hanse/unchecked-objects': unchecked } },
      data: { objects },
    }
    const findings = await checkReleaseObjects(settings, record, cluster)
    return findings.map(({ level, what, text }) => `${level} ${what}: ${text}`).join('\n')
  }
  assert.match(await check(), /^warning Secret objects: not checked.*\nproblem Service a: .*missing$/)
  assert.match(await check('Service/a'), /^warning Secret objects: not checked[^\n]*$/)
  assert.match(await check('Secret/a, Service/a'), /^ok /)
  assert.match(await check('', ['--flag']), /^warning .*unknown: no list/)
  cluster.failures['Secret.v1./a'] = `error: the server doesn't have a resource type "Secret"`
  assert.match(await check(), /^problem Secret a: .*missing$/m)
  cluster.failures['Secret.v1./a'] = 'metrics.k8s.io: forbidden\nrequest timed out'
  assert.match(await check(), /^problem Secret objects: unknown: request timed out/)
})

test('each object is looked up in its own namespace', async () => {
  const cluster = new FakeCluster()
  const settings = await readReleaseSettings(undefined, cluster)
  const service = (metadata: { name: string; namespace?: string }) => ({ apiVersion: 'v1', kind: 'Service', metadata })
  cluster.objects['Service.v1./a'] = [service({ name: 'a' })]
  cluster.objects['Service.v1./b'] = [service({ name: 'b', namespace: 'kube-system' })]
  const check = async (namespace: string) => {
    const objects = [{ name: 'a' }, { name: 'b', namespace }].map((each) => JSON.stringify(service(each))).join('\n')
    const findings = await checkReleaseObjects(settings, { metadata: { name: 'record' }, data: { objects } }, cluster)
    return findings.map(({ what, text }) => `${what}: ${text}`).join('\n')
  }
  assert.match(await check('kube-system'), /all 2 exist/)
  assert.match(await check('other'), /^Service b in namespace other: .*missing$/)
  assert.match(await check('--flag'), /unknown: no list/)
})

test('an injector without webhooks is a problem, and so is a missing record', async () => {
  const cluster = new FakeCluster()
  cluster.webhooks = cluster.webhooks.map((each) => ({ ...each, webhooks: [] }))
  const [finding, ofRecord] = await checkReleaseObjects(
    await readReleaseSettings(undefined, cluster),
    undefined,
    cluster,
  )
  assert.match(`${finding?.level} ${finding?.text}`, /^problem .*has no webhooks: new pods get no sidecar/)
  assert.deepEqual([ofRecord?.level, ofRecord?.what], ['problem', 'ConfigMap consul-release'])
})

test('without a list, a missing injector is a problem, and must be restored before pods are recreated', async () => {
  const cluster = new FakeCluster()
  cluster.api = async ({ path }) => (/service-locations|effective/.test(path) ? [] : {})
  cluster.webhooks = []
  const annotations = { 'consul.hashicorp.com/connect-inject': 'true' }
  cluster.pods = [{ metadata: { name: 'web', namespace: 'shop', annotations }, spec: { containers: [] } }]
  const spec = { destination: { name: 'web' }, sources: [{ name: '*', action: 'deny' }] }
  const endpoints = [{ addresses: ['10.1.0.1'], targetRef: { name: 'web' } }]
  const intentions = { metadata: { name: 'web', namespace: 'shop' }, spec }
  const slice = { ...testSlice('shop/web', []), endpoints }
  cluster.objects['serviceintentions.consul.hashicorp.com'] = [intentions]
  cluster.objects['services'] = [testService('shop/web')]
  cluster.objects['endpointslices'] = [slice]
  const findings = await checkClusterStatus(cluster, undefined, 0, { pods: true })
  const about = (subject: string) => findings.find(({ what }) => what === subject)
  assert.equal(about('MutatingWebhookConfiguration consul-connect-injector')?.level, 'problem')
  for (const subject of ['pod shop/web', 'ServiceIntentions shop/web'])
    assert.match(about(subject)?.hint ?? '', /^first restore the MutatingWebhookConfiguration/, subject)
})
