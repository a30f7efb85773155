/**
 * Tests the whole controller against a fake API server, with no Hanse server running: its probes, its webhooks'
 * `caBundle` and its retries.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { get } from 'node:https'
import { type AddressInfo, createServer } from 'node:net'
import { type TestContext, test } from 'node:test'
import { ManualClock, silentLogger, systemClock, systemRandom } from '#base'
import { HttpClient } from '#client'
import { eventually } from '../../../test/support/eventually.ts'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { KubeApi } from '../api/kube-api.ts'
import { testPod } from '../registration/testing/cluster-fixture.ts'
import { runController } from './controller.ts'
import { LeaderTasks } from './leader-tasks.ts'
import { ACLS_BOOTSTRAPPED_ANNOTATION, isControllerReady } from './readiness.ts'
import { Reconciler } from './reconciler.ts'
import { ControllerSettings } from './settings.ts'

const ADMISSION = '/apis/admissionregistration.k8s.io/v1'
const MUTATING = `${ADMISSION}/mutatingwebhookconfigurations/consul-connect-injector`
const VALIDATING = `${ADMISSION}/validatingwebhookconfigurations/consul-controller`
const SERVER_POD = '/api/v1/namespaces/mesh/pods/consul-server-0'

const SETTINGS = ControllerSettings.fromJson(
  {
    ...{ name: 'consul', release: 'consul', namespace: 'mesh', datacenter: 'dc1', domain: 'consul' },
    customResources: true,
    injection: { enabled: true, allowNamespaces: ['*'] },
    servers: { port: 8500, updatePartition: 1 },
    // The Secret is missing, so that the controller never calls a server.
    acls: { manage: true, bootstrapToken: { secretName: 'missing', secretKey: 'token' } },
  },
  '',
  { unknownKeys: 'skip' },
)

/** A webhook configuration as the chart renders it. */
const manifest = (path: string, annotations = {}) => ({
  metadata: { name: path.split('/').at(-1) ?? '', annotations },
  webhooks: [
    { name: 'first', clientConfig: {} },
    { name: 'second', clientConfig: {} },
  ],
})
const serverPod = (spec: object) => ({ metadata: { name: 'consul-server-0', namespace: 'mesh' }, spec })

/**
 * Runs a controller until the test ends.
 *
 * @returns a function that returns a probe's HTTP status
 */
async function start(
  context: TestContext,
  kube: KubeServer,
  end = new AbortController(),
  settings = SETTINGS,
): Promise<(path: string) => Promise<number | undefined>> {
  const spare = createServer().listen(0, '127.0.0.1')
  await once(spare, 'listening')
  const { port } = spare.address() as AddressInfo
  await once(spare.close(), 'close')
  const api = new KubeApi(kube.optionsOf('controller'))
  const running = runController(
    { settings, identity: 'controller', webhookPort: port, clusterCaPem: '' },
    { api, clock: systemClock, random: systemRandom, log: silentLogger },
    end.signal,
  )
  context.after(async () => {
    end.abort()
    await running
  })
  return async (path) => {
    const request = get({ host: '127.0.0.1', port, path, rejectUnauthorized: false, agent: false })
    const [response]: IncomingMessage[] = await once(request, 'response')
    return response?.resume().statusCode
  }
}

test('the controller writes caBundle into webhook configurations that come late or are replaced', async (context) => {
  const kube = await KubeServer.start(context)
  const probe = await start(context, kube)
  await eventually('it is ready', async () => (await probe('/healthz')) === 200)
  const caBundle = kube.objects.get('/api/v1/namespaces/mesh/secrets/consul-controller-webhook-cert')?.data?.['ca.crt']
  assert.ok(caBundle)
  for (const path of [MUTATING, VALIDATING, MUTATING, VALIDATING]) {
    kube.put(path, manifest(path))
    await eventually('both webhooks have it', () => JSON.stringify(kube.objects.get(path)).split(caBundle).length === 3)
  }
})

