/**
 * What an Envoy is told that is a mesh gateway: names, and where they lead.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AccessLogs } from '#codec'
import type { MeshGatewayProxyConfig } from '#mesh'
import type { Cluster } from './kinds.ts'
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
  OtherDatacenters: [
    { Name: 'dc2', Gateways: [endpoint('a.example.com'), endpoint('192.0.2.1')], ServerGateways: [endpoint('a.com')] },
    { Name: 'dc3', Gateways: [endpoint('192.0.2.2')], ServerGateways: [] },
    { Name: 'dc4', Gateways: [], ServerGateways: [] },
  ],
}

function discovery({ type, cluster_type }: Cluster): unknown {
  if (type) return type
  return cluster_type?.typed_config?.['all_addresses_in_single_endpoint'] ? 'LOGICAL_DNS' : 'STRICT_DNS'
}

/** The clusters with how Envoy finds their endpoints, and where each name leads. */
function told(change: Partial<MeshGatewayProxyConfig> = {}) {
  const { clusters, listeners } = meshGatewayResources({ ...proxyConfig, ...change })
  return {
    clusters: Object.fromEntries(clusters.map((cluster) => [cluster.name, discovery(cluster)])),
    names: (listeners[0]?.filter_chains ?? []).flatMap((chain) => chain.filter_chain_match?.server_names ?? ['any']),
  }
}

test('names lead to services, to servers, and to the gateways of other datacenters', () => {
  assert.deepEqual(told(), {
    clusters: {
      'web.default.dc1.internal.one.consul': 'EDS',
      'dc2.internal.one.consul': 'STRICT_DNS',
      'dc3.internal.one.consul': 'EDS',
      'server.dc2.consul': 'STRICT_DNS',
      'server.dc1.consul': 'EDS',
      'server-1.server.dc1.consul': 'EDS',
      'server-2.server.dc1.consul': 'EDS',
    },
    names: [
      ...['*.dc2.internal.one.consul', '*.dc3.internal.one.consul', '*.server.dc2.consul'],
      ...['server-1.server.dc1.consul', 'server-2.server.dc1.consul', 'any'],
    ],
  })
})

test('servers are reached before there is a mesh, and only through gateways that are marked for it', () => {
  const early = told({ TrustDomain: '', Services: [] })
  assert.deepEqual(early.names, [
    ...['*.server.dc2.consul', 'server-1.server.dc1.consul', 'server-2.server.dc1.consul', 'any'],
  ])
  const { names } = told({ ExposesServers: false })
  assert.deepEqual(names, ['*.dc2.internal.one.consul', '*.dc3.internal.one.consul', 'any'])
})

test('a name is one endpoint that moves where somebody says so, which Envoy can do for one name alone', () => {
  const { clusters } = told({ Config: { envoy_dns_discovery_type: 'logical_dns' } })
  assert.equal(clusters['server.dc2.consul'], 'LOGICAL_DNS')
  assert.equal(clusters['dc2.internal.one.consul'], 'STRICT_DNS')
})
