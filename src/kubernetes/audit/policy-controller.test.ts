/**
 * Tests how audit labels and PortExceptions reach a real server.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import { eventually } from '../../../test/support/eventually.ts'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { testServers } from '../../../test/support/servers.ts'
import { KubeApi } from '../api/kube-api.ts'
import { AUDIT_LABEL, portExceptionFor } from '../definitions/port-exceptions.ts'
import { CONNECT_INJECT_KEY } from '../injection/annotations.ts'
import { InjectionSettings } from '../injection/injection-settings.ts'
import { NamespacePolicyController } from './policy-controller.ts'

const GROUP = '/apis/consul.hashicorp.com/v1alpha1'
const STATUS = `${GROUP}/namespaces/shop/portexceptions/web-port-80/status`

test('policies follow the cluster, within what the operator allows', { timeout: 60_000 }, async (context) => {
  const kube = await KubeServer.start(context)
  const { client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const start = (isAllowed: boolean, who = 'controller', signal = context.signal) => {
    const api = new KubeApi(kube.optionsOf(who))
    context.after(() => api.close())
    const injection = InjectionSettings.of({
      allowNamespaces: ['*'],
      qualifiedNames: true,
      allowAuditMode: isAllowed,
      allowPortExceptions: isAllowed,
    })
    const dependencies = { api, clock: systemClock, random: systemRandom, log: silentLogger, signal }
    return new NamespacePolicyController({ injection, customResources: true }, dependencies, () => undefined)
  }
  const stored = async () => JSON.parse(String((await client.expect('GET', '/v1/internal/namespace-policies')).body))
  const label = (name: string, audit: string) => {
    const metadata = { name, labels: { [CONNECT_INJECT_KEY]: 'true', [AUDIT_LABEL]: audit } }
    kube.put(`/api/v1/namespaces/${name}`, { metadata })
  }
  const addPod = (name: string, hostNetwork: boolean, annotations = {}) => {
    const pod = {
      metadata: { name, namespace: 'shop', annotations },
      spec: { containers: [], hostNetwork },
      status: { podIP: '10.1.0.1' },
    }
    kube.put(`/api/v1/namespaces/shop/pods/${name}`, pod)
  }
  label('shop', 'true')
  label('kube-system', 'true')
  addPod('old', false)
  addPod('agent', true)
  addPod('scraper', false, { [CONNECT_INJECT_KEY]: 'false' })
  const Exceptions = [{ Service: 'shop_web', Port: 80 }]
  for (const path of [`${GROUP}/portexceptions/web`, STATUS]) kube.put(path, portExceptionFor(Exceptions[0]!))

  const controller = start(true)
  await controller.reconcile(client)
  const audited = {
    Namespace: 'shop',
    Audit: true,
    Exceptions,
    JoiningPods: [{ Name: 'old', Addresses: ['10.1.0.1'], IsTerminating: false }],
  }
  assert.deepEqual(await stored(), [audited])
  assert.match(JSON.stringify(kube.objects.get(STATUS)), /"Synced","status":"True"/)

  const stop = new AbortController()
  kube.silentFor.add('successor')
  const waiting = start(true, 'successor', stop.signal).reconcile(client)
  await kube.nextRequestOf('successor')
  stop.abort()
  await assert.rejects(waiting)
  assert.deepEqual(await stored(), [audited], 'a leader that has not listed the namespaces changes nothing')

  label('shop', 'false')
  await eventually('audit mode ends', async () => {
    await controller.reconcile(client)
    assert.deepEqual(await stored(), [{ ...audited, Audit: false, JoiningPods: [] }])
  })

  label('shop', 'true')
  await start(false).reconcile(client)
  assert.deepEqual(await stored(), [])
  assert.match(JSON.stringify(kube.objects.get(STATUS)), /"False".*allowPortExceptions/)

  const body = { Namespace: 'default', Exceptions }
  await assert.rejects(client.expect('PUT', '/v1/internal/namespace-policies', { body }), /names no service of/)
})
