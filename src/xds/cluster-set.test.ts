/**
 * Tests the Envoy resources generated for a ServiceImport. test/netns/cluster-set-scenario.ts tests their effect on
 * calls.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import {
  ConnectProxyConfig,
  ExportedPort,
  FederatedKubernetesService,
  FederationState,
  KubernetesService,
  KubernetesServicePort,
  MultiClusterSettings,
  Node,
  NodeService,
  ServiceExport,
} from '#codec'
import { decodeEntryValue, type ProxyIssuerPolicy, resolveEnvoyFeatures, withIssuerPolicy } from '#mesh'
import { StoredRoots } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import { assignVirtualIps, federation } from '../endpoints/testing/datacenters-fixture.ts'
import { NODE, proxyWatcherFor, watchOptions } from '../proxy-watch/testing/watcher-fixture.ts'
import { EnvoyMessageCodec } from './messages.ts'
import { renderResources } from './pipeline.ts'
import { orderAggregateClusterMembers } from './resources/outbound/cluster-set.ts'

const messages = await EnvoyMessageCodec.load()
const Service = 'shop_api'
const sidecar = (DestinationServiceName: string, Mode = '') =>
  NodeService.of({
    ...{ Kind: 'connect-proxy', ID: DestinationServiceName, Service: `${DestinationServiceName}-proxy`, Port: 20_000 },
    Proxy: ConnectProxyConfig.of({ DestinationServiceName, Mode }),
  })
const ALLOW = { Kind: 'service-intentions', Name: Service, Sources: [{ Name: 'web', Action: 'allow', Precedence: 9 }] }

/**
 * Starts dc1, which runs `shop_api` and denies calls by default. The other datacenters exist only as federation states,
 * so no query to them would be answered.
 *
 * @param protocols - the protocol of port 80 in each datacenter that exports it
 */
async function importing(
  context: TestContext,
  protocols: Readonly<Record<string, string>>,
  { entries = [ALLOW] as readonly object[], properties = {} as Partial<ServiceExport> } = {},
) {
  const all = await federation(['dc1'], { acl: { intentionPolicy: 'deny' } })
  const { state } = all.of('dc1')
  const { proxies } = proxyWatcherFor(all.of('dc1'))
  context.after(() => {
    proxies.close()
    return all.close()
  })
  const portsOf = (Protocol = '') => [KubernetesServicePort.of({ Port: 80, Default: true, Protocol })]
  const named = { Namespace: 'shop', Name: 'api' }
  const Ports = [ExportedPort.of({ Protocol: 'TCP', Port: 80 })]
  const exported = ServiceExport.of({ ...named, CreatedAt: 1, Ports, IPFamilies: ['IPv4'], ...properties })
  await state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'c' }))
    tx.putMultiClusterSettings(MultiClusterSettings.of({ Enabled: true }))
    tx.putNode(Node.of({ Node: NODE, Address: '10.0.0.1' }))
    tx.putService(NODE, sidecar('web', 'transparent'))
    tx.putService(NODE, sidecar(Service))
    const own = { ...named, ID: 'api', Service, AppliesToVirtualIPs: true, Ports: portsOf(protocols['dc1']) }
    tx.putKubernetesService(KubernetesService.of(own))
    for (const entry of entries) tx.putConfigEntry(decodeEntryValue(entry))
    for (const [Datacenter, protocol] of Object.entries(protocols)) {
      const KubernetesServices = [FederatedKubernetesService.of({ Service, Ports: portsOf(protocol) })]
      if (Datacenter === 'dc1') tx.putServiceExport(exported)
      else tx.putFederationState(FederationState.of({ Datacenter, KubernetesServices, ServiceExports: [exported] }))
    }
  })
  await eventually('all virtual IPs are assigned', async () => !(await assignVirtualIps(state)))
  const { proxyConfig: config } = await proxies.get({ id: 'web' }, watchOptions())
  assert.ok(config.Kind === 'connect-proxy')
  const upstream = config.Transparent.Upstreams.find(({ Upstream }) => Upstream.ID.includes('?clusterset=80'))
  const render = (policy: ProxyIssuerPolicy | null = null) => {
    const envoy = resolveEnvoyFeatures({ version: '1.40.0', tls: 'BoringSSL' })
    const { clusters, endpoints, listeners, routes } = renderResources(withIssuerPolicy(config, policy), {
      envoy,
      messages,
      onProblem() {},
    })
    return {
      callers: JSON.stringify([listeners, routes]),
      members: clusters.filter(({ name }) => name?.startsWith('exporter_')),
      endpoints: endpoints.filter(({ cluster_name }) => cluster_name?.startsWith('exporter_')),
    }
  }
  return { config, upstream, cluster: config.Clusters.find(({ ClusterSet }) => ClusterSet), render }
}

