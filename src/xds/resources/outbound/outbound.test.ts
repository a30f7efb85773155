/**
 * Tests when Gateway API routes change an upstream's network filter, which makes Envoy drain its connections,
 * and when instances change its cluster.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CompiledDiscoveryChain, GatewayCors, GatewayFilters, GatewayRule, KubernetesRoute } from '#codec'
import { compileRoutes, type ResolvedUpstream, resolveEnvoyFeatures, withRouteTable } from '#mesh'
import { EnvoyMessageCodec } from '../../messages.ts'
import { sidecarFromJson } from '../../testing/sidecar-fixture.ts'
import { withCustomUpstreamClusters } from '../escape-hatches.ts'
import { NO_RESOURCES } from '../kinds.ts'
import type { RenderContext } from '../render-context.ts'
import { sendsHostSni } from '../tls/tls.ts'
import { clusterEndpoints, renderUpstreamCluster } from './clusters.ts'
import { upstreamNetworkFilter } from './outbound.ts'

const upstream = (Protocol: string): ResolvedUpstream => ({
  ...{ ID: 'api', Name: 'api', Datacenter: 'dc1', Protocol, Chain: CompiledDiscoveryChain.of() },
  Listener: { Name: 'api', Address: '', Port: 0, SocketPath: '', SocketMode: '' },
  Limits: { MaxConnections: 0, MaxPendingRequests: 0, MaxConcurrentRequests: 0 },
  ...{ ClusterOfNode: {}, Splits: [{ Weight: 100, Cluster: 'api' }], Config: {} },
})

function routedFilter(protocol: string, Filters = GatewayFilters.of()) {
  const record = KubernetesRoute.of({ Kind: 'HTTPRoute', Rules: [GatewayRule.of({ Filters })] })
  const { routes: Routes } = compileRoutes([record], () => undefined)
  const table = { Routes, Port: 0, IsTls: false, Untimed: true }
  return upstreamNetworkFilter('upstream', withRouteTable(upstream(protocol), table, new Map()))
}

test("a route leaves an HTTP port's filter unchanged unless it needs CORS, and makes a TCP port HTTP", () => {
  const plain = upstreamNetworkFilter('upstream', upstream('http'))
  assert.deepEqual(routedFilter('http'), plain)
  assert.deepEqual(routedFilter('tcp'), plain)
  assert.match(JSON.stringify(routedFilter('http', GatewayFilters.of({ CORS: GatewayCors.of() }))), /http\.cors/)
})

test('a cluster with slow start does not depend on its instances, and lists the healthy ones', () => {
  const Nodes = { api: { Type: 'resolver', LoadBalancer: { SlowStart: { Window: '1m' } } } }
  const Chain = CompiledDiscoveryChain.fromJson({ Nodes }, '', { unknownKeys: 'refuse' })
  const owner = { ...upstream('http'), Chain, ClusterOfNode: { api: 'api' } }
  const use = { owner, isRouted: false, upstreams: [owner] }
  const context = { envoy: resolveEnvoyFeatures({ version: '1.40.0', tls: '' }) } as RenderContext
  const named = { Name: 'api', ConnectTimeoutMs: 5_000 }
  const target = { ...named, TargetID: 'api', Datacenter: 'dc1', SNI: 'api', SpiffeIDs: [], Pending: false }
  const rendered = [[true], [true, false, false], [true, true], [true, true, true]].map((health) => {
    const Endpoints = health.map((Healthy, index) => ({ Address: `10.0.1.${index}`, Port: 80, Weight: 1, Healthy }))
    const cluster = { ...named, Targets: [{ ...target, Gateway: 'none' as const, Endpoints }] }
    const [listed] = clusterEndpoints(cluster, context.envoy)
    assert.equal(listed?.endpoints?.[0]?.lb_endpoints?.length, health.filter(Boolean).length)
    return renderUpstreamCluster(sidecarFromJson({ Service: 'web' }), cluster, use, context)
  })
  assert.ok(rendered[0]?.[0]?.round_robin_lb_config)
  for (const each of rendered) assert.deepEqual(each, rendered[0])
})

test("a cluster sends host names as SNIs only if they are the server's, and if Envoy caches sessions by SNI", async () => {
  const messages = await EnvoyMessageCodec.load()
  const render = (version: string, Address: string, custom?: object) => {
    const Config = { envoy_cluster_json: custom && JSON.stringify({ name: 'api', ...custom }) }
    const owner = { ...upstream('tcp'), ClusterOfNode: { api: 'api' }, Config }
    const context = { envoy: resolveEnvoyFeatures({ version }), messages, onProblem: () => assert.fail() }
    const named = { Name: 'api', ConnectTimeoutMs: 5_000 }
    const target = { ...named, TargetID: 'api', Datacenter: 'dc1', SNI: 'api', InstanceSNI: 'i--*.api', SpiffeIDs: [] }
    const Endpoints = [{ Address, Port: 80, Weight: 1, Healthy: true }]
    const cluster = { ...named, Targets: [{ ...target, Gateway: 'none' as const, Pending: false, Endpoints }] }
    const use = { owner, isRouted: false, upstreams: [owner] }
    const generated = renderUpstreamCluster(sidecarFromJson({ Service: 'web' }), cluster, use, context)
    const resources = { ...NO_RESOURCES, clusters: generated, endpoints: clusterEndpoints(cluster, context.envoy) }
    const { clusters, endpoints } = withCustomUpstreamClusters([owner], cluster, resources, context)
    return [sendsHostSni(clusters[0]!.transport_socket!), JSON.stringify([clusters, endpoints]).includes('i--')]
  }
  assert.deepEqual(render('1.40.0', '10.0.0.1'), [true, true])
  assert.deepEqual(render('1.40.0', '10.0.0.1', { type: 'EDS' }), [true, true])
  assert.deepEqual(render('1.40.0', '10.0.0.1', { type: 'STRICT_DNS' }), [false, false])
  assert.deepEqual(render('1.40.0', 'api.example'), [false, false])
  assert.deepEqual(render('1.39.3', '10.0.0.1'), [false, false])
})
