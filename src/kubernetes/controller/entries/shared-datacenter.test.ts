/**
 * Tests the custom resources of several clusters in one datacenter, and their uninstall, against a real server with ACLs.
 */

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { silentLogger, systemClock } from '#base'
import { HttpClient } from '#client'
import { decodeEntryJson, SOURCE_DATACENTER_META_KEY } from '#mesh'
import { eventually } from '../../../../test/support/eventually.ts'
import { TestBed } from '../../../../test/support/federation.ts'
import { localManagementToken, memberOf, startInvited } from '../../../../test/support/invited.ts'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { KubeApi } from '../../api/kube-api.ts'
import { CUSTOM_RESOURCE_KINDS, type CustomResourceObject } from '../../definitions/custom-resources.ts'
import { FLAT_SERVICE_NAMING } from '../../definitions/naming.ts'
import { MessageDeduplicator } from '../repeat-filter.ts'
import { releaseClusterEntries } from './cluster-release.ts'
import { reconcileConfigEntries } from './config-entries.ts'
import { FINALIZER } from './entry-claims.ts'

const KIND = CUSTOM_RESOURCE_KINDS.find(({ kind }) => kind === 'ServiceIntentions') ?? assert.fail()
const DELETED = { deletionTimestamp: '2026-01-01T00:00:00Z' }
const ADOPTING = { annotations: { 'consul.hashicorp.com/migrate-entry': 'true' } }

const allow = (source: string, name: string, metadata = {}): CustomResourceObject => ({
  metadata: { name, namespace: 'team', finalizers: [FINALIZER], ...metadata },
  spec: { destination: { name }, sources: [{ name: source, action: 'allow' }] },
})

