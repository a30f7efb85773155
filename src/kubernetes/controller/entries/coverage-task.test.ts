/**
 * Tests the condition `Enforceable`, with the controller's informers and a real server.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NAMING_MODES, type NamingMode, silentLogger, systemClock, systemRandom } from '#base'
import { eventually } from '../../../../test/support/eventually.ts'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { testServers } from '../../../../test/support/servers.ts'
import { KubeApi } from '../../api/kube-api.ts'
import { CUSTOM_RESOURCE_KINDS, type CustomResourceObject } from '../../definitions/custom-resources.ts'
import { InjectionSettings } from '../../injection/injection-settings.ts'
import { RegistrationInformers } from '../../registration/registration-informers.ts'
import { testPod, testService, testSlice } from '../../registration/testing/cluster-fixture.ts'
import { MessageDeduplicator } from '../repeat-filter.ts'
import { CoverageReporter } from './coverage-task.ts'
import { reportLimitCoverage } from './limit-coverage.ts'
import { ResourceStatusWriter } from './resource-status.ts'

const SYNCED = { type: 'Synced', status: 'True', reason: '', message: '', lastTransitionTime: '' } as const

test('the condition says whether anything enforces a ServiceIntentions', { timeout: 30_000 }, async (context) => {
  const ending = new AbortController()
  context.after(() => ending.abort(new Error('the test has ended')))
  const kube = await KubeServer.start(context)
  const api = new KubeApi(kube.optionsOf('controller'))
  context.after(() => api.close())
  const { client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const kind = CUSTOM_RESOURCE_KINDS.find((each) => each.kind === 'ServiceIntentions') ?? assert.fail()

  /** @param pods - those whose name ends in `bare` have no sidecar, and an empty name is a machine */
  function putService(key: string, pods: readonly string[], selector?: Record<string, string>) {
    const [namespace] = key.split('/')
    for (const name of pods.filter((each) => each !== '' && !each.endsWith('bare')))
      kube.put(`/api/v1/pods/${namespace}/${name}`, testPod(`${namespace}/${name}`))
    kube.put(`/api/v1/services/${key}`, testService(key, undefined, selector && { selector }))
    const endpoints = pods.map((name) => ({ addresses: ['10.1.0.1'], ...(name && { targetRef: { name } }) }))
    const slice = { ...testSlice(key, []), endpoints }
    kube.put(`/apis/discovery.k8s.io/v1/endpointslices/${key}`, slice)
  }
  putService('shop/api', ['api-1'])
  putService('shop/cart', ['cart-1', 'cart-bare'])
  putService('shop/legacy', ['legacy-bare'])
  putService('shop/edge', ['edge-bare'], { app: 'consul', component: 'api-gateway' })
  putService('shop/vm', [''])
  putService('unlabelled/db', ['db-bare'])
  for (const Service of ['shop_api', 'shop_cart', 'shop_vm', 'cart']) {
    const body = { Node: 'n1', Address: '127.0.0.1', Service: { Service } }
    await eventually('it is registered', () => client.expect('PUT', '/v1/catalog/register', { body }))
  }
  for (const body of [
    { Kind: 'terminating-gateway', Name: 'out', Services: [{ Name: 'shop_legacy' }] },
    { Kind: 'service-defaults', Name: 'shop_pay', Destination: { Addresses: ['pay.example.com'], Port: 443 } },
  ])
    await client.expect('PUT', '/v1/config', { body })
  const dependencies = { api, clock: systemClock, random: systemRandom, log: silentLogger, signal: ending.signal }
  const settings = InjectionSettings.of({ enabled: true, allowNamespaces: ['*'], denyNamespaces: ['denied'] })
  const informers = new RegistrationInformers(settings, false, dependencies)

  /** Returns a function that runs the task for one resource, and returns the condition. */
  function start(namespace: string, destination: object, mode: NamingMode = 'qualified') {
    const spec = { destination, sources: [{ name: '*', namespace: '*', action: 'deny' }] }
    const object = { metadata: { name: 'rules', namespace }, spec, status: { conditions: [SYNCED] } }
    const repeatFilter = new MessageDeduplicator(systemClock)
    const status = new ResourceStatusWriter(kind, { ...dependencies, repeatFilter })
    status.track([object])
    const naming = { ...NAMING_MODES[mode], releaseNamespace: 'consul', reservedNames: [] }
    const reporter = new CoverageReporter(kind, naming, informers, status)
    const path = `/apis/consul.hashicorp.com/v1alpha1/namespaces/${namespace}/serviceintentions/rules/status`
    kube.objects.delete(path)
    return async () => {
      const isWaiting = await reporter.report([object], client)
      const stored: Partial<CustomResourceObject> = kube.objects.get(path) ?? object
      const [synced, own] = stored.status?.conditions?.filter(({ type }) => type !== 'Published') ?? []
      assert.deepEqual(synced, SYNCED)
      return `${isWaiting ? 'waiting ' : ''}${own ? `${own.status} ${own.reason} ${own.message}` : ''}`.trim()
    }
  }
  async function settled(...resource: Parameters<typeof start>) {
    const run = start(...resource)
    await run()
    return await run()
  }

  for (const name of ['api', 'legacy', 'pay', 'vm']) assert.equal(await settled('shop', { name }), 'True', name)
  assert.match(await settled('shop', { name: 'cart' }), /^False PodsWithoutSidecar pods of the Service shop\/cart have/)
  assert.match(await settled('shop', { name: '*' }), /^False .* Service shop\/cart have/)
  assert.match(await settled('unlabelled', { name: 'db' }), /^False .* Service unlabelled\/db have/)
  assert.match(await settled('unlabelled', { name: '*' }), /^False .* Service unlabelled\/db have/)
  assert.match(await settled('consul', { name: '*', namespace: '*' }), /^False .* Service shop\/cart have/)
  assert.match(await settled('consul', { name: '*' }), /^False NarrowWildcard/)
  assert.match(await settled('consul', { name: '*' }, 'prepare'), /^False PodsWithoutSidecar .* shop\/cart have/)
  assert.match(await settled('shop', { name: 'typo' }), /^Unknown DestinationNotFound .*"shop_typo"/)
  assert.match(await settled('denied', { name: 'api' }), /^Unknown NotObserved/)
  assert.match(await settled('shop', { name: 'cart' }, 'flat'), /^False .*shop\/cart/)
  assert.doesNotMatch(await settled('bank', { name: '*' }, 'flat'), /shop/, "a tenant does not see another's Services")

  const run = start('shop', { name: 'api' })
  const listInSlice = async (pod: string) => {
    putService('shop/api', ['api-1', pod])
    await eventually('the slice is cached', () => assert.ok(JSON.stringify(informers.services.slices).includes(pod)))
  }
  assert.equal(await run(), 'True')
  for (const pod of ['first-bare', 'second-bare']) {
    await listInSlice(pod)
    assert.equal(await run(), 'waiting True', 'one sighting may be a lagging watch')
  }
  assert.match(await run(), /^False/)
  await listInSlice('third-bare')
  assert.match(await run(), /^waiting False/, 'a rollout without sidecars does not lift the condition')
  await listInSlice('api-2')
  await eventually('the pod is cached', async () => assert.equal(await run(), 'True'))

  await context.test(
    'and whether the rate limits of a ServiceDefaults apply after an edit of its Service',
    async () => {
      const defaults = CUSTOM_RESOURCE_KINDS.find((each) => each.kind === 'ServiceDefaults') ?? assert.fail()
      const spec = { rateLimits: { instanceLevel: { requestsPerSecond: 1 } } }
      const object = { metadata: { name: 'api', namespace: 'shop' }, spec, status: { conditions: [SYNCED] } }
      const status = new ResourceStatusWriter(defaults, {
        ...dependencies,
        repeatFilter: new MessageDeduplicator(systemClock),
      })
      status.track([object])
      const naming = { ...NAMING_MODES.qualified, releaseNamespace: 'consul', reservedNames: [] }
      const conditionWith = async (...protocols: readonly string[]) => {
        const Ports = protocols.map((Protocol, at) => ({
          Port: 80 + at,
          Name: at === 0 ? '' : `p${at}`,
          Default: at === 0,
          Protocol,
          ProtocolSource: Protocol ? 'name' : 'none',
        }))
        const Put = [{ ID: 'shop/api', Namespace: 'shop', Name: 'api', Service: 'shop_api', Ports }]
        await client.expect('PUT', '/v1/internal/kubernetes-services', { body: { Put } })
        await reportLimitCoverage(defaults, [object], { naming, client, status })
        const stored: Partial<CustomResourceObject> | undefined = kube.objects.get(
          '/apis/consul.hashicorp.com/v1alpha1/namespaces/shop/servicedefaults/api/status',
        )
        const own = stored?.status?.conditions?.find(({ type }) => type === 'Enforceable')
        return `${own?.status} ${own?.message}`.trim()
      }
      await client.expect('PUT', '/v1/catalog/deregister', { body: { Node: 'n1' } })
      assert.match(await conditionWith('http'), /^Unknown the service "shop_api" has no instance/)
      const body = { Node: 'n1', Address: '::1', Service: { Service: 'shop_api' } }
      await client.expect('PUT', '/v1/catalog/register', { body })
      assert.equal(await conditionWith('http'), 'True')
      assert.match(await conditionWith(''), /^False RateLimits has no effect: port 80 is TCP, .* set its appProtocol/)
      assert.match(await conditionWith('http', ''), /^False .* port 81 is TCP/)
      assert.equal(await conditionWith('http', 'tcp'), 'True')
      assert.match(await conditionWith('tcp'), /^False .* port 80 is TCP/)
    },
  )
})