const EVERYWHERE = { dc1: '', dc2: '', dc3: '' }

test('an import is an upstream only if the intentions allow the service', async (context) => {
  const { upstream, cluster } = await importing(context, EVERYWHERE, { entries: [] })
  assert.deepEqual([upstream, cluster], [undefined, undefined])
})

test('config entries cannot lead an import to another service or around the gateways, and nothing is awaited', async (context) => {
  const entries = [
    ALLOW,
    { Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'none' }, Config: { protocol: 'http' } },
    { Kind: 'service-resolver', Name: Service, Redirect: { Service: 'other', Datacenter: 'dc9' } },
    { Kind: 'service-splitter', Name: Service, Splits: [{ Weight: 100, Service: 'other' }] },
  ]
  const { cluster, upstream } = await importing(context, { dc2: '', dc3: '' }, { entries })
  assert.deepEqual(
    cluster?.Targets.map(({ TargetID, Gateway, Pending }) => [TargetID, Gateway, Pending]),
    ['dc2', 'dc3'].map((datacenter) => [`${Service}.default.default.${datacenter}`, 'local', false]),
  )
  assert.equal(upstream?.Upstream.Protocol, 'http')
  assert.deepEqual(upstream.Addresses, [])
})

test('exporters that disagree on the protocol are called over TCP, under the same cluster name', async (context) => {
  const agreed = await importing(context, { dc1: 'http', dc2: 'http' })
  const mixed = await importing(context, { dc2: 'http', dc3: 'grpc' })
  assert.deepEqual([agreed.upstream?.Upstream.Protocol, mixed.upstream?.Upstream.Protocol], ['http', 'tcp'])
  assert.equal(mixed.cluster?.Name, agreed.cluster?.Name)
})

test('an import whose exporters cannot serve the port does not fall back to the local Service', async (context) => {
  const Ports = [ExportedPort.of({ Protocol: 'TCP', Port: 8080 })]
  const { config } = await importing(context, { dc2: '' }, { properties: { Ports } })
  const targets = config.Clusters.filter(({ ClusterSet }) => ClusterSet).flatMap(({ Targets }) => Targets)
  assert.deepEqual(
    targets.map(({ Endpoints }) => Endpoints),
    [[]],
  )
})