test('clusters that share a datacenter', { timeout: 120_000 }, async (context) => {
  const bed = new TestBed()
  context.after(() => bed.stop())
  const token: string = randomUUID()
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: token } }
  const dc1 = await bed.make({ name: 'dc1', token, settings: { acl } })
  dc1.startServer()
  await dc1.ready()
  const kube = await KubeServer.start(context)
  const api = new KubeApi(kube.optionsOf('controller'))
  context.after(() => api.close())
  const servers = new Map([['dc1', { address: dc1.client.address, token }]])

  function connect(owner: string) {
    const [datacenter = '', cluster = ''] = owner.split('/')
    const client = new HttpClient({ ...servers.get(datacenter)!, queryFor: () => ({ cluster }) })
    context.after(() => client.close())
    return { client, place: { datacenter, cluster, primaryDatacenter: 'dc1' } }
  }
  /** Reconciles a cluster that has one resource, or none, and returns that resource's status. */
  async function apply(owner: string, ...objects: CustomResourceObject[]) {
    const { client, place } = connect(owner)
    const repeatFilter = new MessageDeduplicator(systemClock)
    const dependencies = { api, client, clock: systemClock, log: silentLogger, repeatFilter }
    const options = { isInvited: place.datacenter === 'dc2', needsGrants: true }
    await reconcileConfigEntries(KIND, objects, place, dependencies, FLAT_SERVICE_NAMING, options)
    const path = `/apis/consul.hashicorp.com/v1alpha1/namespaces/team/${KIND.plural}/${objects[0]?.metadata.name}/status`
    return JSON.stringify(kube.objects.get(path))
  }
  const uninstall = (owner: string) => {
    const { client, place } = connect(owner)
    return releaseClusterEntries(client, place)
  }
  const read = async (name: string) => {
    const { status, body } = await dc1.client.request('GET', `/v1/config/service-intentions/${name}`)
    return status === 404 ? undefined : decodeEntryJson(String(body))
  }
  const summary = async (name: string) => {
    const entry = await read(name)
    return entry?.Kind === 'service-intentions'
      ? `${entry.Meta?.[SOURCE_DATACENTER_META_KEY]} allows ${entry.Sources?.[0]?.Name}`
      : 'none'
  }
  const put = (owner: string, entry: object) =>
    dc1.client.expect('PUT', '/v1/config', {
      body: { ...entry, Meta: { 'external-source': 'kubernetes', [SOURCE_DATACENTER_META_KEY]: owner } },
    })
  const putAllow = (owner: string, Name: string) =>
    put(owner, { Kind: 'service-intentions', Name, Sources: [{ Name: 'web', Action: 'allow' }] })

  await context.test('an edit reaches the clusters one by one, and the last deletion removes the entry', async () => {
    assert.match(await apply('dc1/a', allow('web', 'api')), /"True"/)
    for (const other of ['dc1', 'dc1/b']) await apply(other)
    assert.match(await apply('dc1/b', allow('web', 'api')), /"True"/)
    assert.match(await apply('dc1/b', allow('shop', 'api')), /"False".*different cluster.*dc1\/a/)
    assert.equal(await summary('api'), 'dc1/a allows web')
    await apply('dc1/a', allow('cart', 'api'))
    await apply('dc1/b', allow('shop', 'api'))
    await apply('dc1/a', allow('cart', 'api', DELETED))
    assert.equal(await summary('api'), 'dc1/b allows cart')
    await apply('dc1/b', allow('shop', 'api', DELETED))
    assert.equal(await summary('api'), 'none')
  })

  await context.test('the writes end, whatever the resources and their order', async () => {
    const orders = [
      ['dc1', 'dc1/a', 'dc1/b'],
      ['dc1/a', 'dc1/b', 'dc1'],
    ]
    for (const [metadata, differs] of [
      [{}, false],
      [{}, true],
      [ADOPTING, true],
    ] as const) {
      for (const owners of orders) {
        const name = randomUUID()
        const round = async () => {
          for (const [at, owner] of owners.entries())
            await apply(owner, allow(differs ? `web${at}` : 'web', name, metadata))
          return (await read(name))?.ModifyIndex ?? assert.fail()
        }
        await round()
        assert.equal(await round(), await round())
      }
    }
  })

  await context.test("an entry of Consul's controller is adopted only by a cluster that had its resource", async () => {
    for (const name of ['same', 'edited']) await putAllow('dc1', name)
    await apply('dc1/c')
    assert.match(await apply('dc1/c', allow('shop', 'edited')), /"False".*migrate-entry/)
    await apply('dc1/c', allow('shop', 'edited', DELETED))
    await uninstall('dc1/c')
    assert.equal(await summary('edited'), 'dc1 allows web')
    await apply('dc1/c', allow('web', 'same'), {
      ...allow('shop', 'edited'),
      status: { lastSyncedTime: '2026-01-01T00:00:00Z' },
    })
    assert.deepEqual([await summary('same'), await summary('edited')], ['dc1/c allows web', 'dc1/c allows shop'])
  })

  await context.test('an uninstall deletes only what nobody else may need', async () => {
    for (const [Service, cluster] of [
      ['own', 'd'],
      ['mixed', 'd'],
      ['mixed', ''],
      ['routed', 'd'],
    ]) {
      const body = {
        Node: `node${cluster}`,
        Address: '127.0.0.1',
        Service: { Service, Meta: { 'hanse-cluster': cluster } },
      }
      await dc1.client.expect('PUT', '/v1/catalog/register', { body })
    }
    const Put = [{ ID: 'team/idle', Namespace: 'team', Name: 'idle', Service: 'idle' }]
    await connect('dc1/d').client.expect('PUT', '/v1/internal/kubernetes-services', { body: { Put } })
    for (const name of ['own', 'idle', 'mixed', 'unknown', 'shared', '*']) await putAllow('dc1/d', name)
    await put('dc1/d', { Kind: 'proxy-defaults', Name: 'global' })
    for (const [Name, routerOwner] of [
      ['own', 'dc1/d'],
      ['routed', 'dc1/e'],
    ] as const) {
      await put('dc1/d', { Kind: 'service-defaults', Name, Protocol: 'http' })
      await put(routerOwner, { Kind: 'service-router', Name })
    }
    await apply('dc1/e', allow('web', 'shared'))
    const { deleted, handedOver, kept } = await uninstall('dc1/d')
    assert.deepEqual(deleted, [
      'service-intentions/idle',
      'service-intentions/own',
      'service-router/own',
      'service-defaults/own',
    ])
    assert.deepEqual(handedOver, ['service-intentions/shared'])
    assert.deepEqual(
      kept.map(({ entry }) => entry.split('/')[1]),
      ['*', 'mixed', 'unknown', 'routed', 'global'],
    )
    assert.deepEqual(await uninstall('dc1/d'), { deleted: [], handedOver: [], kept: [] })
    assert.equal(await summary('shared'), 'dc1/e allows web')
    await apply('dc1/f', allow('shop', 'mixed'))
    assert.equal(await summary('mixed'), 'dc1/f allows shop')
  })

  await context.test('a removal keeps no allow that the cluster inherited from a deleted resource', async () => {
    for (const name of ['left', 'moved']) {
      const [first, last] = [`dc1/${name}1`, `dc1/${name}2`]
      for (const owner of [first, last]) await apply(owner, allow('web', name))
      await (name === 'left' ? apply(first, allow('web', name, DELETED)) : uninstall(first))
      await uninstall(last)
    }
    assert.deepEqual([await summary('left'), await summary('moved')], ['none', 'dc1/(none) allows web'])
  })

  await context.test("an invited datacenter's clusters share its local intentions and its grant", async () => {
    dc1.startGateway(await bed.address())
    const dc2 = await startInvited(bed, dc1, { name: 'dc2' })
    servers.set('dc2', { address: dc2.client.address, token: localManagementToken('dc2') })
    const check = (source: string) =>
      dc2.client.json('GET', '/v1/connect/intentions/check', { query: { source, destination: 'stock' } })
    for (const owner of ['dc2/b', 'dc2/a']) assert.match(await apply(owner, allow('shop', 'stock')), /"True"/)
    await apply('dc2')
    assert.match(await apply('dc2/a', allow('cart', 'stock')), /"False".*different resource in cluster.*dc2\/b/)
    assert.deepEqual([await check('shop'), await check('cart')], [{ Allowed: true }, { Allowed: false }])
    await apply('dc2/b')
    assert.deepEqual([await check('shop'), await check('cart')], [{ Allowed: false }, { Allowed: true }])

    await dc1.client.expect('PUT', '/v1/federation/grant', {
      body: { Datacenter: 'dc2', ConfigWritePrefixes: ['stock'] },
    })
    await eventually('dc2 knows its grant', async () =>
      assert.deepEqual((await memberOf(dc2, 'dc2')).ConfigWritePrefixes, ['stock']),
    )
    for (const owner of ['dc1/g', 'dc2/a']) await apply(owner, allow('cart', 'stock'))
    await uninstall('dc1/g')
    assert.equal(await summary('stock'), 'dc2/a allows cart')
    assert.match(JSON.stringify((await uninstall('dc2/a')).kept), /stock.*may exist in datacenter/)
  })
})
