/**
 * Tests that the tasks notice changes without waiting for their resync, and that the local one needs no primary.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type Clock, ManualClock, MINUTE_MS, SECOND_MS, silentLogger, systemClock, systemRandom } from '#base'
import { eventually } from '../../../../test/support/eventually.ts'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { testServers } from '../../../../test/support/servers.ts'
import { KubeApi } from '../../api/kube-api.ts'
import { CUSTOM_RESOURCE_KINDS } from '../../definitions/custom-resources.ts'
import { FLAT_SERVICE_NAMING } from '../../definitions/naming.ts'
import { CatchUp } from '../catch-up.ts'
import { LeaderTasks } from '../leader-tasks.ts'
import type { KubeSecretStore } from '../secrets/secrets.ts'
import { ControllerSettings } from '../settings.ts'
import { FINALIZER } from './entry-claims.ts'
import { startConfigEntryTasks } from './entry-tasks.ts'

async function start(context: TestContext, clock: Clock = systemClock) {
  const ending = new AbortController()
  context.after(() => ending.abort(new Error('the test has ended')))
  const kube = await KubeServer.start(context)
  const api = new KubeApi(kube.optionsOf('controller'))
  context.after(() => api.close())
  const { client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const Meta = { 'external-source': 'kubernetes', 'consul.hashicorp.com/source-datacenter': 'dc2' }
  const write = (Protocol: string) =>
    client.expect('PUT', '/v1/config', { body: { Kind: 'service-defaults', Name: 'api', Protocol, Meta } })
  await eventually('the server accepts writes', async () => void (await write('tcp')))

  const group = '/apis/consul.hashicorp.com/v1alpha1'
  const object = { metadata: { name: 'api', namespace: 'shop', finalizers: [FINALIZER] }, spec: { protocol: 'http' } }
  kube.put(`${group}/servicedefaults/api`, object)
  const values = {
    name: 'consul',
    namespace: 'consul',
    datacenter: 'dc1',
    tls: { enabled: true },
    meshGateway: { enabled: true },
  }
  const dependencies = { api, clock, random: systemRandom, log: silentLogger, signal: ending.signal }
  const tasks = new LeaderTasks(ControllerSettings.fromJson(values, '', { unknownKeys: 'refuse' }), dependencies, {
    has: (_: string) => false,
  } as KubeSecretStore)
  // The servers' Service has no DNS name outside a cluster.
  context.mock.method(tasks.servers, 'as', () => client)
  tasks.localAclReady.resolve()
  startConfigEntryTasks(
    tasks,
    CUSTOM_RESOURCE_KINDS.find(({ kind }) => kind === 'ServiceDefaults') ?? assert.fail(),
    FLAT_SERVICE_NAMING,
  )

  const status = () => JSON.stringify(kube.objects.get(`${group}/namespaces/shop/servicedefaults/api/status`))
  return { tasks, client, write, status, kube, group }
}

test('a conflict ends as soon as the other cluster has the same content', { timeout: 28_000 }, async (context) => {
  const { tasks, write, status } = await start(context)
  tasks.globalAclReady.resolve()
  for (const [expected, next] of [
    [/differs/, 'http'],
    [/"True"/, 'tcp'],
    [/differs/, 'tcp'],
  ] as const) {
    await eventually(`the status matches ${expected}`, () => assert.match(status(), expected))
    await write(next)
  }
})

test('the local task and the barrier do not wait for a login at the primary', { timeout: 28_000 }, async (context) => {
  const { tasks, client, write, status } = await start(context)
  const expect = (expected: RegExp) => eventually(`${expected} matches`, () => assert.match(status(), expected))
  await new CatchUp(tasks.publishers, tasks.dependencies).done
  assert.match(status(), /"Synced","status":"True".*"Published","status":"Unknown"/)
  assert.match(String((await client.expect('GET', '/v1/effective-config/service-defaults/api')).body), /"http"/)
  tasks.globalAclReady.resolve()
  await expect(/"Synced","status":"True".*ExternallyManagedConfigError/)
  await client.expect('PUT', '/v1/local-config', { body: { Kind: 'service-defaults', Name: 'api', Protocol: 'grpc' } })
  await write('http')
  await expect(/OverriddenError.*"Published","status":"True"/)
})

test("ExportedServices needs no primary, and replaces the copy of another datacenter's", async (context) => {
  const { tasks, client, kube, group } = await start(context)
  const Meta = { 'external-source': 'kubernetes', 'consul.hashicorp.com/source-datacenter': 'dc2' }
  const Services = [{ Name: 'old', Consumers: [{ Peer: 'partner' }] }]
  await client.expect('PUT', '/v1/config', { body: { Kind: 'exported-services', Name: 'default', Services, Meta } })
  const metadata = { name: 'default', namespace: 'consul', finalizers: [FINALIZER] }
  const object = { metadata, spec: { services: [{ name: 'api', consumers: [{ peer: 'partner' }] }] } }
  kube.put(`${group}/exportedservices/default`, object)
  const kind = CUSTOM_RESOURCE_KINDS.find((each) => each.kind === 'ExportedServices') ?? assert.fail()
  startConfigEntryTasks(tasks, kind, FLAT_SERVICE_NAMING)
  const stored = async () => String((await client.expect('GET', '/v1/config/exported-services')).body).trim()
  const status = () => JSON.stringify(kube.objects.get(`${group}/namespaces/consul/exportedservices/default/status`))
  await eventually('the export is stored', async () => assert.match(await stored(), /"api"/, status()), {
    timeoutMs: 10_000,
  })
  const deleted = { ...metadata, deletionTimestamp: '2026-01-01T00:00:00Z' }
  kube.put(`${group}/exportedservices/default`, { ...object, metadata: deleted })
  await eventually('the export ends', async () => assert.equal(await stored(), '[]'), { timeoutMs: 10_000 })
})

test('a rejected resource backs off until it or its protocol changes', async (context) => {
  const clock = new ManualClock()
  const { tasks, client, kube, group } = await start(context, clock)
  tasks.globalAclReady.resolve()
  const permissions = [{ action: 'allow', http: { pathPrefix: '/' } }]
  const put = (name: string, source: object) => {
    const metadata = { name, namespace: 'shop', finalizers: [FINALIZER] }
    const object = { metadata, spec: { destination: { name }, sources: [{ name: 'ui', ...source }] } }
    kube.put(`${group}/serviceintentions/${name}`, object)
  }
  const status = (name: string) =>
    JSON.stringify(kube.objects.get(`${group}/namespaces/shop/serviceintentions/${name}/status`))
  const requests = context.mock.method(client, 'request')
  const writes = () => requests.mock.calls.filter(({ arguments: [method] }) => method === 'PUT').length
  const advanceUntil = (stepMs: number, limitMs: number, check: () => unknown) => {
    const endMs = clock.nowMs() + limitMs
    const step = () => {
      if (clock.nowMs() < endMs) clock.advance(stepMs)
      return check()
    }
    return eventually('the tasks have run', step, { pollMs: 5, timeoutMs: 15_000 })
  }
  /** The limit is far below the backoff. */
  const syncsSoon = (name: string) =>
    advanceUntil(10, 5 * SECOND_MS, () => assert.doesNotMatch(status(name) ?? 'False', /False|Unknown/))
  const nextRetry = async () => {
    const before = writes()
    await advanceUntil(SECOND_MS / 2, MINUTE_MS, () => writes() > before)
  }

  for (const name of ['web', 'cart']) put(name, { permissions })
  const kind = CUSTOM_RESOURCE_KINDS.find((each) => each.kind === 'ServiceIntentions') ?? assert.fail()
  startConfigEntryTasks(tasks, kind, FLAT_SERVICE_NAMING)
  await advanceUntil(100, MINUTE_MS, () => assert.match(status('cart'), /protocol/))
  const pass = (ms: number, endMs = clock.nowMs() + ms) => advanceUntil(SECOND_MS, ms, () => clock.nowMs() >= endMs)
  await pass(MINUTE_MS)
  const before = writes()
  await pass(2 * MINUTE_MS)
  assert.ok(writes() - before <= 30, `${writes() - before} writes`)

  await nextRetry()
  await client.expect('PUT', '/v1/config', { body: { Kind: 'service-defaults', Name: 'web', Protocol: 'http' } })
  await syncsSoon('web')
  put('db', { action: 'allow' })
  await syncsSoon('db')
  put('cart', { action: 'allow' })
  await syncsSoon('cart')
})

