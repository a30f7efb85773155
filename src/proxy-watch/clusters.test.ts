/**
 * Tests the proxy configs of two Kubernetes clusters in one datacenter, whose nodes, pods and ClusterIPs have equal
 * names and addresses.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ConnectProxyConfig, KubernetesService, KubernetesServicePort, Node, NodeService } from '#codec'
import { DeniedDestinationResolver } from '#endpoints'
import {
  clusterMeta,
  decodeEntryValue,
  POD_MANAGED_BY_META_VALUE,
  type SidecarConfig,
  unavailableAddresses,
  virtualNodeName,
} from '#mesh'
import { StoredRoots, type WriteTx } from '#state'
import { assignVirtualIps, federation } from '../endpoints/testing/datacenters-fixture.ts'
import { proxyWatcherFor, watchOptions } from './testing/watcher-fixture.ts'

type Change = (tx: WriteTx) => unknown
const IP = '10.96.0.1'

/** @param ID - the service's name, a hyphen and a number */
const pod =
  (cluster: string, ID: string, Address: string, TaggedAddresses = {}): Change =>
  (tx) => {
    const node = virtualNodeName('n1', cluster)
    const Meta = {
      'managed-by': POD_MANAGED_BY_META_VALUE,
      'pod-uid': Address,
      'k8s-namespace': 'shop',
      'k8s-hostname': ID,
      ...clusterMeta(cluster),
    }
    const proxy = ConnectProxyConfig.of({
      DestinationServiceName: ID.split('-')[0]!,
      Mode: 'transparent',
      LocalServicePort: 80,
    })
    tx.putNode(Node.of({ Node: node, Address: cluster === 'a' ? '10.0.0.1' : '10.0.0.2' }))
    tx.putService(
      node,
      NodeService.of({
        Kind: 'connect-proxy',
        ID,
        Service: 'proxy',
        Address,
        TaggedAddresses,
        Port: 20_000,
        Meta,
        Proxy: proxy,
      }),
    )
  }
const ports = (more: Partial<KubernetesServicePort> = {}) => [
  KubernetesServicePort.of({ Port: 80, PortName: 'main', Default: true, ...more }),
]
const service =
  (Cluster: string, ID: string, more: Partial<KubernetesService> = {}): Change =>
  (tx) => {
    const names = { Cluster, ID, Service: ID, Namespace: 'shop', Name: ID }
    tx.putKubernetesService(
      KubernetesService.of({ ...names, ClusterIPs: [IP], Ports: ports(), AppliesToVirtualIPs: true, ...more }),
    )
  }

/** Returns the configs of `web` in both clusters. One watcher builds them, so they share whatever they can. */
async function mesh(context: TestContext, ...changes: readonly Change[]) {
  const all = await federation(['dc1'])
  const dc1 = all.of('dc1')
  const { proxies } = proxyWatcherFor(dc1, undefined, true)
  context.after(() => proxies.close())
  context.after(() => all.close())
  await dc1.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'c' }))
    for (const change of [pod('a', 'web-0', '10.1.0.1'), pod('b', 'web-0', '10.2.0.1'), ...changes]) change(tx)
  })
  while (await assignVirtualIps(dc1.state)) {}
  async function configOf(cluster: string, id = 'web-0') {
    const { proxyConfig } = await proxies.get({ id, node: virtualNodeName('n1', cluster) }, watchOptions())
    assert.ok(proxyConfig.Kind === 'connect-proxy')
    return proxyConfig
  }
  return { state: dc1.state, a: await configOf('a'), b: await configOf('b'), configOf }
}

/** Returns the pod IPs to which a sidecar sends the calls to an address. */
function reached({ Transparent, Clusters }: SidecarConfig, address: string, port?: number): string {
  const rule = Transparent.Upstreams.find(
    ({ Addresses, AddressPorts }) =>
      Addresses.includes(address) ||
      AddressPorts.some(({ Address, Port }) => Address === address && Port === (port ?? Port)),
  )
  if (!rule) return 'passthrough'
  const cluster = Clusters.find(({ Name }) => Object.values(rule.Upstream.ClusterOfNode).includes(Name))
  return String(cluster?.Targets[0]?.Endpoints.map(({ Address }) => Address))
}
const API_PODS = [pod('a', 'api-0', '10.1.0.2'), pod('b', 'api-0', '10.2.0.2')]

test("equal ClusterIPs and node ports lead to the Service of the caller's cluster", async (context) => {
  const NodePorts = [{ Port: 80, NodePort: 30_080 }]
  const { a, b, configOf } = await mesh(
    context,
    pod('a', 'api-0', '10.1.0.2'),
    service('a', 'api', { NodePorts }),
    pod('b', 'db-0', '10.2.0.2'),
    service('b', 'db', { NodePorts }),
  )
  for (const address of [IP, 'node'])
    assert.deepEqual([reached(a, address), reached(b, address)], ['10.1.0.2', '10.2.0.2'])
  assert.deepEqual([a.Transparent.NodeAddresses, b.Transparent.NodeAddresses], [['10.0.0.1'], ['10.0.0.2']])
  assert.equal((await configOf('a', 'api-0')).Transparent, a.Transparent, 'a cluster shares its upstream sets')
})

