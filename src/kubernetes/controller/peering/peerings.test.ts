/**
 * Tests PeeringAcceptors and PeeringDialers against two real meshes with ACLs, without the webhook.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually } from '../../../../test/support/eventually.ts'
import { FLAT_SERVICE_NAMING } from '../../definitions/naming.ts'
import { PEERING_KINDS, PEERING_VERSION_ANNOTATION } from '../../definitions/peering-resources.ts'
import { resourcePath, secretPath, startPeeringClusters } from '../../testing/peering-fixture.ts'
import { admitCustomResource } from '../admission/resource-review.ts'
import { FINALIZER } from '../entries/entry-claims.ts'
import { readPeering } from './peering-api.ts'

const DELETED = { metadata: { deletionTimestamp: '2026-01-01T00:00:00Z' } }
const resource = (name: string, secret: string, metadata = {}) => ({
  metadata: { name, namespace: 'consul', ...metadata },
  spec: { peer: { secret: { name: secret, key: 'token', backend: 'kubernetes' } } },
})
const version = (value: string) => ({ annotations: { [PEERING_VERSION_ANNOTATION]: value } })

test("the webhook admits valid resources, and only in the release's namespace", () => {
  const naming = { ...FLAT_SERVICE_NAMING, releaseNamespace: 'consul' }
  for (const { kind } of PEERING_KINDS) {
    const review = (metadata: object) =>
      admitCustomResource(kind, resource('a', 'token', metadata), null, 'dc1', naming).rejection
    assert.equal(review(version('2')), undefined)
    assert.match(review({ namespace: 'shop' }) ?? '', /release's namespace/)
    assert.match(review({ name: 'a.b' }) ?? '', /metadata.name/)
    assert.match(review(version('new')) ?? '', /whole number/)
  }
})

test('PeeringAcceptors and PeeringDialers', { timeout: 120_000 }, async (context) => {
  const [home, partner] = await startPeeringClusters(context)
  const [acceptor, dialer] = [resourcePath('peeringacceptors', 'partner'), resourcePath('peeringdialers', 'home')]
  async function apply(cluster: typeof home, path: string, change: { readonly metadata?: object } = {}) {
    cluster.update(path, change)
    await cluster.reconcile()
    const [synced] = cluster.read(path)?.status?.conditions ?? []
    return `${synced?.status} ${synced?.reason}: ${synced?.message}`
  }

  await context.test("an acceptor overwrites no other's Secret", async () => {
    home.putSecret('taken', 'key')
    assert.match(await apply(home, acceptor, resource('partner', 'taken')), /^False.*does not belong/)
    assert.equal(home.secret('taken'), 'key')
    assert.equal(await readPeering(home.client, 'partner'), undefined)
    assert.ok([...home.kube.objects.keys()].some((path) => path.includes('/events/partner.')))
  })

  await context.test('an acceptor issues one token for each version, and replaces a lost one', async () => {
    assert.match(await apply(home, acceptor, resource('partner', 'issued')), /^True/)
    const first = home.secret('issued')
    await home.reconcile()
    assert.equal(home.secret('issued'), first)
    partner.putSecret('copied', first)
    await apply(home, acceptor, { metadata: version('1') })
    const second = home.secret('issued')
    home.kube.delete(secretPath('issued'))
    await home.reconcile()
    assert.equal(new Set([undefined, first, second, home.secret('issued')]).size, 4)
  })

  await context.test('a dialer tries a replaced token once, and sends no other Secret', async (t) => {
    const requests = t.mock.method(partner.client, 'request')
    const attempts = () => requests.mock.calls.filter(({ arguments: [method] }) => method === 'POST').length
    partner.putSecret('password', 'hunter2')
    assert.match(await apply(partner, dialer, resource('home', 'password')), /^False TokenMissing/)
    assert.match(await apply(partner, dialer, resource('home', 'copied')), /^False TokenRejected/)
    assert.match(await apply(partner, dialer), /^False TokenRejected/)
    assert.equal(attempts(), 1)
    partner.putSecret('copied', home.secret('issued'))
    assert.match(await apply(partner, dialer), /^True/)
    assert.match(await apply(partner, dialer), /^True/)
    assert.equal(attempts(), 2)
  })

  await context.test('an established peering needs neither Secret', async () => {
    await eventually('the peering is active', async () => {
      await home.reconcile()
      assert.equal(home.read(acceptor)?.status?.state, 'ACTIVE')
    })
    home.kube.delete(secretPath('issued'))
    partner.kube.delete(secretPath('copied'))
    assert.match(await apply(home, acceptor), /^True/)
    assert.match(await apply(partner, dialer), /^True/)
    assert.equal(home.secret('issued'), undefined)
  })

  await context.test('an acceptor that is applied again after a restore issues no token', async () => {
    const restored = { status: null, metadata: version('1') }
    assert.match(await apply(home, acceptor, restored), /^True/)
    assert.equal(home.secret('issued'), undefined)
    assert.equal(home.read(acceptor)?.status?.latestPeeringVersion, 1)
  })

  await context.test("neither a tenant's resource nor one of the other kind changes the peering", async () => {
    const others = [
      [resourcePath('peeringacceptors', 'partner', 'shop'), 'shop', /^False InvalidSpecError/],
      [resourcePath('peeringdialers', 'partner'), 'consul', /^False ExternallyManaged.*PeeringAcceptor/],
    ] as const
    for (const [path, namespace, expected] of others) {
      const object = resource('partner', 'other', { namespace, finalizers: [FINALIZER], ...version('9') })
      assert.match(await apply(home, path, object), expected)
      await apply(home, path, DELETED)
      assert.equal(home.read(path), undefined)
    }
    assert.equal(home.secret('other'), undefined)
    assert.equal((await readPeering(home.client, 'partner'))?.State, 'ACTIVE')
  })

  await context.test('deleting a resource ends the peering', async () => {
    await apply(partner, dialer, DELETED)
    assert.deepEqual([partner.read(dialer), await readPeering(partner.client, 'home')], [undefined, undefined])
    await eventually('the acceptor reports the end', async () => {
      await home.reconcile()
      assert.equal(home.read(acceptor)?.status?.state, 'TERMINATED')
    })
    assert.equal(home.secret('issued'), undefined)
    assert.match(await apply(home, acceptor, { metadata: version('2') }), /^True/)
    assert.equal(home.read(acceptor)?.status?.state, 'PENDING')
  })

  await context.test("a token has the address of the cluster's mesh gateways, without a mesh entry", async () => {
    const TaggedAddresses = { wan: { Address: '127.0.0.2', Port: 443 } }
    const Service = { Kind: 'mesh-gateway', Service: 'mesh-gateway', Port: 8443, TaggedAddresses }
    const body = { Node: 'node-virtual', Address: '127.0.0.1', NodeMeta: { 'synthetic-node': 'true' }, Service }
    await home.client.expect('PUT', '/v1/catalog/register', { body })
    await apply(home, acceptor, { metadata: version('3') })
    assert.deepEqual(JSON.parse(atob(home.secret('issued') ?? '')).ServerAddresses, ['127.0.0.2:443'])
  })
})