for (const name of ['..', 'web\n', 'web/']) {
  test(`intentions for ${JSON.stringify(name)} leave neither an entry nor a tombstone`, async (context) => {
    const { tasks, client, kube, group } = await start(context)
    tasks.globalAclReady.resolve()
    const metadata = { name: 'dots', namespace: 'shop', finalizers: [FINALIZER] }
    const spec = { destination: { name }, sources: [{ name: 'ui', action: 'deny' }] }
    const put = (more = {}) => {
      const object = { metadata: { ...metadata, ...more }, spec }
      kube.put(`${group}/serviceintentions/dots`, object)
    }
    const expectCounts = (count: number) =>
      eventually(`there are ${count}`, async () => {
        for (const path of ['/v1/config', '/v1/internal/local-entries'])
          assert.equal(
            JSON.parse(String((await client.expect('GET', `${path}/service-intentions`)).body)).length,
            count,
          )
      })
    put()
    const kind = CUSTOM_RESOURCE_KINDS.find((each) => each.kind === 'ServiceIntentions') ?? assert.fail()
    startConfigEntryTasks(tasks, kind, FLAT_SERVICE_NAMING)
    await expectCounts(1)
    put({ deletionTimestamp: '2026-01-01T00:00:00Z' })
    await expectCounts(0)
  })
}
