/**
 * Tests that real client agents and the controllers of two clusters leave each other's registrations alone, on a real
 * server with ACLs. Both clusters have the Kubernetes node `n1`.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { HttpClient } from '#client'
import { clusterMeta, POD_MANAGED_BY_META_VALUE, SYNC_MANAGED_BY_META_VALUE, virtualNodeName } from '#mesh'
import { eventually } from '../../test/support/eventually.ts'
import { testServers } from '../../test/support/servers.ts'
import { SyncedCatalog } from './catalog-sync/synced-catalog.ts'
import { deregisterObsoleteGateways, reconcileGatewayInstances } from './controller/gateways/gateway-catalog.ts'
import { ControllerSettings } from './controller/settings.ts'
import { NodeInstanceReader } from './registration/node-instances.ts'
import { PodCatalogCache } from './registration/pod-catalog.ts'
import { TestCluster, testPod, testService } from './registration/testing/cluster-fixture.ts'

const CLUSTERS = ['', 'east']
const GATEWAY = { kind: 'mesh-gateway', name: 'mesh-gateway' }
const ADDRESS = { host: '10.1.0.2', port: 8_443 }
const GATEWAY_POD = { node: 'n1', nodeAddress: '10.0.0.1', id: 'gateway', lan: ADDRESS, wan: ADDRESS, ready: true }
const CONTROLLER_NODES = ['n1-virtual', 'n1_east-virtual', 'k8s-sync']
const until = (check: () => unknown) =>
  eventually('the catalog has caught up', check, { timeoutMs: 25_000, pollMs: 20 })

function controllerOf(client: HttpClient, cluster: string) {
  const json = { cluster, catalogSync: { consulNodeName: 'k8s-sync', k8sTag: 'k8s' } }
  const synced = new SyncedCatalog(ControllerSettings.fromJson(json, '', { unknownKeys: 'skip' }))
  const pods = new PodCatalogCache('consul', undefined, new NodeInstanceReader(cluster))
  const model = new TestCluster({ qualifiedNames: true, cluster })
  model.put(testService('shop/web'), testPod('shop/web-1')).sync()
  const registrations = [...model.registered.values()].flat()
  const writePod = (node: string) =>
    pods.write(
      client,
      new Set([node]),
      () => false,
      () => registrations.map((each) => ({ ...each, Node: virtualNodeName(node, cluster) })),
    )
  return {
    writePod,
    async register() {
      assert.deepEqual(await writePod('n1'), [])
      await reconcileGatewayInstances(client, GATEWAY, [GATEWAY_POD], cluster)
      await synced.ensureNode(client)
      const Meta = { 'managed-by': SYNC_MANAGED_BY_META_VALUE, 'hanse-k8s-service': 'db', ...clusterMeta(cluster) }
      const definition = { Service: 'db', Tags: [], Meta, Weights: { Passing: 1, Warning: 1 } }
      await synced.write(client, 'shop/db', {
        definition,
        endpoints: [{ address: '10.1.0.3', port: 1, isReady: true }],
      })
    },
    /** Does what a new leader does in a cluster without pods, gateways and Services. */
    async removeAll() {
      const next = new PodCatalogCache('consul', undefined, new NodeInstanceReader(cluster))
      const none = () => []
      await next.write(client, new Set(await next.read(client)), () => true, none)
      await deregisterObsoleteGateways(client, none, cluster)
      await reconcileGatewayInstances(client, GATEWAY, [], cluster)
      // An empty node is removed at the second read.
      for (const _ of [1, 2]) await next.read(client)
      await synced.read(client)
      for (const key of [...synced.keys()]) await synced.write(client, key, undefined)
    },
  }
}