test("another cluster's addresses are neither routed, nor closed, nor refused", async (context) => {
  const tags = { virtual: { Address: '10.96.0.2', Port: 80 }, host_port_80: { Address: '10.0.0.1', Port: 81 } }
  const Sources = [{ Name: 'web', Action: 'deny', Precedence: 9 }]
  const { a, b, state, configOf } = await mesh(
    context,
    pod('', 'web-0', '10.3.0.1'),
    pod('a', 'api-0', '10.1.0.2', tags),
    service('a', 'api'),
    pod('a', 'db-0', '10.1.0.3'),
    service('a', 'db', { ClusterIPs: ['10.96.0.3'] }),
    (tx) => tx.putConfigEntry(decodeEntryValue({ Kind: 'service-intentions', Name: 'db', Sources })),
    service('a', 'idle', { ClusterIPs: ['10.96.0.4'], IsVacant: true }),
  )
  const addressesIn = ({ Transparent, Vacant }: SidecarConfig) =>
    [...new Set(JSON.stringify([Transparent, Vacant]).match(/10\.(?:96|0)\.0\.\d/g))].sort()
  assert.deepEqual(addressesIn(a), ['10.0.0.1', IP, '10.96.0.2', '10.96.0.3', '10.96.0.4'])
  assert.deepEqual([b, await configOf('')].flatMap(addressesIn), [])
  assert.deepEqual(b.Transparent.Denied, [{ Address: '10.1.0.3', Port: 80, IsPod: true }])
  const denials = new DeniedDestinationResolver(state, true)
  assert.deepEqual(
    ['a', 'b'].map((cluster) => denials.deniedOwner('web', cluster, '10.96.0.3', 80)?.service),
    ['db', undefined],
  )
})

test("a Service without pods reaches the other cluster's, and is not refused", async (context) => {
  const { a } = await mesh(
    context,
    service('a', 'api', { IsVacant: true }),
    service('b', 'api'),
    pod('b', 'api-0', '10.2.0.2'),
  )
  assert.deepEqual([reached(a, IP), unavailableAddresses(a)], ['10.2.0.2', []])
})

test('a node-local policy applies to the callers and the node of its own cluster', async (context) => {
  const { a, b } = await mesh(context, ...API_PODS, service('a', 'api', { NodeLocal: true }), service('b', 'api'))
  assert.deepEqual([reached(a, IP), reached(b, IP)], ['10.1.0.2', '10.1.0.2,10.2.0.2'])
})

test('callers leave out a cluster with another main port or protocol, but not one with another number', async (context) => {
  const withPort = (port: Partial<KubernetesServicePort>) =>
    mesh(context, ...API_PODS, service('a', 'api'), service('b', 'api', { Ports: ports(port) }))
  for (const port of [{ Protocol: 'http' }, { Port: 9090, PortName: 'metrics' }]) {
    const { a, b } = await withPort(port)
    assert.deepEqual([reached(a, IP), reached(b, IP)], ['10.1.0.2', '10.2.0.2'])
    assert.match(a.Unsupported.join(), /upstream "api": the pods in cluster "b" are not used/)
  }
  const { a } = await withPort({ Port: 8080 })
  assert.deepEqual([reached(a, IP), a.Unsupported], ['10.1.0.2,10.2.0.2', []])
})

test('a host name leads to one pod, and never leaves a cluster that has the Service', async (context) => {
  const headless = { ClusterIPs: [], DialedDirectly: true }
  const { a, b, state, configOf } = await mesh(
    context,
    ...API_PODS,
    pod('c', 'web-0', '10.3.0.1'),
    pod('b', 'api-1', '10.2.0.3'),
    service('a', 'api', { ...headless, Hosts: ['api-0'] }),
    service('b', 'api', { ...headless, Hosts: ['api-0', 'api-1'] }),
  )
  const withoutService = await configOf('c')
  const byHost = (host: string) => {
    const { Address = '' } = state.read((tx) => tx.virtualAddresses.get(`api?host=${host}`)).value ?? {}
    return [a, b, withoutService].map((config) => reached(config, Address))
  }
  assert.deepEqual(byHost('api-0'), ['10.1.0.2', '10.2.0.2', '10.1.0.2'])
  assert.deepEqual(byHost('api-1'), ['', '10.2.0.3', '10.2.0.3'])
})

test('a Service without pods has the main port that the pods of the other cluster chose', async (context) => {
  const withMain = (main: number) =>
    [80, 81].flatMap((Port) =>
      ports({ Port, PortName: `p${Port}`, Name: Port === main ? '' : `p${Port}`, Default: Port === main }),
    )
  // A record for a flat name does not apply to virtual IPs.
  for (const AppliesToVirtualIPs of [true, false]) {
    const { a } = await mesh(
      context,
      service('a', 'api', { AppliesToVirtualIPs, Ports: withMain(80), IsVacant: true }),
      service('b', 'api', { AppliesToVirtualIPs, Ports: withMain(81) }),
      pod('b', 'api-0', '10.2.0.2'),
    )
    assert.deepEqual([reached(a, IP, 80), reached(a, IP, 81), a.Unsupported], ['', '10.2.0.2', []])
  }
})

test("an invalid cluster name in one instance's meta does not affect other proxies", async (context) => {
  const { a } = await mesh(context, ...API_PODS, service('a', 'api'), pod('a', 'shop_db-0', '10.1.0.3'), (tx) => {
    const node = virtualNodeName('n1', 'a')
    const stored = tx.services.get(node, 'shop_db-0')!
    tx.putService(node, { ...stored, Meta: { ...stored.Meta, ...clusterMeta('a\0') } })
  })
  assert.equal(reached(a, IP), '10.1.0.2,10.2.0.2')
})
