/**
 * Tests the controllers of several clusters with equal names and ClusterIPs, against one real server with ACLs.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ManualClock, silentLogger, systemClock, systemRandom } from '#base'
import { HttpClient, serviceHealthResource, serviceInstancesResource } from '#client'
import { CLUSTER_META_KEY, clusterMeta, clusterOfInstance, POD_MANAGED_BY_META_VALUE } from '#mesh'
import { eventually } from '../../../test/support/eventually.ts'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { testServers } from '../../../test/support/servers.ts'
import { KubeApi } from '../api/kube-api.ts'
import { deregisterObsoleteGateways, reconcileGatewayInstances } from '../controller/gateways/gateway-catalog.ts'
import { InjectionSettings } from '../injection/injection-settings.ts'
import { RECORD_APIS } from '../record-apis.ts'
import { CATALOG_RESYNC_MS, PodRegistrationReconciler } from './pod-registrations.ts'
import { testPod, testService } from './testing/cluster-fixture.ts'

const token = '11111111-2222-3333-4444-555555555555'
const acl = {
  enabled: true,
  default_policy: 'deny',
  restrict_address_claims: true,
  tokens: { initial_management: token },
}
const POD_PATH = '/api/v1/pods/web-0'

/** Counts writes. */
class CountingClient extends HttpClient {
  writes = 0

  override request(...[method, path, options]: Parameters<HttpClient['request']>) {
    if (method !== 'GET') this.writes++
    return super.request(method, path, options)
  }
}

async function startServer(context: TestContext): Promise<HttpClient> {
  const server = await (await testServers(context, { bootstrap_expect: 1, acl })).start('s1')
  const client = new HttpClient({ address: server.client.address, token })
  context.after(() => client.close())
  await eventually('the token works', () => client.get(RECORD_APIS.services))
  return client
}

/** Starts a cluster with the node `n1`, the pod range `10.<number>.0.0/24`, and the pod `web-0`. */
async function startCluster(context: TestContext, { address }: HttpClient, cluster: string, number: number) {
  const kube = await KubeServer.start(context)
  const annotations = { [`service-meta-${CLUSTER_META_KEY}`]: 'forged' }
  const pod = testPod('shop/web-0', { isFlat: true, podIP: `10.${number}.0.1`, annotations })
  const node = {
    metadata: { name: 'n1' },
    spec: { podCIDRs: [`10.${number}.0.0/24`] },
    status: { addresses: [{ address: '10.0.0.1' }] },
  }
  kube.put(POD_PATH, pod)
  kube.put('/api/v1/services/web', testService('shop/web'))
  kube.put('/api/v1/nodes/n1', node)
  const queryFor = (path: string) => (path === RECORD_APIS.services.path ? { cluster } : {})
  const client = new CountingClient({ address, token, queryFor })
  const api = new KubeApi(kube.optionsOf('controller'))
  const ending = new AbortController()
  context.after(() => {
    ending.abort(new Error('the test has ended'))
    api.close()
    client.close()
  })
  const clock = new ManualClock(0, systemClock.wallMs())
  const pods = new PodRegistrationReconciler(
    InjectionSettings.of({ enabled: true, allowNamespaces: ['*'], cluster }),
    { api, clock, random: systemRandom, log: silentLogger, signal: ending.signal },
    () => {},
  )
  const resync = async () => {
    await clock.advance(CATALOG_RESYNC_MS)
    await pods.reconcile(client)
  }
  await resync()
  return { kube, client, resync }
}

const instancesOf = async (client: HttpClient, name: string) =>
  (await client.get(serviceInstancesResource(name)))
    .map((each) => `${each.Node} ${each.ServiceAddress} ${clusterOfInstance({ Meta: each.ServiceMeta })}`.trim())
    .sort()

