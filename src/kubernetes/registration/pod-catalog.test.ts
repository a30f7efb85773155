/**
 * Tests tenant isolation: a pod cannot stay registered for a service that it has left, and cannot affect other pods.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HttpClient, serviceHealthResource } from '#client'
import { POD_MANAGED_BY_META_VALUE } from '#mesh'
import { eventually } from '../../../test/support/eventually.ts'
import { testServers } from '../../../test/support/servers.ts'
import { InjectionSettings } from '../injection/injection-settings.ts'
import { ROLLOUT_HASH_LABEL } from '../injection/pod-identity.ts'
import { restrictingServicesOf } from './earlier-identities.ts'
import { PodCatalogCache } from './pod-catalog.ts'
import { buildPodRegistrations, type CatalogRegistration } from './pod-instances.ts'
import { planPodRegistration } from './pod-plan.ts'
import { ServiceIndex } from './service-index.ts'
import { type PodFields, TestCluster, testPod, testService } from './testing/cluster-fixture.ts'
import type { MeshPod, TrimmedKubeService } from './trimmed-objects.ts'

/** Envoy cannot listen on one port for two upstreams. */
const INVALID = { annotations: { 'connect-service-upstreams': 'a:1,b:1' } }

/** The registrations of a namespaced pod that the Service of its name selects. */
function registrationsOf(key: string, fields: PodFields = {}, nameMigration = ''): readonly CatalogRegistration[] {
  const cluster = new TestCluster({ qualifiedNames: true, nameMigration })
  cluster.put(testService(key.replace(/-.*/, '')), testPod(key, fields)).sync()
  return [...cluster.registered.values()].flat()
}

