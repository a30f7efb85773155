/**
 * Tests the local task and the publish task together, against a primary and an invited datacenter with real servers.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { silentLogger, systemClock } from '#base'
import { HttpClient } from '#client'
import { ResolvedHost } from '#codec'
import { SOURCE_DATACENTER_META_KEY } from '#mesh'
import { eventually } from '../../../../test/support/eventually.ts'
import { TestBed } from '../../../../test/support/federation.ts'
import {
  GLOBAL_MANAGEMENT,
  localManagementToken,
  memberOf,
  startInvitedPair,
} from '../../../../test/support/invited.ts'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { testServers } from '../../../../test/support/servers.ts'
import { KubeApi } from '../../api/kube-api.ts'
import { CUSTOM_RESOURCE_KINDS, type CustomResourceObject } from '../../definitions/custom-resources.ts'
import { FLAT_SERVICE_NAMING, serviceNamingFromSettings } from '../../definitions/naming.ts'
import { MessageDeduplicator } from '../repeat-filter.ts'
import { ControllerSettings } from '../settings.ts'
import { releaseClusterEntries } from './cluster-release.ts'
import { reconcileConfigEntries } from './config-entries.ts'
import { FINALIZER } from './entry-claims.ts'

const DELETED = { deletionTimestamp: '2026-01-01T00:00:00Z' }
const SCOPED = { annotations: { 'hanse/scope': 'cluster' } }

const resource = (name: string, spec: Record<string, unknown>, metadata = {}): CustomResourceObject => ({
  metadata: { name, namespace: 'team', finalizers: [FINALIZER], ...metadata },
  spec,
})
/** @param sources - a leading `!` denies */
const intentions = (name: string, sources: readonly string[], metadata = {}) => {
  const sourceOf = (each: string) => ({ name: each.replace('!', ''), action: each.startsWith('!') ? 'deny' : 'allow' })
  return resource(name, { destination: { name }, sources: sources.map(sourceOf) }, metadata)
}

