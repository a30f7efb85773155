/**
 * Tests what the local task does with resources that no webhook has checked, against a real server.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NAMING_MODES, type NamingMode, silentLogger, systemClock } from '#base'
import { eventually } from '../../../../test/support/eventually.ts'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { testServers } from '../../../../test/support/servers.ts'
import { KubeApi } from '../../api/kube-api.ts'
import { CUSTOM_RESOURCE_KINDS, type CustomResourceObject } from '../../definitions/custom-resources.ts'
import { FLAT_SERVICE_NAMING } from '../../definitions/naming.ts'
import { admitCustomResource } from '../admission/resource-review.ts'
import { MessageDeduplicator } from '../repeat-filter.ts'
import { reconcileConfigEntries } from './config-entries.ts'
import { FINALIZER } from './entry-claims.ts'
import { failed, ResourceStatusWriter } from './resource-status.ts'

const resource = (name: string, spec: Record<string, unknown>, metadata = {}): CustomResourceObject => ({
  metadata: { name, namespace: 'team', finalizers: [FINALIZER], ...metadata },
  spec,
})
const allow = (name: string) => ({ name, action: 'allow' })
const intentions = (name: string, sources: readonly object[], metadata = {}) =>
  resource('rules', { destination: { name }, sources }, metadata)

test('unchecked resources', { timeout: 60_000 }, async (context) => {
  const kube = await KubeServer.start(context)
  const { client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const api = new KubeApi(kube.optionsOf('controller'))
  context.after(() => api.close())
  const repeatFilter = new MessageDeduplicator(systemClock)
  const dependencies = { api, client, clock: systemClock, log: silentLogger, repeatFilter }
  const options = { isInvited: false, needsGrants: false }
  const place = { datacenter: 'dc1', primaryDatacenter: 'dc1' }
  const apply = (kindName: string, objects: readonly CustomResourceObject[], mode: NamingMode = 'flat') => {
    const kind = CUSTOM_RESOURCE_KINDS.find((each) => each.kind === kindName) ?? assert.fail()
    const naming = { ...NAMING_MODES[mode], releaseNamespace: 'mesh', reservedNames: [] }
    return reconcileConfigEntries(kind, objects, place, dependencies, naming, options)
  }
  const read = async (path: string) => String((await client.request('GET', path)).body)
  const sourcesIn = async (path: string) =>
    [...(await read(path)).matchAll(/"Name":"([^"]+)"[^{}]*?"Action":"(\w+)"/g)].map((each) => each.slice(1).join(' '))
  const objectAt = (path: string) =>
    JSON.stringify(kube.objects.get(`/apis/consul.hashicorp.com/v1alpha1/namespaces/team/${path}`))
  await eventually('the server has a leader', async () => void (await apply('ServiceIntentions', [])))

  await context.test('invalid intentions admit nobody whom they omit or deny, and nobody new', async (t) => {
    const request = t.mock.method(client, 'request')
    const edits = [
      [
        [
          { name: 'cart', action: 'deny' },
          { name: 'bad', action: 'alow' },
        ],
        {},
        ['bad deny', 'cart deny'],
      ],
      [[allow('cart'), { name: 'cart', action: 'deny' }], {}, ['cart deny']],
      [[{ name: 'cart', namespace: 'a/b', action: 'deny' }], {}, []],
      [[], { annotations: { 'hanse/scope': 'Cluster' } }, []],
    ] as const
    for (const [mode, prefix] of [
      ['flat', ''],
      ['qualified', 'team_'],
    ] as const) {
      const path = `service-intentions/${prefix}api`
      for (const [sources, metadata, denies] of edits) {
        await apply('ServiceIntentions', [intentions('api', ['web', 'cart', 'batch'].map(allow))], mode)
        const isTrusted = sources.length === 0
        const edited = intentions('api', [allow('web'), ...(isTrusted ? [] : [allow('new')]), ...sources], metadata)
        await apply('ServiceIntentions', [edited], mode)
        const expected = [...denies, ...(isTrusted ? [] : ['new deny']), 'web allow'].map((each) => prefix + each)
        assert.deepEqual((await sourcesIn(`/v1/effective-config/${path}`)).sort(), expected)
        assert.match(
          objectAt('serviceintentions/rules/status'),
          /"Synced","status":"False","reason":"InvalidSpecError"/,
        )
        assert.doesNotMatch(await read(`/v1/config/${path}`), /deny/)
        request.mock.resetCalls()
        await apply('ServiceIntentions', [edited], mode)
        assert.ok(request.mock.calls.every(({ arguments: [method] }) => method === 'GET'))
      }
      await apply('ServiceIntentions', [], mode)
    }
  })

  await context.test("an invalid resource does not restrict another namespace's service", async () => {
    const spec = { destination: { name: 'api', namespace: 'other' }, sources: [{ name: '*', action: 'deny' }] }
    for (const mode of ['flat', 'qualified'] as const) {
      await apply('ServiceIntentions', [resource('rules', spec)], mode)
      assert.equal(await read('/v1/effective-config/service-intentions'), '[]')
    }
  })

  await context.test('the required extension of a new, invalid ServiceDefaults closes the service', async () => {
    const lua = { name: 'builtin/lua', required: true, arguments: { Listener: 'inbound', Script: 'return' } }
    const spec = { protocol: 'http', envoyExtensions: [lua], upstreamConfig: { defaults: { connectTimeoutMs: 'x' } } }
    const [created, held] = [resource('api', spec, { finalizers: [] }), resource('api', spec)]
    await apply('ServiceDefaults', [created])
    assert.match(objectAt('servicedefaults/api'), /finalizers\.consul/)
    const admit = (before?: CustomResourceObject) =>
      admitCustomResource('ServiceDefaults', held, before, 'dc1', FLAT_SERVICE_NAMING).rejection
    assert.equal(admit(created), undefined)
    assert.notEqual(admit(resource('api', {}, { finalizers: [] })), undefined)
    await eventually('the entry is stable', async () => void (await apply('ServiceDefaults', [held])))
    assert.match(await read('/v1/effective-config/service-defaults/api'), /DisabledByHanse/)
    assert.match(await read('/v1/config/service-defaults/api'), /not found/)
    await apply('ServiceDefaults', [resource('api', spec, { deletionTimestamp: '2026-01-01T00:00:00Z' })])
    assert.equal(await read('/v1/effective-config/service-defaults'), '[]')
  })

  await context.test('a tombstone that cannot be deleted does not stop the other resources', async () => {
    // No path can name this entry.
    await apply('ServiceIntentions', [intentions('..', [allow('web')], { annotations: { 'hanse/scope': 'cluster' } })])
    await apply('ServiceIntentions', [resource('other', { destination: { name: 'db' }, sources: [allow('web')] })])
    assert.match(objectAt('serviceintentions/other/status'), /"Synced","status":"True".*"Published","status":"True"/)
  })

  await context.test('an outage whose message changes does not rewrite the conditions each time', async () => {
    const kind = CUSTOM_RESOURCE_KINDS.find((each) => each.kind === 'ServiceDefaults') ?? assert.fail()
    const [status, object] = [new ResourceStatusWriter(kind, dependencies), resource('web', {})]
    status.track([object])
    const before = kube.requests.length
    for (let port = 1; port <= 5; port++) {
      status.note(object, { Published: failed(new Error(`port ${port} is closed`), 'PrimaryUnreachable') })
      await status.write(object)
    }
    assert.equal(kube.requests.length - before, 2)
  })
})
