/**
 * Tests the same custom resources in a primary and an invited datacenter, against real servers with ACLs.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { NAMING_MODES, silentLogger, systemClock } from '#base'
import { eventually } from '../../../../test/support/eventually.ts'
import { TestBed } from '../../../../test/support/federation.ts'
import { memberOf, startInvited } from '../../../../test/support/invited.ts'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { KubeApi } from '../../api/kube-api.ts'
import { CUSTOM_RESOURCE_KINDS, type CustomResourceObject } from '../../definitions/custom-resources.ts'
import { MessageDeduplicator } from '../repeat-filter.ts'
import { reconcileConfigEntries } from './config-entries.ts'
import { FINALIZER } from './entry-claims.ts'

type Cluster = 'dc1' | 'dc2'
type Spec = NonNullable<CustomResourceObject['spec']>

const naming = { ...NAMING_MODES.qualified, releaseNamespace: 'team', reservedNames: [] }
const withSources = (...sources: object[]) => ({ destination: { name: 'stock' }, sources })
const allowing = (...names: string[]) => withSources(...names.map((name) => ({ name, action: 'allow' })))

test('the same resources in two clusters', { timeout: 120_000 }, async (context) => {
  const bed = new TestBed()
  context.after(() => bed.stop())
  const token = randomUUID()
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: token } }
  const dc1 = await bed.make({ name: 'dc1', token, settings: { acl } })
  dc1.startServer()
  await dc1.ready()
  dc1.startGateway(await bed.address())
  const dc2 = await startInvited(bed, dc1, { name: 'dc2' })
  const clients = { dc1: dc1.client, dc2: dc2.client }
  const kube = await KubeServer.start(context)
  const api = new KubeApi(kube.optionsOf('controller'))
  context.after(() => api.close())

  /** Reconciles a cluster that has one resource, or none, and returns that resource's status. */
  async function apply(
    datacenter: Cluster,
    spec: Spec | undefined,
    { kindName = 'ServiceIntentions', meta = {}, keepsOrphans = false } = {},
  ) {
    const kind = CUSTOM_RESOURCE_KINDS.find((each) => each.kind === kindName) ?? assert.fail()
    const name = kind.onlyName ?? `stock-${datacenter}`
    const objects = spec ? [{ metadata: { name, namespace: 'team', finalizers: [FINALIZER], ...meta }, spec }] : []
    const repeatFilter = new MessageDeduplicator(systemClock)
    const dependencies = { api, client: clients[datacenter], clock: systemClock, log: silentLogger, repeatFilter }
    const options = {
      isInvited: datacenter === 'dc2',
      needsGrants: true,
      keepsOrphans,
    }
    await reconcileConfigEntries(kind, objects, { datacenter, primaryDatacenter: 'dc1' }, dependencies, naming, options)
    const path = `/apis/consul.hashicorp.com/v1alpha1/namespaces/team/${kind.plural}/${name}/status`
    return JSON.stringify(kube.objects.get(path))
  }
  const meta = { deletionTimestamp: '2026-01-01T00:00:00Z' }
  const remove = (cluster: Cluster) => apply(cluster, allowing('shop'), { meta })
  const stored = async (kind = 'service-intentions') =>
    (await dc1.client.json('GET', `/v1/config/${kind}`)) as {
      CreateIndex: number
      Meta: Record<string, string>
      Sources: Record<'Name' | 'Action', string>[]
    }[]
  const storedSources = async () => (await stored())[0]?.Sources.map(({ Name, Action }) => `${Name} ${Action}`).sort()
  const expectAllowedIn = (source: string, expected: readonly Cluster[]) =>
    eventually(`${source} is allowed in [${expected}]`, async () => {
      for (const cluster of ['dc1', 'dc2'] as const) {
        const query = { source: `team_${source}`, destination: 'team_stock' }
        const reply = await clients[cluster].json('GET', '/v1/connect/intentions/check', { query })
        assert.deepEqual(reply, { Allowed: expected.includes(cluster) }, cluster)
      }
    })
  const grant = async (...ConfigWritePrefixes: string[]) => {
    await dc1.client.expect('PUT', '/v1/federation/grant', { body: { Datacenter: 'dc2', ConfigWritePrefixes } })
    await eventually('dc2 knows its grant', async () =>
      assert.deepEqual((await memberOf(dc2, 'dc2')).ConfigWritePrefixes, ConfigWritePrefixes),
    )
  }
  await grant()

  await context.test("without a grant, intentions govern the cluster's own pods", async () => {
    await expectAllowedIn('shop', [])
    assert.match(await apply('dc2', allowing('shop')), /"Synced","status":"True".*NotGrantedError/)
    await expectAllowedIn('shop', ['dc2'])
  })

  await context.test('a restored cluster keeps its intentions until their resources return', async () => {
    await apply('dc2', undefined, { keepsOrphans: true })
    await expectAllowedIn('shop', ['dc2'])
    await apply('dc2', allowing('shop'), { meta, keepsOrphans: true })
    await expectAllowedIn('shop', [])
    await apply('dc2', allowing('shop'))
  })

  await context.test('a caller in the primary gets the upstream that only the member allows', async () => {
    const sidecar = {
      Kind: 'connect-proxy',
      Service: 'proxy',
      Port: 20_000,
      Proxy: { DestinationServiceName: 'team_stock' },
    }
    await dc2.client.expect('PUT', '/v1/catalog/register', {
      body: { Node: 'n1', Address: '127.0.0.1', Service: sidecar },
    })
    const caller = { DestinationServiceName: 'team_shop', Mode: 'transparent' }
    await dc1.client.expect('PUT', '/v1/agent/service/register', {
      body: { Kind: 'connect-proxy', Name: 'shop-proxy', Port: 20_000, Proxy: caller },
    })
    await eventually('the upstream appears', async () => {
      assert.match(
        String((await dc1.client.expect('GET', '/v1/internal/proxy-snapshot/shop-proxy')).body),
        /team_stock/,
      )
    })
  })

  await context.test("the primary's wildcard deny outranks the member's exact allow", async () => {
    const body = { Kind: 'service-intentions', Name: '*', Sources: [{ Name: '*', Action: 'deny' }] }
    await dc1.client.expect('PUT', '/v1/config', { body })
    await expectAllowedIn('shop', [])
    assert.match(await apply('dc2', allowing('shop')), /"False".*team_shop.* stays denied/)
    await dc1.client.expect('DELETE', '/v1/config/service-intentions/*')
    await expectAllowedIn('shop', ['dc2'])
  })

  await context.test('an ungranted copy is synced, blocks no edit and sustains no entry', async () => {
    assert.match(await apply('dc1', allowing('shop')), /"True"/)
    assert.match(await apply('dc2', allowing('shop')), /"True".*identical/)
    assert.match(await apply('dc1', allowing('cart')), /"True"/)
    assert.match(await apply('dc2', allowing('shop')), /"Published","status":"False".*dc2.*differs.*dc1/)
    assert.match(await apply('dc2', allowing('cart')), /"True"/)
    await remove('dc1')
    await expectAllowedIn('cart', ['dc2'])
    await remove('dc2')
    await expectAllowedIn('cart', [])

    const [spec, kindName] = [{ meshGateway: { mode: 'local' } }, 'ProxyDefaults']
    assert.match(await apply('dc2', spec, { kindName }), /NotGrantedError/)
    await apply('dc1', spec, { kindName })
    assert.match(await apply('dc2', spec, { kindName }), /"True"/)
    await apply('dc1', spec, { kindName, meta })
    assert.deepEqual(await stored('proxy-defaults'), [])
  })

  await context.test('with a grant, the entry lives until its last copy is gone, in any order', async () => {
    await grant('team_')
    const orders = [
      ['dc1', 'dc2'],
      ['dc2', 'dc1'],
    ] as const
    for (const creation of orders) {
      for (const [first, last] of orders) {
        for (const cluster of creation) assert.match(await apply(cluster, allowing('shop')), /"True"/)
        const [before] = await stored()
        await apply(first, allowing('cart'))
        await apply(last, allowing('shop'))
        for (const cluster of [last, first]) assert.match(await apply(cluster, allowing('cart')), /"True"/)
        await remove(first)
        await apply(first, undefined)
        const [after] = await stored()
        assert.equal(after?.CreateIndex, before?.CreateIndex)
        assert.equal(after?.Meta['consul.hashicorp.com/source-datacenter'], last)
        await remove(last)
        assert.deepEqual(await stored(), [])
      }
    }
  })

  await context.test('a copy with migrate-entry does not undo an edit that has yet to reach it', async () => {
    const adopting = { meta: { annotations: { 'consul.hashicorp.com/migrate-entry': 'true' } } }
    for (const cluster of ['dc1', 'dc2'] as const) await apply(cluster, allowing('shop'), adopting)
    await apply('dc1', allowing('cart'), adopting)
    assert.match(await apply('dc2', allowing('shop'), adopting), /"False"/)
    assert.deepEqual(await storedSources(), ['team_cart allow'])
    await expectAllowedIn('cart', ['dc1'])
  })

  await context.test('a revoked cluster inherits nothing, and loses what it has inherited', async () => {
    await grant()
    await remove('dc1')
    assert.deepEqual(await stored(), [])
    await grant('team_')
    for (const cluster of ['dc1', 'dc2'] as const) await apply(cluster, allowing('shop'))
    await remove('dc1')
    await apply('dc2', allowing('shop'))
    await grant()
    await apply('dc1', undefined)
    await expectAllowedIn('shop', ['dc2'])
    await apply('dc2', undefined)
    await expectAllowedIn('shop', [])
  })

  await context.test('a rejected edit admits only the callers whose rules could be applied', async () => {
    const permissions = [{ action: 'allow', http: { pathRegex: '(' } }]
    const invalid = withSources(
      { name: 'kept', action: 'allow' },
      { name: 'shop', permissions },
      { name: 'cart', action: 'deny' },
      { name: 'new', action: 'allow' },
    )
    for (const cluster of ['dc2', 'dc1'] as const) {
      await apply(cluster, allowing('kept', 'shop', 'cart', 'old'))
      await assert.rejects(apply(cluster, invalid), /the last accepted version stays in effect, except/)
      for (const source of ['kept', 'new']) await expectAllowedIn(source, [cluster, 'dc2'])
      for (const source of ['shop', 'cart', 'old']) await expectAllowedIn(source, [])
    }
  })

  await context.test('a rejected edit gives no caller more than it had', async () => {
    const only = (http: object) => [{ action: 'allow', http }]
    await apply('dc2', undefined)
    await dc1.client.expect('PUT', '/v1/config', {
      body: { Kind: 'service-defaults', Name: 'team_stock', Protocol: 'http' },
    })
    await apply(
      'dc1',
      withSources({ name: '*', action: 'allow' }, { name: 'cart', permissions: only({ pathPrefix: '/public' }) }),
    )
    await assert.rejects(apply('dc1', withSources({ name: 'shop', permissions: only({ pathRegex: '(' }) })))
    for (const source of ['team_cart', 'team_shop', 'team_other']) {
      const query = { source, destination: 'team_stock' }
      assert.deepEqual(await dc1.client.json('GET', '/v1/connect/intentions/check', { query }), { Allowed: false })
    }
  })

  await context.test('revoking a grant lifts no deny of an inherited entry', async () => {
    await grant('team_')
    const spec = withSources({ name: 'shop', action: 'allow' }, { name: 'cart', action: 'deny' })
    for (const cluster of ['dc1', 'dc2'] as const) await apply(cluster, spec)
    await remove('dc1')
    await grant()
    await apply('dc1', undefined)
    assert.deepEqual(await storedSources(), ['team_cart deny'])
    assert.match(await apply('dc1', allowing('shop')), /"True"/)
  })

  await context.test('a revoked cluster can delete the resource whose denies remain in the primary', async () => {
    await grant('team_')
    const spec = withSources({ name: 'shop', action: 'allow' }, { name: 'cart', action: 'deny' })
    for (const cluster of ['dc1', 'dc2'] as const) await apply(cluster, spec)
    await remove('dc1')
    await grant()
    await apply('dc1', undefined)
    const path = '/apis/consul.hashicorp.com/v1alpha1/namespaces/team/serviceintentions/stock-dc2'
    kube.objects.delete(path)
    await remove('dc2')
    assert.match(JSON.stringify(kube.objects.get(path)), /"finalizers":\[\]/)
    assert.deepEqual(await storedSources(), ['team_cart deny'])
    assert.match(await apply('dc1', allowing('shop')), /"True"/)
  })

  await context.test("the denies left by a revoked grant yield to the cluster's allows, unlike new ones", async () => {
    await grant('team_')
    const spec = withSources({ name: 'shop', action: 'allow' }, { name: '*', action: 'deny' })
    for (const cluster of ['dc1', 'dc2'] as const) await apply(cluster, spec)
    await remove('dc1')
    await grant()
    await apply('dc1', undefined)
    await eventually('the denies are replicated', async () => {
      const { body } = await dc2.client.request('GET', '/v1/config/service-intentions/team_stock')
      assert.match(String(body), /lost its grant/)
    })
    await expectAllowedIn('shop', ['dc2'])
    await expectAllowedIn('cart', [])
    const query = { source: 'team_shop', destination: 'team_stock' }
    await dc1.client.expect('PUT', '/v1/connect/intentions/exact', { query, body: { Action: 'deny' } })
    await expectAllowedIn('shop', [])
    assert.match(await apply('dc1', allowing('shop')), /"True"/)
  })

  await context.test('a grant that is based on outdated prefixes is rejected', async () => {
    await grant('team_')
    const body = { Datacenter: 'dc2', ConfigWritePrefixes: ['other_'], PreviousPrefixes: [] }
    await assert.rejects(dc1.client.expect('PUT', '/v1/federation/grant', { body }), /changed concurrently/)
  })

  await context.test('an evicted cluster inherits nothing', async () => {
    for (const cluster of ['dc1', 'dc2'] as const) await apply(cluster, allowing('shop'))
    assert.equal((await stored())[0]?.Meta['hanse/copies'], 'dc2')
    await dc1.client.expect('PUT', '/v1/federation/evict', { body: { Datacenter: 'dc2' } })
    await remove('dc1')
    assert.deepEqual(await stored(), [])
  })
})
