/**
 * A new controller that may not list one kind changes nothing that may depend on that kind.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import { eventually } from '../../../../test/support/eventually.ts'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { testServers } from '../../../../test/support/servers.ts'
import { KubeApi } from '../../api/kube-api.ts'
import { kubernetesError } from '../../errors.ts'
import { TLS_DATA } from '../../gateway-api/testing/certificates.ts'
import { ControllerSettings } from '../settings.ts'
import { GatewayApiController } from './api-gateways.ts'
import { GatewayApiRecordSync } from './gateway-api-records.ts'

const GROUP = '/apis/gateway.networking.k8s.io/v1'
const HTTP = { name: 'http', port: 80, protocol: 'HTTP' }
const manifests = ['ServiceAccount', 'Service', 'Deployment'].map((kind) => ({
  kind,
  metadata: {
    name: 'consul-GATEWAY-NAME',
    namespace: 'consul',
    labels: { component: 'api-gateway', release: 'consul' },
  },
  spec: { template: { spec: { volumes: [], containers: [] } } },
}))
const settings = ControllerSettings.fromJson(
  {
    ...{ name: 'consul', release: 'consul', namespace: 'consul', datacenter: 'dc1' },
    injection: { allowNamespaces: ['*'] },
    multiClusterServices: { enabled: true },
    apiGateways: { enabled: true, className: 'consul', manifests },
  },
  '',
  { unknownKeys: 'refuse' },
)

test('a controller that starts without the permission to list a kind', { timeout: 120_000 }, async (context) => {
  const kube = await KubeServer.start(context)
  const { client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const api = new KubeApi(kube.optionsOf('controller'))
  let ending = new AbortController()
  context.after(() => {
    ending.abort(new Error('the test has ended'))
    api.close()
  })
  const list = api.list.bind(api)
  let forbidden = ''
  context.mock.method(api, 'list', (...args: Parameters<typeof list>) => {
    const facts = { method: 'GET', path: GROUP, statusCode: 403, reason: `${forbidden} is forbidden` }
    return args[0].kind === forbidden ? Promise.reject(kubernetesError('KUBE_STATUS', facts)) : list(...args)
  })
  const restart = (kind: string) => {
    ending.abort(new Error('the controller restarts'))
    ending = new AbortController()
    forbidden = kind
    const dependencies = { api, clock: systemClock, random: systemRandom, log: silentLogger, signal: ending.signal }
    const controller = new GatewayApiController(settings, dependencies, () => {})
    const reconcile = async () => {
      await controller.loadLastGood(client)
      await controller.read()
      await controller.run()
      await controller.updateStatus()
      await controller.publish(client)
      await controller.write(client, { datacenter: 'dc1', primaryDatacenter: 'dc1' })
    }
    return reconcile
  }
  const read = async (path: string) => JSON.parse(String((await client.expect('GET', path)).body))
  const state = async () => {
    const { Gateways, Routes } = await read('/v1/internal/gateway-api')
    const all = [
      ...Gateways,
      ...Routes,
      ...(await read('/v1/config/api-gateway')),
      ...(await read('/v1/config/http-route')),
    ]
    return {
      records: Object.fromEntries(all.map((each) => [`${each.Kind ?? 'Gateway'} ${each.Name}`, each])),
      deployments: [...kube.objects].filter(([path]) => path.includes('/deployments/')),
    }
  }

  const put = (plural: string, name: string, spec: object, namespace = 'team', group = GROUP) =>
    kube.put(`${group}/${plural}/${name}`, { metadata: { name, namespace, uid: `${plural}-${name}` }, ...{ spec } })
  const putGateway = (name: string, listener: object, more: object = {}) =>
    put('gateways', name, { gatewayClassName: 'consul', listeners: [{ ...HTTP, ...listener }], ...more })
  const putRoute = (name: string, parent: object, backend: object = {}) =>
    put('httproutes', name, { parentRefs: [parent], rules: [{ backendRefs: [{ name: 'web', port: 80, ...backend }] }] })
  const group = 'gateway.networking.k8s.io'
  const ports = [{ port: 80 }]
  putGateway('plain', {})
  putGateway('sets', {}, { allowedListeners: { namespaces: { from: 'Same' } } })
  putGateway('secure', {
    port: 443,
    protocol: 'HTTPS',
    tls: { certificateRefs: [{ name: 'tls', namespace: 'consul' }] },
  })
  kube.put('/api/v1/namespaces/consul/secrets/tls', {
    metadata: { name: 'tls', namespace: 'consul' },
    ...{ type: 'kubernetes.io/tls', data: TLS_DATA },
  })
  put('listenersets', 'more', { parentRef: { name: 'sets' }, listeners: [{ ...HTTP, port: 81 }] })
  const from = ['HTTPRoute', 'Gateway'].map((kind) => ({ group, kind, namespace: 'team' }))
  put('referencegrants', 'services', { from, to: [{ group: '', kind: 'Service' }] }, 'bank')
  put('referencegrants', 'secrets', { from, to: [{ group: '', kind: 'Secret' }] }, 'consul')
  for (const name of ['web', 'vault']) put('services', name, { ports }, 'team', '/api/v1')
  put('services', 'ledger', { ports }, 'bank', '/api/v1')
  put('serviceimports', 'far', { type: 'ClusterSetIP', ports }, 'team', '/apis/multicluster.x-k8s.io/v1beta1')
  const validation = { hostname: 'vault.example', wellKnownCACertificates: 'System' }
  put('backendtlspolicies', 'vault', { targetRefs: [{ group: '', kind: 'Service', name: 'vault' }], validation })
  putRoute('of-set', { kind: 'ListenerSet', name: 'more' })
  putRoute('granted', { name: 'plain' }, { name: 'ledger', namespace: 'bank' })
  putRoute('imported', { name: 'plain' }, { group: 'multicluster.x-k8s.io', kind: 'ServiceImport', name: 'far' })
  putRoute('encrypted', { name: 'plain' }, { name: 'vault' })

  const untilComplete = async (reconcile: () => Promise<void>) => {
    await eventually('all objects are served', async () => {
      await reconcile()
      const { records, deployments } = await state()
      const text = (name: string) => JSON.stringify(records[name] ?? null)
      assert.equal(deployments.length, 3)
      assert.match(text('HTTPRoute of-set'), /more/)
      assert.match(text('HTTPRoute granted'), /"Service":"ledger"/)
      assert.match(text('HTTPRoute imported'), /"ClusterSet":true/)
      assert.match(text('HTTPRoute encrypted'), /"Hostname":"vault.example"/)
      assert.match(text('Gateway secure'), /"Certificates":\[\{/)
    })
    await reconcile()
    return state()
  }

  const changesNothingWithout = async (...kinds: readonly string[]) => {
    const before = await state()
    for (const kind of kinds) {
      await assert.rejects(restart(kind)(), new RegExp(`${kind} is forbidden`))
      assert.deepEqual(await state(), before)
    }
  }

  await context.test('keeps the config entries of a release that stored no records', async () => {
    await untilComplete(restart(''))
    const records = new GatewayApiRecordSync()
    await records.read(client)
    await records.write(client, { gateways: [], routes: [] })
    await changesNothingWithout('BackendTLSPolicy', 'ReferenceGrant', 'HTTPRoute')
  })

  await context.test('keeps a last good listener, and moves no route to a new listener', async () => {
    await untilComplete(restart(''))
    putGateway('secure', { port: 443, protocol: 'HTTPS', tls: { certificateRefs: [{ name: 'tls' }] } })
    await untilComplete(restart(''))
    kube.delete(`${GROUP}/referencegrants/services`)
    putGateway('plain', { name: 'public', port: 8080 })
    await changesNothingWithout('ReferenceGrant', 'BackendTLSPolicy', 'ListenerSet', 'ServiceImport', 'Gateway')

    const reconcile = restart('')
    await eventually('the edits apply', async () => {
      await reconcile()
      const { records } = await state()
      assert.equal(records['Gateway secure'].Listeners.length, 1)
      assert.match(JSON.stringify(records['HTTPRoute granted']), /"Listener":"public"/)
      assert.doesNotMatch(JSON.stringify(records['HTTPRoute granted']), /"Service":"ledger"/)
    })
  })
})