test('a resource governs its own cluster', { timeout: 120_000 }, async (context) => {
  const bed = new TestBed()
  context.after(() => bed.stop())
  const { dc1, dc2 } = await startInvitedPair(bed)
  const kube = await KubeServer.start(context)
  const api = new KubeApi(kube.optionsOf('controller'))
  context.after(() => api.close())
  const clients = new Map<string, HttpClient>()
  function connect(owner: string) {
    const [datacenter = '', cluster = ''] = owner.split('/')
    const [{ address }, token] =
      datacenter === 'dc1' ? [dc1.client, GLOBAL_MANAGEMENT] : [dc2.client, localManagementToken('dc2')]
    const client = clients.get(owner) ?? new HttpClient({ address, token })
    clients.set(owner, client)
    return { client, place: { datacenter, cluster, primaryDatacenter: 'dc1' } }
  }
  context.after(() => clients.forEach((each) => void each.close()))
  const pathOf = (plural: string, name = '') => `/apis/consul.hashicorp.com/v1alpha1/namespaces/team/${plural}/${name}`

  /** Reconciles a cluster that has one resource, or none, and returns that resource's conditions. */
  async function apply(owner: string, object?: CustomResourceObject, more: Record<string, string | boolean> = {}) {
    const { kindName = 'ServiceIntentions', keepsOrphans = false, routingScope = '' } = more
    const kind = CUSTOM_RESOURCE_KINDS.find((each) => each.kind === kindName) ?? assert.fail()
    const { client, place } = connect(owner)
    const repeatFilter = new MessageDeduplicator(systemClock)
    const dependencies = { api, client, clock: systemClock, log: silentLogger, repeatFilter }
    const options = {
      isInvited: place.datacenter === 'dc2',
      needsGrants: true,
      keepsOrphans: keepsOrphans === true,
    }
    const path = `${pathOf(kind.plural, object?.metadata.name)}/status`
    kube.objects.delete(path)
    const objects = object ? [object] : []
    const { clusterScopedKinds = [] } = serviceNamingFromSettings(
      ControllerSettings.of({ routingScope: String(routingScope) }),
    )
    const naming = { ...FLAT_SERVICE_NAMING, clusterScopedKinds }
    await reconcileConfigEntries(kind, objects, place, dependencies, naming, options).catch(() => false)
    const { status }: Partial<CustomResourceObject> = kube.objects.get(path) ?? {}
    return (status?.conditions ?? [])
      .map((each) => `${each.type}=${each.status} ${each.reason} ${each.message}`)
      .join('\n')
  }
  const allows = async (owner: string, source: string, destination: string) => {
    const { body } = await connect(owner).client.expect('GET', '/v1/connect/intentions/check', {
      query: { source, destination },
    })
    return JSON.parse(String(body)).Allowed
  }
  const read = async (owner: string, path: string) => String((await connect(owner).client.request('GET', path)).body)
  const published = (name: string, owner = 'dc1') => read(owner, `/v1/config/service-intentions/${name}`)
  const records = async (owner: string): Promise<readonly { IsWithdrawn: boolean; ModifyIndex: number }[]> =>
    JSON.parse(
      await read(owner, `/v1/internal/local-entries/service-intentions?cluster=${connect(owner).place.cluster}`),
    )
  const clear = (owner: string) =>
    eventually(`${owner} has no records`, async () => {
      await apply(owner)
      assert.deepEqual(await records(owner), [])
    })
  await dc1.client.expect('PUT', '/v1/federation/grant', { body: { Datacenter: 'dc2', ConfigWritePrefixes: ['own'] } })
  await eventually('dc2 knows its grant', async () =>
    assert.deepEqual((await memberOf(dc2, 'dc2')).ConfigWritePrefixes, ['own']),
  )

  await context.test("without a grant, it applies as far as the federation's denies allow", async () => {
    assert.match(await apply('dc2', intentions('api', ['web'])), /^Synced=True.*\nPublished=False NotGrantedError/)
    assert.match(await apply('dc1', intentions('api', ['cart', '!web'])), /^Synced=True.*\nPublished=True/)
    await eventually('the deny arrives', async () =>
      assert.match(
        await apply('dc2', intentions('api', ['web'])),
        /^Synced=False OverriddenError.*stays denied.*\n.*Managed/,
      ),
    )
    assert.equal(await allows('dc2', 'cart', 'api'), false)
    const body = { Kind: 'service-intentions', Name: 'api', Sources: [{ Name: 'shop', Action: 'allow' }] }
    await dc2.client.expect('PUT', '/v1/local-config', { body })
    assert.match(await apply('dc2', intentions('api', ['cart'])), /^Synced=False OverriddenError.*-local/)
    await dc2.client.expect('DELETE', '/v1/local-config/service-intentions/api')
    await clear('dc2')
    assert.equal(await allows('dc2', 'cart', 'api'), true)
    await clear('dc1')
    assert.match(await published('api'), /not found/)
  })

  await context.test('an unchanged resource of any kind is not written again', async (t) => {
    const request = t.mock.method(connect('dc1').client, 'request')
    const specs = {
      ProxyDefaults: { config: { protocol: 'http', local_request_timeout_ms: 5 } },
      ServiceDefaults: {
        protocol: 'http',
        envoyExtensions: [{ name: 'builtin/lua', arguments: { Listener: 'inbound', Script: 'return' } }],
      },
      ServiceResolver: { connectTimeout: '3s', subsets: { v1: { onlyPassing: true } } },
      ServiceSplitter: { splits: [{ weight: 33.3 }, { weight: 66.7, serviceSubset: 'v1' }] },
      ServiceRouter: { routes: [{ match: { http: { pathPrefix: '/a' } }, destination: { requestTimeout: '1m' } }] },
      IngressGateway: { listeners: [{ port: 80, protocol: 'http', services: [{ name: 'web' }] }] },
      ServiceIntentions: {
        destination: { name: 'global' },
        sources: [{ name: 'web', permissions: [{ action: 'allow', http: { methods: ['GET'] } }] }],
      },
    }
    for (const [kindName, spec] of Object.entries(specs)) {
      assert.match(
        await apply('dc1', resource('global', spec), { kindName }),
        /^Synced=True.*\nPublished=True/,
        kindName,
      )
      request.mock.resetCalls()
      await apply('dc1', resource('global', spec), { kindName })
      assert.deepEqual(
        request.mock.calls.map(({ arguments: [method] }) => method).filter((each) => each !== 'GET'),
        [],
        kindName,
      )
    }
    for (const kindName of Object.keys(specs).reverse()) await apply('dc1', undefined, { kindName })
    assert.equal(await read('dc1', '/v1/effective-config/'), '[]')
  })

  await context.test('a version that the own servers reject is not published', async () => {
    await apply('dc1', intentions('api', ['web', 'cart']))
    const sources = [{ name: 'web', permissions: [{ action: 'allow', http: { pathPrefix: '/a' } }] }]
    const conditions = await apply('dc1', resource('api', { destination: { name: 'api' }, sources }))
    assert.match(conditions, /^Synced=False ConsulAgentError.*last accepted.*\nPublished=False NotSynced/)
    assert.equal(await allows('dc1', 'cart', 'api'), false)
    assert.doesNotMatch(await published('api'), /deny/)
    await apply('dc1', undefined, { keepsOrphans: true })
    assert.deepEqual(
      (await records('dc1')).map(({ IsWithdrawn }) => IsWithdrawn),
      [false],
    )
    await clear('dc1')
  })

  await context.test('cluster scope withdraws the publication', async () => {
    await apply('dc1', intentions('api', ['web']))
    assert.match(await apply('dc1', intentions('api', ['web'], SCOPED)), /^Synced=True.*\nPublished=False ClusterScope/)
    assert.match(await published('api'), /not found/)
    assert.equal(await allows('dc1', 'web', 'api'), true)
  })

  await context.test("the release's routing scope applies to routers and splitters without an annotation", async () => {
    const [own, shared] = [{}, { annotations: { 'hanse/scope': 'federation' } }]
    await dc1.client.expect('PUT', '/v1/config', { body: { Kind: 'service-defaults', Name: 'shop', Protocol: 'http' } })
    const specs = { ServiceRouter: { routes: [] }, ServiceSplitter: { splits: [{ weight: 100 }] } }
    for (const [kindName, spec] of Object.entries(specs)) {
      const more = { kindName, routingScope: 'cluster' }
      const entry = () => read('dc1', `/v1/config/service-${kindName.slice('Service'.length).toLowerCase()}/shop`)
      assert.match(await apply('dc1', resource('shop', spec, shared), more), /Published=True/)
      assert.match(
        await apply('dc1', resource('shop', spec, own), more),
        /^Synced=True.*\n.*ClusterScope.*routingScope/,
      )
      assert.match(await entry(), /not found/)
    }
    assert.match(await apply('dc1', intentions('shop', ['web']), { routingScope: 'cluster' }), /Published=True/)
  })

  /** Records the decisions for `web` and `cart` after each of a cluster's writes. @param fails - whether local entries fail */
  function watchDecisions(t: TestContext, owner: string, destination: string, fails = () => false) {
    const { client } = connect(owner)
    const send = client.request.bind(client)
    const seen = new Set<string>()
    const watched: typeof send = async (method, path, options) => {
      if (method === 'PUT' && path.endsWith('local-entries') && fails()) throw new Error('no leader')
      const response = await send(method, path, options)
      if (method !== 'GET')
        seen.add(`${await allows(owner, 'web', destination)} ${await allows(owner, 'cart', destination)}`)
      return response
    }
    t.mock.method(client, 'request', watched)
    return seen
  }
  const storedIntentions = (Name: string, owner: string) => ({
    Kind: 'service-intentions',
    Name,
    Sources: [
      { Name: '*', Action: 'allow' },
      { Name: 'cart', Action: 'deny' },
    ],
    Meta: { 'external-source': 'kubernetes', [SOURCE_DATACENTER_META_KEY]: owner },
  })

  await context.test('a stored overlay holds until a local entry replaces it, or its resource is gone', async (t) => {
    const path = '/v1/internal/local-intentions'
    const store = () => dc2.client.expect('PUT', path, { body: storedIntentions('api', 'dc2') })
    await store()
    let isFailing = true
    const seen = watchDecisions(t, 'dc2', 'api', () => isFailing)
    await apply('dc2', undefined, { keepsOrphans: true })
    assert.match(await apply('dc2', intentions('api', ['*', '!cart'])), /^Synced=False.*no leader/)
    assert.match(await read('dc2', path), /cart/)
    isFailing = false
    assert.match(await apply('dc2', intentions('api', ['*', '!cart'])), /^Synced=True/)
    assert.deepEqual([await read('dc2', path), (await records('dc2')).length, [...seen]], ['[]', 1, ['true false']])
    await clear('dc2')
    await store()
    await apply('dc2', intentions('api', ['*', '!cart'], DELETED))
    assert.equal(await read('dc2', path), '[]')
  })

  await context.test(
    'a resource that is only published gets its local entry without a change of decisions',
    async (t) => {
      const publish = (name: string) =>
        dc1.client.expect('PUT', '/v1/config', { query: { publish: true }, body: storedIntentions(name, 'dc1') })
      await publish('moved')
      const seen = watchDecisions(t, 'dc1', 'moved')
      assert.match(await apply('dc1', intentions('moved', ['*', '!cart'])), /^Synced=True.*\nPublished=True/)
      assert.deepEqual([...seen], ['true false'])
      await publish('old')
      await apply('dc1', intentions('old', ['web'], DELETED))
      assert.match(await published('old'), /not found/)
      await clear('dc1')
    },
  )

  await context.test("a cluster whose lease has expired loses the federation's entry", async (t) => {
    const { client } = connect('dc1/west')
    const get = client.get.bind(client)
    let State = 'unknown'
    // A real lease takes 45 seconds to expire.
    t.mock.method(client, 'get', (...[asked, options]: Parameters<typeof get>) =>
      asked.path.endsWith('controllers') ? { Controllers: [{ Cluster: 'east', State }] } : get(asked, options),
    )
    for (const owner of ['dc1/east', 'dc1/west']) await apply(owner, intentions('api', ['web']))
    assert.match(await apply('dc1/west', intentions('api', ['cart'])), /^Synced=False OverriddenError.*"dc1\/east"/)
    State = 'expired'
    await apply('dc1/west', intentions('api', ['cart']))
    assert.match(await apply('dc1/west', intentions('api', ['cart'])), /^Synced=True.*\nPublished=True/)
    await clear('dc1/west')

    State = 'unknown'
    for (const owner of ['dc1/west', 'dc1/east']) await apply(owner, intentions('db', ['web', '!cart']))
    await apply('dc1/west', intentions('db', ['web', '!cart'], DELETED))
    assert.match(await published('db'), /"allow"/)
    assert.equal((await records('dc1/west')).length, 1)
    State = 'expired'
    await clear('dc1/west')
    assert.match(await published('db'), /"deny"/)
    assert.doesNotMatch(await published('db'), /"allow"/)
    await clear('dc1/east')
  })

  await context.test('a removal does not keep an entry whose release was pending', async () => {
    const { client, place } = connect('dc1/lost')
    await apply('dc1/lost', intentions('api', ['web']))
    const body = { Kind: 'service-intentions', Name: 'api' }
    await client.expect('PUT', '/v1/internal/local-entries', { query: { cluster: 'lost', withdraw: true }, body })
    assert.deepEqual((await releaseClusterEntries(client, place)).deleted, ['service-intentions/api'])
  })

  await context.test('without the primary, it is edited and deleted, and published later', async () => {
    const mesh = [resource('mesh', { allowEnablingPermissiveMutualTLS: true }), { kindName: 'Mesh' }] as const
    await apply('dc1', ...mesh)
    await apply('dc2', intentions('own', ['web', 'cart']))
    await eventually('both are replicated', async () => {
      assert.match(await published('own', 'dc2'), /cart/)
      assert.match(await read('dc2', '/v1/config/mesh/mesh'), /Permissive/)
    })
    await dc1.server?.stop()
    assert.match(await apply('dc2', intentions('own', ['cart'])), /^Synced=True.*\nPublished=False PrimaryUnreachable/)
    assert.deepEqual([await allows('dc2', 'web', 'own'), await allows('dc2', 'cart', 'own')], [false, true])
    assert.match(await apply('dc2', ...mesh), /^Synced=True.*\nPublished=False PrimaryUnreachable/)
    await apply('dc2', intentions('own', ['cart'], DELETED))
    assert.match(JSON.stringify(kube.objects.get(pathOf('serviceintentions', 'own'))), /"finalizers":\[\]/)
    assert.equal(await allows('dc2', 'cart', 'own'), false)
    dc1.startServer()
    await dc1.ready()
    await clear('dc2')
    assert.match(await published('own'), /not found/)
    assert.equal(await allows('dc2', 'cart', 'own'), false)
  })
})

