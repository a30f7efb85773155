/**
 * Tests which JWTProviders take effect, against a real server with ACLs and without the webhook.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { NAMING_MODES, silentLogger, systemClock } from '#base'
import { decodeEntryJson } from '#mesh'
import { TestBed } from '../../../../test/support/federation.ts'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { KubeApi } from '../../api/kube-api.ts'
import { CUSTOM_RESOURCE_KINDS, type CustomResourceObject } from '../../definitions/custom-resources.ts'
import { admitCustomResource } from '../admission/resource-review.ts'
import { MessageDeduplicator } from '../repeat-filter.ts'
import { reconcileConfigEntries } from './config-entries.ts'
import { FINALIZER, MIGRATE_ANNOTATION } from './entry-claims.ts'

const DELETED = { deletionTimestamp: '2026-01-01T00:00:00Z' }
const ADOPTING = { annotations: { [MIGRATE_ANNOTATION]: 'true' } }
const RELEASE = { releaseNamespace: 'consul', reservedNames: [] }

const provider = (issuer: string, metadata = {}): CustomResourceObject => ({
  metadata: { name: 'login', namespace: 'consul', finalizers: [FINALIZER], ...metadata },
  spec: { issuer, jsonWebKeySet: { remote: { uri: 'http://127.0.0.1:1/keys', cacheDuration: '10m' } } },
})

test("the webhook rejects a JWTProvider outside the release's namespace, in every naming mode", () => {
  for (const mode of Object.values(NAMING_MODES)) {
    const review = (namespace: string) =>
      admitCustomResource('JWTProvider', provider('a', { namespace }), null, 'dc1', { ...mode, ...RELEASE })
    assert.deepEqual(review('consul'), { rejection: undefined, warnings: [] })
    assert.match(review('shop').rejection ?? '', /not allowed in namespace "shop"/)
  }
})

test('JWTProviders', { timeout: 120_000 }, async (context) => {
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

  /** Each cluster has a management token of the primary, which is more than any grant. @returns the first object's `Synced` */
  async function apply(datacenter: string, objects: readonly CustomResourceObject[], name = 'JWTProvider') {
    const kind = CUSTOM_RESOURCE_KINDS.find((each) => each.kind === name) ?? assert.fail()
    const repeatFilter = new MessageDeduplicator(systemClock)
    const dependencies = { api, client: dc1.client, clock: systemClock, log: silentLogger, repeatFilter }
    const options = { isInvited: false, needsGrants: true }
    const place = { datacenter, primaryDatacenter: 'dc1' }
    await reconcileConfigEntries(kind, objects, place, dependencies, { ...NAMING_MODES.flat, ...RELEASE }, options)
    const { metadata } = objects[0] ?? assert.fail()
    const path = `/apis/consul.hashicorp.com/v1alpha1/namespaces/${metadata.namespace}/${kind.plural}/${metadata.name}/status`
    const stored: CustomResourceObject | undefined = kube.objects.get(path)
    const synced = stored?.status?.conditions?.[0]
    return `${synced?.status} ${synced?.reason}: ${synced?.message}`
  }
  async function issuer() {
    const { status, body } = await dc1.client.request('GET', '/v1/config/jwt-provider/login')
    const entry = status === 404 ? undefined : decodeEntryJson(String(body))
    return entry?.Kind === 'jwt-provider' ? entry.Issuer : 'none'
  }

  await context.test('one in another namespace neither creates, replaces nor retains a provider', async () => {
    const tenant = provider('tenant', { ...ADOPTING, namespace: 'shop' })
    assert.match(await apply('dc1', [tenant]), /^False InvalidSpecError.*namespace "shop"/)
    assert.equal(await issuer(), 'none')
    assert.match(await apply('dc1', [provider('real'), tenant]), /^True/)
    await apply('dc1', [provider('real'), provider('tenant', { ...DELETED, namespace: 'shop' })])
    assert.equal(await issuer(), 'real')
    await apply('dc1', [provider('real', DELETED), tenant])
    assert.equal(await issuer(), 'none')
  })

  await context.test("a secondary's copy neither creates, replaces, deletes nor inherits a provider", async () => {
    assert.match(await apply('dc2', [provider('other')]), /^False NotGrantedError.*no effect/)
    assert.equal(await issuer(), 'none')
    await apply('dc1', [provider('real')])
    assert.match(await apply('dc2', [provider('other', ADOPTING)]), /^False OverriddenError.*applies instead/)
    await apply('dc2', [provider('other', DELETED)])
    assert.equal(await issuer(), 'real')
    assert.match(await apply('dc2', [provider('real')]), /^True.*identical/)
    await apply('dc1', [provider('real', DELETED)])
    await apply('dc2', [provider('real')])
    assert.equal(await issuer(), 'none')
  })

  await context.test('intentions that precede their provider admit no caller until it exists', async () => {
    const intentions = {
      metadata: { name: 'api', namespace: 'shop', finalizers: [FINALIZER] },
      spec: {
        destination: { name: 'api' },
        jwt: { providers: [{ name: 'login' }] },
        sources: [{ name: 'web', action: 'allow' }],
      },
    }
    await dc1.client.expect('PUT', '/v1/config', { body: { Kind: 'service-defaults', Name: 'api', Protocol: 'http' } })
    const everyone = { Kind: 'service-intentions', Name: '*', Sources: [{ Name: '*', Action: 'allow' }] }
    await dc1.client.expect('PUT', '/v1/config', { body: everyone })
    await assert.rejects(apply('dc1', [intentions], 'ServiceIntentions'), /JWT provider "login" is not defined/)
    const query = { source: 'web', destination: 'api' }
    assert.deepEqual(await dc1.client.json('GET', '/v1/connect/intentions/check', { query }), { Allowed: false })
    await apply('dc1', [provider('real')])
    assert.match(await apply('dc1', [intentions], 'ServiceIntentions'), /^True/)
  })
})
