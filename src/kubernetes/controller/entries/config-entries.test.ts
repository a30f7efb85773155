/**
 * Tests how the controller moves config entries between flat and qualified names, against a real server.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { NAMING_MODES, type NamingMode, silentLogger, systemClock } from '#base'
import { readEffectiveEntries } from '#client'
import { configEntryName } from '#codec'
import { eventually } from '../../../../test/support/eventually.ts'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { testServers } from '../../../../test/support/servers.ts'
import { KubeApi } from '../../api/kube-api.ts'
import { CUSTOM_RESOURCE_KINDS, type CustomResourceObject } from '../../definitions/custom-resources.ts'
import { FLAT_SERVICE_NAMING } from '../../definitions/naming.ts'
import { MessageDeduplicator } from '../repeat-filter.ts'
import { ConfigEntrySync, reconcileConfigEntries } from './config-entries.ts'
import { FINALIZER } from './entry-claims.ts'

test('config entries with namespaces', { timeout: 60_000 }, migrate)

test('an entry that returns after its deletion is deleted again, unless the controller is new', async (context) => {
  const kube = await KubeServer.start(context)
  const { client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const api = new KubeApi(kube.optionsOf('controller'))
  context.after(() => api.close())
  const kind = CUSTOM_RESOURCE_KINDS.find((each) => each.kind === 'ServiceIntentions') ?? assert.fail()
  const place = { datacenter: 'dc1', primaryDatacenter: 'dc1' }
  const options = { isInvited: false, needsGrants: true }
  const dependencies = {
    api,
    clock: systemClock,
    log: silentLogger,
    repeatFilter: new MessageDeduplicator(systemClock),
  }
  const start = () => new ConfigEntrySync(kind, place, FLAT_SERVICE_NAMING, options, dependencies)
  /** @returns the federation's entries, once the tombstones are gone */
  async function reconcile(sync: ConfigEntrySync, ...objects: readonly CustomResourceObject[]) {
    do {
      await sync.syncLocally({ objects, client, keepsOrphans: false })
      await sync.publish(async () => ({ client, place }))
    } while (sync.hasTombstones)
    return (await client.json('GET', '/v1/config/service-intentions')) as readonly object[]
  }
  const controller = start()
  const spec = { destination: { name: 'api' }, sources: [{ name: 'web', action: 'allow' }] }
  const object = { metadata: { name: 'api', namespace: 'shop', finalizers: [FINALIZER] }, spec }
  await eventually('it is published', () => reconcile(controller, object))
  const [saved] = await reconcile(controller, object)
  assert.deepEqual(await reconcile(controller), [])
  const restore = (more = {}) => client.expect('PUT', '/v1/config', { body: { ...saved, Hash: undefined, ...more } })

  await restore()
  assert.equal((await reconcile(start())).length, 1)
  assert.deepEqual(await reconcile(controller), [])
  await restore({ Meta: {} })
  assert.equal((await reconcile(controller)).length, 1, 'an entry from another tool stays')
})

