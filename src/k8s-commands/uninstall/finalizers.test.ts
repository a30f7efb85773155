/**
 * Tests the post-delete hook's removal of finalizers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FINALIZER, KubeApi } from '#kubernetes'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { cleanUpAfterUninstall } from './finalizers.ts'

const GROUP = '/apis/consul.hashicorp.com/v1alpha1'
const WEBHOOK = '/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/other-controller'

test("only the controller's finalizer is removed, and only once no release syncs custom resources", async (context) => {
  const kube = await KubeServer.start(context)
  const api = new KubeApi(kube.optionsOf('cleanup'))
  context.after(() => api.close())
  const path = `${GROUP}/namespaces/shop/serviceintentions/api`
  const intentions = { metadata: { name: 'api', namespace: 'shop', finalizers: [FINALIZER, 'example.com/audit'] } }
  const labels = { app: 'consul', chart: 'consul-helm', component: 'controller' }
  const webhook = { metadata: { name: 'other-controller', labels } }
  // The test server lists by path, so this is the list of all namespaces.
  kube.put(`${GROUP}/serviceintentions/api`, intentions)
  kube.put(WEBHOOK, webhook)
  kube.setUnserved([`${GROUP}/servicedefaults`])

  assert.equal(await cleanUpAfterUninstall(api), 'Nothing to clean up: "other-controller" is installed')
  assert.ok(kube.requests.every((request) => request.startsWith('GET')))

  kube.delete(WEBHOOK)
  assert.equal(await cleanUpAfterUninstall(api), 'Removed the finalizers of 1 custom resources')
  assert.match(JSON.stringify(kube.objects.get(path)), /"finalizers":\["example\.com\/audit"\]/)
  assert.ok(!kube.requests.some((request) => request.startsWith('DELETE')))
})