test('a Destination whose host name does not resolve stays synced, and its condition says so', async (context) => {
  const { agent, client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const kube = await KubeServer.start(context)
  const api = new KubeApi(kube.optionsOf('controller'))
  context.after(() => api.close())
  const body = { Kind: 'terminating-gateway', Name: 'out', Services: [{ Name: 'db' }] }
  await eventually('the link is stored', () => client.expect('PUT', '/v1/config', { body }))
  await agent.core.state.write((tx) => tx.putResolvedHost(ResolvedHost.of({ Host: 'db.test', Problem: 'ETIMEOUT' })))
  const kind = CUSTOM_RESOURCE_KINDS.find((each) => each.kind === 'ServiceDefaults') ?? assert.fail()
  await reconcileConfigEntries(
    kind,
    [resource('db', { protocol: 'tcp', destination: { addresses: ['db.test'], port: 5432 } })],
    { datacenter: 'dc1', primaryDatacenter: 'dc1' },
    { api, client, clock: systemClock, log: silentLogger, repeatFilter: new MessageDeduplicator(systemClock) },
    FLAT_SERVICE_NAMING,
    { isInvited: false, needsGrants: true },
  )
  const path = '/apis/consul.hashicorp.com/v1alpha1/namespaces/team/servicedefaults/db/status'
  const { status }: Partial<CustomResourceObject> = kube.objects.get(path) ?? {}
  const synced = status?.conditions?.find(({ type }) => type === 'Synced')
  assert.match(`${synced?.status} ${synced?.message}`, /^True the servers cannot resolve "db\.test" \(ETIMEOUT\)/)
})