test('on first install, readiness waits for the ACL bootstrap unless a server pod is stuck unscheduled', async (context) => {
  const kube = await KubeServer.start(context)
  kube.put(MUTATING, manifest(MUTATING))
  kube.put(SERVER_POD, serverPod({}))
  const probe = await start(context, kube)
  await eventually(
    'it admits pods while the server waits for its volume',
    async () => (await probe('/healthz')) === 200,
  )
  kube.put(SERVER_POD, serverPod({ nodeName: 'node' }))
  await eventually('the controller makes Helm wait', async () => (await probe('/healthz')) === 503)
  assert.equal(await probe('/livez'), 200)
})

test('a server pod makes the controller ready early only after it has long been unscheduled, even if others run', () => {
  const pod = (spec: object) => ({ metadata: { name: 'server', creationTimestamp: '1970-01-01T00:00:00Z' }, spec })
  const facts = { isAdmitting: true, isBootstrapped: false, serverPods: [pod({ nodeName: 'node' }), pod({}), pod({})] }
  assert.equal(isControllerReady({ ...facts, serverPods: [pod({})] }, 10_000), false)
  assert.equal(isControllerReady(facts, 10_000), false)
  assert.equal(isControllerReady(facts, 60_000), true)
})

test('after a restart of the cluster the controller is ready before the servers are', async (context) => {
  const kube = await KubeServer.start(context)
  kube.put(MUTATING, manifest(MUTATING, { [ACLS_BOOTSTRAPPED_ANNOTATION]: 'true' }))
  kube.put(SERVER_POD, serverPod({ nodeName: 'node' }))
  const probe = await start(context, kube)
  await eventually('it is ready', async () => (await probe('/healthz')) === 200)
  assert.equal(await probe('/livez'), 200)
})

const LEASE = '/apis/coordination.k8s.io/v1/namespaces/mesh/leases/consul-controller'

test('a standby watches the pods before it leads', async (context) => {
  const kube = await KubeServer.start(context)
  const lease = { metadata: { name: 'consul-controller' }, spec: { holderIdentity: 'other' } }
  kube.put(LEASE, lease)
  await start(context, kube)
  await eventually('it watches', () => kube.requests.some((each) => /^GET \/api\/v1\/pods\?.*watch/.test(each)))
  assert.partialDeepStrictEqual(kube.objects.get(LEASE), lease)
})