test('each cluster changes only its own pods, records, nodes and gateways', async (context) => {
  const client = await startServer(context)
  const a = await startCluster(context, client, 'a', 1)
  const others = [await startCluster(context, client, 'b', 2), await startCluster(context, client, '', 3)]
  for (const each of [a, ...others]) {
    each.client.writes = 0
    await each.resync()
    assert.equal(each.client.writes, 0)
  }
  assert.deepEqual(await instancesOf(client, 'web'), [
    'n1-virtual 10.3.0.1',
    'n1_a-virtual 10.1.0.1 a',
    'n1_b-virtual 10.2.0.1 b',
  ])

  for (const path of [POD_PATH, '/api/v1/services/web']) a.kube.delete(path)
  await eventually('the record and the empty node are gone', async () => {
    await a.resync()
    const records = await client.get(RECORD_APIS.services, { query: { cluster: '*' } })
    assert.deepEqual(
      records.map(({ Cluster }) => Cluster),
      ['', 'b'],
    )
    assert.doesNotMatch(JSON.stringify(await client.json('GET', '/v1/catalog/nodes')), /n1_a/)
  })
  assert.deepEqual(await instancesOf(client, 'web'), ['n1-virtual 10.3.0.1', 'n1_b-virtual 10.2.0.1 b'])
  await assert.rejects(client.expect('PUT', RECORD_APIS.services.path, { query: { cluster: '*' }, body: {} }), /400/)

  const lan = { host: '10.9.0.1', port: 8443 }
  const instance = { node: 'n1', nodeAddress: '10.0.0.1', id: 'edge-0', lan, wan: lan, ready: true }
  for (const cluster of ['a', 'b', ''])
    await reconcileGatewayInstances(client, { kind: 'ingress-gateway', name: 'edge' }, [instance], cluster)
  for (const cluster of ['b', '']) await deregisterObsoleteGateways(client, () => [], cluster)
  assert.deepEqual(await instancesOf(client, 'edge'), ['n1_a-virtual 10.9.0.1 a'])
})

test("a named cluster adopts and removes Consul's instances of its own pods only", async (context) => {
  const client = await startServer(context)
  const name = 'web-sidecar-proxy'
  const registrationOf = (pod: string, Address: string, cluster = '') => ({
    Node: 'n1-virtual',
    Address: '10.0.0.1',
    NodeMeta: { 'synthetic-node': 'true' },
    Service: {
      Kind: 'connect-proxy',
      ID: Address,
      Service: name,
      Address,
      Port: 20_000,
      Meta: {
        'managed-by': POD_MANAGED_BY_META_VALUE,
        'k8s-namespace': 'shop',
        'pod-name': pod,
        ...clusterMeta(cluster),
      },
      TaggedAddresses: { virtual: { Address: '10.96.0.1', Port: 80 } },
      Proxy: {
        DestinationServiceName: 'web',
        Upstreams: [{ DestinationName: 'db', LocalBindPort: 5432 }],
        Expose: { Paths: [{ Path: '/ready', ListenerPort: 20_400, LocalPathPort: 8080 }] },
      },
    },
    Check: { CheckID: Address, Name: 'ready', ServiceID: Address, Status: 'passing' },
  })
  for (const body of [
    registrationOf('web-0', '10.1.0.1'),
    registrationOf('deleted', '10.1.0.2'),
    registrationOf('web-0', '10.2.0.1'),
  ])
    await client.expect('PUT', '/v1/catalog/register', { body })
  const first = async () => {
    const [{ Service, Checks } = {}] = await client.get(serviceHealthResource(name))
    return { ...Service, Meta: null, ModifyIndex: 0, checks: Checks?.map(({ Status }) => Status) }
  }
  const before = await first()
  const a = await startCluster(context, client, 'a', 1)
  assert.deepEqual(await instancesOf(client, name), ['n1-virtual 10.1.0.1 a', 'n1-virtual 10.2.0.1'])
  assert.deepEqual(await first(), before)

  await startCluster(context, client, 'b', 2)
  await startCluster(context, client, '', 3)
  a.kube.delete(POD_PATH)
  await eventually('the pod is gone', async () => {
    await a.resync()
    assert.deepEqual(await instancesOf(client, name), ['n1-virtual 10.2.0.1 b', 'n1-virtual 10.3.0.1'])
  })

  // Without mesh:write, a service cannot move its ClusterIP into another cluster.
  const SecretID = token.replaceAll('1', 'a')
  await client.expect('PUT', '/v1/acl/token', { body: { SecretID, ServiceIdentities: [{ ServiceName: 'web' }] } })
  const moveTo = (cluster: string) => {
    const body = { ...registrationOf('web-0', '10.2.0.1', cluster), SkipNodeUpdate: true }
    return client.expect('PUT', '/v1/catalog/register', { token: SecretID, body })
  }
  await moveTo('b')
  await assert.rejects(moveTo('a'), /mesh:write/)
})