test('each exporter must present its own identity, from its own issuer', async (context) => {
  const { render } = await importing(context, EVERYWHERE)
  const Issuers = Object.keys(EVERYWHERE).map((Datacenter) => ({ Datacenter, Subject: Datacenter, CertPEM: 'pem' }))
  const { members } = render({ Enforced: true, Issuers, RevokedSubjects: [], RevokedDatacenters: [] })
  assert.equal(members.length, 3)
  for (const [index, datacenter] of Object.keys(EVERYWHERE).entries()) {
    const socket = JSON.stringify(members[index]?.transport_socket)
    assert.deepEqual(socket.match(/spiffe:[^"]*/g), [`spiffe://c.consul/ns/default/dc/${datacenter}/svc/${Service}`])
    assert.match(socket, new RegExp(`"issuers:${datacenter}"`))
  }
})

test('exporters share the calls evenly, unless trafficDistribution prefers the local one', async (context) => {
  const shares = async (TrafficDistribution: string) => {
    const { render } = await importing(context, EVERYWHERE, { properties: { TrafficDistribution } })
    return render().endpoints.map(({ policy }) => Math.min(100, policy?.overprovisioning_factor ?? 0))
  }
  assert.deepEqual(await shares(''), [33, 33, 33])
  for (const each of ['PreferClose', 'PreferSameZone', 'PreferSameNode'])
    assert.deepEqual(await shares(each), [100, 50, 50])
})

test('the shares follow the numbers of instances', async (context) => {
  const { config, cluster } = await importing(context, { dc1: 'http', dc2: 'http' })
  const [local, remote] = cluster!.Targets
  const Endpoints = [{ Address: '10.0.0.2', Port: 8443, Healthy: true, Weight: 1 }]
  const withRemote = (keys?: readonly string[]) => {
    const Instances = keys?.map((Key) => ({ Key, SNI: Key, Weight: 1, IsNew: false }))
    const Remote = { ...remote!.Remote!, IsRoutable: true, ...(Instances && { Instances }) }
    return { ...config, Clusters: [{ ...cluster!, Targets: [local!, { ...remote!, Endpoints, Remote }] }] }
  }
  const [unknown, known] = [withRemote(), withRemote(['a', 'b', 'c'])]
  const envoy = resolveEnvoyFeatures({ version: '1.40.0', tls: 'BoringSSL', stableListeners: true })
  const options = { envoy, messages, onProblem() {} }
  const [before, after] = [renderResources(unknown, options).endpoints, renderResources(known, options).endpoints]
  const shares = (all: typeof before) => all.map(({ policy }) => policy?.overprovisioning_factor)
  assert.deepEqual(shares(before), [50, 50])
  assert.deepEqual(shares(after), [25, 75])
  assert.equal(after.at(-1)?.endpoints?.[0]?.lb_endpoints?.length, 3)
})

test('a call has enough attempts to get past the gateways of exporters that are down', async (context) => {
  const tcp = (await importing(context, EVERYWHERE)).render()
  assert.match(tcp.callers, /"max_connect_attempts":10,"cluster":"clusterset_80~[^"]*","backoff_options"/)
  const http = (await importing(context, { dc2: 'http', dc3: 'http' })).render()
  assert.match(http.callers, /"cluster":"clusterset_80~[^{]*\{"retry_on":"connect-failure[^"]*","num_retries":9/)
})

test('with session affinity, callers prefer the local datacenter and spread over the others', async (context) => {
  const { cluster } = await importing(context, EVERYWHERE, { properties: { SessionAffinitySeconds: 10 } })
  const orders = Array.from({ length: 20 }, (_, index) =>
    orderAggregateClusterMembers({ Node: NODE, ProxyID: `web-${index}` }, cluster!.Targets)
      .map(({ Datacenter }) => Datacenter)
      .join(),
  )
  assert.deepEqual([...new Set(orders)].sort(), ['dc1,dc2,dc3', 'dc1,dc3,dc2'])
})

test("an import leaves out the own cluster's subset without weight, and other clusters choose for themselves", async (t) => {
  const Subsets = { stable: { Filter: 'Service.Port == 1' }, canary: { Filter: 'Service.Port == 20000' } }
  const endpointsWith = async (stable: number) => {
    const Splits = [
      { ServiceSubset: 'stable', Weight: stable },
      { ServiceSubset: 'canary', Weight: 100 - stable },
    ]
    const routing = [
      { Kind: 'service-resolver', Name: Service, Subsets },
      { Kind: 'service-splitter', Name: Service, Splits },
    ]
    const { cluster, upstream } = await importing(t, { dc1: 'http', dc2: 'http' }, { entries: [ALLOW, ...routing] })
    const remote = Object.values(upstream?.Upstream.Chain.Targets ?? {}).find((each) => each?.Datacenter === 'dc2')
    assert.equal(remote?.ServiceSubset, '')
    return cluster?.Targets.flatMap(({ Endpoints }) => Endpoints.map(({ Port }) => Port))
  }
  assert.deepEqual([await endpointsWith(100), await endpointsWith(90)], [[], [20_000]])
})