async function migrate(context: TestContext): Promise<void> {
  const options = { isInvited: false, needsGrants: true }
  const kube = await KubeServer.start(context)
  const { client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const api = new KubeApi(kube.optionsOf('controller'))
  context.after(() => api.close())
  const dependencies = {
    api,
    client,
    clock: systemClock,
    log: silentLogger,
    repeatFilter: new MessageDeduplicator(systemClock),
  }

  /** The custom resources by "Kind namespace/name". */
  const objects = new Map<string, CustomResourceObject>()
  const apply = (id: string, spec: NonNullable<CustomResourceObject['spec']>, more: object = {}) => {
    const [, namespace = '', name = ''] = id.split(/[ /]/)
    const creationTimestamp = `2026-01-${10 + objects.size}T00:00:00Z`
    const metadata = {
      name,
      namespace,
      creationTimestamp,
      finalizers: [FINALIZER],
      ...objects.get(id)?.metadata,
      ...more,
    }
    objects.set(id, { metadata, spec })
  }
  /** Reconciles the kinds in the worst order: routers before the protocols that they need. */
  const reconcile = (mode: NamingMode, datacenter = 'dc1') =>
    eventually('all kinds are reconciled', async () => {
      const naming = { ...NAMING_MODES[mode], releaseNamespace: 'mesh', reservedNames: ['consul'] }
      const failures: unknown[] = []
      // A replaced local entry is withdrawn in one round, and released in the next.
      for (const kind of [...CUSTOM_RESOURCE_KINDS, ...CUSTOM_RESOURCE_KINDS].toReversed()) {
        const ofKind = [...objects].flatMap(([id, object]) => (id.startsWith(`${kind.kind} `) ? [object] : []))
        const place = { datacenter, primaryDatacenter: 'dc1' }
        await reconcileConfigEntries(kind, ofKind, place, dependencies, naming, options).catch((error) =>
          failures.push(error),
        )
      }
      assert.deepEqual(failures, [])
    })
  const remove = async (id: string, mode: NamingMode) => {
    apply(id, objects.get(id)?.spec ?? {}, { deletionTimestamp: '2026-03-01T00:00:00Z' })
    await reconcile(mode)
    objects.delete(id)
  }
  const stored = async (kind: string): Promise<readonly { Name: string; CreateIndex: number }[]> =>
    JSON.parse(String((await client.expect('GET', `/v1/config/${kind}`)).body))
  const names = async (kind: string) => {
    const published = (await stored(kind)).map(({ Name }) => Name)
    assert.deepEqual(
      (await readEffectiveEntries(client, kind)).map(({ Entry }) => configEntryName(Entry)),
      published,
    )
    return published
  }
  const statusOf = (namespace: string, path: string) =>
    JSON.stringify(kube.objects.get(`/apis/consul.hashicorp.com/v1alpha1/namespaces/${namespace}/${path}/status`))
  const intentions = (name: string) => ({ destination: { name }, sources: [{ name: 'web', action: 'allow' }] })
  const KINDS = ['service-defaults', 'service-router', 'service-intentions']

  await context.test(
    'a migration adds the qualified entries, and deletes the flat ones after their last pod',
    async () => {
      apply('ProxyDefaults default/global', { meshGateway: { mode: 'local' } })
      apply('ServiceDefaults shop/api', { protocol: 'http' })
      apply('ServiceRouter shop/api', { routes: [{ match: { http: { pathPrefix: '/a' } } }] })
      apply('ServiceIntentions shop/rules', intentions('api'))
      const Service = { ID: 'api-1', Service: 'api', Meta: { 'k8s-namespace': 'shop' } }
      await client.expect('PUT', '/v1/catalog/register', { body: { Node: 'n1', Address: '127.0.0.1', Service } })
      await reconcile('flat')
      for (const kind of KINDS) assert.deepEqual(await names(kind), ['api'])
      for (const mode of ['prepare', 'switch', 'qualified'] as const) {
        await reconcile(mode)
        for (const kind of KINDS) assert.deepEqual(await names(kind), ['api', 'shop_api'], `${kind} in ${mode}`)
      }
      assert.match(statusOf('shop', 'servicerouters/api'), /"True".*still registered under that name/)
      await client.expect('PUT', '/v1/catalog/deregister', { body: { Node: 'n1' } })
      await reconcile('qualified')
      for (const kind of KINDS) assert.deepEqual(await names(kind), ['shop_api'])
    },
  )

  await context.test(
    "a misplaced mesh-wide resource keeps its entry until the release's namespace takes it",
    async () => {
      assert.match(statusOf('default', 'proxydefaults/global'), /"False".*--namespace mesh/)
      const [before] = await stored('proxy-defaults')
      apply('ProxyDefaults evil/global', {}, { creationTimestamp: '2020-01-01T00:00:00Z' })
      await remove('ProxyDefaults evil/global', 'qualified')
      assert.deepEqual(await stored('proxy-defaults'), [before])
      apply('ProxyDefaults mesh/global', { protocol: 'http' })
      await remove('ProxyDefaults default/global', 'qualified')
      const [after] = await stored('proxy-defaults')
      assert.equal(after?.CreateIndex, before?.CreateIndex)
      assert.match(JSON.stringify(after), /"protocol":"http"/)
    },
  )

  await context.test("another namespace's or cluster's resource cannot change or delete an entry", async () => {
    const before = await stored('service-intentions')
    const annotations = { 'consul.hashicorp.com/migrate-entry': 'true' }
    apply('ServiceIntentions default/evil', intentions('Shop_api'), {
      annotations,
      creationTimestamp: '2020-01-01T00:00:00Z',
    })
    await reconcile('qualified')
    await remove('ServiceIntentions default/evil', 'qualified')
    apply('ServiceIntentions shop/rules', { ...intentions('api'), sources: [{ name: 'other', action: 'allow' }] })
    await reconcile('qualified', 'dc2')
    assert.match(statusOf('shop', 'serviceintentions/rules'), /managed in different datacenter/)
    assert.deepEqual(await stored('service-intentions'), before)
  })

  await context.test('a new destination, a return to flat names and a deletion leave no entry behind', async () => {
    apply('ServiceIntentions shop/rules', intentions('pay'))
    await reconcile('qualified')
    assert.deepEqual(await names('service-intentions'), ['shop_pay'])
    await reconcile('flat')
    assert.deepEqual(await names('service-intentions'), ['pay'])
    await reconcile('prepare')
    await remove('ServiceIntentions shop/rules', 'prepare')
    assert.deepEqual(await names('service-intentions'), [])
  })

  await context.test(
    "a resource adopts the entry that Consul's controller wrote, and entries without one stay",
    async () => {
      const Meta = { 'external-source': 'kubernetes', 'consul.hashicorp.com/source-datacenter': 'dc1' }
      const Sources = [{ Name: 'old', Action: 'allow' }]
      for (const Name of ['cart', 'orphan'])
        await client.expect('PUT', '/v1/config', { body: { Kind: 'service-intentions', Name, Meta, Sources } })
      apply('ServiceIntentions shop/cart', intentions('cart'))
      await reconcile('flat')
      assert.match(statusOf('shop', 'serviceintentions/cart'), /"True"/)
      assert.match(JSON.stringify((await stored('service-intentions'))[0]), /"Name":"web"/)
      await remove('ServiceIntentions shop/cart', 'flat')
      assert.deepEqual(await names('service-intentions'), ['orphan'])
      await client.expect('DELETE', '/v1/config/service-intentions/orphan')
    },
  )

  await context.test('the flat entry of a service on machines stays, unless the qualified service exists', async () => {
    const register = (name: string) =>
      client.expect('PUT', '/v1/catalog/register', {
        body: { Node: 'vm', Address: '127.0.0.1', Service: { Service: name } },
      })
    await register('db')
    apply('ServiceIntentions shop/db', intentions('db'))
    for (const mode of ['switch', 'qualified'] as const) await reconcile(mode)
    assert.deepEqual(await names('service-intentions'), ['db', 'shop_db'])
    assert.match(statusOf('shop', 'serviceintentions/db'), /no instance has the new, namespace-qualified name/)
    await register('shop_db')
    await reconcile('qualified')
    assert.deepEqual(await names('service-intentions'), ['shop_db'])
  })
}
