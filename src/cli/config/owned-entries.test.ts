/**
 * Tests the commands' prediction against the controller's code: an edit is refused if the controller would undo it, and
 * lasts otherwise.
 */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { NAMING_MODES, silentLogger, systemClock } from '#base'
import { eventually } from '../../../test/support/eventually.ts'
import { TestBed } from '../../../test/support/federation.ts'
import { GLOBAL_MANAGEMENT, localManagementToken, startInvitedPair } from '../../../test/support/invited.ts'
import { KubeServer } from '../../../test/support/kube-api.ts'
import {
  ConfigEntrySync,
  CUSTOM_RESOURCE_KINDS,
  type CustomResourceObject,
  FINALIZER,
  KubeApi,
  MessageDeduplicator,
  MIGRATE_ANNOTATION,
} from '../../kubernetes/testing/entry-sync-fixture.ts'
import { runCommand } from '../testing/run-command.ts'

const NAMING = { ...NAMING_MODES.qualified, releaseNamespace: 'shop', reservedNames: [] }

const resource = (name: string, spec: Record<string, unknown>, metadata = {}): CustomResourceObject => ({
  metadata: { name, namespace: 'shop', finalizers: [FINALIZER], ...metadata },
  spec,
})
const allowing = (name: string, metadata = {}) =>
  resource(name, { destination: { name }, sources: [{ name: 'web', action: 'allow' }] }, metadata)
const denying = (name: string) => ({
  Kind: 'service-intentions',
  Name: `shop_${name}`,
  Sources: [{ Name: 'shop_web', Action: 'deny' }],
})

