/**
 * Gateways and custom resources change only the Kubernetes objects and config entries that the controller created for them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import { eventually } from '../../../test/support/eventually.ts'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { testServers } from '../../../test/support/servers.ts'
import { KubeApi } from '../api/kube-api.ts'
import { CUSTOM_RESOURCE_KINDS } from '../definitions/custom-resources.ts'
import { kubernetesError } from '../errors.ts'
import { reconcileConfigEntries } from './entries/config-entries.ts'
import { FINALIZER } from './entries/entry-claims.ts'
import { GatewayApiController } from './gateway-api/api-gateways.ts'
import { MessageDeduplicator } from './repeat-filter.ts'
import { ControllerSettings } from './settings.ts'

const GROUP = '/apis/gateway.networking.k8s.io/v1'
const WORKLOADS = {
  ServiceAccount: '/api/v1/namespaces/consul/serviceaccounts',
  Service: '/api/v1/namespaces/consul/services',
  Deployment: '/apis/apps/v1/namespaces/consul/deployments',
}
const BUDGET = '/apis/policy/v1/namespaces/consul/poddisruptionbudgets/consul-shop'
const manifests = [...Object.keys(WORKLOADS), 'PodDisruptionBudget'].map((kind) => ({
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
    disruptionBudgets: true,
    injection: { allowNamespaces: ['*'] },
    apiGateways: { enabled: true, className: 'consul', manifests },
  },
  '',
  { unknownKeys: 'refuse' },
)

test('objects that the controller owns', { timeout: 60_000 }, async (context) => {
  const kube = await KubeServer.start(context)
  const { client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const api = new KubeApi(kube.optionsOf('controller'))
  const ending = new AbortController()
  context.after(() => {
    ending.abort(new Error('the test has ended'))
    api.close()
  })
  const dependencies = { api, clock: systemClock, random: systemRandom, log: silentLogger, signal: ending.signal }
  const entries = async (kind: string) => {
    const all: readonly { Name: string }[] = JSON.parse(String((await client.expect('GET', `/v1/config/${kind}`)).body))
    return all.map(({ Name }) => Name)
  }

  let gateways = new GatewayApiController(settings, dependencies, () => {})
  const reconcile = async () => {
    await gateways.read()
    await gateways.run()
    await gateways.updateStatus()
    await gateways.publish(client)
    await gateways.write(client, { datacenter: 'dc1', primaryDatacenter: 'dc1' })
  }
  const workloadsOf = (name: string) =>
    Object.values(WORKLOADS).filter((path) => kube.objects.has(`${path}/consul-${name}`)).length

  await context.test('a Gateway with the name of another object or config entry is not accepted', async () => {
    const taken = Object.entries(WORKLOADS).map(([kind, path]) => {
      const name = kind.toLowerCase()
      return { name, path: `${path}/consul-${name}`, metadata: { name: `consul-${name}`, namespace: 'consul' } }
    })
    const stored = taken.map(({ path, metadata }) => kube.put(path, { metadata }))
    const Listeners = [{ Name: 'http', Port: 80, Protocol: 'http' }]
    await client.expect('PUT', '/v1/config', { body: { Kind: 'api-gateway', Name: 'machines', Listeners } })
    const rejected = [...taken.map(({ name }) => name), 'machines']
    for (const name of [...rejected, 'shop']) {
      const put = (plural: string, spec: object) =>
        kube.put(`${GROUP}/${plural}/team.${name}`, { metadata: { name, namespace: 'team' }, ...{ spec } })
      put('gateways', { gatewayClassName: 'consul', listeners: [{ name: 'http', port: 80, protocol: 'HTTP' }] })
      put('httproutes', { parentRefs: [{ name }], rules: [{ backendRefs: [{ name: 'web' }] }] })
    }
    await eventually('the other Gateway runs', async () => {
      await reconcile()
      assert.deepEqual([workloadsOf('shop'), await entries('http-route')], [3, ['team.shop']])
      assert.ok(kube.objects.has(BUDGET))
    })
    for (const name of rejected) {
      const status = JSON.stringify(kube.objects.get(`${GROUP}/namespaces/team/gateways/${name}/status`))
      assert.match(status, /"type":"Accepted","status":"False","reason":"Invalid"/, name)
    }
    assert.deepEqual(
      kube.requests.filter((request) => request.includes('consul-machines')),
      [],
    )

    for (const name of [...rejected, 'shop']) kube.delete(`${GROUP}/gateways/team.${name}`)
    await eventually('only the objects created for the Gateways are deleted', async () => {
      await reconcile()
      assert.deepEqual([workloadsOf('shop'), await entries('api-gateway')], [0, ['machines']])
      assert.ok(!kube.objects.has(BUDGET))
    })
    assert.deepEqual(
      taken.map(({ path }) => kube.objects.get(path)),
      stored,
    )
  })

  const putGateway = (more: object = {}, identity: { uid?: string } = {}) => {
    const spec = { gatewayClassName: 'consul', listeners: [{ name: 'http', port: 80, protocol: 'HTTP' }], ...more }
    kube.put(`${GROUP}/gateways/team.shop`, { metadata: { name: 'shop', namespace: 'team', ...identity }, ...{ spec } })
  }
  const untilWorkloads = (count: number) =>
    eventually(`the Gateway has ${count} objects`, async () => {
      await reconcile()
      assert.equal(workloadsOf('shop'), count)
    })

  await context.test('an invalid edit deletes nothing, even if the controller restarts', async () => {
    putGateway({}, { uid: 'same' })
    await untilWorkloads(3)
    putGateway({ infrastructure: { parametersRef: { name: 'options' } } }, { uid: 'same' })
    gateways = new GatewayApiController(settings, dependencies, () => {})
    await gateways.loadLastGood(client)
    await reconcile()
    assert.equal(workloadsOf('shop'), 3)
    const status = JSON.stringify(kube.objects.get(`${GROUP}/namespaces/team/gateways/shop/status`))
    assert.match(status, /InvalidParameters.*LastGoodConfiguration/)
  })

  await context.test(
    'a controller that may not list routes keeps them, and still applies other edits',
    async (test) => {
      const putRoute = (hostnames: readonly string[], ...moreRules: object[]) => {
        const rules = [{ backendRefs: [{ name: 'web' }] }, ...moreRules]
        const spec = { parentRefs: [{ name: 'shop' }], hostnames, rules }
        const route = { metadata: { name: 'shop', namespace: 'team' }, spec }
        kube.put(`${GROUP}/httproutes/team.shop`, route)
      }
      const stored = async () => String((await client.expect('GET', '/v1/internal/gateway-api')).body)
      const untilStored = (wanted: RegExp) =>
        eventually(`the servers have ${wanted}`, async () => {
          await reconcile()
          assert.match(await stored(), wanted)
        })
      const list = api.list.bind(api)
      const restartWithoutPermission = async () => {
        const facts = { method: 'GET', path: GROUP, statusCode: 403, reason: 'httproutes is forbidden' }
        const denial = test.mock.method(api, 'list', (...args: Parameters<typeof list>) =>
          args[0].kind === 'HTTPRoute' ? Promise.reject(kubernetesError('KUBE_STATUS', facts)) : list(...args),
        )
        gateways = new GatewayApiController(settings, dependencies, () => {})
        await gateways.loadLastGood(client)
        return () => denial.mock.restore()
      }
      putGateway()
      putRoute(['old.example'])
      await untilStored(/old\.example/)
      const before = JSON.parse(await stored()).Routes

      const allow = await restartWithoutPermission()
      // A new route with an invalid rule has no last good spec.
      putRoute(['new.example'], { matches: [{ path: { type: 'RegularExpression', value: '(' } }] })
      putGateway({ listeners: [{ name: 'http', port: 8123, protocol: 'HTTP' }] })
      await untilStored(/8123/)
      assert.deepEqual([JSON.parse(await stored()).Routes, await entries('http-route')], [before, ['team.shop']])
      allow()
      await untilStored(/new\.example/)

      const withoutSpec = JSON.parse(await stored()).Routes
      const allowAgain = await restartWithoutPermission()
      putGateway({ listeners: [{ name: 'http', port: 8124, protocol: 'HTTP' }] })
      await untilStored(/8124/)
      assert.deepEqual(JSON.parse(await stored()).Routes, withoutSpec)
      allowAgain()
      putRoute([])
      // The informer lists the routes again only after its backoff.
      await eventually('the valid route has its entry', async () => {
        await reconcile()
        gateways.assertNothingUnknown()
        assert.deepEqual(await entries('http-route'), ['team.shop'])
      })
    },
  )

  await context.test('a Gateway that is replaced by an invalid one keeps its Service until it is deleted', async () => {
    for (const change of [{ tls: { crl: {} } }, { listeners: [{ name: 'dns', port: 53, protocol: 'UDP' }] }]) {
      putGateway()
      await untilWorkloads(3)
      putGateway(change)
      await untilWorkloads(1)
      assert.ok(kube.objects.has(`${WORKLOADS.Service}/consul-shop`))
    }
    kube.delete(`${GROUP}/gateways/team.shop`)
    await untilWorkloads(0)
  })

  await context.test('a running gateway keeps its pods and routes when its config entry is overwritten', async () => {
    putGateway()
    await untilWorkloads(3)
    const Listeners = [{ Name: 'http', Port: 80, Protocol: 'http' }]
    await client.expect('PUT', '/v1/config', { body: { Kind: 'api-gateway', Name: 'shop', Listeners } })
    await eventually('the conflict is reported', () => assert.rejects(reconcile(), { code: 'ENTRY_TAKEN' }))
    assert.deepEqual([workloadsOf('shop'), await entries('http-route')], [3, ['team.shop']])
    assert.match(JSON.stringify(kube.objects.get(`${GROUP}/namespaces/team/gateways/shop/status`)), /FieldsIgnored/)
  })

  const redirect = { filters: [{ type: 'RequestRedirect', requestRedirect: { scheme: 'https' } }] }
  /** Returns the reasons of `Accepted` for a route that has a config entry, and for one that cannot have one. */
  const acceptance = async () => {
    await gateways.read()
    await gateways.readMeshNames(client)
    await gateways.read()
    await gateways.updateRouteStatus()
    return ['shop', 'redirect'].map((name) => {
      const status = JSON.stringify(kube.objects.get(`${GROUP}/namespaces/team/httproutes/${name}/status`) ?? {})
      return /"type":"Accepted","status":"\w+","reason":"(\w+)"/.exec(status)?.[1]
    })
  }

  await context.test('a gateway whose entry was overwritten accepts only the routes that have an entry', async () => {
    const spec = { parentRefs: [{ name: 'shop' }], rules: [redirect] }
    kube.put(`${GROUP}/httproutes/team.redirect`, { metadata: { name: 'redirect', namespace: 'team' }, ...{ spec } })
    await eventually('the redirect is not accepted', async () => {
      await gateways.publish(client)
      assert.deepEqual(await acceptance(), ['Accepted', 'UnsupportedValue'])
    })
    await client.expect('DELETE', '/v1/config/api-gateway/shop')
  })

  await context.test('a custom resource that has become invalid keeps its entry until it is deleted', async () => {
    const kind = CUSTOM_RESOURCE_KINDS.find((each) => each.kind === 'ServiceIntentions') ?? assert.fail()
    const intentions = (namespace: string, day: number, destination: object = {}, more: object = {}) => ({
      metadata: { name: 'api', namespace, creationTimestamp: `2026-01-0${day}T00:00:00Z`, ...more },
      spec: { destination: { name: 'api', ...destination }, sources: [{ name: namespace, action: 'allow' }] },
    })
    const place = { datacenter: 'dc1', primaryDatacenter: 'dc1' }
    const repeatFilter = new MessageDeduplicator(systemClock)
    const reconcile = (...objects: ReturnType<typeof intentions>[]) =>
      reconcileConfigEntries(kind, objects, place, { ...dependencies, client, repeatFilter })
    await reconcile(intentions('bank', 1))
    const finalizers = [FINALIZER]
    await reconcile(intentions('bank', 1, { namespace: 'bank' }, { finalizers }), intentions('blog', 2))
    assert.match(String((await client.expect('GET', '/v1/config/service-intentions/api')).body), /"Name": ?"bank"/)
    await reconcile(
      intentions('bank', 1, { namespace: 'bank' }, { finalizers, deletionTimestamp: '2026-02-01T00:00:00Z' }),
    )
    assert.deepEqual(await entries('service-intentions'), [])
  })
})
