/**
 * Tests publishing routes to real servers while their CRDs come and go.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import { KubernetesGateway, KubernetesRoute } from '#codec'
import { eventually } from '../../../../test/support/eventually.ts'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { testServers } from '../../../../test/support/servers.ts'
import { OptionalCrdInformer } from '../../api/discovered-informer.ts'
import { KubeApi } from '../../api/kube-api.ts'
import { routeResource } from '../../gateway-api/route-objects.ts'
import { GatewayApiRecordSync } from './gateway-api-records.ts'
import { MeshServiceExistenceChecker } from './mesh-service-names.ts'

test('an informer finds the served version of a CRD that is installed, upgraded and deleted', async (context) => {
  const kube = await KubeServer.start(context)
  const api = new KubeApi(kube.optionsOf('controller'))
  const ending = new AbortController()
  context.after(() => {
    ending.abort(new Error('the test has ended'))
    api.close()
  })
  const versions = ['v1', 'v1alpha2']
  const pathOf = (version: string) => `/apis/gateway.networking.k8s.io/${version}/tcproutes`
  const serveOnly = (served: string) => kube.setUnserved(versions.filter((each) => each !== served).map(pathOf))
  for (const version of versions) kube.put(`${pathOf(version)}/db`, { metadata: { name: 'db', namespace: 'shop' } })
  serveOnly('')
  const logged: string[] = []
  const counts: number[] = []
  const log = { ...silentLogger, info: (message: string) => void logged.push(message) }
  const dependencies = { api, clock: systemClock, random: systemRandom, log, signal: ending.signal }
  const onChange = () => counts.push(informer.all.length)
  const informer = new OptionalCrdInformer(
    { resource: routeResource('TCPRoute'), versions, pollMs: 20, onChange },
    dependencies,
  )
  await informer.ready
  await eventually('it has polled again', async () => assert.ok(kube.requests.length > 2 * versions.length))
  assert.equal(logged.length, 1)
  for (const version of ['v1alpha2', 'v1', '']) {
    serveOnly(version)
    await eventually(`it reads "${version}"`, async () => assert.equal(informer.resource?.version ?? '', version))
  }
  assert.deepEqual(counts, [0, 1, 1, 0])
})

test('the servers', { timeout: 60_000 }, async (context) => {
  const { client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')

  await context.test('get all routes but the one that they reject, whose earlier record is deleted', async () => {
    const route = (Name: string, Port = 80) =>
      KubernetesRoute.fromJson(
        {
          ID: `HTTPRoute/shop/${Name}`,
          Kind: 'HTTPRoute',
          Namespace: 'shop',
          Name,
          Services: [{ Service: 'cart', Port }],
        },
        '',
        { unknownKeys: 'refuse' },
      )
    const stored = async () => {
      const { Routes } = JSON.parse(String((await client.expect('GET', '/v1/internal/gateway-api')).body))
      return Routes.map(({ Name }: KubernetesRoute) => Name)
    }
    const gateway = KubernetesGateway.of({ Service: 'edge', Namespace: 'shop', Name: 'edge', Listeners: [] })
    const many = Array.from({ length: 70 }, (_, at) => route(`r${at}`))
    const first = new GatewayApiRecordSync()
    await eventually('the servers answer', () => first.read(client))
    await first.write(client, { gateways: [gateway], routes: [route('a'), ...many] })
    assert.equal((await stored()).length, 71)

    const second = new GatewayApiRecordSync()
    await second.read(client)
    assert.ok(second.isStored(gateway))
    const bad = route('a', 70_000)
    await second.write(client, { gateways: [], routes: [bad, route('b')] })
    assert.deepEqual([await stored(), second.hasGateway('edge')], [['b'], false])
    assert.match(second.rejectionOf(bad) ?? '', /port 70000/)
    assert.equal(second.rejectionOf(route('a')), undefined)
  })

  await context.test(
    'keep the last good route if they reject its edit, but not if they reject that route',
    async () => {
      const ID = 'HTTPRoute/a/b'
      const route = (generation: number, Hostnames: string[]) =>
        KubernetesRoute.of({
          ID,
          Kind: 'HTTPRoute',
          Namespace: 'a',
          Name: 'b',
          Hostnames,
          Source: JSON.stringify({ generation }),
        })
      const afterRestart = async (record: KubernetesRoute) => {
        const sync = new GatewayApiRecordSync()
        await sync.read(client)
        assert.equal(sync.isSettled(ID, record), false)
        await sync.write(client, { gateways: [], routes: [record] })
        return sync
      }
      const [good, edit] = [route(1, []), route(2, ['not a name'])]
      assert.ok((await afterRestart(good)).isSettled(ID, good))
      const sync = await afterRestart(edit)
      assert.equal(sync.routeSourceOf(ID), good.Source)
      assert.match(sync.editRejectionOf(ID, edit.Source) ?? '', /Hostnames/)
      assert.equal((await afterRestart(route(1, ['not a name']))).routeSourceOf(ID), undefined)
    },
  )

  await context.test('get failing rules in place of a protected route that they reject', async () => {
    const route = (Port: number, Hostnames: string[]) => {
      const Matches = [{ Path: { Type: 'prefix', Value: `/admin-${Port}` } }]
      const Access = { JWT: [{ Providers: [{ Name: 'login' }] }], Weights: [1] }
      const Rules = [{ Matches, Access, Backends: [{ Target: { Service: 'admin', Port } }] }]
      const json = { ID: 'HTTPRoute/a/admin', Kind: 'HTTPRoute', Namespace: 'a', Name: 'admin', Hostnames, Rules }
      return KubernetesRoute.fromJson(json, '', { unknownKeys: 'refuse' })
    }
    const sync = new GatewayApiRecordSync()
    for (const [record, path, backends] of [
      [route(70_000, []), '/admin-70000', 0],
      [route(80, []), '/admin-80', 1],
      [route(81, ['not a name']), '/admin-80', 0],
    ] as const) {
      await sync.read(client)
      await sync.write(client, { gateways: [], routes: [record] })
      await sync.read(client)
      const [rule] = sync.records.routes.get(record.ID)?.Rules ?? []
      assert.deepEqual([rule?.Matches?.[0]?.Path.Value, rule?.Backends?.length ?? 0], [path, backends])
      assert.equal(sync.rejectionOf(record) === undefined, backends > 0)
    }
  })

  await context.test('know the services on machines and the names of resolvers', async () => {
    const Redirect = { Service: 'api', Datacenter: 'dc2' }
    await client.expect('PUT', '/v1/config', { body: { Kind: 'service-resolver', Name: 'remote', Redirect } })
    await client.expect('PUT', '/v1/catalog/register', {
      body: { Node: 'vm', Address: '127.0.0.1', Service: { Service: 'db' } },
    })
    const names = new MeshServiceExistenceChecker()
    const read = () => names.read(client, ['remote', 'db', 'typo'])
    assert.deepEqual([await read(), await read()], [true, false])
    assert.deepEqual(['remote', 'db', 'typo', 'unasked'].map(names.has), [true, true, false, undefined])
  })
})
