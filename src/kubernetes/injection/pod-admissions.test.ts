/**
 * Tests how admission learns a namespace's labels, with an API server that lags or stops answering.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import { eventually } from '../../../test/support/eventually.ts'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { KubeApi } from '../api/kube-api.ts'
import { CONNECT_INJECT_KEY } from './annotations.ts'
import { InjectionSettings } from './injection-settings.ts'
import { PodAdmissionController } from './pod-admissions.ts'

test("admission uses a namespace's current labels, and the cached ones while the API server is silent", async (context) => {
  const kube = await KubeServer.start(context)
  const labeled = (name: string) => ({ metadata: { name, labels: { [CONNECT_INJECT_KEY]: 'true' } } })
  kube.put('/api/v1/namespaces/cached', labeled('cached'))
  const api = new KubeApi(kube.optionsOf('controller'))
  const ending = new AbortController()
  context.after(() => {
    ending.abort(new Error('the test has ended'))
    api.close()
  })
  const { admit, admitWorkload } = new PodAdmissionController(
    {
      settings: InjectionSettings.of({ enabled: true, allowNamespaces: ['*'], namespaceLabel: true }),
      servers: () => ({ httpAddress: '', grpcAddress: '', caPem: '', authMethod: '' }),
    },
    { api, clock: systemClock, random: systemRandom, log: silentLogger, signal: ending.signal },
  )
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
