/**
 * Tests the default hosts of an ingress gateway's services.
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