test('commands do not make an edit that a controller would undo', { timeout: 120_000 }, async (context) => {
  const bed = new TestBed()
  context.after(() => bed.stop())
  const { dc1, dc2 } = await startInvitedPair(bed)
  const kube = await KubeServer.start(context)
  const api = new KubeApi(kube.optionsOf('controller'))
  context.after(() => api.close())

  /** Starts a controller's leader for one kind. @returns a function that runs a round with these resources */
  function controller(owner: string, kindName = 'ServiceIntentions') {
    const [datacenter = '', cluster = ''] = owner.split('/')
    const { client } = datacenter === 'dc1' ? dc1 : dc2
    const kind = CUSTOM_RESOURCE_KINDS.find((each) => each.kind === kindName) ?? assert.fail()
    const place = { datacenter, cluster, primaryDatacenter: 'dc1' }
    const options = { isInvited: datacenter === 'dc2', needsGrants: true }
    const repeatFilter = new MessageDeduplicator(systemClock)
    const sync = new ConfigEntrySync(kind, place, NAMING, options, {
      api,
      clock: systemClock,
      log: silentLogger,
      repeatFilter,
    })
    return async (...objects: readonly CustomResourceObject[]) => {
      await sync.syncLocally({ objects, client, keepsOrphans: true })
      await sync.publish(async () => ({ client, place }))
    }
  }
  async function expect(status: number, line: string, output: RegExp, entry?: object, at = dc1) {
    const token = at === dc1 ? GLOBAL_MANAGEMENT : localManagementToken('dc2')
    const env = { CONSUL_HTTP_ADDR: `${at.host}:${at.ports.http}`, CONSUL_HTTP_TOKEN: token }
    const result = await runCommand(line.split(' '), { env, stdin: Readable.from([JSON.stringify(entry ?? {})]) })
    assert.match(result.both, output)
    assert.equal(result.status, status, result.both)
  }
  const stored = async (key: string) => String((await dc1.client.request('GET', `/v1/config/${key}`)).body)
  const intentionsOf = (name: string) => stored(`service-intentions/shop_${name}`)
  const grant = (ConfigWritePrefixes: readonly string[]) =>
    dc1.client.expect('PUT', '/v1/federation/grant', { body: { Datacenter: 'dc2', ConfigWritePrefixes } })
  const takeEvents = () =>
    [...kube.objects].flatMap(([path, event]) => {
      if (!path.includes('/events/')) return []
      kube.objects.delete(path)
      return JSON.stringify(event)
    })

  await context.test('each command names the resource, and prints the edit and the block', async () => {
    await controller('dc1')(allowing('api'))
    const before = await intentionsOf('api')
    const named = 'comes from the ServiceIntentions shop/api in cluster "dc1".*'
    const edit = 'kubectl edit serviceintentions --namespace shop api\n.*'
    const block = '.*\n  hanse intention block shop_web shop_api\n$'
    const deny = new RegExp(`${named}${edit}set {name: "web", namespace: "shop", action: "deny"}${block}`, 's')
    for (const flags of ['-deny', '-deny -replace', '-deny -replace -wait'])
      await expect(1, `intention create ${flags} shop/web shop/api`, deny)
    await expect(1, 'config write -', deny, { ...JSON.parse(before), ...denying('api') })
    await expect(1, 'intention create shop_job shop_api', /set {name: "job", .*"allow"}\n$/)
    await expect(1, 'intention delete shop_web shop_api', new RegExp(`${named}${block}`, 's'))
    await expect(1, 'config delete -kind service-intentions -name shop_api', /kubectl delete serviceintentions/)
    const files = ['shop_free', 'shop_api'].map((DestinationName) => {
      mkdirSync(bed.root, { recursive: true })
      const path = join(bed.root, `${DestinationName}.json`)
      writeFileSync(path, JSON.stringify({ SourceName: 'shop_job', DestinationName, Action: 'deny' }))
      return path
    })
    await expect(1, `intention create -file ${files.join(' ')}`, /^Error creating .*shop\/api/)
    assert.match(await intentionsOf('free'), /not found/)
    await expect(1, 'intention create -deny -replace shop_web shop_api', deny, {}, dc2)
    assert.equal(await intentionsOf('api'), before)
  })

  await context.test('an edit that changes nothing, or is local, is made', async () => {
    await expect(0, 'config write -', /^Config entry written: \S+\n/, JSON.parse(await intentionsOf('api')))
    await expect(0, 'intention create -replace shop_web shop_api', /^Created/)
    await expect(0, 'intention delete shop_job shop_api', /^Intention deleted/)
    await expect(0, 'intention create -local -deny -replace shop_web shop_api', /Created/)
  })

  await context.test('a write without the Meta lasts, unless the resource takes over', async () => {
    const [kept, taken] = [allowing('kept'), allowing('taken', { annotations: { [MIGRATE_ANNOTATION]: 'true' } })]
    const round = controller('dc1')
    await round(kept, taken)
    const { Meta } = JSON.parse(await intentionsOf('kept'))
    await expect(1, 'config write -', /shop\/taken/, denying('taken'))
    await expect(0, 'config write -', /written/, denying('kept'))
    await expect(1, 'config write -', /shop\/kept/, { ...denying('kept'), Meta })
    await expect(0, 'intention create -deny shop_job shop_kept', /^Created/)
    await expect(1, 'intention create shop_JOB shop_kept', /already exists\nhint: add -replace/)
    await expect(1, 'intention create -meta a=b shop_cron shop_kept', /leave out the metadata/)
    await round(kept, taken)
    assert.equal((await intentionsOf('kept')).match(/"deny"/g)?.length, 2)
    await expect(0, 'config delete -kind service-intentions -name shop_kept', /deleted/)
  })

  await context.test('the API warns, and the controller records an Event, also after a restart', async () => {
    const round = controller('dc1')
    await round(allowing('db'))
    await round(resource('db', { destination: { name: 'db' }, sources: [{ name: 'job', action: 'allow' }] }))
    await round(allowing('db'))
    assert.deepEqual(takeEvents(), [])
    const query = { source: 'shop_web', destination: 'shop_db' }
    const body = { ...JSON.parse(await intentionsOf('db')), ...denying('db') }
    const conditions = [{ type: 'Published', status: 'True', reason: '', message: '', lastTransitionTime: '' }] as const
    const restarted = () => controller('dc1')({ ...allowing('db'), status: { conditions } })
    for (const [method, path, options] of [
      ['PUT', '/v1/connect/intentions/exact', { query, body: { Action: 'deny' } }],
      ['DELETE', '/v1/connect/intentions/exact', { query }],
      ['PUT', '/v1/config', { body }],
      ['DELETE', '/v1/config/service-intentions/shop_db', {}],
    ] as const) {
      const { headers } = await dc1.client.expect(method, path, options)
      assert.match(String(headers['x-hanse-warnings']), /ServiceIntentions shop\/db .*kubectl/)
      await (path.startsWith('/v1/config') ? restarted() : round(allowing('db')))
      assert.match(await intentionsOf('db'), /"allow"/)
      assert.match(takeEvents().join(), /"kind":"ServiceIntentions","name":"db".*"Warning","reason":"EntryOverwritten"/)
    }
  })

  await context.test("another datacenter's resource counts while it has its grant, also as an heir", async () => {
    await grant(['shop_'])
    const line = 'intention create -deny -replace shop_web shop_cart'
    const [primary, invited] = [controller('dc1'), controller('dc2')]
    await primary(allowing('cart'))
    await eventually('dc2 has listed itself', async () => {
      await invited(allowing('cart', { name: 'copy' }))
      await expect(1, line, /shop\/cart in cluster "dc1"/)
      assert.match(await intentionsOf('cart'), /hanse\/copies/)
    })
    await primary(allowing('cart', { deletionTimestamp: '2026-01-01T00:00:00Z' }))
    await eventually('dc2 confirms its resource', () => expect(1, line, /shop\/copy in cluster "dc2"(?!.*confirm)/s))
    await grant([])
    await expect(0, line, /^Created/)
  })

  await context.test('an entry whose resource or cluster is gone can be deleted', async () => {
    for (const owner of ['dc1', 'dc1/(none)', 'dc1/detached', 'dc9']) {
      const Meta = { 'external-source': 'kubernetes', 'consul.hashicorp.com/source-datacenter': owner }
      await expect(0, 'config write -', /written/, { ...denying('old'), Meta })
      await expect(0, 'intention create shop_job shop_old', /^Created: .*\n$/)
      await expect(0, 'config delete -kind service-intentions -name shop_old', /^Config entry deleted: \S+\n$/)
    }
  })

  await context.test('a resource that the servers do not store is presumed to exist', async () => {
    const body = { Name: 'blue', UID: 'blue', Release: 'shop/consul' }
    await dc1.client.expect('PUT', '/v1/internal/kubernetes-clusters', { body })
    await controller('dc1/blue', 'Mesh')(resource('mesh', {}))
    const mesh = { ...JSON.parse(await stored('mesh/mesh')), AllowEnablingPermissiveMutualTLS: true }
    await expect(1, 'config write -', /kubectl edit mesh --namespace shop mesh/, mesh)
    await expect(1, 'config delete -kind mesh -name mesh', /If it is gone, add -force/)
    await expect(0, 'config delete -force -kind mesh -name mesh', /Warning: mesh\/mesh comes from.*deleted/s)
  })

  await context.test('so is the resource of an unreachable datacenter', async () => {
    await grant(['shop_'])
    await eventually('dc2 has published', async () => {
      await controller('dc2')(allowing('mail'))
      assert.match(await intentionsOf('mail'), /"dc2"/)
    })
    await dc2.server?.stop()
    await expect(1, 'intention delete shop_web shop_mail', /shop\/mail in cluster "dc2".*cannot confirm/s)
    const line = 'intention create -deny shop_job shop_mail'
    await expect(1, line, /without its Meta.*: hanse config read -kind service-intentions -name shop_mail\n$/)
    await expect(0, 'config write -', /written/, { ...JSON.parse(await intentionsOf('mail')), Meta: undefined })
    await expect(0, line, /^Created/)
    assert.match(await intentionsOf('mail'), /shop_web.*shop_job/)
  })
})
