/**
 * Tests the xDS resources of a mesh gateway: SNI names and the clusters that they route to.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AccessLogs } from '#codec'
import { type MeshGatewayProxyConfig, resolveEnvoyFeatures } from '#mesh'
import type { Cluster } from '../kinds.ts'
import { meshGatewayResources } from './mesh-gateway.ts'

const endpoint = (Address: string) => ({ Address, Port: 443, Healthy: true, Weight: 1 })
const proxyConfig: MeshGatewayProxyConfig = {
  ...{ Kind: 'mesh-gateway', ProxyID: 'gw', Service: 'mesh-gateway', Datacenter: 'dc1', Domain: 'consul.' },
  ...{ TrustDomain: 'one.consul', Address: '10.0.0.1', Port: 443, ConnectTimeoutMs: 0, Config: {} },
  AccessLogs: AccessLogs.of(),
  Binds: [{ Name: 'default', Address: '10.0.0.1', Port: 443 }],
  ExposesServers: true,
  Servers: ['Server-1', 'server-2'].map((Node) => ({ Node, Address: '10.0.0.2', Port: 8300 })),
  Services: [{ SNI: 'Web.default.dc1.internal.one.consul', Endpoints: [] }],
  RevokedDatacenters: [],
  OtherDatacenters: [
    { Name: 'dc2', Gateways: [endpoint('a.example.com'), endpoint('192.0.2.1')], ServerGateways: [endpoint('a.com')] },
    { Name: 'dc3', Gateways: [endpoint('192.0.2.2')], ServerGateways: [] },
    { Name: 'dc4', Gateways: [], ServerGateways: [] },
  ],
}

const REMOTE_SERVICES = ['dc2', 'dc3', 'dc4'].map((name) => `*.${name}.internal.one.consul`)
const REMOTE_SERVERS = ['dc2', 'dc3', 'dc4'].map((name) => `*.server.${name}.consul`)

function discovery({ type, cluster_type }: Cluster): unknown {
  if (type) return type
  return cluster_type?.typed_config?.['all_addresses_in_single_endpoint'] ? 'LOGICAL_DNS' : 'STRICT_DNS'
}

/** The clusters with their discovery types, and the SNI names of the filter chains. */
function told(change: Partial<MeshGatewayProxyConfig> = {}) {
  const { clusters, listeners } = meshGatewayResources(
    { ...proxyConfig, ...change },
    resolveEnvoyFeatures({ version: '1.40.0', tls: '' }),
  )
  return {
    clusters: Object.fromEntries(clusters.map((cluster) => [cluster.name, discovery(cluster)])),
    names: (listeners[0]?.filter_chains ?? []).flatMap((chain) => chain.filter_chain_match?.server_names ?? ['any']),
  }
}

test('SNI names route to services, to servers, and to the gateways of other datacenters', () => {
  assert.deepEqual(told(), {
    clusters: {
      'web.default.dc1.internal.one.consul': 'EDS',
      'dc2.internal.one.consul': 'STRICT_DNS',
      'dc3.internal.one.consul': 'EDS',
      'server.dc2.consul': 'STRICT_DNS',
      'dc4.internal.one.consul': 'EDS',
      'server.dc3.consul': 'EDS',
      'server.dc4.consul': 'EDS',
      'server.dc1.consul': 'EDS',
      'server-1.server.dc1.consul': 'EDS',
      'server-2.server.dc1.consul': 'EDS',
    },
    names: [
      ...REMOTE_SERVICES,
      ...REMOTE_SERVERS,
      ...['server-1.server.dc1.consul', 'server-2.server.dc1.consul', 'any'],
    ],
  })
})

test('servers are reachable before the CA is initialized, and only through gateways that expose servers', () => {
  const early = told({ TrustDomain: '', Services: [] })
  assert.deepEqual(early.names, [...REMOTE_SERVERS, 'server-1.server.dc1.consul', 'server-2.server.dc1.consul', 'any'])
  const { names } = told({ ExposesServers: false })
  assert.deepEqual(names, [...REMOTE_SERVICES, 'any'])
})

test('the listener stays the same when all servers, services and remote gateways disappear', () => {
  const envoy = resolveEnvoyFeatures({ version: '1.40.0', tls: '', stableListeners: true })
  const OtherDatacenters = proxyConfig.OtherDatacenters.map(({ Name }) => ({ Name, Gateways: [], ServerGateways: [] }))
  const empty = { ...proxyConfig, OtherDatacenters, Servers: [], Services: [] }
  assert.deepEqual(meshGatewayResources(empty, envoy).listeners, meshGatewayResources(proxyConfig, envoy).listeners)
})

test('logical_dns applies only to clusters with a single endpoint, as Envoy requires', () => {
  const { clusters } = told({ Config: { envoy_dns_discovery_type: 'logical_dns' } })
  assert.equal(clusters['server.dc2.consul'], 'LOGICAL_DNS')
  assert.equal(clusters['dc2.internal.one.consul'], 'STRICT_DNS')
})

test("a hub's gateway has one more filter chain and cluster, for all tunnels", () => {
  const [plain, hub] = [told(), told({ AcceptsTunnelsAt: endpoint('127.0.0.1') })]
  assert.deepEqual(hub.clusters, { ...plain.clusters, tunnel_agent: 'EDS' })
  assert.deepEqual(hub.names.toSorted(), [...plain.names, '*.tunnel.dc1.consul'].sort())
})

test("only servers' names get an idle timeout, and Envoy's own clusters are closed", () => {
  const envoy = { ...resolveEnvoyFeatures({ version: '1.38.0' }), constantGatewayChains: true }
  const chains = meshGatewayResources(proxyConfig, envoy).listeners[0]!.filter_chains!
  assert.ok(chains.some((chain) => chain.filter_chain_match?.server_names?.includes('self_admin')))
  const expiring = chains.filter((chain) => chain.filters?.at(-1)?.typed_config?.['idle_timeout'])
  assert.deepEqual(
    expiring.map((chain) => [
      chain.filter_chain_match?.server_names,
      chain.filters?.at(-1)?.typed_config?.['idle_timeout'],
    ]),
    ['dc2', 'dc3', 'dc4', 'dc1'].map((name) => [[`*.server.${name}.consul`, `server.${name}.consul`], '300s']),
  )
})

test("a service's cluster with slow start does not depend on its instances, and lists the healthy ones", () => {
  const envoy = resolveEnvoyFeatures({ version: '1.40.0', tls: '' })
  const clusters = [[true], [true, false, false], [true, true], [true, true, true]].map((health) => {
    const Endpoints = health.map((Healthy, index) => ({ ...endpoint(`10.0.1.${index}`), Healthy }))
    const Services = [{ SNI: 'web', Endpoints, SlowStart: { WindowMs: 60_000, MinWeightPercent: 10 } }]
    const { clusters, endpoints } = meshGatewayResources({ ...proxyConfig, Services }, envoy)
    assert.equal(endpoints.at(-1)?.endpoints?.[0]?.lb_endpoints?.length, health.filter(Boolean).length)
    return clusters.at(-1)
  })
  assert.ok(clusters[0]?.round_robin_lb_config)
  for (const each of clusters) assert.deepEqual(each, clusters[0])
})
