/**
 * Tests how admission learns a namespace's labels and a Job's owner, with an API server that lags or stops answering.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import { eventually } from '../../../test/support/eventually.ts'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { testJob } from '../../k8s-commands/testing/fake-cluster.ts'
import { KubeApi } from '../api/kube-api.ts'
import { CONNECT_INJECT_KEY } from './annotations.ts'
import { InjectionSettings } from './injection-settings.ts'
import { PodAdmissionController } from './pod-admissions.ts'
import { JOB_OWNER_KEY } from './pod-identity.ts'

function startAdmission(
  context: TestContext,
  kube: KubeServer,
  settings: Partial<InjectionSettings>,
  bindingRuleSelector?: string,
) {
  const api = new KubeApi(kube.optionsOf('controller'))
  const ending = new AbortController()
  context.after(() => {
    ending.abort(new Error('the test has ended'))
    api.close()
  })
  return new PodAdmissionController(
    {
      settings: InjectionSettings.of({ enabled: true, allowNamespaces: ['*'], ...settings }),
      bindingRuleSelector,
      servers: () => ({ httpAddress: '', grpcAddress: '', caPem: '', authMethod: '' }),
    },
    { api, clock: systemClock, random: systemRandom, log: silentLogger, signal: ending.signal },
  )
}

test("admission uses a namespace's current labels, and the cached ones while the API server is silent", async (context) => {
  const kube = await KubeServer.start(context)
  const labeled = (name: string) => ({ metadata: { name, labels: { [CONNECT_INJECT_KEY]: 'true' } } })
  kube.put('/api/v1/namespaces/cached', labeled('cached'))
  const { admit, admitWorkload } = startAdmission(context, kube, { namespaceLabel: true })
  const podWith = (annotations = {}) => ({ metadata: { name: 'web', annotations }, spec: { containers: [] } })
  await eventually('the informer watches', () => assert.match(kube.requests.join(), /watch=1/))

  // No watch event announces this namespace.
  kube.objects.set('/api/v1/namespaces/new', labeled('new'))
  assert.ok((await admit(podWith(), 'new')).patch)
  assert.deepEqual(await admit(podWith(), 'other'), { allowed: true })
  const template = podWith({ 'consul.hashicorp.com/enable-metrics': 'maybe' })
  const { allowed, warnings } = await admitWorkload({ spec: { template } }, 'new')
  assert.match(`${allowed} ${warnings}`, /^true the pods will be rejected: .*enable-metrics/)

  kube.silentFor.add('controller')
  assert.deepEqual(await admit(podWith({ [CONNECT_INJECT_KEY]: 'false' }), 'new'), { allowed: true })
  const [cached] = await Promise.all([admit(podWith(), 'cached'), assert.rejects(admit(podWith(), 'new'))])
  assert.ok(cached.patch)
})

test("a Job's pod has the identity of the Job's owner, and no pod is admitted while its identity is unknown", async (context) => {
  const kube = await KubeServer.start(context)
  kube.put('/api/v1/namespaces/shop', { metadata: { name: 'shop' } })
  for (const job of [
    testJob('manual', { owner: 'CronJob/report' }),
    testJob('mail-x7k2p', { owner: 'ScaledJob/mail' }),
    testJob('migrate'),
  ])
    kube.put(`/apis/batch/v1/namespaces/shop/jobs/${job.metadata.name}`, job)
  const { admit } = startAdmission(context, kube, { qualifiedNames: true, byDefault: true })
  const identityOf = async (name: string, annotations = {}, apiVersion = 'batch/v1') => {
    const metadata = { name: '', annotations, ownerReferences: [{ apiVersion, kind: 'Job', name, controller: true }] }
    const { patch = '', status } = await admit({ metadata, spec: { containers: [] } }, 'shop')
    return /"HANSE_IDENTITY","value":"(.*?)"/.exec(atob(patch))?.[1] ?? status?.message ?? ''
  }
  const withAcls = startAdmission(context, kube, { qualifiedNames: true, byDefault: true }, '')
  const admitWithAcls = () => withAcls.admit({ metadata: { name: 'web' }, spec: { containers: [] } }, 'shop')
  const fromOwner = (value: string) => ({ 'consul.hashicorp.com/identity-from-owner': value })
  assert.equal(await identityOf('manual', fromOwner('false')), 'manual')
  assert.equal(await identityOf('manual', { 'consul.hashicorp.com/connect-service': 'own' }), 'own')
  assert.equal(await identityOf('manual', {}, 'batch.volcano.sh/v1alpha1'), 'manual')
  assert.doesNotMatch(kube.requests.join(), /jobs/)

  assert.equal(await identityOf('manual'), 'report')
  assert.equal(await identityOf('manual', fromOwner('true')), 'report')
  assert.equal(await identityOf('mail-x7k2p'), 'mail')
  assert.equal(await identityOf('migrate', { [JOB_OWNER_KEY]: 'CronJob/copied' }), 'migrate')
  assert.equal(await identityOf('deleted'), 'deleted')
  assert.match(await identityOf('manual', fromOwner('maybe')), /identity-from-owner.*true or false/)

  kube.silentFor.add('controller')
  const [ofJob, { status }] = await Promise.all([identityOf('manual'), admitWithAcls()])
  assert.match(ofJob, /^failed to read the pod's Job/)
  assert.match(status?.message ?? '', /^failed to read the pod's ServiceAccount/)
})