test("agents and controllers never remove each other's registrations", { timeout: 120_000 }, async (context) => {
  const management = randomUUID()
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: management } }
  const servers = await testServers(context, { bootstrap_expect: 1, acl })
  const { agent: server } = await servers.start('s1')
  const connect = (address = '') => {
    const opened = new HttpClient({ address, token: management })
    context.after(() => opened.close())
    return opened
  }
  const client = connect(server.ports.http[0])
  const call = async (method: string, path: string, body?: object) =>
    JSON.parse(String((await client.expect(method, `/v1/${path}`, body && { body })).body))
  const recordsOf = (nodes: readonly string[]) =>
    Promise.all(nodes.flatMap((node) => [call('GET', `catalog/node/${node}`), call('GET', `health/node/${node}`)]))
  const startAgent = async (name: string, Rules = `node "${name}" { policy = "write" }`) => {
    const policy = await call('PUT', 'acl/policy', {
      Name: name,
      Rules: `${Rules} service_prefix "" { policy = "write" }`,
    })
    const { SecretID } = await call('PUT', 'acl/token', { Policies: [{ ID: policy.ID }] })
    const agent = await servers.startClientAgent(name, {
      acl: { enabled: true, default_policy: 'deny', tokens: { agent: SecretID } },
      node_meta: { 'synthetic-node': 'true', 'external-source': 'kubernetes' },
      gossip_lan: { gossip_interval: '50ms' },
      performance: { leave_drain_time: '0s' },
    })
    await until(async () => assert.ok(JSON.stringify(await call('GET', 'agent/members')).includes(`"${name}"`)))
    const own = connect(agent.ports.http[0])
    return {
      /** Returns after a pass of anti-entropy. */
      register: (body: object) => until(() => own.expect('PUT', '/v1/agent/service/register', { body })),
      leave: async () => {
        await own.expect('PUT', '/v1/agent/leave')
        await agent.stopped
      },
    }
  }
  const controllers = CLUSTERS.map((cluster) => controllerOf(client, cluster))
  const Cluster = { Name: 'east', UID: 'uid', Release: 'mesh/consul' }
  await until(() => call('PUT', 'acl/policy', { Name: 'ready' }))
  for (const controller of controllers) await controller.register()
  const ofControllers = await recordsOf(CONTROLLER_NODES)

  await context.test("an agent's sync and leave change nothing, even if it has a controller node's name", async () => {
    const agents = await Promise.all([
      startAgent('n1'),
      startAgent('n1-virtual'),
      startAgent('k8s-sync'),
      startAgent('n1_east-virtual', 'node_prefix "" { policy = "read" }'),
    ])
    await Promise.all(agents.map((agent) => agent.register({ Name: 'vault' })))
    await until(async () => assert.equal((await call('GET', 'health/service/vault?passing')).length, 1))
    assert.deepEqual(await recordsOf(CONTROLLER_NODES), ofControllers)
    const claim = { ID: randomUUID(), Node: 'K8S-sync', Address: '10.0.0.1' }
    await assert.rejects(call('PUT', 'catalog/register', claim), /belongs to a Kubernetes controller/)
    await Promise.all(agents.map((agent) => agent.leave()))
    await until(async () => assert.equal(await call('GET', 'catalog/node/n1'), null))
    assert.deepEqual(await recordsOf(CONTROLLER_NODES), ofControllers)
  })

  await context.test(
    "a controller and a cluster's removal leave an agent's node alone, whatever its meta",
    async () => {
      const nodes = ['n2', 'n2_east-virtual']
      for (const [at, node] of nodes.entries()) {
        const agent = await startAgent(node)
        const Meta = { 'k8s-namespace': 'shop', 'pod-name': 'web-1', ...clusterMeta(CLUSTERS[at] ?? '') }
        await agent.register({ Name: 'pod', Meta: { ...Meta, 'managed-by': POD_MANAGED_BY_META_VALUE } })
        const asSynced = { 'managed-by': SYNC_MANAGED_BY_META_VALUE, 'hanse-k8s-service': 'db' }
        await agent.register({ Name: 'synced', Meta: { ...Meta, ...asSynced } })
        await agent.register({
          Name: GATEWAY.name,
          Kind: GATEWAY.kind,
          Port: 1,
          Meta: { ...Meta, 'hanse-kubernetes': 'x' },
        })
        await until(async () =>
          assert.equal(Object.keys((await call('GET', `catalog/node/${node}`)).Services).length, 3),
        )
      }
      const ofAgents = await recordsOf(nodes)
      assert.match(String((await controllers[1]?.writePod('n2'))?.[0]?.error), /belongs to an agent/)
      for (const controller of controllers) await controller.removeAll()
      await call('PUT', 'internal/kubernetes-clusters', Cluster)
      assert.equal(await call('DELETE', 'internal/kubernetes-clusters?name=east&uid=uid&release=mesh/consul'), true)
      assert.deepEqual(await recordsOf(nodes), ofAgents)
      const left = (await call('GET', 'catalog/nodes')).map(({ Node }: { Node: string }) => Node)
      assert.deepEqual(left.sort(), ['k8s-sync', ...nodes, 's1'])
      assert.deepEqual(await call('GET', 'catalog/service/db'), [])
    },
  )
})
