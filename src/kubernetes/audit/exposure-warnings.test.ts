/**
 * Tests the admission warning for Services with clients outside the mesh.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { KubeApi } from '../api/kube-api.ts'
import { AUDIT_LABEL } from '../definitions/port-exceptions.ts'
import { CONNECT_INJECT_KEY } from '../injection/annotations.ts'
import { InjectionSettings } from '../injection/injection-settings.ts'
import { createServiceReviewer } from '../registration/identity-warnings.ts'
import { testPod, testService } from '../registration/testing/cluster-fixture.ts'
import { isNewlyExposed } from './exposure-warnings.ts'

test('a LoadBalancer gets a warning only while sidecars would refuse its clients', async (context) => {
  const kube = await KubeServer.start(context)
  const api = new KubeApi(kube.optionsOf('controller'))
  context.after(() => api.close())
  const settings = InjectionSettings.of({
    allowNamespaces: ['*'],
    qualifiedNames: true,
    transparentProxy: true,
    allowAuditMode: true,
    allowPortExceptions: true,
  })
  const change = { before: testService('a/web'), after: testService('a/web', undefined, { type: 'LoadBalancer' }) }
  const review = async (labels: Record<string, string>) => {
    const metadata = { name: 'a', labels }
    kube.put('/api/v1/namespaces/a', { metadata })
    return String(await createServiceReviewer(settings, false, api)(change, 'a'))
  }
  assert.equal(await review({}), '')
  assert.match(await review({ [CONNECT_INJECT_KEY]: 'true' }), /LoadBalancer on port 80,.* -preview a$/)
  kube.put('/api/v1/namespaces/a/pods/web-1', testPod('a/web-1'))
  assert.match(await review({}), /LoadBalancer/)
  assert.equal(await review({ [AUDIT_LABEL]: 'true' }), '')
  const exception = { metadata: { name: 'web', namespace: 'a' }, spec: { service: 'web', ports: [8080] } }
  kube.put('/apis/consul.hashicorp.com/v1alpha1/namespaces/a/portexceptions/web', exception)
  assert.equal(await review({}), '')
})

test("a headless Service is never exposed, so that a forged review cannot learn the pods' ports", () => {
  for (const type of ['LoadBalancer', 'NodePort']) {
    const isExposed = (clusterIP: string) =>
      isNewlyExposed(undefined, testService('a/web', undefined, { type, clusterIP }))
    assert.deepEqual(['10.2.0.1', '', 'None'].map(isExposed), [true, true, false])
  }
})
