/**
 * Tests the default hosts and the closed listeners of an ingress gateway.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GatewayService, IngressGateway, Node, NodeService, ServiceConfigResponse } from '#codec'
import { planIngressGateway } from './ingress-gateway.ts'

test('a service in a namespace is served under its qualified name and its namespaced DNS name', () => {
  const Listeners = [{ Port: 80, Protocol: 'http', Services: [{ Name: '*' }] }]
  const { listeners } = planIngressGateway({
    ...{
      proxy: NodeService.zero(),
      node: Node.zero(),
      datacenter: 'dc1',
      trustDomain: 'test.consul',
      defaults: ServiceConfigResponse.zero(),
    },
    entry: IngressGateway.fromJson({ Name: 'edge', Listeners }, '', { unknownKeys: 'refuse' }),
    links: ['api', 'shop_api'].map((Name) => GatewayService.of({ Service: { Name }, Port: 80, FromWildcard: true })),
  })
  assert.deepEqual(
    listeners[0]?.Hosts.map(({ Domains }) => Domains.filter((domain) => domain.endsWith('*'))),
    [['api.ingress.*'], ['shop_api.ingress.*', 'api.ingress.shop.ns.*']],
  )
})

test('a stored listener whose TLS settings cannot be applied is closed, and the others are not', () => {
  const all = [{}, { SDS: { ClusterName: 'sds', CertResource: 'shop' } }, { TLSMinVersion: 'TLSv1_3' }]
  const Listeners = all.map((TLS, at) => ({ Port: 80 + at, Protocol: 'http', TLS, Services: [{ Name: 'api' }] }))
  const { listeners, unsupported } = planIngressGateway({
    proxy: NodeService.zero(),
    node: Node.zero(),
    datacenter: 'dc1',
    trustDomain: 'test.consul',
    defaults: ServiceConfigResponse.zero(),
    entry: IngressGateway.fromJson({ Name: 'edge', Listeners }, '', { unknownKeys: 'refuse' }),
    links: [],
  })
  assert.deepEqual([listeners.map(({ Port }) => Port), unsupported.length], [[80], 2])
})