test('a leader with every feature opens one watch for each kind and scope', async (context) => {
  const kube = await KubeServer.start(context)
  const { injection, catalogSync, apiGateways, meshGateway, backup, servers } = SETTINGS
  const dnsRedirection = { byDefault: true, domains: ['consul'] }
  await start(context, kube, undefined, {
    ...SETTINGS,
    peering: true,
    injection: {
      ...injection,
      allowAuditMode: true,
      zoneAwareRouting: true,
      dnsRedirection,
    },
    catalogSync: { ...catalogSync, toConsul: true, toK8S: true },
    apiGateways: { ...apiGateways, enabled: true, className: 'consul', allNamespaces: true, meshRoutes: true },
    meshGateway: { ...meshGateway, enabled: true },
    multiClusterServices: { enabled: true },
    backup: { ...backup, recipients: ['key'] },
    servers: { ...servers, updatePartition: 0 },
  })
  // Only these kinds have several scopes. A site that needs another should first try a `filter` on one of them.
  const several = {
    pods: [
      '/api/v1/namespaces/mesh/pods component=mesh-gateway,release=consul',
      '/api/v1/namespaces/mesh/pods component=server,release=consul',
      '/api/v1/pods component in (ingress-gateway,terminating-gateway,api-gateway),release=consul',
      '/api/v1/pods component=api-gateway,release=consul',
      '/api/v1/pods consul.hashicorp.com/connect-inject-status=injected',
    ],
    secrets: [
      '/api/v1/namespaces/mesh/secrets owner=helm,name=consul,status!=superseded',
      '/api/v1/namespaces/mesh/secrets type!=helm.sh/release.v1',
    ],
    services: [
      '/api/v1/namespaces/kube-system/services metadata.name=kube-dns',
      '/api/v1/namespaces/mesh/services',
      '/api/v1/namespaces/mesh/services metadata.name=consul-dns',
      '/api/v1/namespaces/mesh/services metadata.name=consul-mesh-gateway',
      '/api/v1/services',
    ],
    validatingwebhookconfigurations: ['controller', 'guard-mesh', 'workloads'].map(
      (name) => `${ADMISSION}/validatingwebhookconfigurations metadata.name=consul-${name}`,
    ),
  }
  const count = (pattern: RegExp) => kube.requests.filter((each) => pattern.test(each)).length
  await eventually('five sites have listed Namespaces', () => count(/^GET \/api\/v1\/namespaces\?.*limit=/) >= 5)
  // The last informers get the time of a renewal to open their watches.
  const renewals = count(/^PUT .*\/leases\//)
  await eventually('it has renewed the Lease', () => count(/^PUT .*\/leases\//) > renewals)
  await eventually('the watches are shared', () => {
    const byKind = Map.groupBy(kube.watches.toSorted(), (each) => /(\w+)(?: |$)/.exec(each)?.[1])
    assert.deepEqual(Object.fromEntries([...byKind].filter(([, { length }]) => length > 1)), several)
    for (const kind of ['namespaces', 'nodes', 'endpointslices', 'serviceaccounts', 'gatewayclasses', 'serviceimports'])
      assert.ok(byKind.has(kind), kind)
  })
})

test('an evicted leader keeps the Lease and its webhook until its replacement is ready', async (context) => {
  const kube = await KubeServer.start(context)
  const end = new AbortController()
  const probe = await start(context, kube, end)
  const heldBy = (holderIdentity: string) =>
    assert.partialDeepStrictEqual(kube.objects.get(LEASE), { spec: { holderIdentity } })
  const putPod = (name: string, metadata: object, status: string) => {
    const pod = { metadata: { name, ...metadata }, status: { conditions: [{ type: 'Ready', status }] } }
    kube.put(`/api/v1/namespaces/mesh/pods/${name}`, pod)
  }
  await eventually('it leads', () => heldBy('controller'))
  putPod('controller', { deletionTimestamp: '2030-01-01T00:00:00Z' }, 'True')
  putPod('replacement', {}, 'False')
  end.abort()
  const polls = () => kube.requests.filter((each) => decodeURIComponent(each).includes('component=controller')).length
  await eventually('it has waited beyond the minimum', () => polls() > 7)
  heldBy('controller')
  assert.equal(await probe('/livez'), 200)
  putPod('replacement', {}, 'True')
  await eventually('it releases the Lease', () => heldBy(''))
})

for (const [What, backsOff] of [
  ["Permission denied: anonymous token lacks permission 'service:write'", false],
  ['invalid upstream', true],
] as const) {
  test(`the task for pods ${backsOff ? 'backs off' : 'retries every second'} after "${What}"`, async (context) => {
    const kube = await KubeServer.start(context)
    kube.put('/api/v1/pods/web-1', testPod('a/web-1', { isFlat: true, isReady: false }))
    // Only the task for pods has this clock, and it stands still during a run.
    const clock = new ManualClock()
    const attemptsMs: number[] = []
    let isRunning = false
    context.mock.method(HttpClient.prototype, 'request', async (_: string, path: string) => {
      if (path !== '/v1/txn') return { status: 200, headers: {}, body: Buffer.from('[]') }
      attemptsMs.push(clock.nowMs())
      return { status: 409, headers: {}, body: Buffer.from(JSON.stringify({ Errors: [{ What }] })) }
    })
    const { startPublisher } = LeaderTasks.prototype
    function startWithClock(this: LeaderTasks, ...args: Parameters<typeof startPublisher>) {
      const [name, everyMs, reconcile, , isRejection] = args
      if (name !== 'injected pods in the catalog') return startPublisher.apply(this, args)
      const run = (signal: AbortSignal) => {
        isRunning = true
        return reconcile(signal).finally(() => (isRunning = false))
      }
      return new Reconciler({ name, everyMs, run, isRejection }, { ...this.dependencies, clock })
    }
    context.mock.method(LeaderTasks.prototype, 'startPublisher', startWithClock)
    await start(context, kube, undefined, { ...SETTINGS, acls: { ...SETTINGS.acls, manage: false } })
    const hasRetried = () => {
      if (!isRunning) clock.advance(500)
      return attemptsMs.length >= 12
    }
    await eventually('it has retried', hasRetried, { pollMs: 1 })
    const pausesMs = attemptsMs.slice(1).map((atMs, index) => atMs - (attemptsMs[index] ?? 0))
    assert.equal(Math.max(...pausesMs) > 2_000, backsOff, String(pausesMs))
  })
}
