/**
 * Tests when Gateway API routes change an upstream's network filter, which makes Envoy drain its connections.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CompiledDiscoveryChain, GatewayCors, GatewayFilters, GatewayRule, KubernetesRoute } from '#codec'
import { compileRoutes, type ResolvedUpstream, withRouteTable } from '#mesh'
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
