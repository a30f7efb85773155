/**
 * Tests how namespace labels and PortExceptions reach a real server.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import type { NamespacePolicy } from '#codec'
import { EGRESS_LABEL } from '#mesh'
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
  const all = async () => JSON.parse(String((await client.expect('GET', '/v1/internal/namespace-policies')).body))
  const label = (name: string, audit: string) => {
    const metadata = { name, labels: { [CONNECT_INJECT_KEY]: 'true', [AUDIT_LABEL]: audit } }
    kube.put(`/api/v1/namespaces/${name}`, { metadata })
  }
  /** The name servers of this machine may be in a policy of their own. */
  const stored = async () =>
    (await all()).filter(({ Namespace, Audit }: NamespacePolicy) => Namespace !== 'kube-system' || Audit)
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

test('an exception that gets around a JWT requirement or an L7 deny says so', { timeout: 60_000 }, async (context) => {
  const kube = await KubeServer.start(context)
  const { client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const api = new KubeApi(kube.optionsOf('controller'))
  context.after(() => api.close())
  const put = (path: string, body: object) => client.expect('PUT', `/v1/${path}`, { body })
  for (const path of [`${GROUP}/portexceptions/web`, STATUS])
    kube.put(path, portExceptionFor({ Service: 'shop_web', Port: 80 }))
  for (const [name, LocalServicePort] of Object.entries({ shop_web: 80, shop_api: 80, shop_admin: 90 })) {
    const Service = {
      ...{ Kind: 'connect-proxy', Service: `${name}-proxy`, Port: 20_000 },
      Meta: { 'k8s-namespace': 'shop', 'pod-uid': 'one' },
      Proxy: { DestinationServiceName: name, LocalServicePort },
    }
    await put('catalog/register', { Node: 'node', Address: '10.1.0.1', Service })
  }
  const injection = InjectionSettings.of({ allowNamespaces: ['*'], qualifiedNames: true, allowPortExceptions: true })
  const dependencies = { api, clock: systemClock, random: systemRandom, log: silentLogger, signal: context.signal }
  const controller = new NamespacePolicyController({ injection, customResources: true }, dependencies, () => undefined)
  const statusWith = async (Name: string, source: object, JWT?: object) => {
    await put('config', { Kind: 'service-intentions', Name, Sources: [{ Name: 'job', ...source }], JWT })
    await controller.reconcile(client)
    return JSON.stringify(kube.objects.get(STATUS))
  }
  await put('config', { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })
  const JWKS = btoa(JSON.stringify({ keys: [{ kty: 'oct', alg: 'HS256', k: 'A'.repeat(44) }] }))
  await put('config', { Kind: 'jwt-provider', Name: 'login', Issuer: 'login', JSONWebKeySet: { Local: { JWKS } } })
  const l7Deny = { Permissions: [{ Action: 'deny', HTTP: { PathPrefix: '/admin' } }] }

  assert.match(await statusWith('shop_admin', l7Deny), /"BypassesIntentions","status":"False"/)
  assert.match(await statusWith('shop_api', { Action: 'deny' }), /"BypassesIntentions","status":"False"/)
  assert.match(
    await statusWith('shop_api', l7Deny),
    /"Synced","status":"True".*"BypassesIntentions","status":"True".*port 80 gets around the L7 denies of ."shop_api/,
  )
  assert.match(
    await statusWith('shop_api', { Action: 'allow' }, { Providers: [{ Name: 'login' }] }),
    /gets around the JWT requirement of ."shop_api/,
  )
})

async function egressCluster(context: TestContext) {
  const kube = await KubeServer.start(context)
  const api = new KubeApi(kube.optionsOf('controller'))
  context.after(() => api.close())
  const injection = InjectionSettings.of({ allowNamespaces: ['*'], allowAuditMode: true })
  const dependencies = { api, clock: systemClock, random: systemRandom, log: silentLogger, signal: context.signal }
  const dns = { metadata: { name: 'kube-dns', namespace: 'kube-system' }, spec: { clusterIPs: ['10.96.0.10', 'None'] } }
  kube.put('/api/v1/namespaces/kube-system/services/kube-dns', dns)
  return {
    label(name: string, labels: Record<string, string>) {
      const metadata = { name, labels }
      kube.put(`/api/v1/namespaces/${name}`, { metadata })
    },
    start: () => new NamespacePolicyController({ injection, customResources: false }, dependencies, () => undefined),
  }
}

test('egress labels and the name servers reach the servers', { timeout: 60_000 }, async (context) => {
  const { client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const path = '/v1/internal/namespace-policies'
  const stored = async () => {
    const all: NamespacePolicy[] = JSON.parse(String((await client.expect('GET', path)).body))
    return all.map(({ Namespace, Egress, NameServers }) => `${Namespace} ${Egress ?? NameServers?.at(-1)}`).sort()
  }
  const { label, start } = await egressCluster(context)
  label('shop', { [EGRESS_LABEL]: 'enforce' })
  label('typo', { [EGRESS_LABEL]: 'enforced' })
  const controller = start()
  await controller.reconcile(client)
  assert.deepEqual(await stored(), ['kube-system 10.96.0.10', 'shop enforce', 'typo audit'])

  for (const name of ['shop', 'typo']) label(name, {})
  await eventually('only the name servers remain', async () => {
    await controller.reconcile(client)
    assert.deepEqual(await stored(), ['kube-system 10.96.0.10'])
  })

  for (const [body, problem] of [
    [{ Namespace: 'shop', Egress: 'on' }, /Egress is neither/],
    [{ Namespace: 'shop', NameServers: ['10.0.0.1'] }, /only the policy of kube-system/],
    [{ Namespace: 'kube-system', NameServers: ['dns.test'] }, /not an IP address/],
    [{ Namespace: 'kube-system', NameServers: Array(9).fill('10.0.0.1') }, /more than 8/],
  ] as const)
    await assert.rejects(client.expect('PUT', path, { body }), problem)
})
