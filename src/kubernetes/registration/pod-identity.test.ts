/**
 * Tests that a pod keeps the identity that it was injected with, and the warnings for pods that have none.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { KubeApi } from '../api/kube-api.ts'
import { InjectionSettings } from '../injection/injection-settings.ts'
import { PodAdmissionController } from '../injection/pod-admissions.ts'
import { derivePodIdentity, identityVariables } from '../injection/pod-identity.ts'
import { INIT_CONTAINER_NAME } from '../injection/pods.ts'
import { createServiceReviewer } from './identity-warnings.ts'
import { ANY_LOGIN } from './pod-authorization.ts'
import { type PodFields, TestCluster, testAccount, testPod, testService } from './testing/cluster-fixture.ts'

const SETTINGS = InjectionSettings.of({
  enabled: true,
  allowNamespaces: ['*'],
  byDefault: true,
  qualifiedNames: true,
})
const fixedPod = (key: string, identity: string, fields: PodFields = {}) =>
  testPod(key, {
    ...fields,
    spec: { initContainers: [{ name: INIT_CONTAINER_NAME, env: identityVariables(identity) }] },
  })
const newCluster = () => new TestCluster(SETTINGS, { rights: ANY_LOGIN })
const selecting = (key: string, selector: Record<string, string>) => testService(key, undefined, { selector })

test('the variants of a workload have one identity, and other workloads have their own', () => {
  const nameOf = (kind: string, name: string, labels = {}, fields: PodFields = {}) =>
    derivePodIdentity(testPod('a/shop-1', { owner: { kind, name }, labels, ...fields })).name
  const hash = { 'pod-template-hash': '5d4f' }
  for (const name of ['shop', 'shop-v1', 'shop-v2.1', 'shop-primary', 'shop-v2-primary', 'shop-green'])
    assert.equal(nameOf('ReplicaSet', `${name}-5d4f`, hash), 'shop')
  assert.equal(nameOf('ReplicaSet', 'shop-77c', { 'rollouts-pod-template-hash': '77c' }), 'shop')
  assert.equal(nameOf('ReplicaSet', 'shop-1.4-5d4f', { ...hash, version: '1.4' }), 'shop')
  assert.equal(nameOf('ReplicaSet', 'shop-admin-5d4f', hash), 'shop-admin')
  assert.equal(nameOf('StatefulSet', 'db-primary'), 'db-primary')
  assert.equal(nameOf('Job', 'backup-29000000'), 'backup')
  const spec = { serviceAccountName: 'till-v1' }
  assert.equal(nameOf('Job', 'x', {}, { spec }), 'till-v1')
  assert.equal(nameOf('Job', 'x', {}, { spec, annotations: { 'connect-service': 'Pay' } }), 'pay')
})

test('no Service, label or annotation changes a recorded identity', () => {
  const cluster = newCluster().put(fixedPod('a/shop-1', 'shop'), testService('a/shop-v1'))
  assert.deepEqual(cluster.sidecarTexts('a/shop-1'), ['a_shop:0', 'a_shop-v1:8080'])
  assert.deepEqual(cluster.published.get('a/shop-v1')?.[0]?.SharesIntentionsWith, ['a_shop'])
  cluster.put(selecting('a/shop', { app: 'other' }))
  assert.deepEqual(cluster.sidecarTexts('a/shop-1'), ['a_shop:8080 critical', 'a_shop-v1:8080'])
  const annotations = { 'connect-service': 'admin', 'namespaces-status': '' }
  cluster.put(fixedPod('a/shop-1', 'shop', { labels: { app: 'other' }, annotations }))
  assert.deepEqual(cluster.sidecarTexts('a/shop-1'), ['a_shop:8080'])
})

test("a Service with the identity's name confines its allows to its own ports, unless those are for metrics", () => {
  const cluster = newCluster().put(fixedPod('a/db-1', 'shop'), testService('a/db', [{ port: 5432 }]))
  const shared = () => [
    cluster.sidecars('a/db-1')[0]?.proxy.Config['identity_scope'],
    cluster.published.get('a/db')?.[0]?.SharesIntentionsWith,
  ]
  assert.deepEqual(shared(), ['account', ['a_shop']])
  cluster.put(fixedPod('a/db-1', 'shop', { owner: { kind: 'ReplicaSet', name: 'shop-v1' } }))
  assert.deepEqual(shared(), ['pod', ['a_shop']])
  cluster.put(testService('a/shop', [{ name: 'http-metrics', port: 9100 }]))
  assert.deepEqual(shared(), ['fallback', ['a_shop']])
  cluster.put(testService('a/shop'))
  assert.deepEqual(shared(), ['service', null])
})

test('a canary stands by for the other Services of its Argo or Flagger rollout', () => {
  const revision = (hash: string) => ({ app: 'shop', 'rollouts-pod-template-hash': hash })
  for (const [stable, labels] of [
    [revision('1'), revision('2')],
    [{ app: 'shop-primary' }, { app: 'shop' }],
  ] as const) {
    const cluster = newCluster().put(
      fixedPod('a/new', 'next', { labels, owner: { kind: 'ReplicaSet', name: 'shop' } }),
      selecting('a/next', labels),
    )
    cluster.sync()
    cluster.put(selecting('a/live', stable), selecting('b/live', stable))
    assert.deepEqual(cluster.sidecarTexts('a/new'), ['a_next:8080', 'a_live:8080 critical'])
    assert.deepEqual(cluster.published.get('a/next')?.[0]?.SharesIntentionsWith, ['a_live'])
    cluster.put(fixedPod('a/db-0', 'next', { labels, owner: { kind: 'StatefulSet', name: 'db' } }))
    assert.deepEqual(cluster.sidecarTexts('a/db-0'), ['a_next:8080'])
    cluster.deleteService('a/live')
    assert.deepEqual(cluster.sidecarTexts('a/new'), ['a_next:8080'])
  }
})

test('admission records identities, and warns if a Service changes one that is not recorded', async (context) => {
  const kube = await KubeServer.start(context)
  const api = new KubeApi(kube.optionsOf('controller'))
  const ending = new AbortController()
  context.after(() => {
    ending.abort(new Error('the test has ended'))
    api.close()
  })
  kube.put('/api/v1/namespaces/a/serviceaccounts/worker', testAccount('a/worker', 'jobs'))
  const spec = { serviceAccountName: 'worker' }
  const recorded = async (changes: Partial<InjectionSettings>) => {
    const servers = () => ({ httpAddress: '', grpcAddress: '', caPem: '', authMethod: '' })
    const { admit } = new PodAdmissionController(
      { settings: { ...SETTINGS, ...changes }, servers, bindingRuleSelector: '' },
      { api, clock: systemClock, random: systemRandom, log: silentLogger, signal: ending.signal },
    )
    const { patch = '' } = await admit({ metadata: { name: '' }, spec: { ...spec, containers: [] } }, 'a')
    const identity = /"HANSE_IDENTITY","value":"(\w+)"/.exec(atob(patch))?.[1]
    assert.equal(/"service\.name=a_(\w+)"/.exec(atob(patch))?.[1], identity, 'the name for tracing')
    return identity
  }
  assert.equal(await recorded({}), 'jobs')
  for (const changes of [{ qualifiedNames: false }, { nameMigration: 'switch' }])
    assert.equal(await recorded(changes), undefined)

  kube.put('/api/v1/namespaces/a/pods/worker-1', testPod('a/worker-1', { spec }))
  kube.put('/api/v1/namespaces/a/pods/worker-2', fixedPod('a/worker-2', 'jobs'))
  const review = createServiceReviewer(SETTINGS, true, api)
  const metrics = testService('a/worker-metrics')
  assert.match(
    String(await review({ before: undefined, after: metrics }, 'a')),
    /1 running pod from "a_jobs" to "a_worker-metrics"/,
  )
  assert.match(String(await review({ before: metrics, after: undefined }, 'a')), /from "a_worker-metrics" to "a_jobs"/)
  assert.deepEqual(await review({ before: undefined, after: testService('a/other') }, 'a'), [])

  const flat = { ...SETTINGS, qualifiedNames: false }
  const warning = async (hasAcls: boolean) =>
    String(await createServiceReviewer(flat, hasAcls, api)({ before: undefined, after: metrics }, 'a'))
  assert.match(await warning(false), /to "worker-metrics". Denies of the old name's calls will apply/)
  assert.match(await warning(true), /to "worker-metrics". A pod is deregistered/)
})

test('a Service inherits only partly from one that lacks one of its target ports', () => {
  const ports = (...numbers: number[]) => numbers.map((port) => ({ name: `p${port}`, port, targetPort: port }))
  const cluster = newCluster().put(
    fixedPod('a/shop-1', 'shop'),
    testService('a/shop-api', ports(8080, 9090)),
    testService('a/shop-admin', ports(9090, 9091)),
    testService('a/shop-public', ports(8080)),
  )
  cluster.sync()
  const partly = (id: string) =>
    cluster.published.get(id)?.[0]?.SharesPartlyWith?.filter((name) => name !== 'a_shop') ?? []
  assert.deepEqual([partly('a/shop-api'), partly('a/shop-public')], [['a_shop-admin', 'a_shop-public'], []])
})