test('pods in the catalog of a real server', { timeout: 120_000 }, async (context) => {
  const server = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const client = new HttpClient({ address: server.client.address })
  context.after(() => client.close())
  const catalog = new PodCatalogCache('consul')
  await eventually('the server is ready', () => catalog.read(client))
  const write = (uid: string, registrations: readonly CatalogRegistration[]) =>
    catalog.write(
      client,
      new Set([uid]),
      () => false,
      () => registrations,
    )
  const count = async (service: string) => (await client.get(serviceHealthResource(service))).length

  await context.test('a rejected pod still loses its flat name at the end of a migration', async () => {
    for (const step of ['prepare', 'switch']) {
      assert.deepEqual(await write('pay', registrationsOf('a/pay-1', {}, step)), [])
      assert.equal((await write('pay', registrationsOf('a/pay-1', INVALID, step))).length, 1)
      assert.deepEqual([await count('pay'), await count('a_pay')], [1, 1])
      assert.equal((await write('pay', registrationsOf('a/pay-1', INVALID))).length, 1)
      assert.deepEqual([await count('pay'), await count('pay-sidecar-proxy')], [0, 0])
    }
    assert.equal(await count('a_pay'), 1)
  })

  for (const [worker, prefix] of [
    ['qualified', 'c_'],
    ['flat', ''],
  ] as const) {
    await context.test(
      `a deny of a pod's earlier name applies, also after the controller has restarted (${worker})`,
      async () => {
        const body = { Kind: 'service-intentions', Name: 'vault', Sources: [{ Name: prefix + worker, Action: 'deny' }] }
        await client.expect('PUT', '/v1/config', { body })
        const isAllowed = async (source: string) =>
          /true/.test(
            String(
              (await client.request('GET', '/v1/connect/intentions/check', { query: { source, destination: 'vault' } }))
                .body,
            ),
          )
        const settings = InjectionSettings.of({ qualifiedNames: prefix !== '' })
        const pod = testPod(`c/${worker}`)
        for (const name of ['', '-metrics', '-v1', '-v1'].map((suffix) => worker + suffix)) {
          const restarted = new PodCatalogCache('consul')
          await restarted.read(client)
          const plan = planPodRegistration(pod, { settings, services: new ServiceIndex([testService(`c/${name}`)]) })
          const registrations = buildPodRegistrations(plan, {
            settings,
            idOf: restarted.ids.idOf,
            isShared: () => false,
            isServedOutside: () => false,
          })
          await restarted.write(
            client,
            new Set([`uid-c-${worker}`]),
            () => false,
            () => registrations,
          )
          assert.equal(await isAllowed(prefix + name), false, name)
        }
        assert.equal(await isAllowed(`${prefix}${worker}-metrics`), true)
      },
    )
  }

  const intend = (Name: string, sources: Readonly<Record<string, string>>) => {
    const Sources = Object.entries(sources).map(([Name, Action]) => ({ Name, Action }))
    return client.expect('PUT', '/v1/config', { body: { Kind: 'service-intentions', Name, Sources } })
  }
  const serviceOf = (key: string, year: number, spec: TrimmedKubeService['spec'] = {}): TrimmedKubeService => {
    const service = testService(key, undefined, spec)
    return { ...service, metadata: { ...service.metadata, creationTimestamp: `${year}-01-01T00:00:00Z` } }
  }
  /** Registers a pod under a new controller. Returns its name, and the callers that it admits. */
  const callersOf = async (pod: MeshPod, ...services: readonly TrimmedKubeService[]) => {
    const settings = InjectionSettings.of({})
    const restarted = new PodCatalogCache('consul')
    await restarted.read(client)
    const plan = planPodRegistration(pod, { settings, services: new ServiceIndex(services) })
    const context = { settings, idOf: restarted.ids.idOf, isShared: () => false, isServedOutside: () => false }
    await restarted.write(
      client,
      new Set([pod.metadata.uid ?? '']),
      () => false,
      () => buildPodRegistrations(plan, context),
      () => restrictingServicesOf(plan),
    )
    const destination = plan.instances[0]?.name ?? ''
    const allowed: string[] = []
    for (const source of ['web', 'job', 'other']) {
      const { body } = await client.expect('GET', '/v1/connect/intentions/check', { query: { source, destination } })
      if (JSON.parse(String(body)).Allowed) allowed.push(source)
    }
    return `${destination}: ${allowed}`
  }

  await context.test('a deny of calls to a flat name follows its pod while that Service selects it', async () => {
    await intend('shop', { web: 'allow', job: 'deny', '*': 'deny' })
    const pod = testPod('d/shop', { isFlat: true, spec: { serviceAccountName: 'shop-sa' } })
    const [shop, account] = [serviceOf('d/shop', 2020), serviceOf('d/shop-sa', 2022)]
    for (const _ of ['created', 'created again']) {
      assert.equal(await callersOf(pod, shop), 'shop: web')
      assert.equal(await callersOf(pod, shop, account), 'shop-sa: web')
    }
    assert.equal(await callersOf(pod, shop, serviceOf('d/shop-metrics', 2019)), 'shop-metrics: web')
    await intend('shop-sa', { '*': 'allow' })
    assert.equal(await callersOf(pod, shop, account), 'shop-sa: web,other')
    assert.equal(await callersOf(pod, account), 'shop-sa: web,job,other')
  })

  await context.test("a pod does not keep the denies of another namespace's service", async () => {
    await intend('api', { web: 'allow', '*': 'deny' })
    const pod = testPod('b/orders', { isFlat: true, podIP: '10.1.0.2', spec: { containers: [{ name: 'api' }] } })
    const api = serviceOf('a/api', 2020)
    assert.match(await callersOf(pod, api), /^api:/)
    assert.equal(await callersOf(pod, api, serviceOf('b/orders', 2022)), 'orders: web,job,other')
  })

  await context.test('a deny for the preview Service of Argo Rollouts ends with the promotion', async () => {
    await intend('pay-preview', { job: 'allow', '*': 'deny' })
    const labels = { app: 'pay', [ROLLOUT_HASH_LABEL]: 'green' }
    const pod = testPod('d/pay', { isFlat: true, podIP: '10.1.0.3', labels })
    const preview = serviceOf('d/pay-preview', 2021, { selector: labels })
    assert.equal(await callersOf(pod, preview), 'pay-preview: job')
    const active = serviceOf('d/pay-active', 2020, { selector: labels })
    assert.equal(await callersOf(pod, preview, active), 'pay-active: web,job,other')
  })

  await context.test('registrations beyond the size limit are rejected without a request', async (inner) => {
    const request = inner.mock.method(client, 'request')
    const annotations = { 'service-tags': '$POD_NAME,'.repeat(2_000) }
    const [rejection] = await write('big', registrationsOf(`a/big-${'x'.repeat(200)}`, { annotations }))
    assert.match(String(rejection?.error), /registrations exceed 524288 bytes/)
    assert.equal(request.mock.callCount(), 0)
  })

  await context.test('a new pod is written before the pods that were rejected', async () => {
    const [bad, good] = [registrationsOf('a/bad-1', INVALID), registrationsOf('b/new-1')]
    const pending = new Set(Array.from({ length: 100 }, (_, at) => `bad-${at}`))
    const run = () =>
      catalog.write(
        client,
        pending,
        () => false,
        (uid) => (uid === 'new' ? good : bad),
      )
    await run()
    await run()
    pending.add('new')
    await run()
    assert.equal(await count('b_new'), 1)
  })

  await context.test("another service's list of additional proxies does not change a pod's ID", async () => {
    await write('web', registrationsOf('a/web-1'))
    // Without a pod UID, service:write is enough for this registration.
    const proxy = {
      DestinationServiceName: 'b_x',
      Config: { additional_proxy_ids: ['web-1-web-sidecar-proxy'] },
    }
    const Meta = { 'managed-by': POD_MANAGED_BY_META_VALUE }
    const Service = { Kind: 'connect-proxy', Service: 'b_x-sidecar-proxy', Port: 20_000, Meta, Proxy: proxy }
    await client.expect('PUT', '/v1/catalog/register', { body: { Node: 'n1-virtual', SkipNodeUpdate: true, Service } })
    const restarted = new PodCatalogCache('consul')
    await restarted.read(client)
    const owner = { node: 'n1-virtual', namespace: 'a', pod: 'web-1', uid: 'uid-a-web-1', index: 0 }
    assert.equal(restarted.ids.idOf(owner, 'web'), 'web-1-web')
  })
})
